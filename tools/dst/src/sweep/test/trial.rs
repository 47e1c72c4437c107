//! Runs one test with many seeds, a round at a time, and decides its status.
//!
//! A single run often cannot tell a bug from something harmless, so some results lead to further runs:
//!
//! - After a hang in a spin loop, the seeds are repeated with a breakpoint in that loop.
//! - Each presumed deadlock is repeated with a higher limit, since the test may only be waiting for a long job.
//! - A failure after a stall is repeated without the stall. If the seed then passes, the failure is normally a warning.
//! - If no seed passes, the test is run on the host, since it may need something that is not simulated.
//!
//! Budgets are counted in *work*, a measure of CPU time that is the same on every host (see `findings`).

use std::ops::{ControlFlow, Range, RangeInclusive};
use std::path::PathBuf;
use std::slice;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use seedbed::system::{Excuse, Excuses};
use seedbed::trace::{Kind, Payload, Record};
use seedbed::{Failure, FailureKind, Outcome, ProcessEnd, ProgramFailure, Report};
use toolchains::test::CLUSTER_BEGAN;
use toolchains::test::output::{OutputPart, OutputParts};
use toolchains::test::runner::Runner;

use super::blame::{Failed, save};
use super::findings::{Findings, failure_of, has_failed, has_stall};
use super::suite::{Case, SEEDS_PER_START};
use crate::analysis::work::{PATIENCE, WORK_OF_START, is_presumed_deadlock};
use crate::base::exit::{BadInput, BadScenarios};
use crate::base::{output, text};
use crate::catalog::registry::Registry;
use crate::exec::batch::Batch;
use crate::exec::worker::capture::{Capture, Item};
use crate::exec::worker::task::Task;
use crate::exec::worker::{self, Run, death};

/// The default number of seeds.
const SEEDS: u64 = 100;

/// Without `--seeds`, the tests of a suite share this much work. A test gets no further seed once it has used its
/// share. A unit of work takes about 4 µs of CPU time, so this is about 20 s.
const WORK_OF_SUITE: u64 = 5_000_000;
/// The bounds on the share of one test, which correspond to 0.8 s and 10 s.
const WORK_OF_TEST: RangeInclusive<u64> = 200_000..=2_500_000;

/// The number of runs that must all fail before a request that the simulator declined is accepted as their cause. With
/// the upper number, a real bug that fails four seeds in five is misjudged once in a hundred times. Once a test has
/// used up its work, the lower number suffices.
const RUNS_FOR_UNSUPPORTED: RangeInclusive<usize> = 5..=20;

/// The number of seeds of a test in which they have had nothing to vary. It is more than one, because even such a test
/// sees the number of processors and the time.
const SEEDS_WITHOUT_CHOICE: usize = 3;

/// The number of different starts that the default seeds have if they share them.
const STARTS: usize = SEEDS as usize / SEEDS_PER_START as usize;

/// The number of seeds that a test has had after each of the first rounds. Each later round has [`SEEDS`] more.
const SEEDS_OF_ROUNDS: [u64; 4] = [SEEDS_WITHOUT_CHOICE as u64, 10, 30, SEEDS];

/// The most loops of one test that are given breakpoints after a hang. Finding each takes `--timeout`.
const MAX_SPIN_LOOPS: usize = 4;

/// If this many seeds seem to be deadlocked and none has passed, the test is probably just long.
const RUNS_FOR_PRESUMPTION: usize = 6;

/// The real time for which a test is run on the host if it deadlocks with every seed.
const DEADLOCK_ON_HOST: Duration = Duration::from_secs(5);

/// What has become of a test.
pub(crate) enum TestStatus {
    Passed,
    /// It has `#[ignore]`, or has skipped itself with each seed.
    Ignored,
    /// It is a target with `harness = false`, and has not been run.
    NoHarness,
    /// A limit has prevented a verdict, or the simulator may have caused all failures. The text says which.
    Unknown(String),
    /// This many seeds have failed, with these bugs. There is at least one.
    Failed {
        seeds: usize,
        bugs: Vec<Failed>,
    },
}

