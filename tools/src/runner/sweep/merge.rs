//! Merges the summaries of shards.
//!
//! The merged summary equals that of an unsharded sweep: counts are added, and the shortest or first examples are kept.

use std::collections::BTreeMap;
use std::ops::AddAssign;

use super::bugs::EXAMPLES;
use super::failure::Failure;
use super::planted::Search;
use super::summary::{Harness, HarnessKind, ScenarioRow, Secondary, Summary, seconds};
use super::tally::{Counts, KEPT, RunError};

impl AddAssign for Counts {
    fn add_assign(&mut self, other: Counts) {
        self.runs += other.runs;
        self.passed += other.passed;
        self.failed += other.failed;
        self.unknown += other.unknown;
    }
}

impl Summary {
    /// Adds up the shards of one sweep. They must be all there are, each once. The sum is yet to be judged.
    pub(crate) fn merge(shards: Vec<Summary>) -> Option<Summary> {
        let mut shards = shards.into_iter();
        let mut sum = Summary { shard: None, ..shards.next()? };
        for shard in shards {
            sum.add(shard);
        }
        let known = &sum.failures;
        let is_first = |later: &Secondary| known.iter().any(|bug| bug.is(&later.system, &later.signature));
        sum.only_later.retain(|later| !is_first(later));
        sum.only_later.sort_by(|a, b| (&a.system, &a.signature).cmp(&(&b.system, &b.signature)));
        let held = &sum.sometimes;
        sum.never.retain(|never| !held.contains_key(&never.name));
        sum.never.sort();
        sum.never.dedup();
        Some(sum)
    }

    fn add(&mut self, other: Summary) {
        // All fields, so that a new one is not forgotten here.
        let Summary {
            // The same in all shards, or made when the sum is judged.
            kind: _,
            version: _,
            build: _,
            seeds: _,
            shard: _,
            virtual_seconds: _,
            unfinished: _,
            demands: _,
            unmet: _,
            not_yet: _,
            systems: _,
            counts,
            virtual_ns,
            wall_seconds,
            cpu_seconds,
            jobs,
            interrupted,
            complete,
            failures,
            only_later,
            counters,
            sometimes,
            never,
            warnings,
            scenarios,
            planted,
            nondeterministic,
            harness_failures,
            harness,
            bad_scenario,
            errors,
        } = other;
        self.counts += counts;
        self.virtual_ns += virtual_ns;
        self.virtual_seconds = seconds(self.virtual_ns);
        // Shards run in parallel.
        self.wall_seconds = self.wall_seconds.max(wall_seconds);
        self.cpu_seconds += cpu_seconds;
        self.jobs += jobs;
        self.interrupted |= interrupted;
        self.complete &= complete;
        for (row, other) in self.scenarios.iter_mut().zip(scenarios) {
            row.add(other);
        }
        let order: Vec<&str> = self.scenarios.iter().map(|row| row.path.as_str()).collect();
        for failure in failures {
            match self.failures.iter_mut().find(|known| known.is_same_bug(&failure)) {
                Some(known) => known.add(failure, &order),
                None => self.failures.push(failure),
            }
        }
        for (search, other) in self.planted.iter_mut().zip(planted) {
            search.add(other, &order);
        }
        for later in only_later {
            let is_it = |known: &&mut Secondary| known.system == later.system && known.signature == later.signature;
            match self.only_later.iter_mut().find(is_it) {
                Some(known) => known.count += later.count,
                None => self.only_later.push(later),
            }
        }
        add(&mut self.counters, counters);
        add(&mut self.sometimes, sometimes);
        self.never.extend(never);
        self.warnings.extend(warnings);
        self.nondeterministic += nondeterministic;
        self.harness_failures += harness_failures;
        self.errors.extend(errors);
        self.add_harness_failures(harness, bad_scenario);
    }

