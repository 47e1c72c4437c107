//! A distinct bug as the summary reports it.

use std::collections::BTreeMap;

use check::{Mentions, sort};
use seedbed::FailureKind;
use seedbed::scenario::Replay;
use serde::Serialize;

use super::bugs::{self, Bug, BugKey};
use super::definition::{Swept, TestName};
use super::totals::Totals;
use crate::analysis::file_systems::FileSystems;
use crate::base::command_line::{CommandLine, Look};
use crate::base::lines::Lines;

/// A distinct bug.
#[derive(Clone, Debug, Serialize)]
pub struct Failure {
    /// What went wrong. JSON, which is a stable interface, has only the signature.
    #[serde(skip)]
    pub kind: FailureKind,
    /// The signature, which is the same for the same bug with all seeds.
    pub signature: String,
    /// The identity, which tells apart the bugs that share a signature, within one build.
    pub identity: String,
    /// The system.
    pub system: String,
    /// The existing test that has failed, if the system is `test`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub test: Option<TestName>,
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
    /// The nodes, keys, times and assertion that the failure is about.
    pub mentions: Mentions,
    /// The conditions on which the failure depends, and hints about its cause.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// The command that replays that run.
    pub replay: CommandLine,
    /// The table `[replay]` of that run.
    #[serde(skip)]
    pub record: Replay,
    /// Whether the run was the same when it was repeated in a fresh process. If not, it depends on more than its
    /// seed, and `harness_examples` has the difference.
    pub repeats: bool,
    /// The file systems on which the bug still occurs, if it needs a power loss.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file_systems: Option<FileSystems>,
    /// The number of runs with the bug in each scenario.
    pub scenarios: BTreeMap<String, u64>,
    /// The first few runs that show the bug.
    pub examples: Vec<Example>,
    /// The same failure in each other scenario, where it may have another cause, with the shortest run of that scenario.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub elsewhere: Vec<Failure>,
    /// Whether this is one of those.
    #[serde(skip)]
    pub is_elsewhere: bool,
    /// The directory with everything about that run, if bundles were asked for.
    pub bundle: Option<String>,
    /// The command that replays the smallest scenario with the same failure, if there is one in the bundle.
    pub minimal: Option<CommandLine>,
}

impl Failure {
    /// The name under which the trends follow the bug across commits: its signature, and its test if it has one.
    pub(crate) fn lasting_name(&self) -> String {
        match &self.test {
            Some(TestName { target, name }) => format!("{}:{target}:{name}", self.signature),
            None => self.signature.clone(),
        }
    }

    /// The name of this bug in a report that lists `all`. It is the signature, or the identity if another bug has the
    /// same signature.
    pub(crate) fn name_among(&self, all: &[Failure]) -> &str {
        let is_sibling = |other: &Failure| {
            let has_same_subject = other.system == self.system && other.test == self.test;
            has_same_subject && other.signature == self.signature && other.identity != self.identity
        };
        if all.iter().any(is_sibling) { &self.identity } else { &self.signature }
    }

    /// The commands for debugging the failure: to replay or find the smallest scenario, to explain the run, to look
    /// inside it, and to test a fix.
    pub(crate) fn next_steps(&self) -> Vec<CommandLine> {
        let shrink = self.shrink();
        let is_bug = self.repeats && !self.kind.is_inconclusive();
        let can_be_explained = shrink.is_some() || (is_bug && self.kind.ends_process());

        let mut steps = Vec::new();
        steps.extend(self.minimal.clone().or(shrink));
        if can_be_explained {
            steps.push(self.replay.with_subcommand("explain"));
        }
        steps.extend(self.look_inside());
        if is_bug {
            steps.push(self.replay.with_subcommand("retest"));
        }
        steps
    }

    /// The command that looks inside a run of programs just before its failure.
    fn look_inside(&self) -> Option<CommandLine> {
        if !self.can_be_shrunk() {
            return None;
        }
        let at_ns = self.at_ns?;
        let node = self.node.as_ref()?;
        Some(self.replay.clone().look_inside(at_ns, node, Look::before(&self.kind)))
    }

