//! The tests of Go packages.

use std::collections::BTreeMap;
use std::env;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use program_systems::test::runner::Runner;
use seedbed::host::ExecutableError;
use seedbed_tools::seam::BadInput;
use toolchains::build::{GoCommand, GoPackage, scratch_directory};

use super::go_pattern::Pattern;
use super::output::Simulator;
use super::suite::{Framework, ListedTest, Settings, Suite, search_path};
use crate::test::expectations::TestExpectations;

/// `go test` with its flags.
pub(crate) struct Go {
    /// The patterns of the packages.
    pub packages: Vec<String>,
    /// The build flags, each as one word.
    pub flags: Vec<String>,
    /// Further arguments of the test executables.
    pub test_args: Vec<String>,
    pub run: Option<Pattern>,
    pub skip: Option<Pattern>,
    /// The virtual time after which a test executable prints its goroutines and exits.
    pub timeout: Duration,
}

impl Go {
    fn selects(&self, test: &str) -> bool {
        self.run.as_ref().is_none_or(|run| run.matches_a_part_of(test))
            && !self.skip.as_ref().is_some_and(|skip| skip.matches_all_of(test))
    }

    /// The value of `-run` that selects these tests, with the subtests that the user has asked for.
    fn pattern_of(&self, tests: &[String]) -> String {
        let narrowed = |test: &String| self.run.as_ref().map_or(format!("^{test}$"), |run| run.narrowed_to(test));
        tests.iter().map(narrowed).collect::<Vec<_>>().join("|")
    }

    fn suite(&self, package: GoPackage, go: &GoCommand, go_root: &Path, directory: &Path) -> Result<Suite> {
        let GoPackage { import_path, dir, root, tests, helpers, .. } = package;
        if import_path == "command-line-arguments" {
            return Err(BadInput::error("expected packages, found Go files", "select tests with `-run REGEXP`"));
        }
        let (selected, others): (Vec<_>, Vec<_>) = tests.into_iter().flatten().partition(|test| self.selects(test));
        // As under `go test`, a test that starts `go` gets the release that has built it. So does a replay.
        let path = format!("{}/bin:{}", go_root.display(), search_path().unwrap_or_default());
        let mut env = go.env().clone();
        env.extend([("PATH".to_owned(), path), ("PWD".to_owned(), dir.display().to_string())]);
        let scratch = scratch_directory(directory).map_err(|error| BadInput::error(error.to_string(), WRITABLE))?;
        Ok(Suite {
            is_plain_build: false,
            built_as: None,
            runner: Runner::Go,
            flags: self.flags.clone(),
            env,
            secret_env: BTreeMap::new(),
            scenarios: scratch.join(dir.strip_prefix(directory).unwrap_or(Path::new(&import_path))),
            overlays: root.into_iter().chain([go_root.to_owned(), scratch]).collect(),
            helpers,
            name: import_path,
            expectations: TestExpectations::load(&dir)?,
            directory: dir,
            tests: selected.into_iter().map(|name| ListedTest { name, left_out: None }).collect(),
            filtered_out: others.len(),
        })
    }
}

/// What to do if the scratch directory cannot be created.
pub(super) const WRITABLE: &str = "run `dst test` in a writable directory";

impl Framework for Go {
    fn suites(&self, settings: &Settings, _: Simulator<'_>) -> Result<Vec<Suite>> {
        let inherited =
            env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        let go = GoCommand::new(&settings.directory, &self.flags, inherited);
        let with = |help| move |error: ExecutableError| BadInput::error(error.to_string(), help);
        let root = go.root().map_err(with("install Go 1.18 or later, and add it to PATH"))?;
        let help =
            "`go test` must accept the same packages, such as `./...`; code without a go.mod needs GO111MODULE=off";
        let packages = go.packages(&self.packages).map_err(with(help))?;
        packages.into_iter().map(|package| self.suite(package, &go, &root, &settings.directory)).collect()
    }

    fn args(&self, tests: &[String]) -> Vec<String> {
        // Only `-test.v` tells a skipped test from one that has passed, and prints each line of a log at its time.
        let mut args = vec![
            format!("-test.run={}", self.pattern_of(tests)),
            "-test.v".to_owned(),
            "-test.paniconexit0".to_owned(),
            format!("-test.timeout={}s", self.timeout.as_secs_f64()),
        ];
        // `selects` has already left out whole tests, so the flag is needed only for subtests. It exists since Go 1.20.
        if let Some(skip) = &self.skip
            && skip.has_subtests()
        {
            args.push(format!("-test.skip={skip}"));
        }
        args.extend(self.test_args.iter().cloned());
        args
    }

    fn host_command(&self, suite: &Suite, tests: &[String]) -> Vec<String> {
        // A package outside any module can be named only by a relative path.
        let within = env::current_dir().ok().and_then(|here| Some(suite.directory.strip_prefix(here).ok()?.to_owned()));
        let package = within.map_or(suite.name.clone(), |within| format!("./{}", within.display()));
        let selection = [package, "-count=1".to_owned(), format!("-run={}", self.pattern_of(tests))];
        [&["go".to_owned(), "test".to_owned()][..], &suite.flags, &selection, &self.test_args].concat()
    }
}