/// A test with its status.
pub(crate) struct Tried {
    pub name: String,
    pub status: TestStatus,
    /// The warnings for a failure that needs a stall, and for leaked goroutines.
    pub warnings: Vec<Failed>,
    /// The number of seeds that were run, and the sum of their virtual times in nanoseconds.
    pub runs: usize,
    pub virtual_ns: u64,
    pub took: Duration,
    /// Whether it had fewer seeds than the default, since its runs do much work.
    pub is_cut: bool,
    /// Whether the seeds had several schedules to choose from, or anything else.
    pub has_schedules: bool,
    pub has_choices: bool,
    /// Whether it has generated code, in which no thread is preempted.
    pub has_generated_code: bool,
    /// Whether it has run a single-threaded tokio runtime, whose tasks no seed reorders.
    pub has_fixed_task_order: bool,
    /// What one run has printed, if that was asked for.
    pub output: String,
    pub excuses: Excuses,
}

impl Tried {
    /// A test without runs.
    pub(crate) fn new(name: &str, status: TestStatus) -> Tried {
        Tried {
            name: name.to_owned(),
            status,
            warnings: Vec::new(),
            runs: 0,
            virtual_ns: 0,
            took: Duration::ZERO,
            is_cut: false,
            has_schedules: false,
            has_choices: true,
            has_generated_code: false,
            has_fixed_task_order: false,
            output: String::new(),
            excuses: Excuses::new(),
        }
    }
}

/// A test whose seeds are being run.
pub(crate) struct Search<'a> {
    case: Case<'a>,
    /// The loops that the findings were made with.
    spin_loops: Vec<String>,
    findings: Findings,
    /// The number of rounds that it has had, and their real time.
    rounds: usize,
    took: Duration,
}

impl Search<'_> {
    /// The name of the test.
    pub(crate) fn name(&self) -> String {
        self.case.name()
    }

    /// Whether a seed has failed so far.
    pub(crate) fn has_failed(&self) -> bool {
        !self.findings.failed.is_empty()
    }
}

/// How tests are run.
pub(crate) struct Trial<'a> {
    pub registry: &'a Registry<'a>,
    pub batch: &'a Batch,
    /// The value of `--seeds`. Without it and without a deadline, a test gets up to [`SEEDS`] seeds, until its share of
    /// [`WORK_OF_SUITE`] is used up.
    pub seeds: Option<Range<u64>>,
    /// The time after which a test that has had a seed gets no further one.
    pub deadline: Option<Instant>,
    pub wants_output: bool,
    /// Whether a warning fails its test.
    pub is_strict: bool,
    /// The number of cases that share the work.
    pub cases: usize,
    /// Is told of each seed that has been run.
    pub on_run: &'a dyn Fn(&Report),
}

impl<'a> Trial<'a> {
    /// Builds the executable of a case, unless this process has done so.
    ///
    /// # Errors
    ///
    /// If it cannot be built.
    pub(crate) fn build(&self, case: Case<'_>) -> Result<()> {
        executable(&self.task(case)?)?;
        output::prepare_directory(&case.suite.scenarios)
    }

