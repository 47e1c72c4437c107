//! Runs the regression scenarios that a project keeps for a cluster test, after the test's own seeds.
//!
//! The table `[system]` of such a file says how the test was built and started on the day on which it was kept. So it
//! gives way to today's, and the executable that `cargo test` has just built is the one that runs.

use std::path::Path;

use anyhow::Result;
use seedbed::scenario::{Draft, Source};
use seedbed_tools::seam::{BadInput, BadScenarios, Exit, FurtherSeeds, RunSubject, corpus, count, scenarios, text};
use toml::{Table, Value};

use super::plan::Execution;
use crate::test::sweep::suite::Case;

impl Execution<'_> {
    /// Runs the scenarios of the test with this name, up to the first that does not pass, and prints their results.
    ///
    /// # Errors
    ///
    /// If one of them is invalid, or a run cannot be made.
    pub(super) fn run_kept(&self, test: &str) -> Result<Exit> {
        let mut files = Vec::new();
        for (path, text) in scenarios::regressions()? {
            let file: Table = text.parse().map_err(|error| {
                BadInput::error(format!("`{}` is invalid: {error}", path.display()), "correct or remove the file")
            })?;
            files.extend(
                (file.get("system").and_then(|it| it.get("tests")) == Some(&vec![test].into())).then_some((path, file)),
            );
        }
        if files.is_empty() {
            return Ok(Exit::Passed);
        }

        let tests = [test.to_owned()];
        for suite in self.suites()? {
            let today: Table =
                Case::new(&*self.plan.framework, self.settings, &suite, &tests).scenario()?.source().parse()?;
            let is_of_suite = |file: &Table| file["system"].get("target") == today["system"].get("target");
            for (path, file) in files.iter().filter(|(_, file)| is_of_suite(file)) {
                let exit = self.run_one(path, &with_system_of(&today, file.clone()))?;
                if exit != Exit::Passed {
                    return Ok(exit);
                }
            }
        }
        Ok(Exit::Passed)
    }

    fn run_one(&self, path: &Path, file: &Table) -> Result<Exit> {
        let path = path.display().to_string();
        let draft = Draft::new(Source::new(&path, &file.to_string()));
        let loaded = scenarios::load_draft(&draft, self.registry).map_err(BadScenarios::from)?;
        let Some(seeds) = loaded.regression().and_then(|replay| replay.seeds) else { return Ok(Exit::Passed) };

        let (exit, line) = match corpus::run_regression(&RunSubject { loaded, planted: Vec::new() }, self.batch)? {
            FurtherSeeds::Passed => (Exit::Passed, format!("{path} passed {}", count(seeds.get(), "seed"))),
            FurtherSeeds::Failed { seed, signature, replay } => (
                Exit::BugFound,
                format!("FAIL {path}: seed {seed} fails with {}\n  {replay}", text::signature(&signature)),
            ),
            FurtherSeeds::Inconclusive { reason } => (Exit::Inconclusive, format!("INCONCLUSIVE {path}: {reason}")),
            FurtherSeeds::NotRun => (Exit::Inconclusive, format!("INCONCLUSIVE {path}: interrupted")),
        };
        self.console.print_unwrapped(&format!("{line}\n"))?;
        Ok(exit)
    }
}

/// Gives a kept file the build and the environment of today's scenario.
fn with_system_of(today: &Table, mut file: Table) -> Table {
    let mut system = today["system"].as_table().cloned().unwrap_or_default();
    // The rate of the bug was measured with this number of processors.
    system.extend(file["system"].get("cpus").map(|cpus| ("cpus".to_owned(), cpus.clone())));
    file.insert("system".to_owned(), system.into());
    file.remove("inputs");
    if let Some(Value::Table(run)) = file.get_mut("run") {
        run.extend(today["run"].get("breakpoints").map(|share| ("breakpoints".to_owned(), share.clone())));
    }
    file
}
