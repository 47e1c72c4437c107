//! Runs the tests of `dst test` and prints their results, in the same way for all frameworks.
//!
//! A *suite* is the tests of one executable. A *case* is one test, or all tests of a suite with `--together`. The
//! suites run one after the other. Within a suite the cases take turns, each with a *round* of seeds, so that a failure
//! that is easy to find appears early.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::Result;
use seedbed_tools::seam::{BadInput, Batch, Bundles, Console, Registry, Request, Shard, count, flags};

use super::progress::Progress;
use crate::test::report::{self, Counts, Results, Style};
use crate::test::sweep::driver::TestDriver;
use crate::test::sweep::output::Simulator;
use crate::test::sweep::result::{TestResult, TestStatus};
use crate::test::sweep::suite::{Case, Framework, LeftOut, ListedTest, Settings, Suite};
use crate::test::sweep::whole::Whole;

const NO_HARNESS: &str = "needs libtest, but has `harness = false`";

/// The virtual time that a run may take, unless its framework has a default of its own.
pub(super) const DEFAULT_TIME_LIMIT: Duration = Duration::from_secs(3600);

/// The most virtual time that a test can get, since it runs in one phase of its scenario.
pub(super) const MAX_TIME_LIMIT: Duration = Duration::from_secs(24 * 3600);

/// What the flags of a framework ask for.
pub(super) struct Plan {
    pub framework: Box<dyn Framework>,
    pub style: Box<dyn Style>,
    /// The virtual time that a run may take.
    pub time_limit: Duration,
    /// Whether the tests are listed, and not run.
    pub only_lists: bool,
    /// Whether the output of tests that pass is shown.
    pub shows_output: bool,
    pub stop: Stop,
    /// Whether `cargo test` with the same flags would run doctests.
    pub omits_doctests: bool,
    /// What to do if no test has run.
    pub help_if_none: String,
}

/// When a failure ends the command.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Stop {
    AfterTest,
    AfterSuite,
    Never,
}

/// A plan with all that its runs need.
pub(super) struct Execution<'a> {
    pub plan: &'a Plan,
    pub settings: &'a Settings,
    pub registry: &'a Registry<'a>,
    pub batch: &'a Batch,
    /// The runs of this shard. All tests share the budget, which does not include their builds.
    pub request: &'a Request,
    pub console: &'a Console,
    /// The part of the tests that is run, if not all are.
    pub shard: Option<Shard>,
    /// Whether the tests of a suite share one process.
    pub is_together: bool,
    pub bundles: Option<Bundles>,
}

/// The tests that have run.
pub(super) struct Executed {
    pub whole: Whole,
    /// The results of each finished suite.
    pub suites: Vec<Results>,
    /// The error that has ended the command early.
    pub error: Option<anyhow::Error>,
}

