//! The tests of a Cargo workspace, which libtest runs.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::Result;
use seedbed::host::Executables;
use toolchains::build::TestTarget;
use toolchains::test::runner::Runner;

use super::suite::{Framework, LeftOut, ListedTest, Settings, Suite};
use crate::base::exit::BadInput;
use crate::base::supervisor;
use crate::catalog::test_expectations::TestExpectations;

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
    /// The only target, if `cargo test` has built it already.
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

    fn suite(&self, target: TestTarget, settings: &Settings) -> Result<Suite> {
        let directory = PathBuf::from(target.env.get("CARGO_MANIFEST_DIR").map_or("/", String::as_str));
        let mut suite = Suite {
            runner: Runner::Cargo,
            flags: self.flags.clone(),
            is_plain_build: self.built.is_some(),
            expectations: TestExpectations::load(&directory)?,
            directory,
            helpers: Vec::new(),
            scenarios: target
                .target_directory
                .join(if self.built.is_some() { "cargo-test" } else { "dst-test" })
                .join(&target.name),
            overlays: vec![target.workspace, target.target_directory],
            name: target.name,
            env: target.env,
            tests: vec![ListedTest { name: "main".to_owned(), left_out: Some(LeftOut::NoHarness) }],
            filtered_out: 0,
        };
        if target.has_harness {
            let list = |flags| list(&suite, &target.path, settings, flags);
            let all = list(&[])?;
            let ignored = list(&["--ignored"])?;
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
    fn suites(&self, settings: &Settings) -> Result<Vec<Suite>> {
        let help = "check that `cargo test` builds the tests with the same options";
        let targets = match &self.built {
            Some(target) => Ok(vec![target.clone()]),
            None => TestTarget::build(&settings.directory, &self.flags, Some(settings.programs.atomics())),
        };
        let targets = targets.map_err(|error| BadInput::error(error.to_string(), help))?;
        // Cargo has built all targets at once, so no scenario needs to build its own.
        for target in &targets {
            Executables::add(&target.name, &target.path.canonicalize()?);
        }
        targets.into_iter().map(|target| self.suite(target, settings)).collect()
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
}

/// The names that the executable lists on the host with these flags.
fn list(suite: &Suite, executable: &Path, settings: &Settings, flags: &[&str]) -> Result<Vec<String>> {
    let mut command = supervisor::command(executable)?;
    command.envs(&suite.env).envs(&settings.secret_env).current_dir(&suite.directory).stdin(Stdio::null());
    let listed = command.args(["--list", "--format=terse"]).args(flags).output()?;
    if !listed.status.success() {
        let title = format!("`{}` does not list its tests: {}", suite.name, listed.status);
        return Err(BadInput::error(title, String::from_utf8_lossy(&listed.stderr).trim()));
    }
    let name = |line: &str| Some(line.strip_suffix(": test").or(line.strip_suffix(": benchmark"))?.to_owned());
    Ok(String::from_utf8_lossy(&listed.stdout).lines().filter_map(name).collect())
}
