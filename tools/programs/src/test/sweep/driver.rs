//! Runs one test with many seeds, a round at a time.
//!
//! The caller starts a [`Search`] with [`TestDriver::begin`], calls [`TestDriver::advance`] for each round, and gets
//! the result from [`TestDriver::conclude`]. Between two rounds it can run other tests. Further methods of the driver
//! are in the modules `budget`, `fault_points`, `recheck`, `conclusion` and `blame`.
//!
//! A [`Case`] is a test together with the settings of its runs. The module `recheck` explains stalls and presumed
//! deadlocks.

use std::cell::RefCell;
use std::ops::ControlFlow;
use std::slice;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use program_systems::test::runner::Runner;
use seedbed::Report;
use seedbed::system::Excuse;
use seedbed_tools::seam::{
    Announcement, BadInput, BadScenarios, Batch, CommandLine, Definition, Failure, Minimums, Registry, Request, Run,
    RunSubject, STARTUP_WORK, Sample, SeedSet, Tally, Task, Totals, is_presumed_deadlock, output, scenarios, worker,
};

use super::budget::has_choices;
use super::result::TestResult;
use super::runs::Runs;
use super::suite::{Case, Sharing};
use super::whole::Whole;

/// The position of the first seed of a suite's first test that is repeated in a second process. With fewer seeds, that
/// process would be a large part of the cost.
const FIRST_REPEATED_SEED: u64 = 19;

/// The sweep of one test.
pub(crate) struct Test<'a> {
    case: Case<'a>,
    subject: RunSubject<'a>,
    definition: Definition,
    sample: Sample,
    pub(super) announced: RefCell<Vec<Announcement<'a>>>,
}

impl Test<'_> {
    pub(crate) fn name(&self) -> String {
        self.case.name()
    }

    /// A tally without runs.
    pub(super) fn tally(&self) -> Tally<'_> {
        Tally::new(&self.definition, slice::from_ref(&self.subject), Totals::new(&self.definition))
    }
}

/// A test whose seeds are being run.
pub(crate) struct Search<'t, 'a> {
    pub test: &'t Test<'a>,
    pub(super) case: Case<'a>,
    pub(super) runs: Runs<'t>,
    /// The number of finished rounds.
    rounds: usize,
    /// The real time that was spent on the test so far.
    took: Duration,
}

impl Search<'_, '_> {
    /// Whether a seed has failed so far.
    pub(crate) fn has_failed(&self) -> bool {
        !self.runs.failed.is_empty()
    }
}

/// Shows what happens to the tests of a suite.
pub(crate) trait TestListener {
    /// Called with the report of each seed.
    fn ran(&self, report: &Report);

    /// Called with the first run of a test that has a failure, once that run is saved.
    fn found(&self, test: &str, report: &Report, replay: &CommandLine);

    /// Called before [`TestListener::found`], to save the failure in further places.
    ///
    /// # Errors
    ///
    /// If it cannot be saved.
    fn save(&self, failure: &Failure, subject: &RunSubject<'_>) -> Result<()>;
}

/// Runs the tests of a suite, with the options of one `dst test` command.
pub(crate) struct TestDriver<'a> {
    pub registry: &'a Registry<'a>,
    pub batch: &'a Batch,
    /// Without seeds in it and without a deadline, a budget of work limits the seeds.
    pub request: &'a Request,
    pub minimums: Minimums,
    /// The time after which a test that has had a seed gets no further one.
    pub deadline: Option<Instant>,
    /// Whether the results of passing tests include their output.
    pub wants_output: bool,
    /// The number of cases that share the work.
    pub cases: usize,
    pub listener: &'a dyn TestListener,
    pub whole: &'a RefCell<Whole>,
}

