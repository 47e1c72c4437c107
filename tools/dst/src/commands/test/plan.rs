//! Runs the tests of `dst test` and prints their results, in the same way for all frameworks.
//!
//! A *suite* is the tests of one executable. A *case* is one test, or all tests of a suite with `--together`. The
//! suites run one after the other. Within a suite the cases take turns, each with a *round* of seeds, so that a failure
//! that is easy to find appears early.

use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use anyhow::Result;
use owo_colors::OwoColorize;
use seedbed::{Outcome, Report};

use crate::base::exit::{BadInput, Exit};
use crate::base::text::{self, count};
use crate::commands::console::Console;
use crate::commands::progress::{Indicator, MAX_LOG_INTERVAL};
use crate::exec::pool::shard::Shard;
use crate::report::sweep::bundles::Bundles;
use crate::report::test::{self as report, Counts, Results, Style};
use crate::sweep::engine::listener::Gauge;
use crate::sweep::test::driver::TestDriver;
use crate::sweep::test::result::{TestResult, TestStatus};
use crate::sweep::test::suite::{Case, Framework, LeftOut, ListedTest, Settings, Suite};
use crate::sweep::test::tally::certain_failure;
use crate::sweep::totals;

/// The virtual time that a run may take, unless its framework has a default of its own.
pub(super) const DEFAULT_TIME_LIMIT: Duration = Duration::from_secs(3600);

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
    pub help_if_none: &'static str,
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
    pub driver: &'a TestDriver<'a>,
    pub console: &'a Console,
    /// The part of the tests that is run, if not all are.
    pub shard: Option<Shard>,
    /// Whether the tests of a suite share one process.
    pub is_together: bool,
    /// The real time that all tests share, without their builds.
    pub lasts: Option<Duration>,
    pub bundles: Option<Bundles>,
}

/// The progress of the runs of one suite.
struct Progress<'a> {
    indicator: Indicator<'a>,
    began: Instant,
    runs: totals::Counts,
    /// The number of cases that have their result.
    finished: usize,
    cases: usize,
    /// The test whose seeds are being run.
    current: String,
    /// The failures that have been announced, by test and identity.
    found: BTreeSet<(String, String)>,
}

impl<'a> Progress<'a> {
    fn new(console: &'a Console, cases: usize, began: Instant) -> Progress<'a> {
        Progress {
            indicator: Indicator::new(console, cases as u64, MAX_LOG_INTERVAL),
            began,
            runs: totals::Counts::default(),
            finished: 0,
            cases,
            current: String::new(),
            found: BTreeSet::new(),
        }
    }

    fn add_run(&mut self, outcome: Outcome) {
        self.runs.add_run(outcome);
        let line = format!("{}; {} of {} finished", self.runs.line(), self.finished, count(self.cases as u64, "test"));
        self.indicator.show(self.finished as u64, &line, self.began.elapsed(), &line);
    }
}

impl Execution<'_> {
    /// Runs the tests. The results of each finished suite are added to `all`, so the caller has them even after an
    /// error.
    pub(super) fn run(&self, all: &mut Vec<Results>) -> Result<Exit> {
        let Execution { plan, console, .. } = self;
        let mut suites = plan.framework.suites(self.settings)?;
        if let Some(shard) = self.shard {
            self.keep_shard(&mut suites, shard)?;
        }
        if plan.only_lists {
            for suite in &suites {
                console.print_verbatim(&plan.style.list(suite))?;
            }
            return Ok(Exit::Passed);
        }

        self.run_suites(&suites, all)?;
        self.print_notes(&suites, all);
        self.conclude(all)
    }

    /// Runs the suites in order, until a failure or a signal ends the command.
    fn run_suites(&self, suites: &[Suite], all: &mut Vec<Results>) -> Result<()> {
        let stop = &self.driver.batch.stop;
        let mut time_left = self.lasts;
        for (index, suite) in suites.iter().enumerate() {
            // Each test has the same share of the time. What a suite does not use goes to the later ones.
            let tests_left: usize = suites[index..].iter().map(|suite| suite.tests.len()).sum();
            let fraction = suite.tests.len() as f64 / tests_left.max(1) as f64;
            let share = time_left.map(|left| left.mul_f64(fraction));
            let results = match self.run_suite(suite, share) {
                // Ctrl-C also ends a compiler that is building the suite, which is not an error to report.
                Err(_) if stop.is_interrupted() => break,
                results => results?,
            };
            time_left = time_left.map(|left| left.saturating_sub(results.took()));

            let has_failed = Counts::of(&results.tests).failed > 0;
            all.push(results);
            if stop.is_interrupted() || (has_failed && self.plan.stop != Stop::Never) {
                break;
            }
        }
        Ok(())
    }

    /// Tells the user what the results do not cover.
    fn print_notes(&self, suites: &[Suite], all: &[Results]) {
        let Execution { plan, console, .. } = self;
        let stop = &self.driver.batch.stop;

        let left = suites.len() - all.len();
        if left > 0 {
            let help = if plan.stop == Stop::AfterSuite && !stop.is_interrupted() {
                "; use --no-fail-fast to continue after a failure"
            } else {
                ""
            };
            console.say(&format!("note: {} did not run{help}\n", count(left as u64, "target")));
        }
        let has_warnings = all.iter().flat_map(|results| &results.tests).any(|test| !test.warnings.is_empty());
        if has_warnings && !self.driver.is_strict {
            console.say("note: warnings do not affect the exit code; --strict makes them failures\n");
        }
        console.say(&report::reach(all));
        // Only libraries have doctests. The name of a suite contains the kind of its Cargo target.
        if plan.omits_doctests && suites.iter().any(|suite| suite.name.contains("/lib/")) {
            console.say("note: doctests were not run; `cargo test --doc` runs them\n");
        }
    }

