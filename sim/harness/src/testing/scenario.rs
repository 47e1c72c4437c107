//! The test of a scenario file.

use std::path::{Path, PathBuf};
use std::{fs, io};

use check::sort;

use super::{Ran, Test, describe, first_failure, quoted};
use crate::run::options::RunOptions;
use crate::run::{run, validate};
use crate::scenario::{Draft, Presets, Scenario, Source};
use crate::system::DynSystem;

impl Test {
    /// Runs the scenario `file` with the system that it specifies, which must be among `systems`. `home` is the
    /// directory in which `cargo dst` is run, and `file` is relative to it.
    ///
    /// # Panics
    ///
    /// Panics if the scenario is invalid, or if a run does not pass. The message contains the commands that repeat,
    /// replay, shrink and explain that run.
    #[track_caller]
    pub fn scenario(&self, systems: &[&dyn DynSystem], home: &Path, file: &str) {
        if let Err(why) = self.try_scenario(systems, home, file) {
            panic!("{why}\n");
        }
    }

    /// Runs the scenarios in `directory` that are not among the `known` ones.
    #[doc(hidden)]
    #[track_caller]
    pub fn other_scenarios(&self, systems: &[&dyn DynSystem], home: &Path, directory: &str, known: &[&str]) {
        let files = files(&home.join(directory)).unwrap_or_else(|error| panic!("cannot read `{directory}`: {error}"));
        for file in files.iter().filter(|file| !known.iter().any(|known| Path::new(known) == *file)) {
            self.scenario(systems, home, &Path::new(directory).join(file).display().to_string());
        }
    }

    fn try_scenario(&self, systems: &[&dyn DynSystem], home: &Path, file: &str) -> Result<(), String> {
        let text = fs::read_to_string(home.join(file)).map_err(|error| format!("cannot read `{file}`: {error}"))?;
        let draft = Draft::compose(Source::new(file, &text), home, &Presets::default());
        let scenario = Scenario::of(&draft).map_err(|error| error.to_string())?;
        let names: Vec<String> = systems.iter().map(|system| system.description().name).collect();
        let Some(system) = names.iter().position(|name| name == scenario.system()).map(|at| systems[at]) else {
            let (found, expected) = (scenario.system(), names.join(", "));
            return Err(format!("`{file}` names the system `{found}`, expected one of the test's systems: {expected}"));
        };
        validate(system, &scenario).map_err(|error| error.to_string())?;

        // A frozen file is one run, whatever the seed.
        let is_frozen = scenario.plan(0).is_ok_and(|plan| plan.frozen().is_some());
        let first = *self.seeds().start();
        let seeds = if is_frozen { first..=first } else { self.seeds() };
        let Some(failed) = first_failure(seeds, &|seed| one_run(system, &scenario, seed)) else { return Ok(()) };
        let (with, seed) = if is_frozen { Default::default() } else { (" with seed", format!(" {}", failed.seed)) };
        let mut text = format!("FAIL {file}{with}{seed}: {}\n\nrepeat:  {}", failed.why, self.command(&failed, false));
        if failed.is_repeatable {
            for command in ["replay", "shrink", "explain"] {
                text += &format!("\n{:9}cargo dst {command} {}{seed}", format!("{command}:"), quoted(file));
            }
        }
        Err(text)
    }
}

fn one_run(system: &dyn DynSystem, scenario: &Scenario, seed: u64) -> Ran {
    let report = match run(system, scenario, seed, RunOptions::default()) {
        Ok(report) => report,
        Err(error) => return Ran::error(error),
    };
    Ran { failure: report.failure.as_ref().map(describe), is_vacuous: report.is_only_vacuous(), digest: report.digest }
}

/// The scenario files below a directory, relative to it and sorted.
fn files(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let (name, path) = (PathBuf::from(entry.file_name()), entry.path());
        if entry.file_type()?.is_dir() {
            found.extend(files(&path)?.iter().map(|file| name.join(file)));
        } else if name.extension().is_some_and(|extension| extension == "toml") && path.is_file() {
            found.push(name);
        }
    }
    sort::ascending(&mut found);
    Ok(found)
}

/// The directory of the package under test, which may have moved since it was built in `built_in`.
pub fn package(built_in: &str) -> PathBuf {
    std::env::var_os("CARGO_MANIFEST_DIR").unwrap_or_else(|| built_in.into()).into()
}