impl Execution<'_> {
    pub(super) fn suites(&self) -> Result<Vec<Suite>> {
        self.plan.framework.suites(self.settings, Simulator { registry: self.registry, batch: self.batch })
    }

    /// Prints the names of the tests.
    pub(super) fn list(&self) -> Result<()> {
        let mut suites = self.suites()?;
        self.keep_shard(&mut suites)?;
        suites.iter().try_for_each(|suite| self.console.print_unwrapped(&self.plan.style.list(suite)))
    }

    /// Runs the tests. `request` is that of all shards together, of which this may be one.
    ///
    /// # Errors
    ///
    /// If the tests cannot be listed, or none of them is to be run.
    pub(super) fn run(&self, request: Request, results: Option<PathBuf>, shard: Option<Shard>) -> Result<Executed> {
        let mut suites = self.suites()?;
        let whole = RefCell::new(self.define(request, &suites)?.saved_in(results, shard));
        self.keep_shard(&mut suites)?;

        self.build(&suites);
        let mut all = Vec::new();
        let outcome = self.run_suites(&suites, &whole, &mut all);
        let whole = whole.into_inner();
        if let Err(error) = outcome {
            return Ok(Executed { whole, suites: all, error: Some(error) });
        }
        self.print_notes(&suites, &all);

        if self.batch.stop.is_interrupted() {
            self.console.say("interrupted: the results are partial\n");
        } else if suites.iter().all(|suite| self.selections(suite).is_empty()) {
            let Counts { ignored, skipped, .. } = Counts::of(all.iter().flat_map(|results| &results.tests));
            let title = format!("expected a test to run, found none: {ignored} ignored, {skipped} skipped");
            return Err(BadInput::error(title, &self.plan.help_if_none));
        }
        Ok(Executed { whole, suites: all, error: None })
    }

    /// Builds all suites before the first run, so that an edit during the runs cannot reach only the later ones.
    fn build(&self, suites: &[Suite]) {
        for suite in suites.iter().take_while(|_| !self.batch.stop.is_interrupted()) {
            let Some(tests) = self.selections(suite).pop() else { continue };
            // The error is reported in the suite's turn, after the results of the earlier ones.
            if Case::new(&*self.plan.framework, self.settings, suite, &tests).build(self.registry).is_err() {
                return;
            }
        }
    }

    /// The tests of each case of a suite.
    fn selections(&self, suite: &Suite) -> Vec<Vec<String>> {
        let selected = suite.tests.iter().filter(|test| test.left_out.is_none());
        let selected = Vec::from_iter(selected.map(|test| test.name.clone()));
        let tests_per_case = if self.is_together { selected.len().max(1) } else { 1 };
        selected.chunks(tests_per_case).map(<[String]>::to_vec).collect()
    }

    fn define(&self, request: Request, suites: &[Suite]) -> Result<Whole> {
        let mut rows = Vec::new();
        for suite in suites {
            let left_out = suite.tests.iter().filter(|test| test.left_out.is_some());
            rows.extend(self.selections(suite).into_iter().map(|tests| (suite, tests)));
            rows.extend(left_out.map(|test| (suite, vec![test.name.clone()])));
        }
        let cases = rows.iter().map(|(suite, tests)| Case::new(&*self.plan.framework, self.settings, suite, tests));
        Whole::new(request, &Vec::from_iter(cases), self.batch)
    }

    /// Runs the suites in order, until a failure or a signal ends the command.
    fn run_suites(&self, suites: &[Suite], whole: &RefCell<Whole>, all: &mut Vec<Results>) -> Result<()> {
        let stop = &self.batch.stop;
        let mut time_left = self.request.budget;
        for (index, suite) in suites.iter().enumerate() {
            // Each test has the same share of the time. What a suite does not use goes to the later ones.
            let tests_left: usize = suites[index..].iter().map(|suite| suite.tests.len()).sum();
            let fraction = suite.tests.len() as f64 / tests_left.max(1) as f64;
            let share = time_left.map(|left| left.mul_f64(fraction));
            let results = match self.run_suite(suite, share, whole) {
                // Ctrl-C also ends a compiler that is building the suite, which is not an error to report.
                Err(_) if stop.is_interrupted() => break,
                results => results?,
            };
            time_left = time_left.map(|left| left.saturating_sub(results.took()));

            let has_failed = Counts::of(&results.tests).failed > 0;
            all.push(results);
            if stop.is_interrupted() || whole.borrow().has_no_worker || (has_failed && self.plan.stop != Stop::Never) {
                break;
            }
        }
        Ok(())
    }

    /// Tells the user what the results do not cover.
    fn print_notes(&self, suites: &[Suite], all: &[Results]) {
        let Execution { plan, console, .. } = self;
        let stop = &self.batch.stop;

        let left = suites.len() - all.len();
        if left > 0 {
            let help = if plan.stop == Stop::AfterSuite && !stop.is_interrupted() {
                "; use --no-fail-fast to continue after a failure"
            } else {
                ""
            };
            console.say(format!("note: {} did not run{help}\n", count(left as u64, "target")));
        }
        let has_warnings = all.iter().flat_map(|results| &results.tests).any(|test| !test.warnings.is_empty());
        if has_warnings {
            console.say("note: warnings do not affect the exit code; --strict makes them failures\n");
        }
        let ran = Vec::from_iter(all.iter().flat_map(|results| &results.tests).filter(|test| test.runs > 0));
        if !ran.is_empty() && ran.iter().all(|test| matches!(test.status, TestStatus::Skipped(_))) {
            console.say("note: each test skipped itself, so the result is inconclusive\n");
        }
        // `cargo test` starts this command for each cluster test, and would show a general note each time.
        let has_general_notes = !suites.iter().any(|suite| suite.is_plain_build);
        console.say(report::reach(all, has_general_notes));
        // Only libraries have doctests. The name of a suite contains the kind of its Cargo target.
        if plan.omits_doctests && suites.iter().any(|suite| suite.name.contains("/lib/")) {
            console.say("note: doctests were not run; `cargo test --doc` runs them\n");
        }
    }

    /// Removes the tests that belong to other shards. The cases of all suites are numbered from 1, and dealt out in
    /// turn: shard 2 of 3 keeps the cases 2, 5, 8, and so on. Each shard keeps the ignored tests, which it only
    /// reports.
    fn keep_shard(&self, suites: &mut [Suite]) -> Result<()> {
        let Some(shard) = self.shard else { return Ok(()) };
        let mut cases = 0;
        for suite in suites {
            let cases_before_suite = cases;
            for test in std::mem::take(&mut suite.tests) {
                if test.left_out.is_some() {
                    suite.tests.push(test);
                    continue;
                }
                // The count so far is also the number of this test's case. With --together, a suite is one case.
                cases = if self.is_together { cases_before_suite + 1 } else { cases + 1 };
                if cases % shard.of == shard.index % shard.of {
                    suite.tests.push(test);
                } else {
                    suite.filtered_out += 1;
                }
            }
        }

        if cases < shard.of {
            let title = format!("expected at least {} tests, one for each shard, found {cases}", shard.of);
            return Err(BadInput::error(title, "use fewer shards, or add --seeds to divide the seeds instead"));
        }
        Ok(())
    }

    /// Runs the tests of one executable in rounds, for at most this time. The result of each is printed as soon as it
    /// is known.
    fn run_suite(&self, suite: &Suite, lasts: Option<Duration>, whole: &RefCell<Whole>) -> Result<Results> {
        let Execution { plan, settings, console, .. } = *self;
        console.print_unwrapped(&plan.style.header(suite))?;
        let mut results = Results { target: suite.name.clone(), tests: Vec::new(), filtered_out: suite.filtered_out };
        for ListedTest { name, left_out } in &suite.tests {
            let status = match left_out {
                None => continue,
                Some(LeftOut::Ignored) => TestStatus::Ignored,
                Some(LeftOut::NoHarness) => TestStatus::Skipped(NO_HARNESS.to_owned()),
            };
            let result = TestResult { name: name.clone(), status, ..TestResult::default() };
            console.print_unwrapped(&plan.style.line(&result))?;
            results.tests.push(result);
        }

        let selections = self.selections(suite);
        let cases = Vec::from_iter(selections.iter().map(|tests| Case::new(&*plan.framework, settings, suite, tests)));
        results.tests.extend(self.run_rounds(&cases, lasts, whole)?);

        results.tests.sort_by_cached_key(|result| suite.tests.iter().position(|test| test.name == result.name));
        console.print_unwrapped(&plan.style.summary(&results))?;
        Ok(results)
    }

    /// Gives each case a round of seeds in turn, until all have their results.
    fn run_rounds(
        &self,
        cases: &[Case<'_>],
        lasts: Option<Duration>,
        whole: &RefCell<Whole>,
    ) -> Result<Vec<TestResult>> {
        let Execution { plan, console, registry, batch, request, .. } = *self;
        let progress =
            Progress::new(console, &*plan.style, cases.len() as u64).with_bundles(self.bundles.as_ref(), batch);
        let mut driver = TestDriver {
            registry,
            batch,
            request,
            minimums: flags::minimums(self.settings.is_strict),
            deadline: None,
            wants_output: plan.shows_output,
            cases: cases.len(),
            listener: &progress,
            whole,
        };
        let tests = driver.prepare(cases)?;
        driver.deadline = lasts.map(|lasts| Instant::now() + lasts);
        let mut searches = tests.iter().map(|test| driver.begin(test)).collect::<Result<VecDeque<_>>>()?;

        let stops_at_failure = plan.stop == Stop::AfterTest;
        let mut results = Vec::new();
        while let Some(mut search) = searches.pop_front() {
            let wants_more = driver.advance(&mut search)?;
            let must_stop = batch.stop.is_interrupted() || (stops_at_failure && search.has_failed());
            if wants_more && !must_stop {
                searches.push_back(search);
                continue;
            }

            let mut result = driver.conclude(search)?;
            if let Some(bundles) = &self.bundles {
                report::write_bundles(bundles, &mut result, &driver)?;
            }
            progress.finished.update(|finished| finished + 1);
            console.print_unwrapped(&plan.style.line(&result))?;
            if stops_at_failure && matches!(result.status, TestStatus::Failed) {
                searches.clear();
            }
            results.push(result);
        }
        Ok(results)
    }
}
