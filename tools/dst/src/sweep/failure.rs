//! A distinct bug as the summary reports it.

use std::collections::BTreeMap;

use seedbed::scenario::Replay;
use seedbed::{FailureKind, Report};
use serde::Serialize;

use super::bugs::Bug;
use super::definition::Swept;
use crate::analysis::file_systems::FileSystems;
use crate::base::text::{self, Look};

/// A distinct bug.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Failure {
    /// What went wrong. JSON, which is a stable interface, has only the signature.
    #[serde(skip)]
    pub kind: FailureKind,
    /// The signature, which is the same for the same bug with all seeds.
    pub signature: String,
    /// The identity, which tells apart the bugs that share a signature, within one build.
    pub identity: String,
    /// The system.
    pub system: String,
    /// The number of runs with the bug.
    pub count: u64,
    /// The scenario of the shortest run with the bug: the run with the fewest events.
    pub scenario: String,
    /// The seed of that run.
    pub seed: u64,
    /// The virtual time of the failure in that run; `None` for the death of a process.
    pub at_ns: Option<u64>,
    /// The number of events in that run.
    pub events: u64,
    /// Whether that run has an earlier failure, which is the one that `shrink` and `explain` would examine.
    #[serde(skip)]
    pub is_later: bool,
    /// The node to look inside, if that run is one of programs.
    #[serde(skip)]
    pub node: Option<String>,
    /// The check's explanation.
    pub explanation: String,
    /// The command that replays that run.
    pub replay: String,
    /// The table `[replay]` of that run.
    #[serde(skip)]
    pub record: Replay,
    /// Whether the run was the same when it was repeated in a fresh process. If not, it depends on more than its
    /// seed, and `harness` has the difference.
    pub repeats: bool,
    /// The file systems on which the bug still occurs, if it needs a power loss.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file_systems: Option<FileSystems>,
    /// The number of runs with the bug in each scenario.
    pub scenarios: BTreeMap<String, u64>,
    /// The first few runs that show the bug.
    pub examples: Vec<Example>,
    /// The directory with everything about that run, if bundles were asked for.
    pub bundle: Option<String>,
    /// The command that replays the smallest scenario with the same failure, if there is one in the bundle.
    pub minimal: Option<String>,
}

impl Failure {
    /// One of the bugs of a run, as if a sweep had seen it only there.
    pub(crate) fn of_run(
        system: String,
        report: &Report,
        bug: &seedbed::Failure,
        replay: String,
        record: Replay,
    ) -> Failure {
        let seedbed::Failure { kind, signature, identity, at_ns, explanation, .. } = bug.clone();
        Failure {
            is_later: report.failure.as_ref() != Some(bug),
            at_ns: (!kind.ends_process()).then_some(at_ns),
            kind,
            signature,
            identity,
            system,
            node: None,
            count: 1,
            scenario: report.scenario.clone(),
            seed: report.seed,
            events: report.events,
            explanation,
            replay,
            record,
            repeats: true,
            file_systems: None,
            scenarios: BTreeMap::new(),
            examples: Vec::new(),
            bundle: None,
            minimal: None,
        }
    }

    /// The name of this bug in a report that lists `all`. It is the signature, or the identity if another bug has the
    /// same signature.
    pub(crate) fn name_among(&self, all: &[Failure]) -> &str {
        let is_sibling = |other: &Failure| {
            (&other.system, &other.signature) == (&self.system, &self.signature) && other.identity != self.identity
        };
        if all.iter().any(is_sibling) { &self.identity } else { &self.signature }
    }

    /// The commands for debugging the failure: to replay or find the smallest scenario, to explain the run, to look
    /// inside it, and to test a fix.
    pub(crate) fn next_steps(&self) -> Vec<String> {
        let shrink = self.shrink();
        let is_bug = self.repeats && !self.kind.is_inconclusive();
        let is_explained = shrink.is_some() || (is_bug && self.kind.ends_process());
        let explain = is_explained.then(|| text::with_subcommand(&self.replay, "explain"));
        let retest = is_bug.then(|| text::with_subcommand(&self.replay, "retest"));
        [self.minimal.clone().or(shrink), explain, self.look_inside(), retest].into_iter().flatten().collect()
    }

    /// The command that looks inside a run of programs just before its failure.
    fn look_inside(&self) -> Option<String> {
        let look = Look::before(&self.kind);
        self.shrink().and(Some(text::look_inside(&self.replay, self.at_ns?, self.node.as_ref()?, look)))
    }

    /// The command that shrinks the run. It is `None` if the run is not reproducible, has ended its process, has no
    /// verdict, has only missed an expectation, or has an earlier failure.
    pub(crate) fn shrink(&self) -> Option<String> {
        let is_bug = !self.kind.ends_process() && !self.kind.is_inconclusive() && self.kind.counter().is_none();
        (self.repeats && is_bug && !self.is_later).then(|| text::with_subcommand(&self.replay, "shrink"))
    }

    /// The command that replays the run, or a note that the run is not reproducible.
    pub(crate) fn how_to_repeat(&self) -> &str {
        if self.repeats {
            &self.replay
        } else {
            "it is not reproducible in a fresh process: see the harness failures for the difference"
        }
    }
}

/// A run that shows a bug.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Example {
    /// The scenario.
    pub scenario: String,
    /// The seed.
    pub seed: u64,
}

/// Converts a bug of the totals to its reported form, which names scenarios by their paths instead of their indices.
pub(super) fn failure(
    system: String,
    identity: String,
    bug: Bug,
    record: Replay,
    repeats: bool,
    scenarios: &[Swept],
) -> Failure {
    let path = |scenario: usize| scenarios[scenario].path.clone();
    let example = |(seed, scenario)| Example { scenario: path(scenario), seed };
    let best = bug.best;
    Failure {
        // The virtual time of a process's death is unknown.
        at_ns: (!best.kind.ends_process()).then_some(best.at_ns),
        is_later: best.is_later,
        node: best.node,
        kind: best.kind,
        signature: best.signature,
        identity,
        system,
        count: bug.count,
        replay: best.replay,
        record,
        scenario: path(best.scenario),
        seed: best.seed,
        events: best.events,
        explanation: best.explanation,
        scenarios: bug.scenarios.into_iter().map(|(scenario, count)| (path(scenario), count)).collect(),
        examples: bug.examples.into_iter().map(example).collect(),
        repeats,
        file_systems: bug.file_systems.filter(|_| repeats),
        bundle: None,
        minimal: None,
    }
}
