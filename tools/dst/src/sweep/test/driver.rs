//! Runs one test with many seeds, a round at a time.
//!
//! The caller starts a [`Search`] with [`TestDriver::begin`], calls [`TestDriver::advance`] for each round, and gets
//! the result from [`TestDriver::conclude`]. Between two rounds it can run other tests. Further methods of the driver
//! are in the modules `budget`, `recheck`, `verdict` and `blame`.
//!
//! A [`Case`] is a test together with the settings of its runs. The module `recheck` explains stalls, spin loops and
//! presumed deadlocks.

use std::ops::{ControlFlow, Range};
use std::path::PathBuf;
use std::slice;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use seedbed::Report;
use seedbed::system::Excuse;
use seedbed::trace::{Kind, Payload, Record};
use toolchains::test::output::{OutputPart, OutputParts};
use toolchains::test::runner::Runner;

use super::budget::has_choices;
use super::result::{TestResult, TestStatus};
use super::suite::Case;
use super::tally::TestTally;
use crate::analysis::work::{WORK_OF_START, is_presumed_deadlock};
use crate::base::exit::{BadInput, BadScenarios};
use crate::base::output;
use crate::catalog::registry::Registry;
use crate::exec::batch::Batch;
use crate::exec::worker::capture::{Capture, Item};
use crate::exec::worker::task::Task;
use crate::exec::worker::{self, Run};

/// A test whose seeds are being run.
pub(crate) struct Search<'a> {
    pub(super) case: Case<'a>,
    /// The spin loops that had breakpoints in the runs of `tally`. A `Case` only borrows its list of loops, so `case`
    /// has an empty one, and must be combined with this field before it is run.
    pub(super) spin_loops: Vec<String>,
    pub(super) tally: TestTally,
    /// The number of finished rounds.
    rounds: usize,
    /// The real time that was spent on the test so far.
    took: Duration,
}

impl Search<'_> {
    /// The name of the test.
    pub(crate) fn name(&self) -> String {
        self.case.name()
    }

    /// Whether a seed has failed so far.
    pub(crate) fn has_failed(&self) -> bool {
        !self.tally.failed.is_empty()
    }
}

/// Runs tests, with the options of one `dst test` command.
pub(crate) struct TestDriver<'a> {
    pub registry: &'a Registry<'a>,
    pub batch: &'a Batch,
    /// The value of `--seeds`. Without it and without a deadline, a budget of work limits the seeds.
    pub seeds: Option<Range<u64>>,
    /// The time after which a test that has had a seed gets no further one.
    pub deadline: Option<Instant>,
    /// Whether the results of passing tests include their output.
    pub wants_output: bool,
    /// Whether a warning fails its test.
    pub is_strict: bool,
    /// The number of cases that share the work.
    pub cases: usize,
    /// Called with the report of each seed.
    pub on_run: &'a dyn Fn(&Report),
}

impl<'a> TestDriver<'a> {
    /// Builds the executable of a case, unless this process has done so.
    ///
    /// # Errors
    ///
    /// If it cannot be built.
    pub(crate) fn build(&self, case: Case<'_>) -> Result<()> {
        build_executable(&self.task(case)?)?;
        output::prepare_directory(&case.suite.scenarios)
    }

