//! The verdict of a sweep. The exit code and every report derive from it.

use serde::Serialize;

use super::failure::Failure;
use super::planted::Search;
use super::summary::Summary;
use crate::base::exit::Exit;
use crate::base::text::count;

/// How a sweep ended. JSON has these names in kebab case.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum SweepVerdict {
    /// All runs passed, and all enforced expectations were met.
    Pass,
    /// The planted bug of a `--canary` was not found.
    NotFound,
    /// A run showed a bug of the system.
    Bug,
    /// No run showed a bug, but a check gave up, or a run reached its limit of time or memory.
    Unknown,
    /// No check objected, but a counter is out of its bounds.
    UnmetExpectation,
    /// No check objected, but most runs of a scenario tested nothing.
    Vacuous,
    /// All runs passed, but a corpus entry has another digest.
    Drifted,
    /// An argument, a scenario or a shard is invalid.
    BadInput,
    /// A run could not be made or repeated, or a result could not be written.
    HarnessFailed,
    /// Nothing failed, but the sweep was [cut](Summary::is_cut).
    Incomplete,
}

impl SweepVerdict {
    /// The exit code.
    pub(crate) fn exit(self) -> Exit {
        match self {
            SweepVerdict::Pass => Exit::Passed,
            SweepVerdict::NotFound
            | SweepVerdict::Bug
            | SweepVerdict::Unknown
            | SweepVerdict::UnmetExpectation
            | SweepVerdict::Vacuous
            | SweepVerdict::Drifted => Exit::BugFound,
            SweepVerdict::BadInput => Exit::BadInput,
            SweepVerdict::HarnessFailed | SweepVerdict::Incomplete => Exit::HarnessFailed,
        }
    }

    /// The verdict as a heading.
    pub(crate) fn title(self) -> &'static str {
        match self {
            SweepVerdict::Pass => "Passed",
            SweepVerdict::NotFound => "A planted bug was not found",
            SweepVerdict::Bug => "A bug was found",
            SweepVerdict::Unknown => "A check gave up, or a run reached a limit",
            SweepVerdict::UnmetExpectation => "An expectation was not met",
            SweepVerdict::Vacuous => "Most runs of a scenario tested nothing",
            SweepVerdict::Drifted => "A corpus entry has drifted",
            SweepVerdict::BadInput => "The input is invalid",
            SweepVerdict::HarnessFailed => "The harness failed",
            SweepVerdict::Incomplete => "Incomplete: no verdict",
        }
    }

    /// The verdict of a sweep with only this failure.
    fn of(failure: &Failure) -> SweepVerdict {
        match &failure.kind {
            kind if kind.counter().is_some() => SweepVerdict::UnmetExpectation,
            kind if kind.is_inconclusive() => SweepVerdict::Unknown,
            _ => SweepVerdict::Bug,
        }
    }
}

/// The verdicts that failures lead to, in order of precedence, each with the name of such a failure.
const FINDINGS: [(SweepVerdict, &str); 3] = [
    (SweepVerdict::Bug, "distinct bug"),
    (SweepVerdict::Unknown, "unknown result"),
    (SweepVerdict::UnmetExpectation, "unmet expectation"),
];

/// Counts failures of runs and `unmet` expectations of the sweep by kind: `2 distinct bugs, 1 unmet expectation`.
pub(crate) fn findings<'a>(failures: impl IntoIterator<Item = &'a Failure>, unmet: usize) -> String {
    let kinds =
        failures.into_iter().map(SweepVerdict::of).chain(std::iter::repeat_n(SweepVerdict::UnmetExpectation, unmet));
    let kinds: Vec<SweepVerdict> = kinds.collect();
    let counts = FINDINGS.map(|(kind, noun)| (kinds.iter().filter(|other| **other == kind).count() as u64, noun));
    counts.iter().filter(|(n, _)| *n > 0).map(|(n, noun)| count(*n, noun)).collect::<Vec<_>>().join(", ")
}

impl Summary {
    /// The verdict.
    pub(crate) fn verdict(&self) -> SweepVerdict {
        let has = |kind: &SweepVerdict| self.failures.iter().any(|failure| SweepVerdict::of(failure) == *kind);
        let failed = FINDINGS.map(|(kind, _)| kind).into_iter().find(has);
        let failed = failed.or((!self.unmet.is_empty()).then_some(SweepVerdict::UnmetExpectation));
        let failed = failed.or(self.mostly_vacuous().next().map(|_| SweepVerdict::Vacuous));
        if self.nondeterministic + self.harness_failures > 0 || !self.errors.is_empty() {
            SweepVerdict::HarnessFailed
        } else if self.bad_scenario.is_some() {
            SweepVerdict::BadInput
        } else if let Some(failed) = failed {
            failed
        } else if self.is_cut() {
            SweepVerdict::Incomplete
        } else if self.sought().iter().any(|search| !search.found) {
            SweepVerdict::NotFound
        } else if !self.drifted.is_empty() {
            SweepVerdict::Drifted
        } else {
            SweepVerdict::Pass
        }
    }

    /// The planted bugs that the sweep must find. A shard leaves that to the merge.
    pub(crate) fn sought(&self) -> &[Search] {
        match self.shard {
            Some(_) => &[],
            None => &self.canaries,
        }
    }

    /// The verdict and the runs in one line, which ends the screen.
    pub(crate) fn conclusion(&self) -> String {
        let missed = self.sought().iter().filter(|search| !search.found).count() as u64;
        let word = match self.verdict() {
            SweepVerdict::Pass if !self.refreshed.is_empty() => {
                format!("PASS, {} refreshed", count(self.refreshed.len() as u64, "digest"))
            }
            SweepVerdict::Pass => "PASS".to_owned(),
            SweepVerdict::NotFound => format!("FAIL, {} not found", count(missed, "planted bug")),
            SweepVerdict::Bug | SweepVerdict::Unknown | SweepVerdict::UnmetExpectation => {
                format!("FAIL, {}", findings(&self.failures, self.unmet.len()))
            }
            SweepVerdict::Vacuous => {
                format!("FAIL, {} tested nothing in most runs", count(self.mostly_vacuous().count() as u64, "scenario"))
            }
            SweepVerdict::Drifted => format!("FAIL, {} drifted", count(self.drifted.len() as u64, "corpus entry")),
            SweepVerdict::BadInput => "BAD SCENARIO".to_owned(),
            SweepVerdict::HarnessFailed => "HARNESS FAILED".to_owned(),
            SweepVerdict::Incomplete => "NO VERDICT".to_owned(),
        };
        format!("{word}: {}", self.extent())
    }

    /// The runs that were made, and how many were asked for if these are not all.
    pub(crate) fn extent(&self) -> String {
        let interrupted = if self.interrupted { "interrupted: " } else { "" };
        let partial = match self.unfinished_shards.len() as u64 {
            0 => String::new(),
            shards => format!("partial, {} not finished: ", count(shards, "shard")),
        };
        let asked = self.asked.filter(|_| !self.complete).map(|asked| format!(", of {asked} requested"));
        format!("{interrupted}{partial}{}{}", self.counts.line(), asked.unwrap_or_default())
    }

    /// The last line of `--json`: the summary with its verdict.
    pub(crate) fn line(&self) -> impl Serialize {
        #[derive(Serialize)]
        struct Line<'a> {
            #[serde(flatten)]
            summary: &'a Summary,
            verdict: SweepVerdict,
            exit_code: u8,
        }
        let verdict = self.verdict();
        Line { summary: self, verdict, exit_code: verdict.exit() as u8 }
    }
}
