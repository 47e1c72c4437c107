//! Groups the failing runs of a sweep into distinct bugs. Failures with the same system and identity count as one bug,
//! unless they are those of different existing tests.
//!
//! An *identity* is a specific name such as `linearizable:get`, whereas a *signature*, such as `linearizable`, is
//! coarser. Each failing run first becomes a [`Bug`] with a count of 1, which is then merged into the known bug with
//! its identity. The bugs of several shards are merged in the same way.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use check::{Mentions, sort};
use seedbed::existing_tests::is_test_failure;
use seedbed::existing_tests::suite::is_suite_failure;
use seedbed::scenario::{Replay, Sighting};
use seedbed::{Failure, FailureKind, Report};
use serde::{Deserialize, Serialize};

use super::definition::{Swept, TestName};
use crate::analysis::file_systems::{FileSystems, Inquiry, SWEEP_BUDGET, Suspect, TRIALS};
use crate::base::command_line::CommandLine;
use crate::catalog::programs::PROGRAMS;
use crate::catalog::saved;
use crate::exec::batch::Batch;
use crate::exec::pool::confirmed::EXAMPLES;
use crate::exec::recording;
use crate::exec::subject::RunSubject;
use crate::exec::worker::Run;
use crate::exec::worker::task::Task;

/// The most bugs that one run can show. If a service is down, all tests of a suite fail for that one reason.
const MAX_BUGS_PER_RUN: usize = 10;

/// The failures of a run that count as bugs: the earliest, and each further test that has failed. Any other later
/// failure is probably a consequence of the earliest.
pub fn bugs_of(report: &Report) -> impl Iterator<Item = &Failure> {
    let failed_tests =
        report.later_failures.iter().filter(|later| is_test_failure(&later.kind) || is_suite_failure(&later.kind));
    let mut bugs: Vec<&Failure> = Vec::new();
    for failure in report.failure.iter().chain(failed_tests) {
        let is_new = bugs.iter().all(|bug| bug.identity != failure.identity);
        if is_new && bugs.len() < MAX_BUGS_PER_RUN {
            bugs.push(failure);
        }
    }
    bugs.into_iter()
}

/// The node at which to look first in a run of programs: the one that has failed, or else the first server. A client
/// may be the built-in one, which has no shell, so it is chosen only for a test suite.
fn node_to_inspect(subject: &RunSubject<'_>, report: &Report, failure: &Failure) -> Option<String> {
    if report.system != PROGRAMS {
        return None;
    }
    if let FailureKind::ProgramDeadlock { node, .. } = &failure.kind {
        return Some(node.clone());
    }

    let task = subject.task();
    let plan = task.plan(report.seed).ok()?;
    let nodes = recording::nodes(task.system, &plan).ok()?;
    // A history shows its violation on a client, whichever server has caused it.
    let named = failure.mentions.nodes.first();
    let has_shell = |node: &&String| !node.starts_with("client-") || is_suite_failure(&failure.kind);
    named.filter(has_shell).or(nodes.first()).cloned()
}

/// Identifies a bug within a sweep.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct BugKey {
    pub system: String,
    pub test: Option<TestName>,
    pub identity: String,
}

impl BugKey {
    pub(super) fn new(swept: &Swept, failure: &Failure) -> BugKey {
        BugKey { system: swept.system.clone(), test: swept.test.clone(), identity: failure.identity.clone() }
    }
}

/// A violation that was never a run's earliest.
#[derive(Clone, Debug, Serialize)]
pub struct Secondary {
    /// The system.
    pub system: String,
    /// The violation.
    pub signature: String,
    /// The number of runs with this violation.
    pub count: u64,
}

