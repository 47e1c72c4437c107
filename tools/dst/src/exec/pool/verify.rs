//! Makes a run twice, in two processes, and compares the reports. If the reports differ, both processes repeat the run
//! with a recorder, to name the first event that differs.
//!
//! The second process has another environment, locale, time zone, working directory and heap, and isolates native runs.
//! The comparison thus exposes state that leaks between runs or from the machine. If only the lack of isolation has
//! made the first run differ, the result says that the scenario [needs it](RunResult::NeedsIsolation).
//!
//! `--verify` compares all runs, and a sweep without it a [sample](super::sample).

use std::collections::VecDeque;

use anyhow::{Context as _, Result};
use seedbed::boundary::isolation::Diagnosis;
use seedbed::{Outcome, Report};

use super::schedule::Job;
use super::{Done, Pipeline};
use crate::base::stop::Stop;
use crate::exec::divergence::{Context, Divergence, Trace};
use crate::exec::worker::capture::{Capture, Item};
use crate::exec::worker::runners::Runners;
use crate::exec::worker::{Isolation, Run, RunResult, Runner, Side, death};

/// The lines of context before the first difference of two traces.
const CONTEXT_LINES: usize = 3;

/// The hint for a difference in a run with programs. It names a cause that the simulator cannot prevent.
const RDRAND_HINT: &str = "a program may use the instructions `rdrand` or `rdseed` in code that it generates or that \
                           has no unwind table, where they cannot be trapped. Runs with programs are not isolated, so \
                           their native code must not depend on statics";

/// The hint for a difference in a sweep with `--coverage`.
const COVERAGE_HINT: &str =
    "a program that reads its own machine code sees the breakpoints of --coverage; sweep without it";

/// The explanation of a difference between native runs of a command that has no workers.
const IN_PROCESS_HINT: &str = "these runs share the caller's process, so a static or its one-time initialisation may \
                               be the cause: use `seedbed_tools::main`, whose workers isolate such runs";

/// The number of runs in a batch, which the second process makes in reverse.
const BATCH: usize = 8;

/// Two runners that make the same runs in turn, so that a pair uses one core.
pub(crate) struct Pair<'a> {
    first: Box<dyn Runner + 'a>,
    second: SecondSide<'a>,
    jobs: Vec<Job>,
    done: VecDeque<Done<RunResult>>,
    /// How many more runs the second has made than the first.
    ahead: usize,
}

impl<'a> Pair<'a> {
    /// A pair without jobs.
    pub(crate) fn new(first: Box<dyn Runner + 'a>, second: SecondSide<'a>) -> Pair<'a> {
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
        let shares_process = |job: &Job| self.second.runners.isolation(job.run) == Isolation::Impossible;
        if is_difference_even && jobs.iter().any(shares_process) {
            self.second.runner.run(jobs.first()?.run)?;
            self.ahead += 1;
        }
        let mut second_results = Vec::new();
        for job in jobs.iter().rev() {
            second_results.push(self.second.runner.run(job.run)?);
        }
        let pairs = jobs.iter().zip(first_results).zip(second_results.into_iter().rev());
        let compared = pairs.map(|((job, (one, took_one)), (other, took_other))| {
            let result = self.second.compare(Some(&mut *self.first), job.run, one, other)?;
            Some(Done { job: *job, result, took: took_one + took_other })
        });
        compared.collect()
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

/// The runner that repeats runs, with the means to examine a difference.
pub(crate) struct SecondSide<'a> {
    pub(super) runner: Box<dyn Runner + 'a>,
    pub(super) runners: &'a Runners<'a>,
    stop: &'a Stop,
}

impl<'a> SecondSide<'a> {
    /// Its worker is started by its first run.
    pub(crate) fn new(runners: &'a Runners<'a>, stop: &'a Stop) -> SecondSide<'a> {
        SecondSide { runner: runners.runner_on(Side::Second, stop), runners, stop }
    }

    /// Compares the result `one` of the first side with the result `other` of this side, and combines them. If they
    /// differ, the run is repeated. For a run that cannot be isolated, that takes the `first` runner, which must be
    /// idle. Returns `None` if the sweep was stopped.
    pub(super) fn compare(
        &mut self,
        first: Option<&mut dyn Runner>,
        run: Run,
        mut one: RunResult,
        mut other: RunResult,
    ) -> Option<RunResult> {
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
            (RunResult::Ended(one), RunResult::Ended(other))
                if self.runners.isolation(run) != Isolation::Impossible =>
            {
                self.examine_isolated(run, one, &other)?
            }
            (RunResult::Ended(one), RunResult::Ended(other)) => {
                let first = first.expect("the first runner is idle for a run that cannot be isolated");
                let how = self.describe_difference(first, run, &one, &other);
                RunResult::Differs {
                    how: if is_measured { format!("{how}\n{COVERAGE_HINT}") } else { how },
                    first: one,
                }
            }
            // A side without a report decides the result. If both lack one, the first side decides.
            (RunResult::Ended(_), ran) | (ran, _) => ran,
        };
        if let Some(report) = result.report_mut() {
            report.measured = measured;
        }
        Some(result)
    }

