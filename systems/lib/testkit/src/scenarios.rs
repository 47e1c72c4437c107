//! A system with its directory of scenarios.

use std::path::{Path, PathBuf};

use seedbed::{DynSystem, Outcome, Report, RunOptions, Scenario};

/// The root of the repository.
pub(crate) fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..")
}

/// Loads and runs the scenarios of a system. Each method panics if a scenario is wrong, with the error.
#[derive(Clone, Copy)]
pub struct Scenarios(pub(crate) fn() -> Box<dyn DynSystem>);

impl Scenarios {
    /// The scenarios of a system, in `scenarios/NAME`.
    pub const fn of(system: fn() -> Box<dyn DynSystem>) -> Scenarios {
        Scenarios(system)
    }

    fn directory(self) -> PathBuf {
        root().join("scenarios").join(self.0().description().name)
    }

    /// The names of the files without `.toml`, sorted.
    pub(crate) fn names(self) -> Vec<String> {
        let files = std::fs::read_dir(self.directory()).expect("the system has a directory of scenarios");
        let mut names: Vec<String> =
            files.filter_map(|entry| Some(entry.ok()?.file_name().to_str()?.strip_suffix(".toml")?.into())).collect();
        names.sort();
        names
    }

    /// The scenario of that name.
    pub fn load(self, name: &str) -> Scenario {
        Scenario::load(&self.directory().join(format!("{name}.toml"))).unwrap_or_else(|error| panic!("{error}"))
    }

    /// Runs a scenario.
    pub fn run(self, scenario: &Scenario, seed: u64) -> Report {
        self.run_with(scenario, seed, RunOptions::default())
    }

    /// Runs a scenario with options.
    pub fn run_with(self, scenario: &Scenario, seed: u64, options: RunOptions) -> Report {
        seedbed::run(&*self.0(), scenario, seed, options).unwrap_or_else(|error| panic!("{error}"))
    }

    /// Runs a scenario, and panics unless the run passes.
    pub fn passes(self, scenario: &Scenario, seed: u64) -> Report {
        let report = self.run(scenario, seed);
        assert_eq!(report.outcome, Outcome::Pass, "seed {seed}: {:?}", report.failure);
        report
    }
}