/// A bug, and the shortest run that shows it.
#[derive(Clone, Serialize, Deserialize)]
pub struct Bug {
    /// The number of runs that have [shown](bugs_of) this bug.
    pub count: u64,
    /// The number of these runs in each scenario, by the index of the scenario.
    pub scenarios: BTreeMap<usize, u64>,
    /// The faults that took effect in all these runs of each scenario.
    faults: BTreeMap<usize, BTreeSet<String>>,
    /// For each scenario of an application, a request at one of whose points the bug has occurred: the first by name.
    requests: BTreeMap<usize, String>,
    /// The run with the fewest events, if possible among those without an earlier failure; on a tie, the first.
    pub best: Example,
    /// The best run of each other scenario, since the same failure may have another cause there. A hang has none,
    /// because its confirmation takes a whole timeout.
    pub elsewhere: BTreeMap<usize, Example>,
    /// For a hang, all other runs, since each may turn out to be only slow. A sweep tolerates few hangs.
    other_hangs: Vec<Example>,
    /// The first few runs, as seed and scenario index.
    pub examples: Vec<(u64, usize)>,
    /// The first failing runs, which are to be rerun under other file systems. There are three states:
    ///
    /// - `None`: some run shows the bug without losing data in a power loss, so the file system is not the cause.
    /// - A list of runs: all runs have lost data, and the reruns are still to be made.
    /// - An empty list: the reruns have been made.
    suspects: Option<Vec<Suspect>>,
    /// The result of rerunning the bug under other file systems.
    pub file_systems: Option<FileSystems>,
}

impl Bug {
    /// The best run of a scenario that has shown the bug.
    pub(super) fn example_in(&self, scenario: usize) -> &Example {
        self.elsewhere.get(&scenario).unwrap_or(&self.best)
    }

    /// Adds other runs with the same bug.
    fn add(&mut self, other: Bug) {
        self.count += other.count;
        for (scenario, runs) in other.scenarios {
            *self.scenarios.entry(scenario).or_default() += runs;
        }

        for (scenario, faults) in other.faults {
            let common = self.faults.entry(scenario).or_insert_with(|| faults.clone());
            common.retain(|name| faults.contains(name));
        }
        for (scenario, request) in other.requests {
            if self.requests.get(&scenario).is_none_or(|known| request < *known) {
                self.requests.insert(scenario, request);
            }
        }
        self.examples.extend(other.examples);
        sort::ascending(&mut self.examples);
        self.examples.truncate(EXAMPLES);

        self.merge_file_systems(other.suspects, other.file_systems);

        let worse = if other.best.cost() < self.best.cost() {
            std::mem::replace(&mut self.best, other.best)
        } else {
            other.best
        };
        if worse.kind.is_hang() {
            self.other_hangs.extend(other.other_hangs);
            self.other_hangs.push(worse);
            sort::by_key(&mut self.other_hangs, Example::cost);
        } else if !worse.kind.is_limit() {
            for example in other.elsewhere.into_values().chain([worse]) {
                if self.elsewhere.get(&example.scenario).is_none_or(|known| example.cost() < known.cost()) {
                    self.elsewhere.insert(example.scenario, example);
                }
            }
            self.elsewhere.remove(&self.best.scenario);
        }
    }

    /// Removes the runs of a scenario, and returns whether the bug remains.
    ///
    /// The best run stays without being counted, so that an interruption does not lose the bug. It was equal to its
    /// isolated run, and will be counted again. Only hangs and limits have not been compared, so these do not stay.
    fn forget(&mut self, scenario: usize) -> bool {
        self.count -= self.scenarios.remove(&scenario).unwrap_or(0);
        self.examples.retain(|(_, other)| *other != scenario);
        self.elsewhere.remove(&scenario);
        self.other_hangs.retain(|hang| hang.scenario != scenario);
        if let Some(suspects) = &mut self.suspects {
            suspects.retain(|suspect| suspect.scenario != scenario);
        }

        if self.best.scenario == scenario && !self.other_hangs.is_empty() {
            self.best = self.other_hangs.remove(0);
        }
        if self.best.scenario != scenario {
            self.faults.remove(&scenario);
            return true;
        }
        self.scenarios.insert(scenario, 0);
        self.count > 0 || !(self.best.kind.is_hang() || self.best.kind.is_limit())
    }

    /// Merges the pending and the finished reruns of other runs with the same bug.
    fn merge_file_systems(&mut self, pending: Option<Vec<Suspect>>, finished: Option<FileSystems>) {
        let (Some(suspects), Some(pending)) = (&mut self.suspects, pending) else {
            // Some run shows the bug without any lost data, so the file system does not matter.
            self.suspects = None;
            self.file_systems = None;
            return;
        };
        suspects.extend(pending);
        sort::ascending(suspects);
        suspects.truncate(TRIALS);

        let Some(finished) = finished else { return };
        match &mut self.file_systems {
            Some(sum) => sum.add(finished),
            None => self.file_systems = Some(finished),
        }
    }
}

