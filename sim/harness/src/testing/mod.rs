//! Simulations in `cargo test`. This module runs the tests that `#[seedbed::test]` and `scenario_tests!` declare.
//!
//! A test runs with consecutive seeds, starting at 0, and stops at the first seed that fails. It then prints the
//! command that repeats that run. [Vacuous](crate::run::report::Report::vacuous) runs of a scenario fail the test only
//! if they are the majority. The following environment variables apply to all tests:
//!
//! | variable | effect |
//! |---|---|
//! | `DST_SEED=17` | runs only this seed or, with `DST_SEEDS`, starts at this seed |
//! | `DST_SEEDS=1000` | runs this many seeds instead of the number that the test specifies |
//! | `DST_VERIFY=1` | executes each run twice, and fails if the digests or the verdicts differ |
//!
//! An empty variable is treated as unset. If a variable is invalid, the process exits with code 2.

#![allow(clippy::disallowed_methods, reason = "tests read their scenarios from the host's disk")]

pub(crate) mod function;
pub(crate) mod scenario;
mod settings;

use std::num::NonZeroU64;
use std::ops::RangeInclusive;

use seedbed_core::base::{Failure, Stamp};
use settings::Settings;

use crate::run::vacuous::is_mostly_vacuous;

/// A test that executes one run for each of its seeds. The macros create these tests, and a custom test harness can
/// create them too.
#[derive(Clone, Debug)]
pub struct Test {
    name: String,
    seeds: NonZeroU64,
}

/// The result of one run.
struct RunResult {
    /// Empty if the run could not be made.
    digest: String,
    /// Why the run failed, if it did.
    failure: Option<String>,
    /// Whether the only thing wrong with the run is that it has tested nothing.
    is_vacuous: bool,
}

impl RunResult {
    /// A run that could not be made.
    fn error(error: impl ToString) -> RunResult {
        RunResult { digest: String::new(), failure: Some(error.to_string()), is_vacuous: false }
    }
}

/// The first seed that did not pass.
struct FailedSeed {
    seed: u64,
    why: String,
    cause: Cause,
}

/// Why a seed did not pass.
#[derive(PartialEq)]
enum Cause {
    Failure,
    /// Its run tested nothing, like most others.
    Vacuous,
    /// Two runs of the seed differed.
    Nondeterminism,
}

impl FailedSeed {
    fn is_repeatable(&self) -> bool {
        self.cause != Cause::Nondeterminism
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

    /// The command that repeats a failure, from any directory of the workspace.
    fn command(&self, failed: &FailedSeed, is_ignored: bool) -> String {
        let verify = if failed.is_repeatable() { "" } else { " DST_VERIFY=1" };
        // Cargo and nextest set it. Neither says which target of the package this is.
        let package = std::env::var("CARGO_PKG_NAME").map(|name| format!(" -p {name}")).unwrap_or_default();
        let ignored = if is_ignored { " --include-ignored" } else { "" };
        // A name that ends in `::` stands for the tests of a module.
        let exact = if self.name.ends_with("::") { "" } else { " --exact" };
        format!(
            "DST_SEED={}{verify} cargo test{package} --tests --{ignored}{exact} {}",
            failed.seed,
            quoted(&self.name)
        )
    }
}

/// Makes the run of each seed, until one fails. Vacuous runs are a failure only if most runs are.
fn first_failure(seeds: RangeInclusive<u64>, run: &dyn Fn(u64) -> RunResult) -> Option<FailedSeed> {
    let mut runs = 0;
    let mut vacuous = 0;
    let mut first_vacuous = None;
    for seed in seeds {
        let first = run(seed);
        if Settings::of_process().verify {
            let second = run(seed);
            if second.digest != first.digest || second.failure.is_some() != first.failure.is_some() {
                return Some(FailedSeed {
                    seed,
                    why: describe_difference(&first, &second),
                    cause: Cause::Nondeterminism,
                });
            }
        }

        runs += 1;
        let Some(why) = first.failure else { continue };
        if !first.is_vacuous {
            return Some(FailedSeed { seed, why, cause: Cause::Failure });
        }
        vacuous += 1;
        first_vacuous.get_or_insert((seed, why));
    }

    let (seed, why) = first_vacuous?;
    let why = format!("{why}\n{vacuous} of {runs} runs tested nothing");
    if !is_mostly_vacuous(vacuous, runs) {
        eprintln!("note: seed {seed} does not count: {why}");
        return None;
    }
    Some(FailedSeed { seed, why, cause: Cause::Vacuous })
}

fn describe_difference(first: &RunResult, second: &RunResult) -> String {
    let line =
        |result: &RunResult| format!("digest {}: {}", result.digest, result.failure.as_deref().unwrap_or("passed"));
    let help =
        "look for state that outlives a run, such as a `static`, and for calls that `seedbed::boundary` passes through";
    format!("not deterministic: two runs differ\n  {}\n  {}\nhelp: {help}", line(first), line(second))
}

/// A failure of a run, as `dst replay` shows it.
fn describe(failure: &Failure) -> String {
    let explanation = failure.explanation.trim_end().replace('\n', "\n  ");
    format!("{} at {}\n  {explanation}", failure.signature, Stamp(failure.at_ns))
}

/// Quotes a word for the shell, if necessary.
fn quoted(word: &str) -> String {
    if word.chars().all(|c| c.is_ascii_alphanumeric() || "_-./:".contains(c)) {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}
