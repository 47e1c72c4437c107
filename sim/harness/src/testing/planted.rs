//! The test of the declarations of planted bugs: each scenario in `found_by` must find its bug.

use std::path::Path;

use seedbed_core::trace::escape::for_shell;

use super::scenario::load;
use super::search::{Cause, Search};
use super::template::{Subject, serve_if_template};
use super::{RunResult, Test, describe};
use crate::run::options::RunOptions;
use crate::run::report::Report;
use crate::run::{run, validate};
use crate::system::{self, DynSystem, PlantedInfo};

impl Test {
    /// Makes the searches that the systems declare with [`found_by`](system::Planted::found_by), as far as their
    /// scenarios belong in `directory`. That is relative to `home`, in which `cargo dst` is run. The declarations
    /// choose the seeds, so the environment variables do not.
    ///
    /// # Panics
    ///
    /// Panics if a declaration or its scenario is invalid, or if a scenario does not find its bug.
    #[track_caller]
    pub fn planted_bugs(&self, systems: &[&dyn DynSystem], home: &Path, directory: &str) {
        let mut problems = Vec::new();
        for system in systems {
            let description = system.description();
            for bug in &description.planted {
                let errors = bug.errors(&description);
                if !errors.is_empty() {
                    problems.extend(errors);
                    continue;
                }

                for system::Search { scenario, within } in &bug.found_by {
                    let file = format!("scenarios/{}/{scenario}.toml", description.name);
                    if Path::new(&file).starts_with(directory) {
                        problems.extend(self.find(*system, bug, home, &file, *within).err());
                    }
                }
            }
        }
        assert!(problems.is_empty(), "{}\n", problems.join("\n"));
    }

    /// Fails unless one of the seeds below `within`, which is at least 1, finds the bug.
    fn find(
        &self,
        system: &dyn DynSystem,
        bug: &PlantedInfo,
        home: &Path,
        file: &str,
        within: u64,
    ) -> Result<(), String> {
        let name = &bug.name;
        let cannot = |why: &str| format!("cannot search for the planted bug `{name}`: {why}");
        let scenario = load(home, file).map_err(|why| cannot(&why))?;
        validate(system, &scenario).map_err(|error| cannot(&error.to_string()))?;

        // To the search, a run fails only if it finds the bug, or cannot be made.
        let run_seed = |seed| match run(system, &scenario, seed, RunOptions::default().planted([name])) {
            Ok(report) => RunResult {
                digest: report.digest.clone(),
                failure: failure_of(bug, &report),
                is_vacuous: false,
                report: Some(Box::new(report)),
            },
            Err(error) => RunResult::error(error),
        };
        let subject = Subject::next(self, file);
        if serve_if_template(&subject, &run_seed) {
            return Ok(());
        }

        let note_report = |has_report: &mut bool, result: &RunResult| *has_report = result.report.is_some();
        let searched = Search::new(self, &subject, &run_seed).first_failure(0..=within - 1, false, &note_report);
        let was_last_run_made = searched.sum;
        match searched.failed {
            Some(failed) if failed.cause != Cause::Nondeterminism && was_last_run_made => Ok(()),
            Some(failed) => Err(cannot(&format!("{file} with seed {}: {}", failed.seed, failed.why))),
            None => Err(format!(
                "NOT FOUND {name}: no seed of {file} below {within} breaks {}\n\
                 sweep:   cargo dst sweep {} --planted {}",
                bug.breaks.join(" or "),
                for_shell(file),
                for_shell(name)
            )),
        }
    }
}

/// The failure by which a run finds the bug. As in a sweep, the run must have reached the planted code.
fn failure_of(bug: &PlantedInfo, report: &Report) -> Option<String> {
    let is_reached = report.counters.get("planted").is_some_and(|count| *count > 0);
    report.violations().find(|failure| is_reached && bug.is_broken_by(&failure.signature)).map(describe)
}