    /// Prints the verdict over all suites, and returns the exit code. It is an error if no test has run.
    fn conclude(&self, all: &[Results]) -> Result<Exit> {
        let Execution { plan, console, .. } = self;
        let stop = &self.driver.batch.stop;
        let counts = Counts::of(all.iter().flat_map(|results| &results.tests));
        if stop.is_interrupted() {
            console.say("interrupted: the results are partial\n");
        } else if let Counts { passed: 0, failed: 0, unknown: 0, ignored, skipped } = counts {
            let title = format!("expected a test to run, found none: {ignored} ignored, {skipped} skipped");
            return Err(BadInput::error(title, plan.help_if_none));
        }
        let verdict = counts.verdict(stop.is_interrupted());
        console.print_verbatim(&plan.style.conclusion(&counts, verdict))?;
        Ok(verdict.exit())
    }

    /// Removes the tests that belong to other shards. The cases of all suites are numbered from 1, and dealt out in
    /// turn: shard 2 of 3 keeps the cases 2, 5, 8, and so on. Each shard keeps the ignored tests, which it only
    /// reports.
    fn keep_shard(&self, suites: &mut [Suite], shard: Shard) -> Result<()> {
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

    /// Counts a run, and announces its failure if that is new.
    fn on_run(&self, progress: &mut Progress<'_>, report: &Report) {
        progress.add_run(report.outcome);
        let Progress { current: test, found, .. } = progress;
        let Some(failure) = certain_failure(report) else { return };
        let is_new = found.insert((test.clone(), failure.identity.clone()));
        if is_new {
            let signature = text::signature(&failure.signature);
            self.console.say(&format!("{} {signature} in {test} with seed {}\n", "found".red().bold(), report.seed));
            // A write error cannot be returned from here. It recurs when the result of the test is printed.
            _ = self.console.print_verbatim(&self.plan.style.found(test, report));
        }
    }

    /// Runs the tests of one executable in rounds, for at most this time. The result of each is printed as soon as it
    /// is known.
    fn run_suite(&self, suite: &Suite, lasts: Option<Duration>) -> Result<Results> {
        let Execution { plan, settings, console, .. } = *self;
        console.print_verbatim(&plan.style.header(suite))?;
        let mut results = Results { target: suite.name.clone(), tests: Vec::new(), filtered_out: suite.filtered_out };
        let mut selected = Vec::new();
        for ListedTest { name, left_out } in &suite.tests {
            match left_out {
                None => selected.push(name.clone()),
                Some(LeftOut::Ignored) => results.tests.push(TestResult::new(name, TestStatus::Ignored)),
                Some(LeftOut::NoHarness) => results.tests.push(TestResult::new(name, TestStatus::NoHarness)),
            }
        }
        for test in &results.tests {
            console.print_verbatim(&plan.style.line(test))?;
        }

        let tests_per_case = if self.is_together { selected.len().max(1) } else { 1 };
        let case = |tests| Case::new(&*plan.framework, settings, suite, tests);
        let cases = Vec::from_iter(selected.chunks(tests_per_case).map(case));
        if let Some(first) = cases.first() {
            self.driver.build(*first)?;
            self.run_rounds(&cases, lasts, &mut results)?;
        }

        results.tests.sort_by_cached_key(|result| suite.tests.iter().position(|test| test.name == result.name));
        console.print_verbatim(&plan.style.summary(&results))?;
        Ok(results)
    }

    /// Gives each case a round of seeds in turn, until all have their results.
    fn run_rounds(&self, cases: &[Case<'_>], lasts: Option<Duration>, results: &mut Results) -> Result<()> {
        let Execution { plan, console, .. } = *self;
        let began = Instant::now();
        // Both this function and the driver's callback update the progress. A report does not name its test, so
        // `current` must be set before each call that makes runs.
        let progress = RefCell::new(Progress::new(console, cases.len(), began));
        let driver = TestDriver {
            seeds: self.driver.seeds.clone(),
            deadline: lasts.map(|lasts| began + lasts),
            cases: cases.len(),
            on_run: &|report| self.on_run(&mut progress.borrow_mut(), report),
            ..*self.driver
        };

        let mut searches = VecDeque::new();
        for case in cases {
            progress.borrow_mut().current = case.name();
            searches.push_back(driver.begin(*case)?);
        }

        let stops_at_failure = plan.stop == Stop::AfterTest;
        while let Some(mut search) = searches.pop_front() {
            progress.borrow_mut().current = search.name();
            let wants_more = driver.advance(&mut search)?;
            let must_stop = driver.batch.stop.is_interrupted() || (stops_at_failure && search.has_failed());
            if wants_more && !must_stop {
                searches.push_back(search);
                continue;
            }

            let mut result = driver.conclude(search)?;
            if let Some(bundles) = &self.bundles {
                report::write_bundles(bundles, &results.target, &mut result, &driver)?;
            }
            progress.borrow_mut().finished += 1;
            console.print_verbatim(&plan.style.line(&result))?;
            if stops_at_failure && matches!(result.status, TestStatus::Failed { .. }) {
                searches.clear();
            }
            results.tests.push(result);
        }
        Ok(())
    }
}