    /// Keeps the harness failures and the invalid scenario that an unsharded sweep would have met first.
    fn add_harness_failures(&mut self, harness: Vec<Harness>, bad_scenario: Option<RunError>) {
        let order: Vec<&str> = self.scenarios.iter().map(|row| row.path.as_str()).collect();
        self.harness.extend(harness);
        let place = |path: &str, seed: u64| (seed, order.iter().position(|known| *known == path));
        let wrong = self.bad_scenario.take().into_iter().chain(bad_scenario);
        self.bad_scenario = wrong.min_by_key(|wrong| place(&wrong.scenario, wrong.seed));
        self.harness.sort_by_key(|harness| (harness.kind, place(&harness.error.scenario, harness.error.seed)));
        for kind in [HarnessKind::Nondeterministic, HarnessKind::Broken] {
            let mut kept = 0;
            self.harness.retain(|harness| {
                kept += usize::from(harness.kind == kind);
                harness.kind != kind || kept <= KEPT
            });
        }
    }
}

impl ScenarioRow {
    fn add(&mut self, other: ScenarioRow) {
        self.counts += other.counts;
        self.abandoned |= other.abandoned;
        self.harness_failures += other.harness_failures;
        self.virtual_ns += other.virtual_ns;
        self.virtual_seconds = seconds(self.virtual_ns);
        self.run_seconds += other.run_seconds;
        add(&mut self.counters, other.counters);
        if let Some(other) = &other.coverage {
            self.coverage.get_or_insert_default().merge(other);
        }
        if let Some(other) = &other.histograms {
            self.histograms.get_or_insert_default().add(other);
        }
    }
}

impl Failure {
    fn is(&self, system: &str, signature: &str) -> bool {
        self.system == system && self.signature == signature
    }

    /// A failure without an identity has its signature for one.
    fn is_same_bug(&self, other: &Failure) -> bool {
        let is_identified = !self.identity.is_empty();
        (&self.system, &self.identity) == (&other.system, &other.identity)
            && (is_identified || self.signature == other.signature)
    }

    /// Adds the runs of another shard that show the same bug. `order` has the scenarios as they are taken in turn.
    fn add(&mut self, other: Failure, order: &[&str]) {
        let place = |path: &str| order.iter().position(|known| *known == path);
        let cost = |failure: &Failure| (failure.events, failure.seed, place(&failure.scenario));
        let mut examples = std::mem::take(&mut self.examples);
        examples.extend(other.examples.iter().cloned());
        examples.sort_by_key(|example| (example.seed, place(&example.scenario)));
        examples.truncate(EXAMPLES);
        let mut scenarios = std::mem::take(&mut self.scenarios);
        add(&mut scenarios, other.scenarios.clone());
        let count = self.count + other.count;
        if cost(&other) < cost(self) {
            *self = other;
        }
        *self = Failure { examples, scenarios, count, ..std::mem::take(self) };
    }
}

impl Search {
    /// Merges the result of another shard. The earlier hit wins.
    fn add(&mut self, other: Search, order: &[&str]) {
        let soon = |search: &Search| {
            let place = |path: &str| order.iter().position(|known| *known == path);
            let first = search.first.as_ref().map(|hit| (hit.seed, place(&hit.scenario)));
            (!search.found, first.is_none(), first)
        };
        if soon(&other) < soon(self) {
            *self = other;
        }
    }
}

