//! What `dst test` does once its flags are understood. From here on it is the same for all frameworks.

use std::time::Duration;

use anyhow::Result;

use crate::base::exit::{BadInput, Exit};
use crate::base::text::count;
use crate::commands::console::Console;
use crate::report::test::{Counts, Results, Style};
use crate::sweep::test::suite::{Case, Framework, LeftOut, ListedTest, Settings, Suite};
use crate::sweep::test::trial::{TestStatus, Trial, Tried};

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
    /// Whether the tests of a suite share one process.
    pub is_together: bool,
}

impl Execution<'_> {
    /// Runs the tests. The results of each finished suite are added to `all`, so the caller has them even after an
    /// error.
    pub(super) fn run(&self, all: &mut Vec<Results>) -> Result<Exit> {
        let Execution { plan, console, .. } = self;
        let suites = plan.framework.suites(self.settings)?;
        if plan.only_lists {
            for suite in &suites {
                console.print_verbatim(&plan.style.list(suite))?;
            }
            return Ok(Exit::Passed);
        }

        for suite in &suites {
            let results = self.run_suite(suite)?;
            let has_failed = Counts::of(&results.tests).failed > 0;
            all.push(results);
            if has_failed && plan.stop != Stop::Never {
                break;
            }
        }

        let left = suites.len() - all.len();
        if left > 0 {
            let help =
                if plan.stop == Stop::AfterSuite { "; use --no-fail-fast to continue after a failure" } else { "" };
            console.say(&format!("note: {} did not run{help}\n", count(left as u64, "target")));
        }
        let has_warnings = all.iter().flat_map(|results| &results.tests).any(|test| !test.warnings.is_empty());
        if has_warnings && !self.trial.is_strict {
            console.say("note: warnings do not affect the exit code; --strict makes them failures\n");
        }
        if plan.omits_doctests && suites.iter().any(|suite| suite.name.contains("/lib/")) {
            console.say("note: doctests were not run; `cargo test --doc` runs them\n");
        }

        match Counts::of(all.iter().flat_map(|results| &results.tests)) {
            Counts { passed: 0, failed: 0, unknown: 0, ignored, skipped } => {
                let title = format!("expected a test to run, found none: {ignored} ignored, {skipped} skipped");
                Err(BadInput::error(title, plan.help_if_none))
            }
            Counts { failed: 0, unknown: 0, .. } => Ok(Exit::Passed),
            Counts { failed: 0, .. } => Ok(Exit::Inconclusive),
            _ => Ok(Exit::BugFound),
        }
    }

    /// Runs the tests of one executable, and prints the result of each as soon as it is known.
    fn run_suite(&self, suite: &Suite) -> Result<Results> {
        let Execution { plan, settings, trial, console, is_together } = *self;
        console.print_verbatim(&plan.style.header(suite))?;
        let trial = trial.shared_by(if is_together { 1 } else { suite.tests.len() });

        // Each case is a list of tests, with the reason if it is left out. With `--together`, all tests that are run
        // form one case, which comes last.
        let mut cases: Vec<(Vec<String>, Option<LeftOut>)> = Vec::new();
        let mut together = Vec::new();
        for ListedTest { name, left_out } in &suite.tests {
            if is_together && left_out.is_none() {
                together.push(name.clone());
            } else {
                cases.push((vec![name.clone()], *left_out));
            }
        }
        if !together.is_empty() {
            cases.push((together, None));
        }

        let mut results = Results { target: suite.name.clone(), tests: Vec::new(), filtered_out: suite.filtered_out };
        for (tests, left_out) in &cases {
            let tried = match left_out {
                None => trial.run(Case::new(&*plan.framework, settings, suite, tests))?,
                Some(LeftOut::Ignored) => Tried::new(&tests[0], TestStatus::Ignored),
                Some(LeftOut::NoHarness) => Tried::new(&tests[0], TestStatus::NoHarness),
            };
            console.print_verbatim(&plan.style.line(&tried))?;
            let stops = plan.stop == Stop::AfterTest && matches!(tried.status, TestStatus::Failed(_));
            results.tests.push(tried);
            if stops {
                break;
            }
        }
        console.print_verbatim(&plan.style.summary(&results))?;
        Ok(results)
    }
}