/// A run that shows a bug.
#[derive(Clone, Serialize, Deserialize)]
pub struct Example {
    /// Which scenario, by its index.
    pub scenario: usize,
    /// The file that replays the run. For `dst test`, it has a variant of that scenario.
    pub path: String,
    /// Whether the variant has fewer tests or a shorter stall, so that the rate of the bug does not apply to it.
    pub is_reduced: bool,
    /// The seed.
    pub seed: u64,
    /// The number of events, a measure of the length of the trace.
    pub events: u64,
    /// The table `[replay]` of the run, without what only the whole sweep knows.
    pub record: Replay,
    /// The kind of its failure.
    pub kind: FailureKind,
    /// The signature of that kind.
    pub signature: String,
    /// Whether the run has an earlier failure.
    pub is_later: bool,
    /// The virtual time of the failure.
    pub at_ns: u64,
    /// See [`node_to_inspect`].
    pub node: Option<String>,
    /// The oracle's explanation.
    pub explanation: String,
    pub mentions: Mentions,
    /// The conditions on which the failure depends, and hints about its cause.
    pub notes: Vec<String>,
    /// The command that replays the run.
    pub replay: CommandLine,
}

/// The order of examples: the lowest is the best. The fields are compared from first to last.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Cost {
    is_later: bool,
    events: u64,
    seed: u64,
    scenario: usize,
}

impl Example {
    pub fn new(scenario: usize, subject: &RunSubject<'_>, report: &Report, failure: &Failure) -> Example {
        Example {
            scenario,
            path: subject.loaded.scenario.path().to_owned(),
            is_reduced: false,
            seed: report.seed,
            events: report.events,
            record: replay_table_of_failure(subject, report, failure),
            kind: failure.kind.clone(),
            signature: failure.signature.clone(),
            is_later: report.failure.as_ref() != Some(failure),
            at_ns: failure.at_ns,
            node: node_to_inspect(subject, report, failure),
            explanation: failure.explanation.clone(),
            mentions: failure.mentions.clone(),
            notes: Vec::new(),
            replay: subject.task().named_replay_line(report),
        }
    }

    fn cost(&self) -> Cost {
        Cost { is_later: self.is_later, events: self.events, seed: self.seed, scenario: self.scenario }
    }
}

/// The bugs that a sweep has found. The size of this value does not depend on the number of runs.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Bugs {
    /// The bugs, by system and identity.
    pub by_identity: BTreeMap<BugKey, Bug>,
    /// The number of runs with each violation that followed an earlier one, by system and signature, and then by
    /// scenario.
    secondary: BTreeMap<(String, String), BTreeMap<usize, u64>>,
}

impl Bugs {
    /// Adds the failures of a run. Returns whether its first failure is new, which means that no other run began with
    /// it.
    pub(crate) fn add_run(
        &mut self,
        scenario: usize,
        swept: &Swept,
        subject: &RunSubject<'_>,
        report: &Report,
    ) -> bool {
        let Some(failure) = &report.failure else { return false };

        let others: BTreeSet<&str> = report.later_failures.iter().map(|later| later.signature.as_str()).collect();
        for other in others.into_iter().filter(|other| *other != failure.signature) {
            let runs = self.secondary.entry((report.system.clone(), other.to_owned())).or_default();
            *runs.entry(scenario).or_default() += 1;
        }

        let is_new = self.by_identity.get(&BugKey::new(swept, failure)).is_none_or(|bug| bug.best.is_later);
        for failure in bugs_of(report) {
            let best = Example::new(scenario, subject, report, failure);
            let bug = Bug {
                count: 1,
                scenarios: [(scenario, 1)].into(),
                faults: [(scenario, saved::effective_faults(report))].into(),
                requests: best.record.request.iter().map(|request| (scenario, request.clone())).collect(),
                best,
                elsewhere: BTreeMap::new(),
                other_hangs: Vec::new(),
                examples: vec![(report.seed, scenario)],
                suspects: Suspect::of(scenario, report).map(|suspect| vec![suspect]),
                file_systems: None,
            };
            self.insert(BugKey::new(swept, failure), bug);
        }
        is_new
    }