    /// Begins the search in a case that has been [built](TestDriver::build).
    ///
    /// For `dst test -- COMMAND`, one run measures the *start*: the work before the first choice of a thread schedule,
    /// such as loading an interpreter. If that is long, several seeds will continue from one start. Go tests never
    /// share a start, since their runtime seeds its random choices there, and the start of a Rust test is short.
    ///
    /// # Errors
    ///
    /// If a run cannot be made.
    pub(crate) fn begin<'c>(&self, case: Case<'c>) -> Result<Search<'c>> {
        let began = Instant::now();
        let mut search =
            Search { case, spin_loops: Vec::new(), tally: TestTally::default(), rounds: 0, took: Duration::ZERO };
        let seeds = self.seeds();
        if case.suite.runner == Runner::Command && seeds.end - seeds.start > 1 {
            let report = self.batch.observe(&self.task(case)?, seeds.start, &Capture::default(), drop)?;
            let has_long_start = report.programs.choices.work_before_schedule.is_some_and(|work| work > WORK_OF_START);
            if has_long_start {
                // This changes the scenario, so the run that was just made does not count.
                search.case.shares_start = true;
            } else {
                (self.on_run)(&report);
                search.tally.add(report);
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
        let round = self.first_round() + search.rounds;
        let case = Case { spin_loops: &search.spin_loops, ..search.case };
        self.run_round(case, round, &mut search.tally)?;
        self.break_spin_loops(search, round)?;
        search.rounds += 1;
        search.took += began.elapsed();

        let Search { case, tally, .. } = search;
        Ok(!self.remaining_seeds(tally).is_empty() && !tally.is_futile() && self.wants_more(*case, tally))
    }

    /// Decides the status of a test after its last round. The scenario of each bug is written to a file.
    ///
    /// # Errors
    ///
    /// If a run cannot be made, or a failure does not repeat.
    pub(crate) fn conclude(&self, search: Search<'_>) -> Result<TestResult> {
        let began = Instant::now();
        let Search { case, spin_loops, mut tally, took, .. } = search;
        let mut case = Case { spin_loops: &spin_loops, ..case };
        tally.excuse(Excuse::SpinLoop, spin_loops.len());

        // The result tells the user if the test has had fewer seeds than planned, although more could have mattered.
        let has_choices = has_choices(case, &tally);
        let has_seed_limit = self.seeds.is_some() || self.deadline.is_none();
        let is_cut = has_choices && has_seed_limit && !self.remaining_seeds(&tally).is_empty();

        // If all seeds have failed after calls that are not simulated, extra seeds may still pass, and so clear the
        // simulator. A plain build was started by `cargo test`, which runs exactly the given seeds.
        if !case.suite.is_plain_build {
            let task = self.task(case.without_stall())?;
            let seeds = self.seeds_for_evidence(&tally);
            self.run_while(&task, seeds, &mut tally, |tally| self.needs_more_evidence(tally))?;
        }

        choose_patience(&mut case, &mut tally);
        let (status, warnings) = self.decide(case, &mut tally)?;
        let TestTally { runs, virtual_ns, has_schedules, has_generated_code, has_fixed_task_order, excuses, .. } =
            tally;
        let shows_output = self.wants_output && matches!(status, TestStatus::Passed | TestStatus::Ignored);
        let output = if shows_output {
            capture_output(&self.task(case.without_stall())?, self.seeds().start, self.batch)?
        } else {
            String::new()
        };
        Ok(TestResult {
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

    /// Runs one seed in a worker.
    pub(super) fn run_once(&self, case: Case<'_>, seed: u64) -> Result<Report> {
        let run = Run { scenario: 0, seed };
        let tasks = [self.task(case)?];
        let attempt = || self.batch.with_runner(&tasks, |runner| Ok(*worker::report(runner, run)?));
        match attempt() {
            // Ctrl-C has cancelled the run, which is still needed to report a bug. The same signal does not affect a
            // second attempt.
            Err(_) if self.batch.stop.is_interrupted() => attempt(),
            result => result,
        }
    }

    /// Generates and validates the scenario of a case.
    pub(super) fn task(&self, case: Case<'_>) -> Result<Task<'a>> {
        let scenario = case.scenario()?;
        let system = self.registry.of(scenario.draft()).context("the system `test` is built in")?.system;
        seedbed::validate(system, &scenario).map_err(BadScenarios::from)?;
        Ok(Task::new(scenario, system, Vec::new()))
    }

    /// Runs the seeds of a case up to the end of a round, as far as they are needed.
    pub(super) fn run_round(&self, case: Case<'_>, round: usize, tally: &mut TestTally) -> Result<()> {
        let task = &self.task(case)?;
        let should_continue =
            |tally: &TestTally| self.has_work_left_in_round(round, tally) && self.wants_more(case, tally);
        loop {
            let seeds = self.seeds_of_round(round, tally);
            self.run_while(task, seeds, tally, should_continue)?;
            self.repeat_without_stalls(case, tally)?;

            // Presumed deadlocks may have ended the round early. If they were all harmless, it continues.
            let were_harmless = self.refute_deadlocks(case, tally)?;
            if !were_harmless {
                return Ok(());
            }
        }
    }

    /// Adds the runs of some seeds to the tally, in order and as long as a condition holds. The number of runs thus
    /// depends neither on the number of jobs nor on the speed of the host.
    pub(super) fn run_while(
        &self,
        task: &Task<'_>,
        seeds: Range<u64>,
        tally: &mut TestTally,
        condition: impl Fn(&TestTally) -> bool,
    ) -> Result<()> {
        let should_continue =
            |tally: &TestTally| !tally.is_futile() && !self.batch.stop.is_interrupted() && condition(tally);
        if seeds.is_empty() || !should_continue(tally) {
            return Ok(());
        }
        let runs: Vec<Run> = seeds.map(|seed| Run { scenario: 0, seed }).collect();
        self.batch.run(slice::from_ref(task), &runs, |_, report| {
            let report = *report.expect("the scenario is valid");
            (self.on_run)(&report);
            tally.add(report);
            if should_continue(tally) { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })
    }
}

/// Chooses the *patience* with which the failures of a test are reproduced: the limit after which a blocked test is
/// presumed to be deadlocked.
///
/// If a seed has turned out merely to wait for long, it was repeated beyond that limit, and a failure that it had then
/// can be reproduced only without the limit. A presumed deadlock, in contrast, can be reproduced only with the limit. A
/// case cannot have both, so presumed deadlocks are dropped unless they are the only failures.
fn choose_patience(case: &mut Case<'_>, tally: &mut TestTally) {
    let has_waited_beyond_limit = tally.excuses.contains_key(&Excuse::LongWait);
    let has_only_presumed_deadlocks = !tally.failed.is_empty() && tally.failed.iter().all(is_presumed_deadlock);
    if has_waited_beyond_limit && !has_only_presumed_deadlocks {
        tally.failed.retain(|report| !is_presumed_deadlock(report));
        case.patience = None;
    }
}

/// Builds the executable of a test and its helpers, unless this process has done so, and returns the path of the
/// test's executable.
pub(super) fn build_executable(task: &Task<'_>) -> Result<PathBuf> {
    let built: Result<Vec<PathBuf>, _> =
        task.system.description().executables.iter().map(|executable| executable.prepare()).collect();
    let mut built = built.map_err(|error| BadInput::error(error.to_string(), "the tests must build on the host"))?;
    // The helpers come first.
    built.pop().context("a test has an executable")
}

/// What a test prints with a seed.
fn capture_output(task: &Task<'_>, seed: u64, batch: &Batch) -> Result<String> {
    let mut lines = Vec::new();
    batch.observe(task, seed, &Capture::of_kinds([Kind::Log]), |item| {
        if let Item::Record(Record { payload: Payload::Output { line, .. }, .. }) = item {
            lines.push(line);
        }
    })?;

    // Leave out the lines of the test runner itself.
    let mut parts = OutputParts::default();
    let mut own = Vec::new();
    for line in lines {
        let part = parts.of(&line);
        if part != OutputPart::Framing {
            own.push(line);
        }
    }
    Ok(own.join("\n").trim_matches('\n').to_owned())
}
