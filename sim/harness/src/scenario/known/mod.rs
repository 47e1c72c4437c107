//! The entries of `known` in `[expect]`: failures that are understood, and that do not fail a run.
//!
//! Different bugs often share a signature. An entry can therefore state the preconditions of its bug. A failure in a
//! run that does not meet them is reported like any other.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use seedbed_core::base::{Counters, Failure};
use serde::{Deserialize, Serialize};
use toml::{Table, Value};

use super::bounds::Bounds;

/// An entry of `known` in `[expect]`: a failure that is understood, and that does not fail the run.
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
    /// The signature, identity or pattern that the failure must match.
    pub signature: String,
    /// Whether the failure ends its run, so that its consequences are not reported as other failures.
    pub ends_run: bool,
    /// The bounds that the counters of a run must meet.
    pub needs: BTreeMap<String, Bounds>,
    /// The values that settings must have, keyed by paths such as `system.raft.pre_vote`.
    pub with: Table,
    /// The fraction of the scenario's runs that had the failure when the entry was written.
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
    /// The signature of the failure. The failure ends its run.
    Signature(String),
    Table(Entry),
}

#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(rename = "KnownEntry")]
struct Entry {
    /// The signature of the failure. The run ends at the failure, so that its consequences are not reported as other
    /// failures.
    #[serde(skip_serializing_if = "Option::is_none")]
    signature: Option<String>,
    /// The signature of the failure, as an alternative to `signature`. The run continues after the violation, and any
    /// other failure still fails it.
    #[serde(skip_serializing_if = "Option::is_none")]
    continue_after: Option<String>,
    /// Bounds that the run's counters must meet for the entry to apply, such as `{ crash = 1 }`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    needs: BTreeMap<String, Bounds>,
    /// Settings that the run must have for the entry to apply, such as `{ "disk.model" = "btrfs" }`.
    #[serde(skip_serializing_if = "Table::is_empty")]
    #[schemars(with = "BTreeMap<String, serde_json::Value>")]
    with: Table,
    /// The expected fraction of runs with this failure, from 0 to 1. A sweep fails if the failure is far more frequent.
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
    /// Whether the entry applies only to runs that meet `needs` or `with`.
    pub fn has_conditions(&self) -> bool {
        !self.needs.is_empty() || !self.with.is_empty()
    }

    /// Whether the failure matches the entry's signature, regardless of the entry's conditions.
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
