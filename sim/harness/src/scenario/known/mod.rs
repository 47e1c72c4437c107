//! The entries of `known` in `[expect]`: failures that are understood, and that do not fail a run.
//!
//! Different bugs often share a signature. An entry can therefore state the preconditions of its bug. A failure in a
//! run that does not meet them is reported like any other.
//!
//! In a scenario, an entry is either a signature or a table. `Written` is that syntax, and [`Known`] the validated
//! entry.

mod fields;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display};

use schemars::JsonSchema;
use seedbed_core::base::{Counters, Failure};
use semver::VersionReq;
use serde::de::value::MapAccessDeserializer;
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use toml::{Table, Value};

use super::bounds::Bounds;
use crate::system::Release;
pub use fields::{FailureField, FieldPattern};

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
    /// The patterns that the fields of the failure must match.
    pub fields: BTreeMap<FailureField, FieldPattern>,
    /// The releases that have the bug, by the name of the software. All have it if this is empty.
    pub releases: BTreeMap<String, Vec<VersionReq>>,
    /// What reports say about the bug.
    pub bug: KnownBug,
    /// How to leave out the cause, if the bug cannot be told from a new one. The entry then excuses nothing.
    pub avoid: Option<String>,
}

/// What an entry of `known` says about its bug.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct KnownBug {
    /// The bug in one sentence. It is empty if the entry does not describe its bug.
    pub description: String,
    /// Where the bug is documented, such as the URL of an issue.
    pub source: Option<String>,
}

impl Display for KnownBug {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.description.trim_end_matches('.'))?;
        match &self.source {
            Some(source) => write!(f, " ({source})"),
            None => Ok(()),
        }
    }
}

/// The facts about a run on which an entry can depend.
pub(crate) struct Circumstances<'a> {
    pub counters: &'a Counters,
    /// See [`Plan::settings`](super::Plan::settings).
    pub settings: Table,
    pub releases: BTreeSet<Release>,
}

/// A known failure.
#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
enum Written {
    /// The signature of the failure. The failure ends its run.
    Signature(String),
    Table(Box<Entry>),
}

// The derived implementation would hide which key of a table is wrong.
impl<'de> Deserialize<'de> for Written {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Written, D::Error> {
        deserializer.deserialize_any(WrittenVisitor)
    }
}

struct WrittenVisitor;

impl<'de> Visitor<'de> for WrittenVisitor {
    type Value = Written;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a signature, `{ signature = SIGNATURE }` or `{ continue_after = SIGNATURE }`")
    }

    fn visit_str<E>(self, signature: &str) -> Result<Written, E> {
        Ok(Written::Signature(signature.to_owned()))
    }

    fn visit_map<A: MapAccess<'de>>(self, table: A) -> Result<Written, A::Error> {
        Deserialize::deserialize(MapAccessDeserializer::new(table)).map(Written::Table)
    }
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
    /// Regular expressions for the fields `nodes`, `keys`, `lines` and `explanation` of the failure. The entry applies
    /// only if each of the given fields has a value, and all of its values match. With `lost`, `added` or `changed`,
    /// each line in which dumps differ must match the expression for its direction.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(with = "BTreeMap<String, String>")]
    fields: BTreeMap<FailureField, FieldPattern>,
    /// The releases that have the bug, such as `{ etcd = ["<3.5.22", ">=3.6, <3.6.4"] }`. The entry applies only if a
    /// server of the run is within one of the ranges, which have the syntax of Cargo's version requirements.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(with = "BTreeMap<String, Vec<String>>")]
    releases: BTreeMap<String, Vec<VersionReq>>,
    /// The bug in one sentence, by which reports name it.
    #[serde(skip_serializing_if = "String::is_empty")]
    description: String,
    /// Where the bug is documented, such as the URL of an issue.
    #[serde(skip_serializing_if = "Option::is_none")]
    source: Option<String>,
    /// For a bug that cannot be told from a new one: the setting that leaves out its cause. The failure then still
    /// fails its run, and its explanation names the bug and this setting.
    #[serde(skip_serializing_if = "Option::is_none")]
    avoid: Option<String>,
}

impl TryFrom<Written> for Known {
    type Error = String;

