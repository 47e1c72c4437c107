//! The test of a scenario file.

use std::fs;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use seedbed_core::base::{Counters, text_file};
use seedbed_core::trace::escape::for_shell;

use super::search::{Cause, FailedSeed, Search, Searched};
use super::template::{Subject, serve_if_template};
use super::{RunResult, Test, describe};
use crate::run::options::RunOptions;
use crate::run::{run, validate};
use crate::scenario::{Draft, Plan, Presets, Replay, Scenario, Source, files_below};
use crate::system::{DynSystem, Witness};
use crate::tally::{Consequence, Expectations, Extent, Obligations, Shortfall, Tally, rated_failures};

/// The seeds that a saved run gets if it has changed. A sweep gives it at least as many.
const FURTHER_SEEDS: RangeInclusive<u64> = 0..=19;

impl Test {
    /// Runs the scenario `file` with the system that it specifies, which must be among `systems`. `home` is the
    /// directory in which `cargo dst` is run, and `file` is relative to it.
    ///
    /// # Panics
    ///
    /// Panics if the scenario is invalid, or if `dst sweep` would not pass with the same seeds. If a run fails, the
    /// message contains the commands that repeat, replay, shrink and explain it.
    #[track_caller]
    pub fn scenario(&self, systems: &[&dyn DynSystem], home: &Path, file: &str) {
        if let Err(why) = self.try_scenario(systems, home, file) {
            panic!("{}\n", why.trim_end());
        }
    }

    /// Runs the scenarios in `directory` that are not among the `known` ones.
    #[doc(hidden)]
    #[track_caller]
    pub fn other_scenarios(&self, systems: &[&dyn DynSystem], home: &Path, directory: &str, known: &[&str]) {
        let files = files_below(&home.join(directory), &|_| true);
        let files = files.unwrap_or_else(|error| panic!("cannot read `{directory}`: {error}"));
        for file in files.iter().filter(|file| !known.iter().any(|known| Path::new(known) == *file)) {
            self.scenario(systems, home, &Path::new(directory).join(file).display().to_string());
        }
    }

    /// Runs the regression scenarios that the project keeps for these systems, unless they are within `directory`.
    #[doc(hidden)]
    #[track_caller]
    pub fn kept_scenarios(&self, systems: &[&dyn DynSystem], home: &Path, directory: &str) {
        let corpus = Path::new(Replay::CORPUS);
        if !home.join(corpus).is_dir() {
            return;
        }
        let files = files_below(&home.join(corpus), &|_| true);
        let files = files.unwrap_or_else(|error| panic!("cannot read {corpus:?}: {error}"));
        for file in files.iter().map(|file| corpus.join(file)).filter(|file| !file.starts_with(directory)) {
            if is_regression_of(systems, &home.join(&file)) {
                self.scenario(systems, home, &file.display().to_string());
            }
        }
    }

    fn try_scenario(&self, systems: &[&dyn DynSystem], home: &Path, file: &str) -> Result<(), String> {
        let scenario = load(home, file)?;
        let system = find_system(systems, scenario.system(), file)?;
        validate(system, &scenario).map_err(|error| error.to_string())?;

        // A saved run is a file that records one run. It brings its own seeds and planted bugs.
        let plan = scenario.plan(0).map_err(|error| error.to_string())?;
        let saved_run = plan.replay.as_ref().filter(|replay| replay.is_saved_run());
        let seeds = saved_run.map_or_else(|| self.seeds(), Replay::own_seeds);
        let single_run = saved_run.filter(|replay| !replay.is_regression());
        let planted = saved_run.map_or(&[][..], |replay| &replay.planted);

        let run_seed = |seed| match run(system, &scenario, seed, RunOptions::default().planted(planted)) {
            Ok(report) => RunResult {
                digest: report.digest.clone(),
                failure: report.failure.as_ref().map(describe),
                is_vacuous: report.is_only_vacuous(),
                report: Some(Box::new(report)),
            },
            Err(error) => RunResult::error(error),
        };
        let subject = Subject::next(self, file);
        if serve_if_template(&subject, &run_seed) {
            return Ok(());
        }

        let add = |sums: &mut Sums, result: &RunResult| sums.add(&plan, result);
        let silent_witnesses = saved_run.map(|replay| replay.witnesses.clone()).unwrap_or_default();
        let recorded = single_run.and_then(|replay| replay.digest.as_deref());
        let mut search = Search::new(self, &subject, &run_seed);
        search.expect_digest(recorded);
        let mut searched = search.first_failure(seeds, Sums { silent_witnesses, ..Sums::default() }, &add);
        let mut extent = if single_run.is_some() { Extent::OneRun } else { Extent::Seeds };

        // If the digest is not the recorded one, the code has changed the run, which may now pass by luck. Further
        // seeds then search for its bug.
        if searched.failed.is_none() && recorded.is_some_and(|digest| digest != searched.sum.last_digest) {
            search.expect_digest(None);
            searched = search.first_failure(FURTHER_SEEDS, searched.sum, &add);
            extent = Extent::Seeds;
        }

        let Searched { failed, sum: sums } = searched;
        if let Some(failed) = failed {
            return Err(self.describe_failed_seed(file, &failed, extent));
        }
        sums.judge(file, &plan, extent)?;
        match sums.silent_witnesses.first() {
            Some(witness) if extent == Extent::Seeds => {
                Err(format!("INCONCLUSIVE {file}: its bug needs a run in which {witness}, but there was none"))
            }
            _ => Ok(()),
        }
    }

