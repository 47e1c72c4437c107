//! The syntax of an entry of `known`, which is either a signature or a table, and its conversion to a [`Known`].

use std::collections::BTreeMap;
use std::fmt;

use schemars::JsonSchema;
use semver::VersionReq;
use serde::de::value::MapAccessDeserializer;
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use toml::Table;

use super::{Avoidance, Fields, Known, KnownBug};
use crate::scenario::bounds::Bounds;
use crate::system::Release;

/// The top-level tables that `avoid` can change.
const AVOIDABLE_TABLES: [&str; 5] = ["system", "swarm", "run", "network", "disk"];

/// A known failure.
#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
pub(super) enum Written {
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
pub(super) struct Entry {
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
    /// Patterns for the fields of the failure. The entry applies only if each of the given fields has a value, and all
    /// of its values match.
    #[serde(skip_serializing_if = "Fields::is_empty")]
    fields: Fields,
    /// The releases that have the bug, such as `{ etcd = ["<3.5.22", ">=3.6, <3.6.4"] }`. The entry applies only if a
    /// server of the run is within one of the ranges, which have the syntax of Cargo's version requirements.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(with = "BTreeMap<String, Vec<String>>")]
    releases: BTreeMap<String, Vec<VersionReq>>,
    /// The newest release of each software in which the bug was seen, such as `["redis 8.8.0"]`. A report notes a match
    /// on a newer one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    last_seen: Vec<String>,
    /// The bug in one sentence, by which reports name it.
    #[serde(skip_serializing_if = "String::is_empty")]
    description: String,
    /// Where the bug is documented, such as the URL of an issue.
    #[serde(skip_serializing_if = "Option::is_none")]
    source: Option<String>,
    /// For a bug that cannot be told from a new one, in place of `signature`: the keys of the scenario that leave out
    /// its cause. Such an entry tolerates no failure, and `avoid_known` sets these keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<BTreeMap<String, serde_json::Value>>")]
    avoid: Option<Table>,
    /// With `avoid`: what the runs no longer test, as a phrase for the summary of a sweep.
    #[serde(skip_serializing_if = "String::is_empty")]
    untested: String,
    /// With `avoid`: the signatures of the failures that may be this bug. The report of such a failure names the bug if
    /// the entry's conditions hold, which must include `fields` or `needs`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    symptoms: Vec<String>,
    /// Whether the scenario has the keys of `avoid` already. Seedbed sets this when it applies `avoid_known`.
    #[serde(skip_serializing_if = "Option::is_none")]
    is_avoided: Option<bool>,
}

impl Entry {
    /// Checks the keys that any entry can have.
    fn validate(&self) -> Result<(), String> {
        if let Some(rate) = self.rate.filter(|rate| !(0.0..=1.0).contains(rate)) {
            return Err(format!("expected a `rate` from 0 to 1, found {rate}"));
        }
        if let Some((name, _)) = self.releases.iter().find(|(_, ranges)| ranges.is_empty()) {
            return Err(format!("expected a range of releases for `{name}`, such as \"*\", found none"));
        }
        let needs_description = self.source.is_some() || self.avoid.is_some() || !self.last_seen.is_empty();
        if needs_description && self.description.is_empty() {
            return Err("expected a `description` with `source`, `last_seen` and `avoid`, found none".to_owned());
        }
        Ok(())
    }

    /// Checks the keys of an entry that has `avoid`.
    fn validate_avoidance(&self, keys: &Table) -> Result<(), String> {
        if self.signature.is_some() || self.continue_after.is_some() || self.rate.is_some() {
            let why = "`signature`, `continue_after` and `rate` have no effect with `avoid`, which tolerates nothing";
            return Err(format!("{why}; list the signatures in `symptoms`"));
        }
        if keys.is_empty() || keys.keys().any(|table| !AVOIDABLE_TABLES.contains(&table.as_str())) {
            let tables = AVOIDABLE_TABLES.join(", ");
            return Err(format!("expected keys of the tables {tables} in `avoid`, such as `avoid.disk.model`"));
        }
        if self.untested.is_empty() {
            return Err("expected `untested` with `avoid`, to say what the runs then leave out; found none".to_owned());
        }

        // A signature alone says too little, since a new bug would get the name of the known one.
        let has_evidence = !self.fields.is_empty() || !self.needs.is_empty();
        match self.symptoms.as_slice() {
            [] if has_evidence || !self.with.is_empty() => {
                Err("`fields`, `needs` and `with` have no effect in an entry with `avoid` but no `symptoms`".to_owned())
            }
            [] => Ok(()),
            symptoms if !has_evidence || symptoms.iter().any(|symptom| symptom == "*") => {
                Err("expected `symptoms` other than `*`, with `fields` or `needs` that point to this bug".to_owned())
            }
            _ => Ok(()),
        }
    }
}

impl TryFrom<Written> for Known {
    type Error = String;

    fn try_from(written: Written) -> Result<Known, String> {
        let entry = match written {
            Written::Signature(signature) => Entry { signature: Some(signature), ..Entry::default() },
            Written::Table(entry) => *entry,
        };
        entry.validate()?;
        match &entry.avoid {
            Some(keys) => entry.validate_avoidance(keys)?,
            None if entry.signature.is_some() == entry.continue_after.is_some() => {
                return Err("expected exactly one of `signature`, `continue_after` and `avoid`".to_owned());
            }
            None if !entry.untested.is_empty() || !entry.symptoms.is_empty() || entry.is_avoided.is_some() => {
                return Err("`untested`, `symptoms` and `is_avoided` have no effect without `avoid`".to_owned());
            }
            None => {}
        }

        let Entry { untested, symptoms, is_avoided, .. } = entry;
        Ok(Known {
            ends_run: entry.continue_after.is_none(),
            signature: entry.signature.or(entry.continue_after).unwrap_or_default(),
            needs: entry.needs,
            with: entry.with,
            rate: entry.rate,
            fields: entry.fields,
            releases: entry.releases,
            last_seen: entry.last_seen.iter().map(|release| release.parse()).collect::<Result<_, _>>()?,
            bug: KnownBug { description: entry.description, source: entry.source, last_seen: None },
            avoid: entry.avoid.map(|keys| Avoidance { keys, untested, symptoms, is_avoided }),
        })
    }
}

impl From<Known> for Written {
    fn from(known: Known) -> Written {
        if known.ends_run && !known.has_conditions() && known.rate.is_none() && known.described_bug().is_none() {
            return Written::Signature(known.signature);
        }

        let Known { signature, ends_run, needs, with, rate, fields, releases, last_seen, bug, avoid } = known;
        let KnownBug { description, source, .. } = bug;
        let last_seen = last_seen.iter().map(Release::to_string).collect();
        let common = Entry { needs, with, rate, fields, releases, last_seen, description, source, ..Entry::default() };
        let entry = match avoid {
            Some(Avoidance { keys, untested, symptoms, is_avoided }) => {
                Entry { avoid: Some(keys), untested, symptoms, is_avoided, ..common }
            }
            None if ends_run => Entry { signature: Some(signature), ..common },
            None => Entry { continue_after: Some(signature), ..common },
        };
        Written::Table(Box::new(entry))
    }
}
