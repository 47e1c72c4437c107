//! What `dst test` does once its flags are understood. From here on it is the same for all frameworks.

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
use crate::sweep::test::suite::{Case, Framework, LeftOut, ListedTest, Settings, Suite};
use crate::sweep::test::trial::{TestStatus, Trial, Tried, certain_failure};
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
    pub trial: &'a Trial<'a>,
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
    /// The number of cases that have their status, and of all.
    finished: usize,
    cases: usize,
    /// The test whose seeds are being run.
    current: String,
    /// The failures that have been announced, by test and identity.
    found: BTreeSet<(String, String)>,
}

impl Progress<'_> {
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
        let stop = &self.trial.batch.stop;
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

        let mut time_left = self.lasts;
        for (index, suite) in suites.iter().enumerate() {
            // Each test has the same share of the time. What a suite does not use goes to the later ones.
            let tests_left: usize = suites[index..].iter().map(|suite| suite.tests.len()).sum();
            let share = time_left.map(|left| left.mul_f64(suite.tests.len() as f64 / tests_left.max(1) as f64));
            let results = match self.run_suite(suite, share) {
                // The signal has also ended the compiler.
                Err(_) if stop.is_interrupted() => break,
                results => results?,
            };
            time_left = time_left.map(|left| left.saturating_sub(results.took()));
            let has_failed = Counts::of(&results.tests).failed > 0;
            all.push(results);
            if stop.is_interrupted() || (has_failed && plan.stop != Stop::Never) {
                break;
            }
        }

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
        if has_warnings && !self.trial.is_strict {
            console.say("note: warnings do not affect the exit code; --strict makes them failures\n");
        }
        console.say(&report::reach(all));
        if plan.omits_doctests && suites.iter().any(|suite| suite.name.contains("/lib/")) {
            console.say("note: doctests were not run; `cargo test --doc` runs them\n");
        }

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

    /// Leaves each N-th of the tests that would be run. Tests that run together count as one.
    fn keep_shard(&self, suites: &mut [Suite], shard: Shard) -> Result<()> {
        let mut cases = 0;
        for suite in suites {
            let listed = suite.tests.len();
            let earlier = cases;
            suite.tests.retain(|test| {
                if test.left_out.is_some() {
                    return true;
                }
                cases = if self.is_together { earlier + 1 } else { cases + 1 };
                cases % shard.of == shard.index % shard.of
            });
            suite.filtered_out += listed - suite.tests.len();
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
        if found.insert((test.clone(), failure.identity.clone())) {
            let signature = text::signature(&failure.signature);
            self.console.say(&format!("{} {signature} in {test} with seed {}\n", "found".red().bold(), report.seed));
            // If the output is broken, the line of the test reports that.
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
                Some(LeftOut::Ignored) => results.tests.push(Tried::new(name, TestStatus::Ignored)),
                Some(LeftOut::NoHarness) => results.tests.push(Tried::new(name, TestStatus::NoHarness)),
            }
        }
        results.tests.iter().try_for_each(|test| console.print_verbatim(&plan.style.line(test)))?;

        let tests_per_case = if self.is_together { selected.len().max(1) } else { 1 };
        let case = |tests| Case::new(&*plan.framework, settings, suite, tests);
        let cases = Vec::from_iter(selected.chunks(tests_per_case).map(case));
        if let Some(first) = cases.first() {
            self.trial.build(*first)?;
            self.run_rounds(&cases, lasts, &mut results)?;
        }

        results.tests.sort_by_cached_key(|tried| suite.tests.iter().position(|test| test.name == tried.name));
        console.print_verbatim(&plan.style.summary(&results))?;
        Ok(results)
    }

    fn run_rounds(&self, cases: &[Case<'_>], lasts: Option<Duration>, results: &mut Results) -> Result<()> {
        let Execution { plan, console, .. } = *self;
        let began = Instant::now();
        let indicator = Indicator::new(console, cases.len() as u64, MAX_LOG_INTERVAL);
        let progress = RefCell::new(Progress {
            indicator,
            began,
            runs: Default::default(),
            finished: 0,
            cases: cases.len(),
            current: String::new(),
            found: BTreeSet::new(),
        });
        let trial = Trial {
            seeds: self.trial.seeds.clone(),
            deadline: lasts.map(|lasts| began + lasts),
            cases: cases.len(),
            on_run: &|report| self.on_run(&mut progress.borrow_mut(), report),
            ..*self.trial
        };

        let mut searches = VecDeque::new();
        for case in cases {
            progress.borrow_mut().current = case.name();
            searches.push_back(trial.begin(*case)?);
        }
        let stops_at_failure = plan.stop == Stop::AfterTest;
        while let Some(mut search) = searches.pop_front() {
            progress.borrow_mut().current = search.name();
            let wants_more = trial.advance(&mut search)? && !trial.batch.stop.is_interrupted();
            if wants_more && !(stops_at_failure && search.has_failed()) {
                searches.push_back(search);
                continue;
            }
            let mut tried = trial.conclude(search)?;
            if let Some(bundles) = &self.bundles {
                report::write_bundles(bundles, &results.target, &mut tried, &trial)?;
            }
            progress.borrow_mut().finished += 1;
            console.print_verbatim(&plan.style.line(&tried))?;
            if stops_at_failure && matches!(tried.status, TestStatus::Failed { .. }) {
                searches.clear();
            }
            results.tests.push(tried);
        }
        Ok(())
    }
}