    /// Formats the failure of a scenario, with the commands that investigate it.
    fn describe_failed_seed(&self, file: &str, failed: &FailedSeed, extent: Extent) -> String {
        let mut title = file.to_owned();
        let mut arguments = for_shell(file);
        // A saved run has its seed in the file.
        if extent != Extent::OneRun {
            title += &format!(" with seed {}", failed.seed);
            arguments += &format!(" {}", failed.seed);
        }

        let verdict = if failed.cause == Cause::Vacuous { "INCONCLUSIVE" } else { "FAIL" };
        let mut text = format!("{verdict} {title}: {}\n{}", failed.why, self.repeat_line(failed, false));
        if failed.cause == Cause::Nondeterminism {
            return text;
        }
        if failed.cause == Cause::FailureOfThisExecutable {
            text += "`dst` is another executable, and needs a seed of its own:\n";
            return text + &format!("sweep:   cargo dst sweep {}", for_shell(file));
        }
        for command in ["replay", "shrink", "explain"] {
            let label = format!("{command}:");
            text += &format!("{label:9}cargo dst {command} {arguments}\n");
        }
        text
    }
}

/// Whether a file is a regression scenario of one of the systems. One without a readable system counts, so that its
/// error is shown.
fn is_regression_of(systems: &[&dyn DynSystem], file: &Path) -> bool {
    let draft = Draft::load(file, &Presets::default());
    let is_own = |(name, _): (String, _)| systems.iter().any(|system| system.description().name == name);
    draft.span_of(&["replay", "seeds"]).is_some() && draft.system().is_none_or(is_own)
}

pub(super) fn load(home: &Path, file: &str) -> Result<Scenario, String> {
    let text = fs::read(home.join(file)).and_then(|bytes| Ok(text_file::decode(&bytes)?));
    let text = text.map_err(|error| format!("cannot read `{file}`: {error}"))?;
    let draft = Draft::compose(Source::new(file, &text), home, &Presets::default());
    Scenario::of(&draft).map_err(|error| error.to_string())
}

/// Returns the system with the name that the scenario `file` specifies.
fn find_system<'a>(systems: &[&'a dyn DynSystem], name: &str, file: &str) -> Result<&'a dyn DynSystem, String> {
    let names: Vec<String> = systems.iter().map(|system| system.description().name).collect();
    let Some(index) = names.iter().position(|known| known == name) else {
        let expected = names.join(", ");
        return Err(format!("`{file}` names the system `{name}`, expected one of the test's systems: {expected}"));
    };
    Ok(systems[index])
}

/// The sums over the runs of a test.
#[derive(Clone, Default)]
struct Sums {
    runs: u64,
    last_digest: String,
    counters: Counters,
    obligations: Obligations,
    /// The witnesses of a saved run's bug that have had no evidence in any run.
    silent_witnesses: Vec<Witness>,
}

impl Sums {
    fn add(&mut self, plan: &Plan, result: &RunResult) {
        let Some(report) = &result.report else { return };
        self.silent_witnesses.retain(|witness| !report.has_evidence_from(witness));
        self.last_digest.clone_from(&report.digest);
        self.runs += 1;
        self.obligations.add(&report.obligations);
        for (name, count) in report.counters.iter().chain(&rated_failures(&plan.expect, report)) {
            *self.counters.entry(name.clone()).or_default() += count;
        }
    }

    /// Fails if the runs, none of which has failed, fall short of what the scenario declares.
    fn judge(&self, file: &str, plan: &Plan, extent: Extent) -> Result<(), String> {
        let tally = Tally {
            expectations: &Expectations::of(plan),
            runs: self.runs,
            counters: &self.counters,
            obligations: &self.obligations,
            extent,
            is_strict: false,
            why_counts_are_low: None,
        };
        let mut lines = Vec::new();
        for Shortfall { consequence, explanation, .. } in tally.shortfalls() {
            match consequence {
                Consequence::Fails => lines.push(format!("FAIL {file}: {explanation}")),
                Consequence::Inconclusive => lines.push(format!("INCONCLUSIVE {file}: {explanation}")),
                Consequence::UnevaluatedCheck => eprintln!("note: {file}: {explanation}"),
                Consequence::TooFewRuns | Consequence::NotEnforced => {}
            }
        }
        if lines.is_empty() { Ok(()) } else { Err(lines.join("\n")) }
    }
}

/// The directory of the package under test, which may have moved since it was built in `built_in`.
pub fn package(built_in: &str) -> PathBuf {
    std::env::var_os("CARGO_MANIFEST_DIR").unwrap_or_else(|| built_in.into()).into()
}
