//! The verdict of a sweep. The exit code and every report derive from it.

pub(crate) mod findings;

use seedbed::{FailureKind, Limit};
use serde::Serialize;

use super::failure::Failure;
use super::planted::Search;
use super::summary::Summary;
use crate::base::exit::Exit;
use crate::base::text::{count, grouped};

/// How a sweep ended. JSON has these names in kebab case.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum SweepVerdict {
    /// All runs passed, and all enforced expectations were met.
    Pass,
    /// The planted bug of a `--canary` was not found.
    NotFound,
    /// A run showed a bug of the system.
    Bug,
    /// No run showed a bug, but a check gave up, or a run reached its limit of time or memory.
    Unknown,
    /// No check failed, but a bound that describes the system is violated, or a declared failure did not occur.
    UnmetExpectation,
    /// No check failed, but a counter has not reached its minimum, or an obligation has never taken effect.
    TooLittleTested,
    /// No check failed, but most runs of a scenario tested nothing.
    Vacuous,
    /// All runs passed, but a corpus entry has another digest, which `--strict` forbids.
    Drifted,
    /// An argument, a scenario or a shard is invalid.
    BadInput,
    /// A run could not be made or repeated, or a result could not be written.
    HarnessFailed,
    /// No bug was found, but the sweep was [cut](Summary::is_cut).
    Incomplete,
}

impl SweepVerdict {
    /// The exit code.
    pub fn exit(self) -> Exit {
        match self {
            SweepVerdict::Pass => Exit::Passed,
            SweepVerdict::Unknown | SweepVerdict::TooLittleTested | SweepVerdict::Vacuous => Exit::Inconclusive,
            SweepVerdict::NotFound | SweepVerdict::Bug | SweepVerdict::UnmetExpectation | SweepVerdict::Drifted => {
                Exit::BugFound
            }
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
            SweepVerdict::Unknown => "Inconclusive: a check gave up, or a run reached a limit",
            SweepVerdict::UnmetExpectation => "An expectation was not met",
            SweepVerdict::TooLittleTested => "Inconclusive: too little was tested",
            SweepVerdict::Vacuous => "Inconclusive: most runs of a scenario tested nothing",
            SweepVerdict::Drifted => "A corpus entry has drifted",
            SweepVerdict::BadInput => "The input is invalid",
            SweepVerdict::HarnessFailed => "The harness failed",
            SweepVerdict::Incomplete => "Incomplete: no verdict",
        }
    }

    /// The verdict of a sweep with only this failure.
    fn of(failure: &Failure) -> SweepVerdict {
        match &failure.kind {
            FailureKind::Guarantee { .. } => SweepVerdict::UnmetExpectation,
            FailureKind::BelowMinimum { .. } => SweepVerdict::TooLittleTested,
            kind if kind.is_inconclusive() => SweepVerdict::Unknown,
            _ => SweepVerdict::Bug,
        }
    }
}

/// Counts failures of runs and `unmet` expectations of the sweep by kind: `2 distinct bugs, 1 unmet expectation`.
pub(crate) fn counted<'a>(failures: impl IntoIterator<Item = &'a Failure>, unmet: usize) -> String {
    let mut bugs = 0;
    let mut unknown = 0;
    let mut unmet = unmet as u64;
    for failure in failures {
        match SweepVerdict::of(failure) {
            SweepVerdict::Bug => bugs += 1,
            SweepVerdict::Unknown => unknown += 1,
            _ => unmet += 1,
        }
    }
    let counts = [(bugs, "distinct bug"), (unknown, "unknown result"), (unmet, "unmet expectation")];
    counts.iter().filter(|(n, _)| *n > 0).map(|(n, noun)| count(*n, noun)).collect::<Vec<_>>().join(", ")
}

impl Summary {
    /// The verdict, which is the first that applies.
    pub fn verdict(&self) -> SweepVerdict {
        if self.nondeterministic + self.harness_failures > 0 || !self.errors.is_empty() {
            SweepVerdict::HarnessFailed
        } else if self.bad_scenario.is_some() {
            SweepVerdict::BadInput
        } else if self.has_finding(SweepVerdict::Bug) {
            SweepVerdict::Bug
        } else if self.has_finding(SweepVerdict::UnmetExpectation) {
            SweepVerdict::UnmetExpectation
        } else if self.is_cut() {
            SweepVerdict::Incomplete
        } else if self.has_finding(SweepVerdict::Unknown) {
            SweepVerdict::Unknown
        } else if self.has_finding(SweepVerdict::TooLittleTested) {
            SweepVerdict::TooLittleTested
        } else if self.has_finding(SweepVerdict::Vacuous) {
            SweepVerdict::Vacuous
        } else if self.sought().iter().any(|search| !search.found) {
            // This comes after the inconclusive verdicts, since a run without a verdict might have shown the bug.
            SweepVerdict::NotFound
        } else if self.has_finding(SweepVerdict::Drifted) {
            SweepVerdict::Drifted
        } else {
            SweepVerdict::Pass
        }
    }