impl<'a> TestDriver<'a> {
    /// Builds the executable of the cases of a suite, and validates their scenarios.
    ///
    /// # Errors
    ///
    /// If it cannot be built, or a scenario is invalid.
    pub(crate) fn prepare(&self, cases: &[Case<'a>]) -> Result<Vec<Test<'a>>> {
        if let Some(first) = cases.first() {
            first.build(self.registry)?;
            output::prepare_directory(&first.suite.scenarios)?;
        }

        let mut tests = Vec::new();
        // Each test repeats other seeds, so that many tests with few seeds also repeat their share.
        for (&case, position) in cases.iter().zip(FIRST_REPEATED_SEED..) {
            let repeated = self.request.first_seed().wrapping_add(position);
            let sample = if self.request.verify { Sample::all() } else { Sample::with_seed(repeated) };
            let subject = self.subject(case)?;
            let definition = Definition::new(self.request.clone(), slice::from_ref(&subject));
            tests.push(Test { case, subject, definition, sample, announced: RefCell::default() });
        }
        Ok(tests)
    }

    /// Begins the search in a test.
    ///
    /// For `dst test -- COMMAND`, the first run measures the *start*: the work before the first choice of a thread
    /// schedule, such as loading an interpreter. If that is long, several seeds will continue from one start. Go tests
    /// never share a start, since their runtime seeds its random choices there, and the start of a Rust test is short.
    ///
    /// # Errors
    ///
    /// If a run cannot be made.
    pub(crate) fn begin<'t>(&self, test: &'t Test<'a>) -> Result<Search<'t, 'a>> {
        let began = Instant::now();
        let mut case = test.case;
        let mut runs = Runs::new(test.tally());
        let seeds = self.seeds();
        if case.suite.runner == Runner::Command && seeds.len() > 1 {
            self.run_while(test, case, &seeds.slice(0..1), &mut runs, |_| Ok(true))?;
            if runs.work_of_starts > STARTUP_WORK {
                // This changes the scenario, so the run that was just made does not count.
                case.sharing = Sharing::UntilSchedule;
                runs = Runs::new(test.tally());
            }
        }
        Ok(Search { test, case, runs, rounds: 0, took: began.elapsed() })
    }

    /// Runs the next round of seeds. Returns whether the test wants another.
    ///
    /// # Errors
    ///
    /// If a run cannot be made.
    pub(crate) fn advance(&self, search: &mut Search<'_, 'a>) -> Result<bool> {
        let began = Instant::now();
        let round = self.first_round() + search.rounds;
        self.run_round(search.test, search.case, round, &mut search.runs)?;
        search.rounds += 1;
        search.took += began.elapsed();

        let Search { case, runs, .. } = search;
        // Only a run shows the marks of a cluster test. They change the scenario, so the runs so far do not count.
        if runs.need_more_than(case.sharing) {
            *case = case.with_mark(runs.wanted_sharing);
            *runs = Runs::new(search.test.tally());
            search.rounds = 0;
            return self.advance(search);
        }
        if case.sharing == Sharing::UntilFaultPoint {
            return Ok(self.wants_baseline(*case, runs));
        }
        Ok(!self.remaining_seeds(runs).is_empty() && !runs.is_futile() && self.wants_more(*case, runs))
    }

    /// Ends a test after its last round, and adds it to the whole. The scenario of each bug is written to a file.
    ///
    /// # Errors
    ///
    /// If a run cannot be made.
    pub(crate) fn conclude(&self, search: Search<'_, 'a>) -> Result<TestResult> {
        let began = Instant::now();
        let Search { test, mut case, mut runs, took, .. } = search;

        // The result tells the user if the test has had fewer seeds than planned, although more could have mattered.
        let has_choices = has_choices(case, &runs);
        let has_seed_limit = self.request.seeds.is_some() || self.deadline.is_none();
        let is_cut = has_choices && has_seed_limit && !self.remaining_seeds(&runs).is_empty();

        // If all seeds have failed after calls that are not simulated, extra seeds may still pass, and so clear the
        // simulator. A plain build was started by `cargo test`, which runs exactly the given seeds.
        if !case.suite.is_plain_build && case.sharing != Sharing::UntilFaultPoint {
            let seeds = self.seeds_for_evidence(&runs);
            self.run_while(test, case.without_stall(), &seeds, &mut runs, |runs| Ok(self.needs_more_evidence(runs)))?;
        }

        choose_patience(&mut case, &mut runs);
        self.settle_failures(test, case, &mut runs)?;
        let warnings = self.warnings(test, case, &mut runs)?;
        let summary = runs.tally.summary(self.minimums, &self.batch.stop);
        if !summary.findings().is_empty() || !summary.harness_examples.is_empty() {
            self.write_plain_scenario(case, &summary)?;
        }

        let mut result =
            TestResult { warnings, is_cut, has_choices, variety: runs.variety, ..TestResult::of(case.name(), summary) };
        result.add_fault_counts(case, &runs);
        if self.wants_output {
            result.output = self.output_of(case, &result, runs.layout)?;
        }
        result.took = took + began.elapsed();
        self.whole.borrow_mut().add(runs.tally, &result)?;
        Ok(result)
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

    /// Generates the scenario of a case.
    pub(super) fn task(&self, case: Case<'_>) -> Result<Task<'a>> {
        case.task(self.registry)
    }

    /// Generates and validates the scenario of a case.
    pub(super) fn subject(&self, case: Case<'_>) -> Result<RunSubject<'a>> {
        let loaded = scenarios::load_draft(case.scenario()?.draft(), self.registry).map_err(BadScenarios::from)?;
        Ok(RunSubject { loaded, planted: Vec::new() })
    }

    /// Runs the seeds of a case up to the end of a round, as far as they are needed.
    pub(super) fn run_round(&self, test: &Test<'a>, case: Case<'_>, round: usize, runs: &mut Runs<'_>) -> Result<()> {
        if case.sharing == Sharing::UntilFaultPoint {
            return self.run_fault_points(test, case, round, runs);
        }
        let should_continue = |runs: &Runs<'_>| {
            self.announce(test, case, runs)?;
            Ok(!runs.need_more_than(case.sharing)
                && self.has_work_left_in_round(round, runs)
                && self.wants_more(case, runs))
        };
        loop {
            let seeds = self.seeds_of_round(round, runs);
            self.run_while(test, case, &seeds, runs, should_continue)?;
            self.repeat_without_stalls(case, runs)?;
            self.announce(test, case, runs)?;

            // Presumed deadlocks may have ended the round early. If they were all harmless, it continues.
            let were_harmless = self.refute_deadlocks(case, runs)?;
            if !were_harmless {
                return Ok(());
            }
        }
    }

    /// Adds the runs of some seeds, in order and as long as a condition holds. The number of runs thus depends neither
    /// on the number of jobs nor on the speed of the host.
    pub(super) fn run_while(
        &self,
        test: &Test<'_>,
        case: Case<'_>,
        seeds: &SeedSet,
        runs: &mut Runs<'_>,
        condition: impl Fn(&Runs<'_>) -> Result<bool>,
    ) -> Result<()> {
        let should_continue =
            |runs: &Runs<'_>| anyhow::Ok(!runs.is_futile() && !self.batch.stop.is_interrupted() && condition(runs)?);
        if seeds.is_empty() || !should_continue(runs)? {
            return Ok(());
        }
        let list = Vec::from_iter(seeds.iter().map(|seed| Run { scenario: 0, seed }));
        self.batch.sweep(&[self.task(case)?], &list, self.request.side(), &test.sample, |done| {
            if let Some(report) = runs.tally.receive(done)? {
                // A run that discovers the marks of a cluster test does not count, and would show as unknown.
                if Sharing::asked_for_by(&report) <= case.sharing {
                    self.listener.ran(&report);
                }
                runs.add(report);
            }
            Ok(if should_continue(runs)? { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
        })
    }
}

/// Chooses the *patience* with which the failures of a test are reproduced: the limit after which a blocked test is
/// presumed to be deadlocked.
///
/// If a seed has turned out merely to wait for long, it was repeated beyond that limit, and a failure that it had then
/// can be reproduced only without the limit. A presumed deadlock, in contrast, can be reproduced only with the limit. A
/// case cannot have both, so presumed deadlocks are dropped unless they are the only failures.
fn choose_patience(case: &mut Case<'_>, runs: &mut Runs<'_>) {
    let has_waited_beyond_limit = runs.uses_of(Excuse::LongWait) > 0;
    let has_only_presumed_deadlocks = !runs.failed.is_empty() && runs.failed.iter().all(is_presumed_deadlock);
    if has_waited_beyond_limit && !has_only_presumed_deadlocks {
        runs.failed.retain(|report| !is_presumed_deadlock(report));
        case.patience = None;
    }
}

impl Case<'_> {
    pub(super) fn task<'r>(&self, registry: &'r Registry<'_>) -> Result<Task<'r>> {
        let scenario = self.scenario()?;
        let system = registry.of(scenario.draft()).context("the system `test` is built in")?.system;
        Ok(Task::new(scenario, system, Vec::new()))
    }

    /// Builds the executable and its helpers, unless this process has done so.
    ///
    /// # Errors
    ///
    /// If the build fails.
    pub(crate) fn build(&self, registry: &Registry<'_>) -> Result<()> {
        for executable in self.task(registry)?.system.description().executables {
            executable
                .prepare()
                .map_err(|error| BadInput::error(error.to_string(), "the tests must build on the host"))?;
        }
        Ok(())
    }
}
