//! A scenario that the search tries, the results of its runs so far, and its score.

use seedbed::scenario::FaultEntry;
use seedbed::{Failure, Outcome, Report, Scenario};

use crate::analysis::rate::Rate;
use crate::analysis::shrink::case::Case;
use crate::analysis::shrink::passes::FEW_FAULTS;
use crate::analysis::shrink::passes::work::main_ns;
use crate::analysis::work::work;

/// A higher rate would hardly save a seed, and is not worth a fault.
pub(super) const FULL_RATE: f64 = 0.9;

/// Up to this rate, a higher one is preferred even at the same number of failures per second. An edit of the code may
/// lower the rate, and a sweep then has seeds to spare.
pub(super) const GOOD_RATE: f64 = 0.75;

// What a reader must understand lowers the score by these amounts. A score that is 0.25 lower means about an eighth
// fewer failing seeds.
const FAULT_PENALTY: f64 = 0.25;
/// In addition, for each fault beyond [`FEW_FAULTS`].
const MANY_FAULTS_PENALTY: f64 = 0.15;
const TRIGGER_PENALTY: f64 = 0.04;
/// In place of [`TRIGGER_PENALTY`], since a message is often incidental to the bug.
const MESSAGE_PENALTY: f64 = 0.12;
const COUNT_PENALTY: f64 = 0.05;

/// The fixed cost of a run, in units of [`work`]. It keeps the search from trading the rate for ever shorter runs.
const STARTUP_WORK: f64 = 3_000.0;

#[derive(Clone)]
pub(super) struct Candidate {
    pub case: Case,
    /// Whether its runs [vary the timing](super::timers).
    pub is_varied: bool,
    /// The scenarios that its seeds take in turn.
    pub scenarios: Vec<Scenario>,
    pub runs: u64,
    /// The seeds that have had the bug.
    pub failing: Vec<u64>,
    /// The work of all runs, as if none had ended early.
    work: f64,
    vacuous: u64,
    /// Whether a run was invalid or undecided. A sweep of such a scenario would not pass once the bug is fixed.
    pub is_broken: bool,
}

/// What is assumed of a candidate before its runs: a rate, which weighs as much as a number of runs.
#[derive(Clone, Copy)]
pub(super) struct Prior {
    pub rate: f64,
    pub runs: f64,
    /// The rate of the input, below which a lower cost is no excuse.
    pub floor: f64,
}

impl Candidate {
    pub(super) fn new(case: Case, is_varied: bool, scenarios: Vec<Scenario>) -> Candidate {
        Candidate { case, is_varied, scenarios, runs: 0, failing: Vec::new(), work: 0.0, vacuous: 0, is_broken: false }
    }

    /// Counts a run, which has no report if it could not be made.
    pub(super) fn add(&mut self, seed: u64, report: Option<&Report>, bug: &Failure) {
        self.runs += 1;
        let Some(report) = report else {
            self.is_broken = true;
            return;
        };
        if has_bug(report, bug) {
            self.failing.push(seed);
        } else if report.is_only_vacuous() {
            self.vacuous += 1;
        } else {
            self.is_broken |= report.outcome == Outcome::Unknown;
        }

        // A regression test mostly passes, so its cost is that of a run that no failure ends.
        let main_ends_ns = report.main_begins_ns + main_ns(&self.case);
        let share_made = (report.virtual_ns as f64 / main_ends_ns as f64).clamp(0.05, 1.0);
        self.work += work(report) as f64 / share_made;
    }

    pub(super) fn rate(&self) -> Rate {
        Rate { failed: self.failing.len() as u64, runs: self.runs }
    }

    /// The share of its runs that have had the bug.
    pub(super) fn share(&self) -> f64 {
        self.failing.len() as f64 / self.runs.max(1) as f64
    }

    /// Whether a sweep of it can be expected to pass without the bug.
    pub(super) fn is_sound(&self) -> bool {
        !self.is_broken && self.vacuous * 3 <= self.runs
    }

    pub(super) fn work_per_run(&self) -> f64 {
        self.work / self.runs.max(1) as f64
    }

    pub(super) fn estimate(&self, prior: Prior) -> f64 {
        (self.failing.len() as f64 + prior.rate * prior.runs) / (self.runs as f64 + prior.runs)
    }

    /// The logarithm of the failures per unit of work, less the penalties.
    pub(super) fn score(&self, prior: Prior) -> f64 {
        let rate = self.estimate(prior).min(FULL_RATE);
        // Unlike the rate, this doubles if a run has two independent chances to fail.
        let chances = -(-rate).ln_1p();
        let cost = STARTUP_WORK + self.work_per_run();
        let preference = 0.5 * rate.min(GOOD_RATE).ln() + 3.0 * (rate / prior.floor.min(FULL_RATE)).min(1.0).ln();
        (chances / cost).ln() + preference - complexity(&self.case.file.faults)
    }
}

/// Whether the first violation of a run is the bug.
pub(super) fn has_bug(report: &Report, bug: &Failure) -> bool {
    report.failure.as_ref().is_some_and(|failure| failure.identity == bug.identity)
}

fn complexity(faults: &[FaultEntry]) -> f64 {
    let mut sum = MANY_FAULTS_PENALTY * faults.len().saturating_sub(FEW_FAULTS) as f64;
    for fault in faults {
        sum += FAULT_PENALTY;
        let Some(when) = &fault.when else { continue };
        sum += if when.sent.is_some() || when.delivered.is_some() { MESSAGE_PENALTY } else { TRIGGER_PENALTY };
        sum += when.nth.map_or(0.0, |_| COUNT_PENALTY);
    }
    sum
}

#[cfg(test)]
mod tests {
    use seedbed::scenario::ScenarioFile;

    use super::*;

    const PRIOR: Prior = Prior { rate: 0.01, runs: 1.0, floor: 0.01 };

    fn score(faults: usize, failed: u64, work_per_run: f64, prior: Prior) -> f64 {
        let faults = vec![FaultEntry::new(toml::toml! { kill = "server-0" }); faults];
        let case = Case { seed: 0, planted: Vec::new(), file: ScenarioFile { faults, ..ScenarioFile::default() } };
        let new = Candidate::new(case, false, Vec::new());
        Candidate { runs: 100, failing: (0..failed).collect(), work: 100.0 * work_per_run, ..new }.score(prior)
    }

    #[test]
    fn a_longer_run_must_pay_for_itself() {
        assert!(score(2, 40, 100_000.0, PRIOR) < score(2, 20, 10_000.0, PRIOR));
        assert!(score(2, 40, 15_000.0, PRIOR) > score(2, 20, 10_000.0, PRIOR));
    }

    #[test]
    fn a_fault_must_raise_the_rate_noticeably() {
        assert!(score(3, 52, 10_000.0, PRIOR) < score(2, 50, 10_000.0, PRIOR));
        assert!(score(3, 70, 10_000.0, PRIOR) > score(2, 50, 10_000.0, PRIOR));
        assert!(score(3, 100, 10_000.0, PRIOR) < score(2, 92, 10_000.0, PRIOR));
    }

    #[test]
    fn a_cheap_run_does_not_excuse_a_rate_below_that_of_the_input() {
        let of_good_input = Prior { floor: 0.8, ..PRIOR };
        assert!(score(2, 40, 2_000.0, PRIOR) > score(2, 80, 30_000.0, PRIOR));
        assert!(score(2, 40, 2_000.0, of_good_input) < score(2, 80, 30_000.0, of_good_input));
    }
}