    /// Gives another index to the only scenario of these bugs, which have been confirmed.
    pub(super) fn renumber(&mut self, scenario: usize) {
        for bug in self.by_identity.values_mut() {
            bug.scenarios = [(scenario, bug.count)].into();
            bug.faults = bug.faults.values().map(|faults| (scenario, faults.clone())).collect();
            bug.requests = bug.requests.values().map(|request| (scenario, request.clone())).collect();
            bug.best.scenario = scenario;
            bug.examples.iter_mut().for_each(|(_, index)| *index = scenario);
            bug.other_hangs.clear();
            bug.suspects = None;
        }
    }

    /// Adds the bugs of other runs.
    pub(crate) fn add(&mut self, other: Bugs) {
        for (key, bug) in other.by_identity {
            self.insert(key, bug);
        }
        for (key, scenarios) in other.secondary {
            let sums = self.secondary.entry(key).or_default();
            for (scenario, runs) in scenarios {
                *sums.entry(scenario).or_default() += runs;
            }
        }
    }

    /// Removes the runs of a scenario, so that they can be made again.
    pub(super) fn forget(&mut self, scenario: usize) {
        self.by_identity.retain(|_, bug| bug.forget(scenario));
        self.secondary.values_mut().for_each(|runs| _ = runs.remove(&scenario));
        self.secondary.retain(|_, runs| !runs.is_empty());
    }

    /// Adds runs with one bug.
    fn insert(&mut self, key: BugKey, bug: Bug) {
        match self.by_identity.get_mut(&key) {
            Some(known) => known.add(bug),
            None => _ = self.by_identity.insert(key, bug),
        }
    }

    /// Completes the table `[replay]` of a run of `scenario` that has a bug. `runs` gives the number of runs that a
    /// scenario has had.
    pub(super) fn complete(
        &self,
        record: Replay,
        bug: &Bug,
        scenario: usize,
        swept: &[Swept],
        runs: impl Fn(usize) -> u64,
    ) -> Replay {
        if swept[scenario].frozen_seed.is_some() {
            return record;
        }

        let sighting = |index: usize| Sighting {
            scenario: saved::file::in_project(&swept[index].path),
            // A scenario that has started again may not have reached its failing seed yet.
            rate: Some([bug.scenarios[&index], runs(index)]).filter(|[failed, _]| *failed > 0),
            faults: bug.faults[&index].iter().cloned().collect(),
            request: bug.requests.get(&index).cloned(),
            other_failures: self.signatures_beside(bug, index),
        };
        // A corpus entry is a single run, of which no sample can be taken.
        let is_other = |index: &usize| *index != scenario && swept[*index].frozen_seed.is_none();
        let also_in = bug.scenarios.keys().copied().filter(is_other).map(sighting).collect();
        let Sighting { rate, faults, other_failures, .. } = sighting(scenario);
        Replay { faults, rate, other_failures, also_in, ..record }
    }

    /// The signatures of the other bugs that a scenario has shown.
    fn signatures_beside(&self, bug: &Bug, scenario: usize) -> Vec<String> {
        let mut others = BTreeSet::new();
        for other in self.by_identity.values() {
            if other.scenarios.contains_key(&scenario) && other.best.signature != bug.best.signature {
                others.insert(&other.best.signature);
            }
        }
        others.into_iter().cloned().collect()
    }

    /// The table `[replay]` of an example of a bug. The other arguments are those of [`Bugs::complete`].
    pub(super) fn record_of(
        &self,
        example: &Example,
        bug: &Bug,
        swept: &[Swept],
        runs: impl Fn(usize) -> u64,
    ) -> Replay {
        let record = self.complete(example.record.clone(), bug, example.scenario, swept, runs);
        Replay { rate: record.rate.filter(|_| !example.is_reduced), ..record }
    }

    /// Removes the best example of a hang, and returns it. The next best run takes its place, if there is one.
    pub(super) fn remove_best_hang(&mut self, key: &BugKey) -> Option<Example> {
        let bug = self.by_identity.get_mut(key)?;
        if bug.other_hangs.is_empty() {
            return self.by_identity.remove(key).map(|bug| bug.best);
        }
        let removed = std::mem::replace(&mut bug.best, bug.other_hangs.remove(0));
        bug.count -= 1;
        bug.examples.retain(|run| *run != (removed.seed, removed.scenario));
        bug.scenarios.entry(removed.scenario).and_modify(|runs| *runs -= 1);
        bug.scenarios.retain(|_, runs| *runs > 0);
        Some(removed)
    }

