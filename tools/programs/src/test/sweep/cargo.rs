//! The tests of a Cargo workspace, which libtest runs.

use std::path::PathBuf;

use anyhow::Result;
use program_systems::program::ATOMICS_OBJECT;
use program_systems::test::runner::Runner;
use seedbed::existing_tests::variables::provide_variables;
use seedbed::host::Executables;
use seedbed_tools::seam::BadInput;
use toolchains::build::TestTarget;

use super::cargo_variables;
use super::output::Simulator;
use super::suite::{Case, Framework, LeftOut, ListedTest, Settings, Suite};
use crate::test::expectations::TestExpectations;

/// `cargo test` with its flags, and with those of libtest that select tests.
pub(crate) struct Cargo {
    /// The flags of `cargo test`, each as one word.
    pub flags: Vec<String>,
    /// If there are any filters, only the tests whose names match one of them are run.
    pub filters: Vec<String>,
    /// The values of `--skip`.
    pub skipped: Vec<String>,
    /// Whether `filters` and `skipped` match only whole names.
    pub is_exact: bool,
    pub ignored: Ignored,
    /// The only target, if `cargo test` has built it already. `flags` then lack its profile.
    pub built: Option<TestTarget>,
}

/// What becomes of the tests that have `#[ignore]`.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Ignored {
    LeftOut,
    Included,
    Only,
}

impl Cargo {
    fn selects(&self, name: &str) -> bool {
        let matches = |filter: &String| if self.is_exact { name == filter } else { name.contains(filter) };
        (self.filters.is_empty() || self.filters.iter().any(matches)) && !self.skipped.iter().any(matches)
    }

    fn suite(&self, target: TestTarget, settings: &Settings, simulator: Simulator<'_>) -> Result<Suite> {
        let directory = PathBuf::from(target.env.get("CARGO_MANIFEST_DIR").map_or("/", String::as_str));
        let mut flags = self.flags.clone();
        let mut built_as = None;
        if self.built.is_some() {
            match target.profile_flags() {
                Some(profile) => flags.extend(profile),
                None => built_as = Some(target.path),
            }
        }

        let mut env = target.env;
        let secret_env = cargo_variables::take_private(&mut env, &directory);
        provide_variables(secret_env.clone().into_iter().chain(settings.secret_env.clone()).collect());
        let mut suite = Suite {
            runner: Runner::Cargo,
            flags,
            is_plain_build: self.built.is_some(),
            built_as,
            expectations: TestExpectations::load(&directory)?,
            directory,
            helpers: Vec::new(),
            scenarios: target
                .target_directory
                .join(if self.built.is_some() { "cargo-test" } else { "dst-test" })
                .join(&target.name),
            overlays: vec![target.workspace, target.target_directory, target.build_directory],
            name: target.name,
            env,
            secret_env,
            tests: vec![ListedTest { name: "main".to_owned(), left_out: Some(LeftOut::NoHarness) }],
            filtered_out: 0,
        };
        if self.built.is_some() {
            // The test that has started this command needs no proof that it exists.
            suite.tests = self.filters.iter().map(|name| ListedTest { name: name.clone(), left_out: None }).collect();
        } else if target.has_harness {
            let list = |flags| list(Case::new(self, settings, &suite, &[]), flags, simulator);
            let all = list(&["--list"])?;
            let needs_ignored = self.ignored != Ignored::Included && all.iter().any(|name| self.selects(name));
            let ignored = if needs_ignored { list(&["--list", "--ignored"])? } else { Vec::new() };
            let listed = |name: &String| {
                let is_left_out = self.ignored == Ignored::LeftOut && ignored.contains(name);
                ListedTest { name: name.clone(), left_out: is_left_out.then_some(LeftOut::Ignored) }
            };
            let candidates = if self.ignored == Ignored::Only { &ignored } else { &all };
            suite.tests = candidates.iter().filter(|name| self.selects(name)).map(listed).collect();
            suite.filtered_out = all.len() - suite.tests.len();
        }
        Ok(suite)
    }
}

impl Framework for Cargo {
    fn suites(&self, settings: &Settings, simulator: Simulator<'_>) -> Result<Vec<Suite>> {
        let help = "check that `cargo test` builds the tests with the same options";
        let targets = match &self.built {
            Some(target) => Ok(vec![target.clone()]),
            None => TestTarget::build(&settings.directory, &self.flags, Some(ATOMICS_OBJECT)),
        };
        let targets = targets.map_err(|error| BadInput::error(error.to_string(), help))?;
        // Cargo has built all targets at once, so no scenario needs to build its own.
        for target in &targets {
            Executables::add(&target.name, &target.path.canonicalize()?);
        }
        targets.into_iter().map(|target| self.suite(target, settings, simulator)).collect()
    }

    fn args(&self, tests: &[String]) -> Vec<String> {
        let mut flags = vec!["--exact", "--include-ignored", "--nocapture"];
        if tests.len() == 1 {
            // With more threads libtest waits with a timeout, which hides a deadlock for a minute.
            flags.extend(["--test-threads=1", "--quiet"]);
        }
        flags.push("--");
        flags.into_iter().map(str::to_owned).chain(tests.iter().cloned()).collect()
    }

    fn host_command(&self, suite: &Suite, tests: &[String]) -> Vec<String> {
        // The flags may select several targets, of which the others normally lack these names.
        let options = ["--", "--exact", "--include-ignored"].map(str::to_owned);
        [&["cargo".to_owned(), "test".to_owned()][..], &suite.flags, &options, tests].concat()
    }
}

/// The names of the tests that the executable of a case lists with these flags.
fn list(case: Case<'_>, flags: &[&str], simulator: Simulator<'_>) -> Result<Vec<String>> {
    let args = Vec::from_iter(flags.iter().map(|flag| (*flag).to_owned()));
    let (lines, report) = simulator.output(Case { args: Some(&args), ..case })?;
    // The list ends with a line such as `3 tests, 0 benchmarks`.
    let is_total = |line: &String| line.trim_end_matches('s').ends_with(" benchmark") && !line.contains(':');
    if !lines.iter().any(is_total) {
        let why = report.failure.map(|failure| failure.explanation).unwrap_or_default();
        return Err(BadInput::error(format!("`{}` does not list its tests in the simulator", case.suite.name), why));
    }

    let name = |line: &String| {
        let mut name = line.strip_suffix(": test").or(line.strip_suffix(": benchmark"))?.to_owned();
        // A name may happen to contain the value of a variable, which the run has masked.
        for (variable, value) in case.suite.secret_env.iter().chain(&case.settings.secret_env) {
            name = name.replace(&format!("${{{variable}}}"), value);
        }
        Some(name)
    };
    Ok(lines.iter().filter_map(name).collect())
}