    /// The command that shrinks the run, if that is possible.
    pub(crate) fn shrink(&self) -> Option<CommandLine> {
        self.can_be_shrunk().then(|| self.replay.with_subcommand("shrink"))
    }

    /// A run cannot be shrunk if it is not reproducible, has ended its process, has no verdict, has only missed an
    /// expectation, or has an earlier failure.
    fn can_be_shrunk(&self) -> bool {
        let is_bug = !self.kind.ends_process() && !self.kind.is_inconclusive() && self.kind.counter().is_none();
        self.repeats && is_bug && !self.is_later
    }

    /// The failure with the shortest run of a scenario that has shown it.
    pub(crate) fn in_scenario(&self, path: &str) -> &Failure {
        self.elsewhere.iter().find(|other| other.scenario == path).unwrap_or(self)
    }

    /// The notes as lines of text.
    pub fn note_lines(&self) -> String {
        self.notes.iter().map(|note| format!("note: {note}\n")).collect()
    }

    /// The command that replays the run, or a note that the run is not reproducible.
    pub(crate) fn how_to_repeat(&self) -> Lines {
        if self.repeats {
            Lines::from(&self.replay)
        } else {
            "it is not reproducible in a fresh process: see the harness failures for the difference".into()
        }
    }
}

/// A run that shows a bug.
#[derive(Clone, Debug, Serialize)]
pub struct Example {
    /// The scenario.
    pub scenario: String,
    /// The seed.
    pub seed: u64,
}

/// The bugs of a sweep, in the order in which they are reported.
pub(super) fn list_failures(totals: &Totals, scenarios: &[Swept]) -> Vec<Failure> {
    let mut bugs = Vec::from_iter(totals.bugs.by_identity.clone());
    // A test that fails only after another one probably has the same cause, so it is listed last.
    sort::by_key(&mut bugs, |(_, bug)| (bug.best.is_later, bug.best.scenario, bug.best.seed));
    bugs.into_iter().map(|(key, bug)| to_failure(&key, &bug, totals, scenarios)).collect()
}

/// Converts a bug of the totals to its reported form, which names scenarios by their paths instead of their indices.
fn to_failure(key: &BugKey, bug: &Bug, totals: &Totals, scenarios: &[Swept]) -> Failure {
    let in_other_scenario = |example: &bugs::Example| {
        let mut failure = with_example(key, bug, example.clone(), totals, scenarios);
        failure.scenarios.retain(|path, _| *path == scenarios[example.scenario].path);
        failure.examples.retain(|run| failure.scenarios.contains_key(&run.scenario));
        Failure { count: failure.scenarios.values().sum(), is_elsewhere: true, file_systems: None, ..failure }
    };
    let elsewhere = bug.elsewhere.values().map(in_other_scenario).collect();
    Failure { elsewhere, ..with_example(key, bug, bug.best.clone(), totals, scenarios) }
}

fn with_example(key: &BugKey, bug: &Bug, best: bugs::Example, totals: &Totals, scenarios: &[Swept]) -> Failure {
    let BugKey { system, test, identity } = key.clone();
    let repeats = !totals.unrepeated.contains(&(best.scenario, best.seed));
    let record = totals.bugs.record_of(&best, bug, scenarios, |index| totals.rows[index].counts.runs);

    let path = |scenario: usize| scenarios[scenario].path.clone();
    let example = |&(seed, scenario): &(u64, usize)| Example { scenario: path(scenario), seed };
    Failure {
        // The virtual time of a process's death is unknown.
        at_ns: (!best.kind.ends_process()).then_some(best.at_ns),
        is_later: best.is_later,
        node: best.node,
        kind: best.kind,
        signature: best.signature,
        identity,
        system,
        test,
        mentions: best.mentions,
        notes: best.notes,
        count: bug.count,
        replay: best.replay,
        record,
        scenario: best.path,
        seed: best.seed,
        events: best.events,
        explanation: best.explanation,
        scenarios: bug.scenarios.iter().map(|(scenario, count)| (path(*scenario), *count)).collect(),
        examples: bug.examples.iter().map(example).collect(),
        repeats,
        file_systems: bug.file_systems.clone().filter(|_| repeats),
        elsewhere: Vec::new(),
        is_elsewhere: false,
        bundle: None,
        minimal: None,
    }
}
