//! `--verify`: makes each run twice, in two processes, and compares the reports. If the reports differ, both processes
//! repeat the run with a recorder, to name the first event that differs.
//!
//! The second process makes the runs of a batch in reverse, with another environment, locale, time zone, working
//! directory, thread count and address layout. The comparison thus exposes state that leaks between runs or from the
//! machine.
//!
//! A sweep without `--verify` uses [`compare`] too, for a [sample](super::sample) of its runs.

use std::collections::VecDeque;

use seedbed::{Outcome, Report};

use super::schedule::Job;
use super::{Done, Pipeline};
use crate::exec::divergence::{Context, Divergence, Trace};
use crate::exec::worker::{Run, RunResult, Runner, death};

/// The lines of context before the first difference of two traces.
const CONTEXT_LINES: usize = 3;

/// The hint for a difference in a run with programs. It names a cause that the simulator cannot prevent.
const RDRAND_HINT: &str = "a program may use the instructions `rdrand` or `rdseed` in code that it generates or that \
                           has no unwind table, where they cannot be trapped";

/// The hint for a difference in a sweep with `--coverage`.
const COVERAGE_HINT: &str =
    "a program that reads its own machine code sees the breakpoints of --coverage; sweep without it";

/// The number of runs in a batch, which the second process makes in reverse.
const BATCH: usize = 8;

/// Two runners that make the same runs in turn, so that a pair uses one core.
pub(crate) struct Pair<'a> {
    first: Box<dyn Runner + 'a>,
    second: Box<dyn Runner + 'a>,
    jobs: Vec<Job>,
    done: VecDeque<Done<RunResult>>,
    /// How many more runs the second has made than the first.
    ahead: usize,
}

impl<'a> Pair<'a> {
    /// A pair without jobs.
    pub(crate) fn new(first: Box<dyn Runner + 'a>, second: Box<dyn Runner + 'a>) -> Pair<'a> {
        Pair { first, second, jobs: Vec::new(), done: VecDeque::new(), ahead: 0 }
    }

    /// Makes a batch of runs on both sides, and compares the results. Returns `None` if the sweep was stopped.
    fn run_all(&mut self, jobs: &[Job]) -> Option<Vec<Done<RunResult>>> {
        let mut first_results = Vec::new();
        for job in jobs {
            first_results.push(self.first.run(job.run)?);
        }
        // State that leaks between runs shows only if the two sides have made different numbers of earlier runs. For
        // job i of n, the difference is `ahead + n - 1 - 2i`. An extra run on the second side keeps it odd, and thus
        // never zero.
        let is_difference_even = (self.ahead + jobs.len()) % 2 == 1;
        if is_difference_even {
            self.second.run(jobs.first()?.run)?;
            self.ahead += 1;
        }
        let mut second_results = Vec::new();
        for job in jobs.iter().rev() {
            second_results.push(self.second.run(job.run)?);
        }
        let pairs = jobs.iter().zip(first_results).zip(second_results.into_iter().rev());
        let compared = pairs.map(|((job, (one, took_one)), (other, took_other))| Done {
            job: *job,
            result: compare(&mut *self.first, &mut *self.second, job.run, one, other),
            took: took_one + took_other,
        });
        Some(compared.collect())
    }
}

impl Pipeline<RunResult> for Pair<'_> {
    fn is_idle(&self) -> bool {
        self.jobs.is_empty() && self.done.is_empty()
    }

    fn has_capacity(&self) -> bool {
        self.done.is_empty() && self.jobs.len() < BATCH
    }

    fn begin(&mut self, job: Job) {
        self.jobs.push(job);
    }

    /// Runs the batch if necessary, and returns its next result.
    fn finish(&mut self) -> Option<Done<RunResult>> {
        if self.done.is_empty() {
            let jobs = std::mem::take(&mut self.jobs);
            self.done = self.run_all(&jobs)?.into();
        }
        self.done.pop_front()
    }
}

/// Compares the results `one` and `other` that two runners have for the same run, and combines them. Both runners must
/// be idle, because they repeat the run if the results differ.
pub(super) fn compare(
    first: &mut dyn Runner,
    second: &mut dyn Runner,
    run: Run,
    mut one: RunResult,
    mut other: RunResult,
) -> RunResult {
    // The measurements legitimately differ, and are set aside during the comparison.
    let mut measured = one.take_measured();
    measured.is_retry |= other.take_measured().is_retry;
    let is_measured = !measured.code.executables.is_empty();
    let mut result = match (one, other) {
        (RunResult::Ended(one), RunResult::Ended(other)) if is_same(&one, &other) => RunResult::Ended(one),
        (RunResult::Ended(one), RunResult::Ended(other))
            if death::is_cut_short(&one) || death::is_cut_short(&other) =>
        {
            RunResult::Ended(without_comparison(one, other))
        }
        (RunResult::Ended(one), RunResult::Ended(other)) => {
            let how = describe_difference(first, second, run, &one, &other);
            RunResult::Differs { how: if is_measured { format!("{how}\n{COVERAGE_HINT}") } else { how }, first: one }
        }
        // A side without a report decides the result. If both lack one, the first side decides.
        (RunResult::Ended(_), ran) | (ran, _) => ran,
    };
    if let Some(report) = result.report_mut() {
        report.measured = measured;
    }
    result
}

