//! Distinct bugs: failures are grouped by system and identity.

use std::collections::BTreeMap;

use sim::Report;

/// A bug, and the shortest run that shows it.
#[derive(Clone)]
pub(crate) struct Bug {
    /// In how many runs it was the earliest violation.
    pub count: u64,
    /// In how many runs of which scenarios, by their index.
    pub scenarios: BTreeMap<usize, u64>,
    /// The run with the fewest events; on a tie, the first.
    pub best: Example,
    /// The first few runs, as scenario index and seed.
    pub examples: Vec<(usize, u64)>,
}

/// A run that shows a bug.
#[derive(Clone)]
pub(crate) struct Example {
    /// Which scenario, by its index.
    pub scenario: usize,
    /// The seed.
    pub seed: u64,
    /// The number of events, a measure of the length of the trace.
    pub events: u64,
    /// The digest of the run.
    pub digest: String,
    /// The signature of its failure.
    pub signature: String,
    /// When the failure came.
    pub at_ns: u64,
    /// The oracle's explanation.
    pub explanation: String,
}

/// How many examples are kept besides the best one.
pub(crate) const EXAMPLES: usize = 5;

/// The bugs that a sweep has found, by system and identity. Its size depends on how many there are, not on how many
/// runs.
#[derive(Clone, Default)]
pub(crate) struct Bugs {
    /// By system and identity.
    pub by_identity: BTreeMap<(String, String), Bug>,
    /// The number of runs with each secondary violation, by system and signature.
    pub also: BTreeMap<(String, String), u64>,
}

impl Bugs {
    /// Takes the failures of a run. Returns whether its bug was not known before.
    pub(crate) fn add(&mut self, scenario: usize, report: &Report) -> bool {
        let Some(failure) = &report.failure else { return false };
        let key = |signature: &str| (report.system.clone(), signature.to_owned());
        let mut others: Vec<&str> = report.later_failures.iter().map(|also| also.signature.as_str()).collect();
        others.sort_unstable();
        others.dedup();
        for other in others.into_iter().filter(|other| *other != failure.signature) {
            *self.also.entry(key(other)).or_default() += 1;
        }
        let example = || Example {
            scenario,
            seed: report.seed,
            events: report.events,
            digest: report.digest.clone(),
            signature: failure.signature.clone(),
            at_ns: failure.at_ns,
            explanation: failure.explanation.clone(),
        };
        let mut is_new = false;
        let bug = self.by_identity.entry(key(&failure.identity)).or_insert_with(|| {
            is_new = true;
            Bug { count: 0, scenarios: BTreeMap::new(), best: example(), examples: Vec::new() }
        });
        bug.count += 1;
        *bug.scenarios.entry(scenario).or_default() += 1;
        if bug.examples.len() < EXAMPLES {
            bug.examples.push((scenario, report.seed));
        }
        let cost = |example: &Example| (example.events, example.seed, example.scenario);
        if (report.events, report.seed, scenario) < cost(&bug.best) {
            bug.best = example();
        }
        is_new
    }

    /// Violations that were never the earliest of any run.
    pub(crate) fn only_later(&self) -> impl Iterator<Item = (&(String, String), u64)> {
        let is_first = |(system, signature): &(String, String)| {
            self.by_identity.iter().any(|((of, _), bug)| of == system && bug.best.signature == *signature)
        };
        self.also.iter().filter(move |(key, _)| !is_first(key)).map(|(key, count)| (key, *count))
    }
}
