//! Simulations in `cargo test`. This module runs the tests that `#[seedbed::test]` and `scenario_tests!` declare.
//!
//! A test runs with consecutive seeds, starting at 0, and stops at the first seed that fails. It then prints the
//! command that repeats that run. [Vacuous](crate::run::report::Report::vacuous) runs of a scenario fail the test only
//! if they are the majority.
//!
//! A seed that fails is first repeated in a new process, and so is the last of several seeds. If that run differs, for
//! example because a dependency keeps state in a `static`, the test starts again with each run isolated in a process of
//! its own. To that end the test executable starts itself with the arguments of libtest that select the test.
//!
//! The following environment variables apply to all tests:
//!
//! | variable | effect |
//! |---|---|
//! | `DST_SEED=17` | runs only this seed or, with `DST_SEEDS`, starts at this seed |
//! | `DST_SEEDS=1000` | runs this many seeds instead of the number that the test specifies |
//! | `DST_VERIFY=1` | repeats every run in a new process |
//!
//! An empty variable is treated as unset. If a variable is invalid, the process exits with code 2.

#![allow(clippy::disallowed_methods, reason = "tests read their scenarios from the host's disk")]

pub(crate) mod function;
mod planted;
pub(crate) mod scenario;
mod search;
mod settings;
mod template;

use std::num::NonZeroU64;
use std::ops::RangeInclusive;

use search::{Cause, FailedSeed};
use seedbed_core::base::{Failure, Stamp};
use seedbed_core::trace::escape::for_shell;
use serde::{Deserialize, Serialize};
use settings::Settings;

use crate::run::report::Report;

/// A test that executes one run for each of its seeds. The macros create these tests, and a custom test harness can
/// create them too. Such a harness should accept `--exact`, `--include-ignored`, `--nocapture` and `--test-threads`, as
/// `libtest-mimic` does. Otherwise runs cannot be isolated, and a failure comes with a warning that it may not repeat.
#[derive(Clone, Debug)]
pub struct Test {
    name: String,
    seeds: NonZeroU64,
}

/// The result of one run.
#[derive(Serialize, Deserialize)]
struct RunResult {
    /// Empty if the run could not be made.
    digest: String,
    /// Why the run failed, if it did.
    failure: Option<String>,
    /// Whether the only thing wrong with the run is that it has tested nothing.
    is_vacuous: bool,
    /// The report, if the run is one of a scenario.
    report: Option<Box<Report>>,
}

impl RunResult {
    /// A run that could not be made.
    fn error(error: impl ToString) -> RunResult {
        RunResult { digest: String::new(), failure: Some(error.to_string()), is_vacuous: false, report: None }
    }

    /// Whether both are the same run. The texts of failures are not compared, since a message may show an address.
    fn is_same(&self, other: &RunResult) -> bool {
        self.digest == other.digest && self.failure.is_some() == other.failure.is_some()
    }
}

impl Test {
    /// Creates a test that its harness lists as `name`. It runs this many seeds unless environment variables override
    /// the number.
    pub fn new(name: impl Into<String>, seeds: NonZeroU64) -> Test {
        Test { name: name.into(), seeds }
    }

    /// The test of a function in the module with this `module_path!`.
    #[doc(hidden)]
    pub fn in_module(module: &str, function: &str, seeds: NonZeroU64) -> Test {
        // libtest leaves out the name of the crate.
        let mut path: Vec<&str> = module.split("::").skip(1).collect();
        path.push(function);
        Test::new(path.join("::"), seeds)
    }

    /// The seeds that the test and the environment ask for.
    fn seeds(&self) -> RangeInclusive<u64> {
        Settings::of_process().seeds(self.seeds)
    }

    /// Whether the name is that of a single test. A name that ends in `::` stands for the tests of a module.
    fn is_exact(&self) -> bool {
        !self.name.ends_with("::")
    }

    /// The line with the command that repeats a failure, from any directory of the workspace. It is empty if the run
    /// cannot be repeated.
    fn repeat_line(&self, failed: &FailedSeed, is_ignored: bool) -> String {
        if failed.cause == Cause::Nondeterminism {
            return String::new();
        }
        let ignored = if is_ignored { " --include-ignored" } else { "" };
        let exact = if self.is_exact() { " --exact" } else { "" };
        let arguments = format!("{ignored}{exact} {}", for_shell(&self.name));
        let repeat = format!("\nrepeat:  DST_SEED={}", failed.seed);

        // With other options, Cargo may build another executable.
        if failed.cause == Cause::FailureOfThisExecutable
            && let Ok(executable) = std::env::current_exe()
        {
            let executable = for_shell(&executable.display().to_string());
            return format!(
                "{repeat} {executable}{arguments}\nthe run depends on addresses, which a rebuild may change\n"
            );
        }
        // Cargo and nextest set it. Neither says which target of the package this is.
        let package = std::env::var("CARGO_PKG_NAME").map(|name| format!(" -p {name}")).unwrap_or_default();
        format!("{repeat} cargo test{package} --tests --{arguments}\n")
    }
}

/// A failure of a run, as `dst replay` shows it.
fn describe(failure: &Failure) -> String {
    let explanation = failure.explanation.trim_end().replace('\n', "\n  ");
    format!("{} at {}\n  {explanation}", failure.signature, Stamp(failure.at_ns))
}
