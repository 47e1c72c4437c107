//! Planted bugs that were switched on: whether the sweep found them, and how soon.

use std::path::Path;

use seedbed::system::PlantedInfo;
use seedbed::{Failure, Report};
use serde::{Deserialize, Serialize};

use crate::base::command_line::CommandLine;
use crate::exec::subject::RunSubject;
use crate::exec::worker::death;

/// The result of the search for one planted bug.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Search {
    /// The planted bug.
    pub name: String,
    /// Whether an oracle in the bug's `breaks` reported a failure that no other enabled bug can have caused.
    pub found: bool,
    /// The number of seeds of its scenario that it took to find the bug.
    pub after_seeds: Option<u64>,
    /// The run that found the bug, or else the first run with another failure.
    pub first: Option<Hit>,
}

/// A run that failed while the bug was on.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Hit {
    /// The scenario.
    pub scenario: String,
    /// The seed.
    pub seed: u64,
    /// The signature of the failure.
    pub signature: String,
    /// The command that replays the run.
    pub replay: CommandLine,
    /// The other enabled bugs that break the same check, so that the failure may be theirs.
    pub rivals: Vec<String>,
    /// Whether the run has never reached a planted bug, so that it would fail without one too.
    pub has_other_cause: bool,
}

impl Search {
    /// Starts a search that has found nothing yet.
    pub(crate) fn new(name: &str) -> Search {
        Search { name: name.to_owned(), found: false, after_seeds: None, first: None }
    }

    /// Records the result of a run. `position` is the index of its seed among those of its scenario.
    pub(crate) fn add_run(&mut self, subject: &RunSubject<'_>, position: u64, report: &Report) {
        let Some(bug) = subject.loaded.entry.planted_info(&self.name) else { return };
        if !subject.planted.contains(&self.name) {
            return;
        }
        let shown = shown_by(bug, report);
        let Some(failure) = shown.or_else(|| report.violations().next()) else { return };
        let is_rival = |name: &&String| {
            let other = subject.loaded.entry.planted_info(name).filter(|other| other.name != self.name);
            shown.is_some() && other.is_some_and(|other| other.is_broken_by(&failure.signature))
        };
        let first = Hit {
            scenario: report.scenario.clone(),
            seed: report.seed,
            signature: failure.signature.clone(),
            replay: subject.task().named_replay_line(report),
            rivals: subject.planted.iter().filter(is_rival).cloned().collect(),
            has_other_cause: !has_reached_bug(report),
        };
        let found = shown.is_some() && first.rivals.is_empty();
        let after_seeds = found.then_some(position + 1);
        self.add(Search { name: self.name.clone(), found, after_seeds, first: Some(first) });
    }

    /// Adds the result of other runs. The earlier hit wins.
    pub(crate) fn add(&mut self, other: Search) {
        if other.rank() < self.rank() {
            *self = other;
        }
    }

    /// Orders results from the best to the worst: runs that found the bug, then runs with another failure, then no run.
    /// Among runs of one kind, the lowest seed comes first.
    fn rank(&self) -> impl Ord {
        let first = self.first.as_ref().map(|hit| (hit.seed, Path::new(&hit.scenario)));
        (!self.found, first.is_none(), first)
    }
}

/// The failure by which a run exposes an enabled bug. A failure counts only if the run reached a planted site, or ended
/// its process and so left no counters.
pub(crate) fn shown_by<'r>(bug: &PlantedInfo, report: &'r Report) -> Option<&'r Failure> {
    report.violations().find(|failure| has_reached_bug(report) && bug.is_broken_by(&failure.signature))
}

fn has_reached_bug(report: &Report) -> bool {
    report.counters.get("planted").is_some_and(|&count| count > 0) || death::is_death(report)
}

#[cfg(test)]
mod tests {
    use seedbed::{FailureKind, Requirement};

    use super::*;

    fn report(kind: FailureKind, planted: u64) -> Report {
        let mut report = Report::new("a.toml", "kv", 1);
        report.failure = Some(Failure::new(kind, 0, String::new()));
        report.counters.insert("planted".to_owned(), planted);
        report
    }

    #[test]
    fn a_bug_is_shown_where_its_line_was_reached_or_the_process_ended() {
        let breaks = ["linearizable", "process"].map(str::to_owned).into();
        let bug = PlantedInfo { name: "kv.stale".to_owned(), breaks, found_by: Vec::new() };
        let shown = |kind, planted| shown_by(&bug, &report(kind, planted)).is_some();
        let stale = || FailureKind::Violation { oracle: "linearizable".to_owned(), about: String::new() };
        assert!(shown(stale(), 3));
        assert!(!shown(stale(), 0), "no line of a bug was reached");
        assert!(!shown(FailureKind::Vacuous(Requirement::Read), 3), "another oracle");
        assert!(shown(death::HANG, 0), "nobody knows what it reached");
    }
}
