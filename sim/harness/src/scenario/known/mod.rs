//! The entries of `known` in `[expect]`: failures that are understood, and that do not fail a run.
//!
//! Different bugs often share a signature. An entry can therefore state the preconditions of its bug. A failure in a
//! run that does not meet them is reported like any other.
//!
//! | file | contents |
//! |---|---|
//! | `entry` | the syntax of an entry |
//! | `fields` | the conditions on the failure itself |
//! | `avoid` | the entries that excuse nothing, and whose causes a scenario can leave out |

mod avoid;
mod entry;
mod fields;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display};

pub(super) use avoid::avoid_known;
pub use avoid::{AvoidKnown, Avoidance};
use entry::Written;
pub use fields::Fields;
use schemars::JsonSchema;
use seedbed_core::base::{Counters, Failure};
use semver::VersionReq;
use serde::{Deserialize, Serialize};
use toml::{Table, Value};

use super::bounds::Bounds;
use crate::system::Release;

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
    /// The signature, identity or pattern that the failure must match. It is empty in an entry with `avoid`.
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
    pub fields: Fields,
    /// The releases that have the bug, by the name of the software. All have it if this is empty.
    pub releases: BTreeMap<String, Vec<VersionReq>>,
    /// The newest release of each software in which the bug was seen.
    pub last_seen: Vec<Release>,
    /// What reports say about the bug.
    pub bug: KnownBug,
    /// How to leave out the cause, if the bug cannot be told from a new one. The entry then excuses nothing.
    pub avoid: Option<Avoidance>,
}

/// What an entry of `known` says about its bug.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct KnownBug {
    /// The bug in one sentence. It is empty if the entry does not describe its bug.
    pub description: String,
    /// Where the bug is documented, such as the URL of an issue.
    pub source: Option<String>,
    /// The newest release in which the bug was seen, if a run has matched the entry with a newer one.
    #[serde(default)]
    pub last_seen: Option<Release>,
}

impl Display for KnownBug {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.description.trim_end_matches('.'))?;
        if let Some(source) = &self.source {
            write!(f, " ({source})")?;
        }
        match &self.last_seen {
            Some(release) => write!(f, "; it was last seen in {release}, so this newer release may have another bug"),
            None => Ok(()),
        }
    }
}

/// The facts about a run on which an entry can depend.
#[doc(hidden)]
pub struct Circumstances<'a> {
    pub counters: &'a Counters,
    /// The tables `system`, `run`, `network` and `disk` with all their defaults.
    pub settings: Table,
    pub releases: BTreeSet<Release>,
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

    /// The name under which a sweep counts the runs for `rate`: the description, or else the signature.
    pub(crate) fn label(&self) -> &str {
        self.described_bug().map_or(&self.signature, |bug| &bug.description)
    }

    /// The bug as the report of a run with these releases names it, if the entry has a description.
    pub(crate) fn bug_in(&self, releases: &BTreeSet<Release>) -> Option<KnownBug> {
        let is_outdated = |seen: &&Release| releases.iter().any(|release| release.is_newer_than(seen));
        let last_seen = self.last_seen.iter().find(is_outdated).cloned();
        Some(KnownBug { last_seen, ..self.described_bug()?.clone() })
    }

    /// Whether the entry names the failure, and the failure and its run meet all conditions.
    #[doc(hidden)]
    pub fn matches(&self, failure: &Failure, run: &Circumstances<'_>) -> bool {
        self.names(failure) && self.unmet_condition(failure, run).is_none()
    }

    /// Whether the failure matches the entry's signature or one of its symptoms, regardless of its conditions.
    pub fn names(&self, failure: &Failure) -> bool {
        match &self.avoid {
            Some(avoidance) => failure.matches_any(&avoidance.symptoms),
            None => failure.matches(&self.signature),
        }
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

        self.fields.mismatch(&failure.mentions)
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