    /// Finds out whether isolation removes the difference between two reports, of which `other` is isolated. `None` if
    /// the sweep was stopped.
    fn examine_isolated(&mut self, run: Run, one: Box<Report>, other: &Report) -> Option<RunResult> {
        let mut first = self.runners.isolating(Side::First, self.stop);
        let (mut result, diagnosis) = diagnose(&mut *first, run)?;
        result.take_measured();
        let RunResult::Ended(isolated) = result else { return Some(result) };

        // A run that a limit has ended contradicts nothing.
        let helps = is_same(&isolated, other) || death::is_cut_short(&isolated);
        if helps && self.runners.isolation(run) == Isolation::OnDemand {
            return Some(RunResult::NeedsIsolation { diagnosis, has_failed: other.failure.is_some() });
        }
        let how = self.describe_difference(&mut *first, run, &one, other);
        Some(RunResult::Differs { how: with_help(how, diagnosis), first: one })
    }

    /// Describes how two reports of the same run differ, and names the first event that differs.
    fn describe_difference(&mut self, first: &mut dyn Runner, run: Run, one: &Report, other: &Report) -> String {
        let how = summarize_difference(one, other);
        // The repetition would be made by a new process, without the state that may have caused the difference.
        if death::is_death(one) || death::is_death(other) {
            return how;
        }
        let event = first_event(first, &mut *self.runner, run, self.runners);
        if one.has_programs() { format!("{how}\n{event}\n{RDRAND_HINT}") } else { format!("{how}\n{event}") }
    }
}

/// Makes an isolated run, and examines its process. `None` if the sweep was stopped.
pub(crate) fn diagnose(isolating: &mut dyn Runner, run: Run) -> Option<(RunResult, Option<Diagnosis>)> {
    let mut found = None;
    let result = isolating.observe(run, &Capture { diagnosis: true, ..Capture::default() }, &mut |item| {
        if let Item::Diagnosis(diagnosis) = item {
            found = Some(diagnosis);
        }
    });
    Some((result?, found))
}

/// Adds what to do to the description of a difference between isolated runs.
pub(crate) fn with_help(how: String, diagnosis: Option<Diagnosis>) -> String {
    match diagnosis {
        Some(diagnosis) => format!("{how}\nhelp: {}", diagnosis.help_if_isolation_fails()),
        None => how,
    }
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

/// Whether two reports of a run agree. The report of a worker that died has no digest, so two such reports are compared
/// by signature.
pub(crate) fn is_same(one: &Report, other: &Report) -> bool {
    if death::is_death(one) && death::is_death(other) {
        return signature(one) == signature(other);
    }
    one == other || (!one.has_programs() && without_explanations(one) == without_explanations(other))
}

/// The message of a native panic may show an address or a backtrace, which does not make it another run.
fn without_explanations(report: &Report) -> Report {
    let mut report = report.clone();
    let first = report.failure.iter_mut().chain(&mut report.declared);
    for failure in first.chain(&mut report.later_failures).chain(&mut report.known) {
        failure.explanation.clear();
    }
    report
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

/// Makes the run once more on both sides and shows where they diverge, or else says why that is unknown.
pub(crate) fn first_event(first: &mut dyn Runner, second: &mut dyn Runner, run: Run, runners: &Runners<'_>) -> String {
    match find_divergence(first, second, run) {
        Ok(Traces::Diverge(text)) if runners.lacks_isolation(run) => format!("{text}\n{IN_PROCESS_HINT}"),
        Ok(Traces::Diverge(text)) => text,
        Ok(Traces::Same { .. }) if runners.lacks_isolation(run) => IN_PROCESS_HINT.to_owned(),
        Ok(Traces::Same { events }) => {
            format!("when traced, both runs had the same {events} events, so the difference is intermittent")
        }
        Err(why) => format!("the first divergent event is unknown: {why:#}"),
    }
}

/// The result of tracing a run on both sides.
enum Traces {
    Diverge(String),
    Same { events: usize },
}

fn find_divergence(first: &mut dyn Runner, second: &mut dyn Runner, run: Run) -> Result<Traces> {
    let (one, _) = Trace::record(first, run)?;
    let (mut other, _) = Trace::record(second, run)?;
    if one.is_same(&other) {
        // The difference may depend on the number of earlier runs, which may now be equal on both sides. Try again
        // after an extra run on the second side.
        second.run(run).context("the sweep has ended")?;
        (other, _) = Trace::record(second, run)?;
    }
    let context = Context { before: CONTEXT_LINES, after: 0, has_steps: true };
    Ok(match Divergence::find(&one, &other, context) {
        Some(divergence) => Traces::Diverge(divergence.text().trim_end().to_owned()),
        None => Traces::Same { events: one.events() },
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use seedbed::{Failure, FailureKind};

    use super::*;
    use crate::base::observer::Silent;
    use crate::exec::worker::Workers;
    use crate::exec::worker::death::{HANG, TIMEOUT};
    use crate::exec::worker::limits::Limits;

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
                let runners = Runners::new(Workers::Threads, &[], Limits::default(), Arc::new(Silent)).unwrap();
                let stop = Stop::default();
                let run = Run { scenario: 0, seed: 1 };
                let result = SecondSide::new(&runners, &stop).compare(None, run, ended(one), ended(other)).unwrap();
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
