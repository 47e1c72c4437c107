//! Resolves the run that a command names: a scenario and a seed, a frozen run, a corpus entry, or a bundle of `sweep
//! --out`.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use sim::{Failure, Report};

use crate::batch::Batch;
use crate::cli::{Limits, RunArgs};
use crate::corpus::entry::{self, Unready};
use crate::exit::{BadInput, BadScenarios};
use crate::recording::{RecordOptions, Recording};
use crate::registry::Registry;
use crate::replay::preflight;
use crate::scenarios;
use crate::sweep::Target;
use crate::text;
use crate::worker::{Run, Workers};

/// The run of a bundle.
const FROZEN: &str = "frozen.toml";

/// Returns the scenario and the seed that `args` name.
///
/// # Errors
///
/// If the input is missing, is invalid, or names no run.
pub fn of<'a>(args: &RunArgs, registry: &'a Registry<'_>) -> Result<(Target<'a>, u64)> {
    let (mut target, seed) = load(args, registry)?;
    target.loaded.scenario.add_known(&args.known);
    Ok((target, seed))
}

fn load<'a>(args: &RunArgs, registry: &'a Registry<'_>) -> Result<(Target<'a>, u64)> {
    registry.check_planted(&args.planted)?;
    let path = file(&args.scenario)?;
    let shown = text::quoted(&path.display().to_string());
    if entry::is_entry(&path) {
        let entry = entry::Entry::load(&path).map_err(BadScenarios::from)?;
        reject_seed_and_planted(args, &format!("`{shown}` is an entry of the corpus"))?;
        let target = entry.ready(registry).map_err(Unready::into_error).map_err(BadScenarios::from)?;
        return Ok((target, entry.seed));
    }
    let loaded = scenarios::load_one(&path, registry).map_err(BadScenarios::from)?;
    if let Some(frozen) = &loaded.frozen {
        reject_seed_and_planted(args, &format!("`{shown}` is one frozen run"))?;
        let (seed, planted) = (frozen.seed, frozen.planted.clone());
        return Ok((Target { loaded, planted }, seed));
    }
    loaded.entry.check_planted(&args.planted)?;
    match args.seed {
        Some(seed) => Ok((Target { loaded, planted: args.planted.clone() }, seed)),
        None => Err(BadInput::error(
            format!("which seed? `{shown}` is a scenario, and each seed of it is another run"),
            format!("give one that fails; to look for one: cargo dst sweep {shown}"),
        )),
    }
}

/// The file to load. A folder stands for the frozen run of a bundle.
fn file(path: &Path) -> Result<PathBuf> {
    if !path.is_dir() {
        return Ok(path.to_owned());
    }
    let frozen = path.join(FROZEN);
    if frozen.is_file() {
        return Ok(frozen);
    }
    let title = format!("the folder `{}` is not a bundle with a run: it has no `{FROZEN}`", path.display());
    Err(BadInput::error(title, "name a folder that `cargo dst sweep --out` wrote, or a scenario and a seed"))
}

fn reject_seed_and_planted(args: &RunArgs, what: &str) -> Result<()> {
    if args.seed.is_none() && args.planted.is_empty() {
        return Ok(());
    }
    Err(BadInput::error(format!("{what}: it takes no seed and no --planted"), "leave them out"))
}

/// A failing run: the starting point of `shrink`, `diff --nearest` and `likelihood`.
pub struct FailingRun {
    /// Its report.
    pub report: Report,
    /// The first violation.
    pub failure: Failure,
    /// The run as a frozen scenario.
    pub frozen: String,
}

impl FailingRun {
    /// Makes the run.
    ///
    /// # Errors
    ///
    /// If the run passes, is vacuous or does not finish.
    pub fn of(target: &Target<'_>, seed: u64, batch: &Batch<'_>) -> Result<FailingRun> {
        let run = Run { scenario: 0, seed };
        let folder = tempfile::tempdir().context("cannot make a temporary folder")?;
        let replay = target.replay_line(seed);
        batch.with_runner(&[target.task()], |runner| {
            let report = runner.write_bundle(run, folder.path()).map_err(|why| unfinished(&why, &replay))?;
            let failure = failure(target, seed, &report)?;
            let frozen = fs::read_to_string(folder.path().join(FROZEN)).context("the frozen run is not there")?;
            Ok(FailingRun { report, failure, frozen })
        })
    }
}

/// Records the run in this process, after a trial in a worker.
///
/// # Errors
///
/// If the run ends its process, or belongs to an outdated bundle.
pub fn record(
    target: &Target<'_>,
    seed: u64,
    args: &RunArgs,
    trial: (Workers, &Limits),
    options: RecordOptions,
) -> Result<Recording> {
    if let Some(report) = preflight::death(target.task(), seed, trial)? {
        let why = report.violations().chain(&report.known).next().map_or("", |failure| &failure.signature);
        return Err(unfinished(why, &target.replay_line(seed)));
    }
    let run = Recording::make(&target.task(), seed, options)?;
    check_bundle(target, args, &run.report)?;
    Ok(run)
}

fn unfinished(why: &str, replay: &str) -> anyhow::Error {
    BadInput::error(
        format!("the run did not finish: {why}"),
        format!("its trace shows how far it came: {replay} --trace"),
    )
}

/// Rejects an outdated bundle. A frozen file may be edited, but a bundle must reproduce its recorded run.
///
/// # Errors
///
/// If the world digest of `report` differs from the bundle's.
pub fn check_bundle(target: &Target<'_>, args: &RunArgs, report: &Report) -> Result<()> {
    let Some(frozen) = target.loaded.frozen.as_ref().filter(|_| args.scenario.is_dir()) else { return Ok(()) };
    if frozen.world == report.world {
        return Ok(());
    }
    let title = format!("the run of `{}` is not the run that was kept", args.scenario.display());
    let again = text::replay_line(&frozen.scenario, frozen.seed, &frozen.planted);
    Err(BadInput::error(
        title,
        format!("the bundle was made by another build; see whether the seed still fails: {again}"),
    ))
}

/// The failure of a run.
///
/// # Errors
///
/// If the run passes, is vacuous or has no verdict.
pub fn failure(target: &Target<'_>, seed: u64, report: &Report) -> Result<Failure> {
    let path = text::quoted(target.loaded.scenario.path());
    let planted = text::planted_flags(&target.planted);
    let Some(failure) = report.failure.as_ref().or(report.declared.as_ref()) else {
        let title = format!("the run of seed {seed} passes: it has no failure to look into");
        return Err(BadInput::error(title, format!("look for a seed that fails: cargo dst sweep {path}{planted}")));
    };
    if ["vacuous:", "unknown:"].iter().any(|kind| failure.signature.starts_with(kind)) {
        let title = format!("the run of seed {seed} ends with `{}`, which is no bug", failure.signature);
        return Err(BadInput::error(title, format!("see why: cargo dst replay {path} {seed}{planted}")));
    }
    Ok(failure.clone())
}