    /// The number of bugs that are still to be rerun under other file systems.
    pub(crate) fn suspected(&self) -> usize {
        self.by_identity.values().filter(|bug| bug.suspects.as_ref().is_some_and(|runs| !runs.is_empty())).count()
    }

    /// Finds the file systems on which each bug still occurs. `runs_of(scenario, n)` returns the first runs of a
    /// scenario in this sweep, at most `n`.
    ///
    /// # Errors
    ///
    /// If a run cannot be made.
    pub(crate) fn try_file_systems(
        &mut self,
        tasks: &[Task<'_>],
        runs_of: &dyn Fn(usize, usize) -> Vec<Run>,
        batch: &Batch,
    ) -> Result<()> {
        let budget = SWEEP_BUDGET / self.suspected().max(1) as u32;
        for (BugKey { identity, .. }, Bug { suspects, file_systems, .. }) in &mut self.by_identity {
            let Some(suspects) = suspects.as_mut().filter(|runs| !runs.is_empty()) else { continue };
            // Each file system gets `TRIALS` runs. If the sweep had no more seeds than that, all its seeds are tried.
            // Otherwise only variants of the failing runs are, which are more informative. Asking for one run more than
            // `TRIALS` tells the two cases apart.
            let mut others = runs_of(suspects[0].scenario, TRIALS + 1);
            if others.len() > TRIALS {
                others.clear();
            }
            let found = Inquiry { identity, suspects, others, tasks, budget }.file_systems(batch)?;
            if batch.stop.is_interrupted() {
                break;
            }
            *file_systems = found;
            suspects.clear();
        }
        Ok(())
    }

    /// The violations that were never the earliest of any run.
    pub(crate) fn secondary_failures(&self) -> Vec<Secondary> {
        let mut secondary_failures = Vec::new();
        for ((system, signature), runs) in &self.secondary {
            let count = runs.values().sum();
            let is_bug =
                self.by_identity.iter().any(|(key, bug)| key.system == *system && bug.best.signature == *signature);
            if !is_bug {
                secondary_failures.push(Secondary { system: system.clone(), signature: signature.clone(), count });
            }
        }
        secondary_failures
    }
}

/// The table `[replay]` for one failure of a run.
pub(super) fn replay_table_of_failure(subject: &RunSubject<'_>, report: &Report, failure: &Failure) -> Replay {
    let mut record = saved::replay_table(report, &subject.planted);
    record.failure = Some(failure.signature.clone());
    record.witnesses = report.witnesses_of(failure).into_iter().collect();
    let Some(in_file) = subject.loaded.saved_run() else { return record };

    // The one run of a corpus entry says nothing about a rate, but its file may have the rate of this bug.
    let mut known = in_file.clone();
    if known.failure != record.failure {
        known.rate = None;
        known.also_in.clear();
    }
    Replay {
        seed: record.seed,
        seeds: None,
        planted: record.planted,
        digest: record.digest,
        failure: record.failure,
        witnesses: record.witnesses,
        ..known
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::exec::worker::death::HANG;

    #[test]
    fn a_hang_that_is_withdrawn_leaves_those_of_other_seeds() {
        let mut bugs = Bugs::default();
        let key = BugKey::default();
        for seed in [2, 0, 1] {
            let best = json!({
                "scenario": 0, "seed": seed, "events": 0, "digest": "", "kind": HANG, "signature": "", "at_ns": 0,
                "explanation": "", "record": { "seed": 0 }, "path": "", "is_reduced": false, "is_later": false,
                "mentions": Mentions::default(), "notes": [],
                "replay": { "variables": [], "subcommand": "replay", "words": [] },
            });
            let bug = json!({
                "count": 1, "faults": {}, "scenarios": { "0": 1 }, "best": best, "examples": [[seed, 0]],
                "requests": {}, "elsewhere": {}, "other_hangs": [],
            });
            bugs.insert(key.clone(), from_value(bug).unwrap());
        }

        // The runs are equally long, so the lowest remaining seed is always the best example.
        for seed in 0..3 {
            let bug = &bugs.by_identity[&key];
            let remaining = 3 - seed;
            assert_eq!(bug.count, remaining);
            assert_eq!(bug.scenarios[&0], remaining);
            assert_eq!(bug.examples[0], (seed, 0));
            assert_eq!(bugs.remove_best_hang(&key).unwrap().seed, seed);
        }
        assert!(bugs.by_identity.is_empty());
    }
}
