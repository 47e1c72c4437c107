//! Planted bugs that were switched on: whether the sweep found them, and how soon.

use std::path::Path;

use seedbed::system::PlantedInfo;
use seedbed::{Failure, Report};
use serde::{Deserialize, Serialize};

use crate::exec::subject::Subject;
use crate::exec::worker::death;

/// The result of the search for one planted bug.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Search {
    /// The planted bug.
    pub name: String,
    /// Whether an oracle in the bug's `breaks` reported a failure.
    pub found: bool,
    /// After how many seeds of a scenario that was.
    pub after_seeds: Option<u64>,
    /// The run that found the bug, or else the first run with another failure.
    pub first: Option<Hit>,
}

/// A run that failed while the bug was on.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Hit {
    /// The scenario.
    pub scenario: String,
    /// The seed.
    pub seed: u64,
    /// The signature of the failure.
    pub signature: String,
    /// The command that replays the run.
    pub replay: String,
}

impl Search {
    /// Nothing found yet.
    pub(crate) fn new(name: &str) -> Search {
        Search { name: name.to_owned(), found: false, after_seeds: None, first: None }
    }

    /// Records the result of a run whose seed has this position among those of its scenario.
    pub(crate) fn see(&mut self, subject: &Subject<'_>, position: u64, report: &Report) {
        let info = subject.loaded.entry.planted_info(&self.name).filter(|_| subject.planted.contains(&self.name));
        let Some(shown) = info.map(|info| shown_by(info, report)) else { return };
        let Some(failure) = shown.or_else(|| report.violations().next()) else { return };
        let first = Hit {
            scenario: report.scenario.clone(),
            seed: report.seed,
            signature: failure.signature.clone(),
            replay: subject.replay_line(report.seed),
        };
        let (name, found) = (self.name.clone(), shown.is_some());
        self.add(Search { name, found, after_seeds: found.then_some(position + 1), first: Some(first) });
    }

    /// Adds the result of other runs. The earlier hit wins.
    pub(crate) fn add(&mut self, other: Search) {
        if other.lateness() < self.lateness() {
            *self = other;
        }
    }

    fn lateness(&self) -> impl Ord {
        let first = self.first.as_ref().map(|hit| (hit.seed, Path::new(&hit.scenario)));
        (!self.found, first.is_none(), first)
    }
}

/// The failure by which a run exposes an enabled bug. A failure counts only if the run reached a planted site, or ended
/// its process and so left no counters.
pub(crate) fn shown_by<'r>(bug: &PlantedInfo, report: &'r Report) -> Option<&'r Failure> {
    let is_reached = report.counters.get("planted").is_some_and(|&count| count > 0) || death::is_death(report);
    report.violations().find(|failure| is_reached && bug.is_broken_by(&failure.signature))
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