fn add(sum: &mut BTreeMap<String, u64>, other: BTreeMap<String, u64>) {
    for (name, count) in other {
        *sum.entry(name).or_default() += count;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A summary with only the fields that a test needs.
    fn summary(index: u64, about: serde_json::Value) -> Summary {
        let row = |path: &str| {
            serde_json::json!({
                "path": path, "hash": "", "system": "kv", "planted": [], "runs": 1, "passed": 1, "failed": 0,
                "unknown": 0, "harness_failures": 0, "virtual_seconds": 0.0, "virtual_ns": 1, "run_seconds": 0.0, "dose": {}, "expect": {}, "metrics": crate::runner::metrics::Figures::default(),
                "fails": [],
            })
        };
        let mut all = serde_json::json!({
            "type": "summary", "version": "", "build": { "commit": "", "executable": "" }, "seeds": [0, 1],
            "shard": { "index": index, "of": 2 }, "runs": 2, "passed": 2, "failed": 0, "unknown": 0,
            "virtual_seconds": 0.0, "virtual_ns": 2, "wall_seconds": index as f64, "cpu_seconds": 0.0, "jobs": 1, "interrupted": false, "complete": true,
            "failures": [], "only_later": [], "dose": {}, "sometimes": {}, "never": [], "not_yet": [],
            "scenarios": [row("b.toml"), row("a.toml")], "systems": {}, "planted": [], "nondeterministic": 0, "harness_failures": 0,
            "harness": [], "bad_scenario": null,
        });
        for (key, value) in about.as_object().expect("an object") {
            all[key] = value.clone();
        }
        serde_json::from_value(all).expect("a summary")
    }

    fn sum(one: serde_json::Value, two: serde_json::Value) -> Summary {
        Summary::merge(vec![summary(1, one), summary(2, two)]).expect("two shards")
    }

    fn failure(signature: &str, scenario: &str, seed: u64, events: u64) -> serde_json::Value {
        serde_json::json!({
            "signature": signature, "system": "kv", "count": 1, "scenario": scenario, "seed": seed, "at_ns": 0,
            "events": events, "explanation": "", "replay": "", "scenarios": { scenario: 1 }, "bundle": null,
            "examples": [{ "scenario": scenario, "seed": seed }],
        })
    }

    #[test]
    fn the_shortest_run_stands_for_a_bug_and_on_a_tie_the_first() {
        let one = serde_json::json!({ "failures": [failure("x", "a.toml", 7, 10), failure("y", "a.toml", 7, 10)] });
        let two = serde_json::json!({ "failures": [failure("x", "b.toml", 7, 10), failure("y", "b.toml", 3, 11)] });
        for sum in [sum(one.clone(), two.clone()), sum(two, one)] {
            let best = |signature: &str| {
                let failure = sum.failures.iter().find(|failure| failure.signature == signature).expect("there");
                let examples: Vec<u64> = failure.examples.iter().map(|example| example.seed).collect();
                (failure.scenario.clone(), failure.seed, failure.count, examples, failure.scenarios.len())
            };
            // The scenarios are taken in turn in the order of their rows.
            assert_eq!(best("x"), ("b.toml".to_owned(), 7, 2, vec![7, 7], 2));
            assert_eq!(best("y"), ("a.toml".to_owned(), 7, 2, vec![3, 7], 2));
        }
    }

    #[test]
    fn what_was_a_first_violation_in_any_shard_is_not_only_a_later_one() {
        let later = |signature: &str| serde_json::json!({ "system": "kv", "signature": signature, "count": 2 });
        let one = serde_json::json!({ "failures": [failure("x", "a.toml", 7, 10)], "only_later": [later("z")] });
        let two = serde_json::json!({ "only_later": [later("x"), later("z")] });
        let sum = sum(one, two);
        let only_later: Vec<_> = sum.only_later.iter().map(|later| (later.signature.as_str(), later.count)).collect();
        assert_eq!(only_later, [("z", 4)]);
    }

    #[test]
    fn what_held_in_any_shard_did_hold() {
        let never = |name: &str| serde_json::json!({ "name": name, "kind": "sometimes", "at": "x.rs:1" });
        let one = serde_json::json!({ "sometimes": { "p": 2 }, "never": [never("q"), never("r")] });
        let two = serde_json::json!({ "sometimes": { "q": 1 }, "never": [never("p"), never("r")] });
        let names: Vec<String> = sum(one, two).never.into_iter().map(|never| never.name).collect();
        assert_eq!(names, ["r"]);
    }

    #[test]
    fn of_harness_failures_the_first_few_are_kept() {
        let harness = |seeds: &[u64], kind: &str| -> Vec<_> {
            let one = |seed: &u64| serde_json::json!({ "kind": kind, "scenario": "a.toml", "seed": seed, "what": "", "replay": "" });
            seeds.iter().map(one).collect()
        };
        let one = [harness(&[2, 4, 6, 8, 10], "nondeterministic"), harness(&[1], "broken")].concat();
        let two = [harness(&[1, 3, 5], "nondeterministic"), harness(&[0], "broken")].concat();
        let sum = sum(serde_json::json!({ "harness": one }), serde_json::json!({ "harness": two }));
        let kept: Vec<u64> = sum.harness.iter().map(|harness| harness.error.seed).collect();
        assert_eq!(kept, [1, 2, 3, 4, 5, 0, 1]);
    }
}
