//! A *task* is a scenario with everything but the seed that is needed to run it. All runners make their runs with
//! [`run`].

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};

use seedbed::boundary::HarnessError;
use seedbed::existing_tests::variables::RUST_LOG;
use seedbed::fs::FileSystem;
use seedbed::scenario::{Plan, Replay, ScenarioError};
use seedbed::{DynSystem, Report, Reseed, RunError, RunOptions, Scenario};

use super::{RunResult, watchdog};
use crate::base::command_line::CommandLine;
use crate::base::observer::Observer;
use crate::catalog::programs;
use crate::catalog::saved::name::RunName;
use crate::catalog::saved::store::{self, Key};
use crate::catalog::saved::{self, SavedRun, Variant};

/// A scenario to run, with any seed.
#[derive(Clone)]
pub struct Task<'a> {
    /// The scenario.
    pub scenario: Scenario,
    /// The system under test.
    pub system: &'a dyn DynSystem,
    /// The planted bugs that are on.
    pub planted: Vec<String>,
    /// Makes all runs continuations of one original run. With `(17, reseed)`, each run repeats seed 17 up to the moment
    /// in `reseed`, and makes other random choices after it. The seed that is passed to [`run`] then only selects the
    /// continuation.
    pub reseed: Option<(u64, Reseed)>,
    /// The file system, in place of the scenario's.
    pub model: Option<FileSystem>,
    /// Whether a power loss preserves all unsynced data.
    pub lossless: bool,
}

impl<'a> Task<'a> {
    /// A task without reseeding.
    pub fn new(scenario: Scenario, system: &'a dyn DynSystem, planted: Vec<String>) -> Task<'a> {
        Task { scenario, system, planted, reseed: None, model: None, lossless: false }
    }

    /// Whether its system is compiled into this executable, and starts no programs.
    pub(crate) fn is_native(&self) -> bool {
        // A role with a container image declares no executable.
        !programs::SYSTEMS.contains(&self.scenario.system()) && self.system.description().executables.is_empty()
    }

    /// The plan that the run of a seed follows.
    ///
    /// # Errors
    ///
    /// If the values that the seed draws contradict each other.
    pub fn plan(&self, seed: u64) -> Result<Plan, ScenarioError> {
        self.scenario.plan_for(self.system, &self.system.description(), seed)
    }

    /// The command that replays one of its runs. It leaves out the seed and the planted bugs if the file has them.
    pub(crate) fn replay_line(&self, seed: u64) -> CommandLine {
        let command = self.replay_command(seed);
        if self.file_names_run(seed) { command } else { command.word(seed).planted(&self.planted) }
    }

    /// The value of `RUST_LOG` that the scenario of a test has saved.
    pub(crate) fn rust_log(&self, seed: u64) -> Option<String> {
        if self.scenario.system() != programs::TEST {
            return None;
        }
        let plan = self.scenario.plan(seed).ok()?;
        Some(plan.system_params().get("env")?.get(RUST_LOG)?.as_str()?.to_owned())
    }

    /// Logging can change a run, so the command shows which logs that run had.
    fn replay_command(&self, seed: u64) -> CommandLine {
        CommandLine::new("replay", self.scenario.path()).variable(RUST_LOG, self.rust_log(seed))
    }

    /// Whether the scenario is frozen, or its table `[replay]` has this seed and the planted bugs of the task.
    fn file_names_run(&self, seed: u64) -> bool {
        let Ok(plan) = self.scenario.plan(seed) else { return false };
        plan.frozen().is_some()
            || plan.replay.is_some_and(|replay| replay.seed == seed && replay.planted == self.planted)
    }

    /// Saves a run with its inputs, for its [replay line](Task::named_replay_line).
    pub(crate) fn save(&self, record: Replay, report: &Report, observer: &dyn Observer) {
        let Some(digest) = record.digest.clone() else { return };
        let path = self.scenario.path().as_ref();
        let variant = Variant { file_system: self.model, reseed: self.reseed.map(|(_, reseed)| reseed) };
        let run = SavedRun { variant, ..SavedRun::new(&self.scenario, self.system, record, report) };
        store::save(&Key::of_name(path, run.replay.seed, &digest), &run, observer);
    }

    /// As [`Task::save`], for a run of which only the report is known. It does not replace the same run with its rate.
    pub(crate) fn save_if_new(&self, report: &Report, observer: &dyn Observer) {
        let record = saved::replay_table(report, &self.planted);
        let Some(digest) = &record.digest else { return };
        if !store::contains(&Key::of_name(self.scenario.path().as_ref(), record.seed, digest)) {
            self.save(record, report, observer);
        }
    }

    /// The command that replays exactly this run, from its saved inputs.
    pub(crate) fn named_replay_line(&self, report: &Report) -> CommandLine {
        let is_frozen = self.scenario.plan(report.seed).is_ok_and(|plan| plan.frozen().is_some());
        // A frozen run takes its planted bugs from its file.
        let planted: &[String] = if is_frozen { &[] } else { &self.planted };
        self.replay_command(report.seed).word(RunName::from_report(report)).planted(planted)
    }
}

/// Runs a seed, with the planted bugs of the task on.
pub(crate) fn run(task: &Task<'_>, seed: u64, options: RunOptions) -> RunResult {
    let (seed, reseed) = match task.reseed {
        Some((original, reseed)) => (original, Some(Reseed { number: seed, ..reseed })),
        None => (seed, None),
    };
    let options = options
        .planted(&task.planted)
        .reseed(reseed)
        .model(task.model)
        .lossless(task.lossless)
        .on_progress(watchdog::restart_account);

    match catch_unwind(AssertUnwindSafe(|| seedbed::run(task.system, &task.scenario, seed, options))) {
        Ok(Ok(report)) => RunResult::Ended(Box::new(report)),
        Ok(Err(RunError::Scenario(error))) => RunResult::BadScenario(error),
        Ok(Err(RunError::Harness(HarnessError::Host(why)))) => RunResult::NoWorker(why),
        Ok(Err(RunError::Harness(HarnessError::NotCopied(file)))) => {
            RunResult::NotCopied { why: HarnessError::NotCopied(file.clone()).to_string(), file }
        }
        Ok(Err(error)) => RunResult::Broken(error.to_string()),
        Err(payload) => RunResult::Broken(format!("the harness panicked: {}", panic_message(payload.as_ref()))),
    }
}

fn panic_message(payload: &(dyn Any + Send)) -> &str {
    let text = payload.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| payload.downcast_ref::<&str>().copied()).unwrap_or("its message is above")
}
