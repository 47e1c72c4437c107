//! The entries of `known` in `[expect]`: failures that are understood, and fail no run.
//!
//! Different bugs often share a signature. So an entry can state what its bug needs, and a failure that lacks it is
//! reported as any other.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use seedbed_core::base::{Counters, Failure};
use serde::{Deserialize, Serialize};
use toml::{Table, Value};

use super::bounds::Bounds;

/// A known failure.
///
/// ```
/// use seedbed::scenario::Expect;
///
/// let expect: Expect = toml::from_str("known = [{ signature = 'durability', needs = { crash = 1 } }]").unwrap();
/// assert!(expect.known[0].ends_run && expect.known[0].has_conditions());
/// ```
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "Written", into = "Written")]
pub struct Known {
    /// The signature, identity or pattern that the entry names.
    pub signature: String,
    /// Whether the failure ends its run, so that its consequences are not reported as other failures.
    pub ends_run: bool,
    /// The bounds that the counters of a run must meet.
    pub needs: BTreeMap<String, Bounds>,
    /// The values that settings must have, by paths such as `system.raft.pre_vote`.
    pub with: Table,
    /// The share of the scenario's runs that had the failure when the entry was written.
    pub rate: Option<f64>,
}

/// A known failure.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(
    untagged,
    expecting = "expected a signature, `{ signature = SIGNATURE }` or `{ continue_after = SIGNATURE }`; a table may \
                 also have `needs`, `with` and `rate`"
)]
enum Written {
    /// A signature. The failure ends its run.
    Signature(String),
    Table(Entry),
}

#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(rename = "KnownEntry")]
struct Entry {
    /// A signature. The failure ends its run, so that its consequences are not reported as other failures.
    #[serde(skip_serializing_if = "Option::is_none")]
    signature: Option<String>,
    /// A signature. The run goes on after such a violation, and any other failure still fails it.
    #[serde(skip_serializing_if = "Option::is_none")]
    continue_after: Option<String>,
    /// What the bug needs, as bounds on the counters of a run: `{ crash = 1 }`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    needs: BTreeMap<String, Bounds>,
    /// The settings that the bug needs: `{ "disk.model" = "btrfs" }`.
    #[serde(skip_serializing_if = "Table::is_empty")]
    #[schemars(with = "BTreeMap<String, serde_json::Value>")]
    with: Table,
    /// The share of the runs that have the failure, from 0 to 1. A sweep fails if it finds far more.
    #[serde(skip_serializing_if = "Option::is_none")]
    rate: Option<f64>,
}

impl TryFrom<Written> for Known {
    type Error = String;

    fn try_from(written: Written) -> Result<Known, String> {
        let Entry { signature, continue_after, needs, with, rate } = match written {
            Written::Signature(signature) => Entry { signature: Some(signature), ..Entry::default() },
            Written::Table(entry) => entry,
        };
        if let Some(rate) = rate.filter(|rate| !(0.0..=1.0).contains(rate)) {
            return Err(format!("expected a `rate` from 0 to 1, found {rate}"));
        }
        match (signature, continue_after) {
            (Some(signature), None) => Ok(Known { signature, ends_run: true, needs, with, rate }),
            (None, Some(signature)) => Ok(Known { signature, ends_run: false, needs, with, rate }),
            _ => Err("expected exactly one of `signature` and `continue_after`".to_owned()),
        }
    }
}

impl From<Known> for Written {
    fn from(known: Known) -> Written {
        if known.ends_run && !known.has_conditions() && known.rate.is_none() {
            return Written::Signature(known.signature);
        }
        let Known { signature, ends_run, needs, with, rate } = known;
        let (signature, continue_after) = if ends_run { (Some(signature), None) } else { (None, Some(signature)) };
        Written::Table(Entry { signature, continue_after, needs, with, rate })
    }
}

/// The value at a path of keys with dots between them.
pub(super) fn setting<'a>(settings: &'a Table, path: &str) -> Option<&'a Value> {
    let (first, rest) = path.split_once('.')?;
    rest.split('.').try_fold(settings.get(first)?, |table, key| table.get(key))
}

impl Known {
    /// Whether the entry holds only for some runs.
    pub fn has_conditions(&self) -> bool {
        !self.needs.is_empty() || !self.with.is_empty()
    }

    /// Whether the entry names this failure, whatever its run is like.
    pub fn names(&self, failure: &Failure) -> bool {
        failure.matches(&self.signature)
    }

    /// The first condition that a run with these counters and [settings](super::Plan::settings) does not meet, in
    /// words.
    pub(crate) fn unmet_condition(&self, counters: &Counters, settings: &Table) -> Option<String> {
        let count = |(name, bounds): (&String, &Bounds)| {
            let found = counters.get(name).copied().unwrap_or(0);
            (!bounds.hold(found)).then(|| format!("`{name}` {bounds}, but this run has {found}"))
        };
        let value = |(path, expected): (&String, &Value)| match setting(settings, path) {
            Some(found) if found == expected => None,
            Some(found) => Some(format!("`{path}` = {expected}, but this run has {found}")),
            None => Some(format!("`{path}` = {expected}, but this run has no such setting")),
        };
        self.needs.iter().find_map(count).or_else(|| self.with.iter().find_map(value))
    }
}
