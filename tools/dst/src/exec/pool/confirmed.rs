//! Decides which failing runs a sweep repeats. A repetition costs several times as much as a short run, and a frequent
//! bug needs only a few.
//!
//! For each bug and scenario, these are the first runs, which a summary lists, and each run that is the shortest so
//! far, which it recommends. Threads finish their runs in any order, so a run is left out only because of earlier jobs.
//! A sweep may thus repeat more runs than needed, but never fewer.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use seedbed::Report;

use super::schedule::Job;

/// The number of runs that a summary lists for a bug, besides the shortest one.
pub(crate) const EXAMPLES: usize = 5;

/// The runs that were repeated, by their scenario and the identity of a failure.
#[derive(Default)]
pub(super) struct Confirmed(Mutex<BTreeMap<(usize, String), Vec<Repeated>>>);

struct Repeated {
    job: u64,
    events: u64,
    /// Whether the failure is the first of its run, and is not one that the scenario expects.
    is_reported: bool,
}

impl Confirmed {
    /// Whether the run of a job must be repeated because of its failures. If so, it counts as repeated from now on.
    pub(super) fn claim(&self, job: Job, report: &Report) -> bool {
        let reported = report.failure.iter().map(|failure| (failure, true));
        let others = report.later_failures.iter().chain(&report.declared).chain(&report.known);
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mut is_needed = false;
        for (failure, is_reported) in reported.chain(others.map(|failure| (failure, false))) {
            let repeated = all.entry((job.run.scenario, failure.identity.clone())).or_default();
            let earlier = || repeated.iter().filter(|run| run.job < job.index && run.is_reported == is_reported);
            let is_covered = if is_reported {
                earlier().count() >= EXAMPLES && earlier().any(|run| run.events <= report.events)
            } else {
                earlier().next().is_some()
            };
            if !is_covered {
                repeated.push(Repeated { job: job.index, events: report.events, is_reported });
                is_needed = true;
            }
        }
        is_needed
    }

    /// Takes back the claim of a job whose repetition was another run, since that vouches for no later one.
    pub(super) fn withdraw(&self, job: Job) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.values_mut().for_each(|repeated| repeated.retain(|run| run.job != job.index));
    }
}

#[cfg(test)]
mod tests {
    use seedbed::{Failure, FailureKind};

    use super::*;
    use crate::exec::pool::plan::Plan;
    use crate::exec::pool::schedule::Schedule;

    /// The jobs that are repeated if they end in this order, with these lengths and a report that `fail` completes.
    fn repeated(runs: &[(usize, u64)], fail: fn(&mut Report, Failure)) -> Vec<usize> {
        let plan = Plan::of(100);
        let mut schedule = Schedule::new(&plan);
        let jobs = Vec::from_iter(std::iter::from_fn(|| schedule.next()));
        let confirmed = Confirmed::default();
        let is_repeated = |(index, events): &&(usize, u64)| {
            let mut report = Report::new("a.toml", "kv", 1);
            report.events = *events;
            fail(&mut report, Failure::new(FailureKind::Runaway, 0, ""));
            confirmed.claim(jobs[*index], &report)
        };
        runs.iter().filter(is_repeated).map(|(index, _)| *index).collect()
    }

    #[test]
    fn the_first_runs_and_each_shorter_one_are_repeated_in_any_order() {
        let fail = |report: &mut Report, failure| report.failure = Some(failure);
        let mut runs = Vec::from_iter([50, 60, 70, 80, 90, 55, 40, 40, 45].into_iter().enumerate());
        assert_eq!(repeated(&runs, fail), [0, 1, 2, 3, 4, 6]);
        runs.rotate_right(4);
        assert_eq!(repeated(&runs, fail), [5, 6, 7, 8, 0, 1, 2, 3, 4]);
    }

    #[test]
    fn runs_that_do_not_repeat_spare_no_later_one() {
        let plan = Plan::of(20);
        let mut schedule = Schedule::new(&plan);
        let confirmed = Confirmed::default();
        let mut report = Report::new("a.toml", "kv", 1);
        report.failure = Some(Failure::new(FailureKind::Runaway, 0, ""));
        while let Some(job) = schedule.next() {
            assert!(confirmed.claim(job, &report));
            confirmed.withdraw(job);
        }
    }

    #[test]
    fn an_expected_failure_is_repeated_once() {
        let runs = [(0, 9), (1, 5), (2, 1)];
        assert_eq!(repeated(&runs, |report, failure| report.declared = Some(failure)), [0]);
        assert_eq!(repeated(&runs, |report, failure| report.known.push(failure)), [0]);
        assert_eq!(repeated(&runs, |_, _| {}), [0; 0]);
    }
}