    fn try_from(written: Written) -> Result<Known, String> {
        let Entry { signature, continue_after, needs, with, rate, fields, releases, description, source, avoid } =
            match written {
                Written::Signature(signature) => Entry { signature: Some(signature), ..Entry::default() },
                Written::Table(entry) => *entry,
            };

        if let Some(rate) = rate.filter(|rate| !(0.0..=1.0).contains(rate)) {
            return Err(format!("expected a `rate` from 0 to 1, found {rate}"));
        }
        let (signature, ends_run) = match (signature, continue_after) {
            (Some(signature), None) => (signature, true),
            (None, Some(signature)) => (signature, false),
            _ => return Err("expected exactly one of `signature` and `continue_after`".to_owned()),
        };
        if description.is_empty() && (source.is_some() || avoid.is_some()) {
            return Err("expected a `description` with `source` and `avoid`, found none".to_owned());
        }
        if avoid.is_some() && (!ends_run || rate.is_some()) {
            return Err("`continue_after` and `rate` have no effect with `avoid`, which excuses no failure".to_owned());
        }
        if let Some((name, _)) = releases.iter().find(|(_, ranges)| ranges.is_empty()) {
            return Err(format!("expected a range of releases for `{name}`, such as \"*\", found none"));
        }

        let bug = KnownBug { description, source };
        Ok(Known { signature, ends_run, needs, with, rate, fields, releases, bug, avoid })
    }
}

impl From<Known> for Written {
    fn from(known: Known) -> Written {
        if known.ends_run && !known.has_conditions() && known.rate.is_none() && known.described_bug().is_none() {
            return Written::Signature(known.signature);
        }

        let Known { signature, ends_run, needs, with, rate, fields, releases, bug, avoid } = known;
        let KnownBug { description, source } = bug;
        let (signature, continue_after) = if ends_run { (Some(signature), None) } else { (None, Some(signature)) };
        let entry =
            Entry { signature, continue_after, needs, with, rate, fields, releases, description, source, avoid };
        Written::Table(Box::new(entry))
    }
}

/// The value at a path of keys with dots between them.
pub(super) fn setting<'a>(settings: &'a Table, path: &str) -> Option<&'a Value> {
    let (first, rest) = path.split_once('.')?;
    rest.split('.').try_fold(settings.get(first)?, |table, key| table.get(key))
}

impl Known {
    /// Whether the entry requires more than its signature.
    pub fn has_conditions(&self) -> bool {
        !self.needs.is_empty() || !self.with.is_empty() || !self.fields.is_empty() || !self.releases.is_empty()
    }

    /// The bug, if the entry has a description.
    pub fn described_bug(&self) -> Option<&KnownBug> {
        (!self.bug.description.is_empty()).then_some(&self.bug)
    }

    /// Whether the failure has the entry's signature, and it and its run meet all conditions.
    pub(crate) fn matches(&self, failure: &Failure, run: &Circumstances<'_>) -> bool {
        self.names(failure) && self.unmet_condition(failure, run).is_none()
    }

    /// Whether the failure matches the entry's signature, regardless of the entry's conditions.
    pub fn names(&self, failure: &Failure) -> bool {
        failure.matches(&self.signature)
    }

    /// Whether the failure matches the entry's `fields`, regardless of its signature and its other conditions.
    pub fn matches_fields(&self, failure: &Failure) -> bool {
        fields::mismatch(&self.fields, failure).is_none()
    }

    /// The first condition that a failure or its run does not meet, in words.
    pub(crate) fn unmet_condition(&self, failure: &Failure, run: &Circumstances<'_>) -> Option<String> {
        if let Some(unmet) = self.unmet_release(&run.releases) {
            return Some(unmet);
        }

        for (name, bounds) in &self.needs {
            let found = run.counters.get(name).copied().unwrap_or(0);
            if !bounds.hold(found) {
                return Some(format!("`{name}` {bounds}, but this run has {found}"));
            }
        }

        for (path, expected) in &self.with {
            match setting(&run.settings, path) {
                Some(found) if found == expected => {}
                // The `settings` of programs are kept as text, even if the scenario gives a number or a boolean.
                Some(toml::Value::String(text)) if !expected.is_str() && *text == expected.to_string() => {}
                Some(found) => return Some(format!("`{path}` = {expected}, but this run has {found}")),
                None => return Some(format!("`{path}` = {expected}, but this run has no such setting")),
            }
        }

        fields::mismatch(&self.fields, failure)
    }

    fn affects(&self, release: &Release) -> bool {
        let Some(ranges) = self.releases.get(&release.name) else { return false };
        release.numbers().is_some_and(|version| ranges.iter().any(|range| range.matches(&version)))
    }

    fn unmet_release(&self, found: &BTreeSet<Release>) -> Option<String> {
        if self.releases.is_empty() || found.iter().any(|release| self.affects(release)) {
            return None;
        }

        let mut expected = Vec::new();
        for (name, ranges) in &self.releases {
            expected.extend(ranges.iter().map(|range| format!("{name} {range}")));
        }
        let found = Vec::from_iter(found.iter().map(Release::to_string)).join(" and ");
        let found = if found.is_empty() { "no server that has printed its release" } else { &found };
        Some(format!("{}, but this run has {found}", expected.join(" or ")))
    }
}