    /// Begins the search in a case that has been built. The first run of a command shows whether seeds should share its
    /// start. A Go test must not, since its runtime seeds all random choices at its start, and a Rust test starts at
    /// once.
    ///
    /// # Errors
    ///
    /// If a run cannot be made.
    pub(crate) fn begin<'c>(&self, case: Case<'c>) -> Result<Search<'c>> {
        let began = Instant::now();
        let mut search =
            Search { case, spin_loops: Vec::new(), findings: Findings::default(), rounds: 0, took: Duration::ZERO };
        let seeds = self.seeds();
        if case.suite.runner == Runner::Command && seeds.end - seeds.start > 1 {
            let report = self.batch.observe(&self.task(case)?, seeds.start, &Capture::default(), drop)?;
            let has_long_start = report.programs.choices.work_before_schedule.is_some_and(|work| work > WORK_OF_START);
            if has_long_start {
                search.case.shares_start = true;
            } else {
                (self.on_run)(&report);
                search.findings.add(report);
            }
        }
        search.took = began.elapsed();
        Ok(search)
    }

    /// Runs the next round of seeds. Returns whether the test wants another.
    ///
    /// # Errors
    ///
    /// If a run cannot be made.
    pub(crate) fn advance(&self, search: &mut Search<'_>) -> Result<bool> {
        let began = Instant::now();
        // A single test has no reason to pause.
        let round = search.rounds + if self.cases == 1 { SEEDS_OF_ROUNDS.len() - 1 } else { 0 };
        self.run_through_spin_loops(search, round)?;
        search.rounds += 1;
        search.took += began.elapsed();
        let Search { case, findings, .. } = search;
        Ok(!self.rest(findings).is_empty() && !findings.is_futile() && self.wants_more(*case, findings))
    }

    /// Decides the status of a test after its last round. The scenario of each bug is written to a file.
    ///
    /// # Errors
    ///
    /// If a run cannot be made, or a failure does not repeat.
    pub(crate) fn conclude(&self, search: Search<'_>) -> Result<Tried> {
        let began = Instant::now();
        let Search { case, spin_loops, mut findings, took, .. } = search;
        let mut case = Case { spin_loops: &spin_loops, ..case };
        findings.excuse(Excuse::SpinLoop, spin_loops.len());
        let has_choices = has_choices(case, &findings);
        let is_cut =
            has_choices && (self.seeds.is_some() || self.deadline.is_none()) && !self.rest(&findings).is_empty();

        let next = self.rest(&findings).start;
        let further = next..next.saturating_add(*RUNS_FOR_UNSUPPORTED.end() as u64);
        let unstalled = &self.task(case.without_stall())?;
        // `cargo test` runs exactly the seeds that it was given.
        if !case.suite.is_plain_build {
            self.run_while(unstalled, further, &mut findings, |findings| self.needs_more_evidence(findings))?;
        }

        // What was found beyond the limit repeats only without it, whereas a presumed deadlock needs the limit.
        if findings.excuses.contains_key(&Excuse::LongWait) {
            let is_only_presumed = !findings.failed.is_empty() && findings.failed.iter().all(is_presumed_deadlock);
            if !is_only_presumed {
                findings.failed.retain(|report| !is_presumed_deadlock(report));
                case.patience = None;
            }
        }

        let (status, warnings) = self.decide(case, &mut findings)?;
        let Findings { runs, virtual_ns, has_schedules, has_generated_code, has_fixed_task_order, excuses, .. } =
            findings;
        let shows_output = self.wants_output && matches!(status, TestStatus::Passed | TestStatus::Ignored);
        let output = if shows_output {
            output(&self.task(case.without_stall())?, self.seeds().start, self.batch)?
        } else {
            String::new()
        };
        Ok(Tried {
            name: case.name(),
            status,
            warnings,
            runs,
            virtual_ns,
            took: took + began.elapsed(),
            is_cut,
            has_schedules,
            has_choices,
            has_generated_code,
            has_fixed_task_order,
            output,
            excuses,
        })
    }

    /// Repeats the presumed deadlocks with more patience, up to the first that remains stuck. The others are replaced
    /// by their repetitions. Returns whether there were any, and none has remained.
    fn refute_deadlocks(&self, case: Case<'_>, findings: &mut Findings) -> Result<bool> {
        // If another thread runs a fast ticker, a deadlocked run without a limit takes the whole of `--timeout`. So the
        // limit is only raised, and not removed, if the test usually passes with a small part of the work.
        let usually_passes_quickly = 2 * findings.passed_quickly > findings.passed;
        let patient = Case { patience: usually_passes_quickly.then_some(8 * PATIENCE), ..case };
        let is_stuck = |kind: &FailureKind| kind.is_deadlock() || kind.is_liveness() || kind.is_limit();
        let mut has_refuted = false;
        while let Some(at) = findings.failed.iter().position(is_presumed_deadlock)
            && !findings.is_deadlock_confirmed
        {
            let presumed = &findings.failed[at];
            let again = self.run_once(patient.with_stall_of(presumed), presumed.seed)?;
            if again.failure.as_ref().is_some_and(|failure| is_stuck(&failure.kind)) {
                findings.is_deadlock_confirmed = true;
                return Ok(false);
            }
            has_refuted = true;
            findings.failed.remove(at);
            findings.excuse(Excuse::LongWait, 1);
            findings.replace(again);
            self.repeat_without_stalls(patient, findings)?;
        }
        Ok(has_refuted)
    }

    /// Runs one seed in a worker.
    pub(super) fn run_once(&self, case: Case<'_>, seed: u64) -> Result<Report> {
        let run = Run { scenario: 0, seed };
        let tasks = [self.task(case)?];
        let attempt = || self.batch.with_runner(&tasks, |runner| Ok(*worker::report(runner, run)?));
        // The first signal ends the search, but what has been found is still to be reported.
        attempt().or_else(|error| if self.batch.stop.is_interrupted() { attempt() } else { Err(error) })
    }

    /// Runs the seeds up to the end of a round. After a hang in a loop that may be waiting for another thread, it
    /// begins again with a breakpoint in that loop.
    fn run_through_spin_loops(&self, search: &mut Search<'_>, round: usize) -> Result<()> {
        let Search { case, spin_loops: loops, findings, .. } = search;
        let case = *case;
        self.run_seeds(Case { spin_loops: loops, ..case }, round, findings)?;
        while let Some(site) = findings.failed.iter().find_map(|report| spin_loop(failure_of(report)))
            && loops.len() < MAX_SPIN_LOOPS
        {
            // A breakpoint changes the runs of all seeds, so it could hide what another seed has found.
            let is_other = |report: &Report| spin_loop(failure_of(report)).is_none();
            let so_far = Case { spin_loops: loops, ..case };
            if findings.failed.iter().any(is_other)
                || self.fail_with_preemption(so_far, &findings.need_stall, has_failed)?.is_some()
            {
                findings.failed.retain(is_other);
                findings.excuse(Excuse::SpinLoop, 1);
                break;
            }
            let more = [loops.clone(), vec![site]].concat();
            let mut again = Findings::default();
            self.run_seeds(Case { spin_loops: &more, ..case }, round, &mut again)?;
            // A loop that still does not end is best described by its hang.
            if again.unknown.is_some() {
                break;
            }
            *loops = more;
            *findings = again;
        }
        Ok(())
    }

    /// The seeds that a test may get.
    fn seeds(&self) -> Range<u64> {
        if self.seeds.is_none() && self.deadline.is_some() { 0..u64::MAX } else { self.usual_seeds() }
    }

    /// The same without a deadline.
    pub(super) fn usual_seeds(&self) -> Range<u64> {
        self.seeds.clone().unwrap_or(0..SEEDS)
    }

    /// The seeds that have not been run yet.
    fn rest(&self, findings: &Findings) -> Range<u64> {
        let seeds = self.seeds();
        seeds.start + findings.runs as u64..seeds.end
    }

    pub(super) fn task(&self, case: Case<'_>) -> Result<Task<'a>> {
        let scenario = case.scenario()?;
        let system = self.registry.of(scenario.draft()).context("the system `test` is built in")?.system;
        seedbed::validate(system, &scenario).map_err(BadScenarios::from)?;
        Ok(Task::new(scenario, system, Vec::new()))
    }

    /// The work that one case may do without `--seeds`.
    fn budget(&self) -> u64 {
        (WORK_OF_SUITE / self.cases.max(1) as u64).clamp(*WORK_OF_TEST.start(), *WORK_OF_TEST.end())
    }

    /// Whether the next of the requested seeds is to be run, in this round or a later one.
    pub(super) fn wants_more(&self, case: Case<'_>, findings: &Findings) -> bool {
        let starts = if case.shares_start { findings.work_of_starts } else { 0 };
        let saved = starts - starts / SEEDS_PER_START as u64;
        let is_affordable = findings.work < self.budget() + saved;
        if findings.has_timed_out {
            // The test has failed. What remains to be seen is whether any seed passes.
            findings.passed == 0 && findings.runs < *RUNS_FOR_UNSUPPORTED.end() && is_affordable
        } else if findings.passed == 0 && findings.failed.iter().any(is_presumed_deadlock) {
            findings.runs < RUNS_FOR_PRESUMPTION
        } else if findings.runs > 0 && self.deadline.is_some_and(|deadline| Instant::now() >= deadline) {
            false
        } else if self.seeds.is_some() {
            true
        } else if !has_choices(case, findings) {
            findings.runs < SEEDS_WITHOUT_CHOICE
        } else if self.deadline.is_some() {
            // More failures would add nothing but memory.
            findings.kept() < SEEDS as usize
        } else if has_only_a_long_start(case, findings) {
            findings.runs < STARTS && is_affordable
        } else {
            is_affordable
        }
    }

    /// Whether all runs so far have failed after declined requests, but are too few to blame these requests. Another
    /// seed is then run, even if it was not requested.
    fn needs_more_evidence(&self, findings: &Findings) -> bool {
        let needed =
            if findings.work < self.budget() { RUNS_FOR_UNSUPPORTED.end() } else { RUNS_FOR_UNSUPPORTED.start() };
        findings.may_be_unsupported() && findings.runs < *needed
    }

    /// Runs the seeds of a case up to the end of a round, as far as they are needed.
    fn run_seeds(&self, case: Case<'_>, round: usize, findings: &mut Findings) -> Result<()> {
        let later = || SEEDS * (round + 2 - SEEDS_OF_ROUNDS.len()) as u64;
        let end = self.seeds().start.saturating_add(SEEDS_OF_ROUNDS.get(round).copied().unwrap_or_else(later));
        // Before a deadline the tests share the time, so one with long runs must not have as many as the others.
        let share = if self.deadline.is_some() { WORK_OF_TEST.start() * (round as u64 + 1) } else { u64::MAX };
        let goes_on =
            |findings: &Findings| (self.cases == 1 || findings.work < share) && self.wants_more(case, findings);
        let task = &self.task(case)?;
        loop {
            let rest = self.rest(findings);
            self.run_while(task, rest.start..rest.end.min(end), findings, goes_on)?;
            self.repeat_without_stalls(case, findings)?;
            if !self.refute_deadlocks(case, findings)? {
                return Ok(());
            }
        }
    }

    /// Repeats each seed that has failed after a stall, to learn whether the failure remains without that.
    fn repeat_without_stalls(&self, case: Case<'_>, findings: &mut Findings) -> Result<()> {
        let stalled = std::mem::take(&mut findings.stalled);
        let runs = Vec::from_iter(stalled.iter().map(|report| Run { scenario: 0, seed: report.seed }));
        if runs.is_empty() {
            return Ok(());
        }
        self.batch.run(slice::from_ref(&self.task(case.without_stall())?), &runs, |index, report| {
            let first = stalled[index].clone();
            let report = report.expect("the scenario is valid");
            let is_futile = death::is_death(&report) || report.outcome == Outcome::Unknown && !report.is_only_vacuous();
            findings.add_repetition(first, *report);
            if is_futile { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })
    }

    /// Adds the runs of some seeds to the findings, in order and as long as a condition holds. The number of runs thus
    /// depends neither on the number of jobs nor on the speed of the host.
    pub(super) fn run_while(
        &self,
        task: &Task<'_>,
        seeds: Range<u64>,
        findings: &mut Findings,
        condition: impl Fn(&Findings) -> bool,
    ) -> Result<()> {
        let goes_on =
            |findings: &Findings| !findings.is_futile() && !self.batch.stop.is_interrupted() && condition(findings);
        if seeds.is_empty() || !goes_on(findings) {
            return Ok(());
        }
        let runs: Vec<Run> = seeds.map(|seed| Run { scenario: 0, seed }).collect();
        self.batch.run(slice::from_ref(task), &runs, |_, report| {
            let report = *report.expect("the scenario is valid");
            (self.on_run)(&report);
            findings.add(report);
            if goes_on(findings) { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })
    }

    /// Decides what the findings mean for the test, and returns its status with its warnings.
    fn decide(&self, case: Case<'_>, findings: &mut Findings) -> Result<(TestStatus, Vec<Failed>)> {
        let mut seeds = findings.failed.len();
        let mut bugs = Vec::new();
        if seeds > 0 {
            match self.judge_failures(case, findings)? {
                TestStatus::Failed { bugs: found, .. } => bugs = found,
                unknown => return Ok((unknown, Vec::new())),
            }
        }

        let mut warnings = self.blame_stalls(case, &findings.need_stall, &bugs)?;
        // A test that fails has no reason to clean up.
        if bugs.is_empty() {
            warnings.extend(self.blame_leak(case, &findings.leaked)?);
        }
        warnings.iter_mut().for_each(|warning| warning.save(findings.runs, &*self.batch.observer));
        for bug in warnings.extract_if(.., |warning| self.is_strict || warning.needs_only_a_preemption()) {
            seeds = (seeds + bug.count).min(findings.runs);
            bugs.push(bug);
        }
        for warning in &warnings {
            let excuse = if warning.shortest_stall.is_some() { Excuse::LongStall } else { Excuse::LeakedGoroutines };
            findings.excuse(excuse, warning.count);
        }
        if !bugs.is_empty() {
            return Ok((TestStatus::Failed { seeds, bugs }, warnings));
        }

        let status = match findings.unknown.take() {
            Some(why) => TestStatus::Unknown(why),
            None if self.batch.stop.is_interrupted() => {
                TestStatus::Unknown(format!("interrupted after {}", text::count(findings.runs as u64, "seed")))
            }
            None if findings.passed > 0 => findings.why_untested().map_or(TestStatus::Passed, TestStatus::Unknown),
            None => TestStatus::Ignored,
        };
        Ok((status, warnings))
    }

    /// The status of a test of which some seeds have failed.
    fn judge_failures(&self, case: Case<'_>, findings: &mut Findings) -> Result<TestStatus> {
        let may_be_unsupported = findings.may_be_unsupported();
        let passed = findings.passed;
        let failed = std::mem::take(&mut findings.failed);
        let first = &failed[0];
        let task = &self.task(case.with_stall_of(first))?;
        if matches!(failure_of(first).kind, FailureKind::Program { how: ProgramFailure::CannotLoad, .. }) {
            return Err(BadInput::error(
                &failure_of(first).explanation,
                "see \"Supported software\" in the Seedbed book",
            ));
        }

        // This comes first, because a run on the host may change files that the failing runs have read.
        let mut bugs = self.blame(case, &failed)?;
        bugs.iter_mut().for_each(|bug| bug.save(findings.runs, &*self.batch.observer));

        // If no seed has passed, only a run on the host can tell a bug from a shortcoming of the simulator. That run is
        // omitted if a sanitizer has seen the bug itself, since the host might miss it, and if the test has helpers,
        // which are in place only in the simulator, as are the nodes of a cluster test.
        let is_seen = failed.iter().any(|report| failure_of(report).kind.is_sanitizer_report());
        let needs_simulator =
            !case.suite.helpers.is_empty() || first.counters.contains_key(CLUSTER_BEGAN) || case.suite.is_plain_build;
        let runs_on_host = passed == 0 && !is_seen && !needs_simulator && !self.batch.stop.is_interrupted();
        let is_deadlocked = failed.iter().all(|report| failure_of(report).kind.is_deadlock());
        let limit = self.batch.limits.run_time().min(if is_deadlocked { DEADLOCK_ON_HOST } else { Duration::MAX });
        // This is `None` if the run on the host has timed out. Omitting that run has the same effect as its failure.
        let passes_on_host = if runs_on_host {
            self.batch.observer.say(&format!("no seed passed, so `{}` is run once on the host\n", case.name()));
            // The workers would keep the files as they were before.
            self.batch.end_idle_workers();
            case.passes_on_host(&executable(task)?, limit, &self.batch.stop)?
        } else {
            Some(false)
        };

        if passes_on_host == Some(true) && case.patience.is_some() && failed.iter().all(is_presumed_deadlock) {
            findings.excuse(Excuse::NotSimulated, failed.len());
            let why = "it did not end within --timeout, although it passes on the host; raise that limit";
            return Ok(TestStatus::Unknown(format!("seed {}: {why}", first.seed)));
        }
        // A probe is usually harmless, so it does not excuse a test that hangs on the host too.
        let is_beyond_probes = failed.iter().all(|report| !report.programs.declined.is_empty());
        let is_excused = may_be_unsupported && passes_on_host.unwrap_or(is_beyond_probes);
        if !is_excused {
            if bugs.is_empty() {
                findings.excuse(Excuse::UnrepeatedHang, 1);
                return Ok(TestStatus::Unknown(format!(
                    "seed {}: {}",
                    first.seed,
                    death::unconfirmed_hang().explanation
                )));
            }
            bugs.iter_mut().for_each(|bug| bug.passes_on_host = passes_on_host == Some(true));
            return Ok(TestStatus::Failed { seeds: failed.len(), bugs });
        }

        // Every seed has failed after a declined request, and the test does not fail on the host.
        findings.excuse(Excuse::NotSimulated, failed.len());
        save(task)?;
        let host = match passes_on_host {
            Some(_) => "passed".to_owned(),
            None => format!("did not finish within {}", humantime::format_duration(limit)),
        };
        let requests = first.programs.probed.iter().chain(&first.programs.declined);
        Ok(TestStatus::Unknown(format!(
            "{} failed after requests that are not simulated: {}\n    a run on the host {host}; to see the failure: {}",
            text::count(failed.len() as u64, "seed"),
            Vec::from_iter(requests.map(String::as_str)).join(", "),
            task.replay_line(first.seed)
        )))
    }
}

/// Whether further seeds could give a test another run. The runtime of any command may have drawn something, and a run
/// that has not passed may have ended before the test's first choice.
fn has_choices(case: Case<'_>, findings: &Findings) -> bool {
    let has_ended_normally = findings.passed + findings.skipped == findings.runs;
    findings.has_schedules || findings.has_drawn || !has_ended_normally || case.suite.runner == Runner::Command
}

/// Whether a command ends before its first choice of a schedule, after so much work that seeds would share that start.
/// The seeds of one start would then all have the same run.
fn has_only_a_long_start(case: Case<'_>, findings: &Findings) -> bool {
    // Each run is charged `WORK_OF_START` beside its own work.
    let is_long = findings.work > 2 * WORK_OF_START * findings.runs as u64;
    case.suite.runner == Runner::Command && !findings.has_schedules && is_long
}

/// Builds the executable of a test and its helpers, unless this process has done so, and returns the path of the
/// test's executable.
fn executable(task: &Task<'_>) -> Result<PathBuf> {
    let built: Result<Vec<PathBuf>, _> =
        task.system.description().executables.iter().map(|executable| executable.prepare()).collect();
    let mut built = built.map_err(|error| BadInput::error(error.to_string(), "the tests must build on the host"))?;
    built.pop().context("a test has an executable")
}

/// The failure of a run, unless a repetition may yet excuse it.
pub(crate) fn certain_failure(report: &Report) -> Option<&Failure> {
    let is_doubtful = has_stall(report) || is_presumed_deadlock(report) || death::is_cut_short(report);
    report.failure.as_ref().filter(|_| has_failed(report) && !is_doubtful)
}

/// The requests of a run that the simulator has declined, as a list.
pub(crate) fn declined(report: &Report) -> String {
    Vec::from_iter(report.programs.declined.iter().map(String::as_str)).join(", ")
}

/// The entry for `spin_loops` that might end a hang.
fn spin_loop(failure: &Failure) -> Option<String> {
    match &failure.kind {
        FailureKind::Process(ProcessEnd::Hang { spin_loop, .. }) => spin_loop.clone(),
        _ => None,
    }
}

/// What a test prints with a seed.
fn output(task: &Task<'_>, seed: u64, batch: &Batch) -> Result<String> {
    let mut lines = Vec::new();
    batch.observe(task, seed, &Capture::of_kinds([Kind::Log]), |item| {
        if let Item::Record(Record { payload: Payload::Output { line, .. }, .. }) = item {
            lines.push(line);
        }
    })?;
    let mut parts = OutputParts::default();
    let own: Vec<String> = lines.into_iter().filter(|line| parts.of(line) != OutputPart::Framing).collect();
    Ok(own.join("\n").trim_matches('\n').to_owned())
}