/// Chooses the report of a run that a limit has ended on at least one side. If the other side has found a failure, that
/// failure is reported. If it has passed, the verdict is unknown, because the pass could not be verified.
fn without_comparison(one: Box<Report>, other: Box<Report>) -> Box<Report> {
    let (mut cut, other) = if death::is_cut_short(&one) { (one, other) } else { (other, one) };
    let has_found_bug = other.outcome == Outcome::Fail && !death::is_cut_short(&other);
    if other.outcome == Outcome::Unknown || has_found_bug {
        return other;
    }
    if cut.outcome == Outcome::Fail {
        cut.outcome = Outcome::Unknown;
        cut.failure = Some(death::unconfirmed_hang());
    }
    cut
}

/// Describes how two reports of the same run differ, and names the first event that differs.
fn describe_difference(
    first: &mut dyn Runner,
    second: &mut dyn Runner,
    run: Run,
    one: &Report,
    other: &Report,
) -> String {
    let how = summarize_difference(one, other);
    // The repetition would be made by a new process, without the state that may have caused the difference.
    if death::is_death(one) || death::is_death(other) {
        return how;
    }
    // The error says why the event is unknown, so either result is a text for the user.
    let event = first_event(first, second, run).unwrap_or_else(|why| why);
    if one.has_programs() { format!("{how}\n{event}\n{RDRAND_HINT}") } else { format!("{how}\n{event}") }
}

/// Whether two reports of a run agree. The report of a worker that died has no digest, so two such reports are compared
/// by signature.
pub(crate) fn is_same(one: &Report, other: &Report) -> bool {
    one == other || (death::is_death(one) && death::is_death(other) && signature(one) == signature(other))
}

fn signature(report: &Report) -> &str {
    report.violations().next().map_or("it passed", |failure| &failure.signature)
}

/// Describes the most informative difference between two reports of the same seed.
fn summarize_difference(one: &Report, other: &Report) -> String {
    if death::is_death(one) || death::is_death(other) {
        return format!("the outcome differs: {}, then {}", signature(one), signature(other));
    }
    if one.world != other.world {
        format!("the execution differs: digest {}, then {}", one.world, other.world)
    } else if one.digest != other.digest {
        format!("the plan differs: digest {}, then {}", one.digest, other.digest)
    } else {
        "the execution is the same, but the verdict or the counters differ".to_owned()
    }
}

/// Makes the run once more on both sides and shows where they diverge.
///
/// # Errors
///
/// An explanation, if the first differing event cannot be found.
pub(crate) fn first_event(first: &mut dyn Runner, second: &mut dyn Runner, run: Run) -> Result<String, String> {
    let cannot = |why: anyhow::Error| format!("the first divergent event is unknown: {why:#}");
    let (one, _) = Trace::record(first, run).map_err(cannot)?;
    let (mut other, _) = Trace::record(second, run).map_err(cannot)?;
    if one.is_same(&other) {
        // The difference may depend on the number of earlier runs, which may now be equal on both sides. Try again
        // after an extra run on the second side.
        second.run(run).ok_or("the sweep has ended")?;
        (other, _) = Trace::record(second, run).map_err(cannot)?;
    }
    let context = Context { before: CONTEXT_LINES, after: 0, has_steps: true };
    match Divergence::find(&one, &other, context) {
        Some(divergence) => Ok(divergence.text().trim_end().to_owned()),
        None => {
            let same = one.events();
            Err(format!("when traced, both runs had the same {same} events, so the difference is intermittent"))
        }
    }
}

#[cfg(test)]
mod tests {
    use seedbed::{Failure, FailureKind};

    use super::*;
    use crate::exec::worker::Side;
    use crate::exec::worker::death::{HANG, TIMEOUT};
    use crate::exec::worker::in_process::InProcess;

    #[test]
    fn a_limit_that_ends_only_one_side_is_no_nondeterminism() {
        let ended = |(outcome, kind): &(Outcome, Option<FailureKind>)| {
            let mut report = Report::new("a.toml", "kv", 1);
            report.outcome = *outcome;
            report.failure = kind.clone().map(|kind| Failure::new(kind, 0, ""));
            RunResult::Ended(Box::new(report))
        };
        let pass = &(Outcome::Pass, None);
        let bug = &(Outcome::Fail, Some(FailureKind::Runaway));
        let slow = &(Outcome::Unknown, Some(TIMEOUT));
        let hang = &(Outcome::Fail, Some(HANG));
        for (a, b, expected) in
            [(slow, pass, slow), (hang, pass, slow), (hang, slow, slow), (slow, bug, bug), (hang, hang, hang)]
        {
            for (one, other) in [(a, b), (b, a)] {
                let mut first = InProcess::on(Side::First, &[]);
                let mut second = InProcess::on(Side::Second, &[]);
                let result = compare(&mut first, &mut second, Run { scenario: 0, seed: 1 }, ended(one), ended(other));
                let report = result.into_report().unwrap();
                assert_eq!(
                    &(report.outcome, report.failure.map(|failure| failure.kind)),
                    expected,
                    "{one:?}, {other:?}"
                );
            }
        }
    }
}