    /// Whether the failure of a run or a finding leads to this verdict.
    fn has_finding(&self, verdict: SweepVerdict) -> bool {
        let mut all =
            self.failures.iter().map(SweepVerdict::of).chain(self.findings().into_iter().map(|it| it.verdict));
        all.any(|found| found == verdict)
    }

    /// All reasons for which the sweep is inconclusive, as clauses.
    fn why_inconclusive(&self) -> String {
        let has_failure = |is: fn(&FailureKind) -> bool| self.failures.iter().any(|failure| is(&failure.kind));
        let mut reasons = Vec::new();
        if has_failure(|kind| *kind == FailureKind::Limit(Limit::Time)) {
            reasons.push("the time limit was reached".to_owned());
        }
        if has_failure(|kind| *kind == FailureKind::Limit(Limit::Memory)) {
            reasons.push("the memory limit was reached".to_owned());
        }
        if has_failure(|kind| matches!(kind, FailureKind::Undecided { .. })) {
            reasons.push("a check could not decide".to_owned());
        }
        if self.has_finding(SweepVerdict::TooLittleTested) {
            reasons.push("too little was tested".to_owned());
        }
        let vacuous = self.mostly_vacuous().count() as u64;
        if vacuous > 0 {
            reasons.push(format!("{} tested nothing in most runs", count(vacuous, "scenario")));
        }
        reasons.join(" and ")
    }

    /// The planted bugs that the sweep must find. A shard leaves that to the merge.
    pub(crate) fn sought(&self) -> &[Search] {
        match self.shard {
            Some(_) => &[],
            None => &self.canaries,
        }
    }

    /// The last line of the text summary, with the verdict and the number of runs.
    pub(crate) fn conclusion(&self) -> String {
        let missed = self.sought().iter().filter(|search| !search.found).count() as u64;
        let word = match self.verdict() {
            SweepVerdict::Pass if !self.refreshed.is_empty() => {
                format!("PASS, {} refreshed", count(self.refreshed.len() as u64, "digest"))
            }
            SweepVerdict::Pass => "PASS".to_owned(),
            SweepVerdict::NotFound => format!("FAIL, {} not found", count(missed, "planted bug")),
            SweepVerdict::Bug | SweepVerdict::UnmetExpectation => {
                // Unknown results are left out here, since the numbers of runs at the end of the line show them.
                let definite =
                    self.failures.iter().filter(|failure| SweepVerdict::of(failure) != SweepVerdict::Unknown);
                let mut parts = vec![counted(definite, self.unmet.len())];
                let entries = self.findings().iter().filter(|finding| finding.verdict == SweepVerdict::Bug).count();
                if entries > 0 {
                    parts.push(format!("{} failed with another seed", count(entries as u64, "corpus entry")));
                }
                parts.retain(|part| !part.is_empty());
                format!("FAIL, {}", parts.join(", "))
            }
            SweepVerdict::Unknown | SweepVerdict::TooLittleTested | SweepVerdict::Vacuous => {
                format!("INCONCLUSIVE, {}", self.why_inconclusive())
            }
            SweepVerdict::Drifted => format!("FAIL, {} drifted", count(self.drifted.len() as u64, "corpus entry")),
            SweepVerdict::BadInput => "BAD SCENARIO".to_owned(),
            SweepVerdict::HarnessFailed => "HARNESS FAILED".to_owned(),
            SweepVerdict::Incomplete => "NO VERDICT".to_owned(),
        };
        format!("{word}: {}", self.extent())
    }

    /// Describes how many runs were made, and also how many were requested if some are missing.
    pub(crate) fn extent(&self) -> String {
        let interrupted = if self.interrupted { "interrupted: " } else { "" };
        let partial = match self.unfinished_shards.len() as u64 {
            0 => String::new(),
            shards => format!("partial, {} not finished: ", count(shards, "shard")),
        };
        let asked = match self.requested_runs {
            Some(asked) if !self.complete => format!(", of {} requested", grouped(asked)),
            _ => String::new(),
        };
        format!("{interrupted}{partial}{}{asked}", self.counts.line())
    }

    /// The last line of `--json`: the summary with its verdict.
    pub fn line(&self) -> impl Serialize {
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
