//! Each entry with which a preset excuses a failure matches a failure from a run of the real server, and none of its
//! *neighbours*: failures that differ from it in one respect, as those of another bug would.
//!
//! The directory `known` has a file of such records for each preset.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use seedbed::scenario::{Circumstances, Draft, Known, Source};
use seedbed::{Counters, Failure, FailureKind, Scenario};
use seedbed_tools::presets;
use serde::Deserialize;
use toml::{Table, Value};

use crate::root;

/// A failure, and the facts about its run.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Observed {
    signature: String,
    release: String,
    #[serde(default)]
    counters: Counters,
    #[serde(default)]
    settings: Table,
    #[serde(default)]
    nodes: Vec<String>,
    /// The subjects, and the value `actual`.
    #[serde(default)]
    values: BTreeMap<String, serde_json::Value>,
    #[serde(default)]
    lost: Vec<String>,
    #[serde(default)]
    added: Vec<String>,
    #[serde(default)]
    changed: Vec<String>,
}

impl Observed {
    fn failure(&self) -> Failure {
        let mut failure = Failure::new(FailureKind::Scenario, 0, "");
        failure.signature.clone_from(&self.signature);
        let mentions = &mut failure.mentions;
        mentions.nodes.clone_from(&self.nodes);
        for (name, value) in &self.values {
            mentions.add(name, value.clone());
        }
        mentions.lines = [&self.lost[..], &self.added, &self.changed].concat();
        mentions.lost_lines.clone_from(&self.lost);
        mentions.added_lines.clone_from(&self.added);
        failure
    }

    fn is_excused_by(&self, entry: &Known) -> bool {
        let releases = [self.release.parse().unwrap()].into();
        let run = Circumstances { counters: &self.counters, settings: self.settings.clone(), releases };
        entry.matches(&self.failure(), &run)
    }
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Record {
    /// The beginning of the entry's description.
    bug: String,
    failure: Table,
    /// The keys that each neighbour has in place of those of `failure`.
    neighbours: Vec<Table>,
}

impl Record {
    fn with(&self, changes: &Table) -> Observed {
        let mut failure = self.failure.clone();
        overlay(&mut failure, changes);
        failure.try_into().unwrap_or_else(|error| panic!("{}: {error}", self.bug))
    }
}

fn overlay(table: &mut Table, changes: &Table) {
    for (key, value) in changes {
        match (table.get_mut(key), value) {
            (Some(Value::Table(table)), Value::Table(changes)) => overlay(table, changes),
            _ => _ = table.insert(key.clone(), value.clone()),
        }
    }
}

fn preset(name: &str, keys: &str) -> Scenario {
    let source = Source::new("s.toml", &format!("extends = '{name}'\n{keys}"));
    Scenario::of(&Draft::compose(source, Path::new(""), presets())).unwrap_or_else(|error| panic!("{error}"))
}

/// The entries that excuse failures in a preset's own file.
fn excusing_entries(name: &str) -> Vec<Known> {
    let own: Table = presets().0[Path::new(&format!("{name}.toml"))].parse().unwrap();
    let Some(expect) = own.get("expect") else { return Vec::new() };
    let mut entries: Vec<Known> = expect["known"].clone().try_into().unwrap();
    entries.retain(|entry| entry.avoid.is_none());
    entries
}

fn records(name: &str) -> Vec<Record> {
    let Ok(text) = fs::read_to_string(root().join(format!("tools/dev/tests/known/{name}.toml"))) else {
        return Vec::new();
    };
    let mut file: BTreeMap<String, Vec<Record>> = toml::from_str(&text).unwrap_or_else(|error| panic!("{error}"));
    file.remove("record").unwrap()
}

#[test]
fn each_entry_excuses_a_recorded_failure_and_none_of_its_neighbours() {
    let mut problems = Vec::new();
    for name in presets().names() {
        let entries = excusing_entries(name);
        let records = records(name);
        if entries.len() != records.len() {
            problems.push(format!("{name} has {} entries that excuse, but {} records", entries.len(), records.len()));
            continue;
        }

        for (entry, record) in entries.iter().zip(&records) {
            assert!(entry.bug.description.starts_with(&record.bug), "expected `{}`, found `{}`", entry.bug, record.bug);
            assert!(!record.neighbours.is_empty(), "`{}` has no neighbour", record.bug);
            if !record.with(&Table::new()).is_excused_by(entry) {
                problems.push(format!("{name}: `{}` does not match its failure", record.bug));
            }
            for changes in &record.neighbours {
                let neighbour = record.with(changes);
                if let Some(entry) = entries.iter().find(|entry| neighbour.is_excused_by(entry)) {
                    problems.push(format!("{name}: `{}` excuses the neighbour\n{changes}", entry.bug));
                }
            }
        }
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

#[test]
fn each_entry_has_a_rate_and_each_bug_a_last_release() {
    for entry in presets().names().flat_map(excusing_entries) {
        assert!(entry.rate.is_some(), "{}", entry.bug);
        let mut ranges = entry.releases.values().flatten();
        let is_fixed = !entry.releases.is_empty() && ranges.all(|range| range.to_string().contains('<'));
        let is_documented = entry.bug.description.starts_with("As documented");
        assert!(is_fixed || is_documented || !entry.last_seen.is_empty(), "{}", entry.bug);
    }
}

#[test]
fn avoiding_all_known_bugs_keeps_the_kills_and_the_power_losses() {
    for name in presets().names() {
        let [usual, avoiding] = ["", "expect.avoid_known = 'all'"].map(|keys| preset(name, keys).plan(0).unwrap());
        let [usual, avoiding] = [usual, avoiding].map(|plan| plan.swarm.unwrap());
        assert_eq!((usual.kills, usual.crashes), (avoiding.kills, avoiding.crashes), "{name}");
    }
}
