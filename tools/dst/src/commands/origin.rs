//! Resolves the run that a command names: a scenario and a seed, a frozen run, or a bundle of `sweep --bundles`.

use std::path::{Path, PathBuf};

use anyhow::Result;
use seedbed::Report;

use crate::analysis::failing::{FailingRun, unfinished_error};
use crate::base::exit::{BadInput, BadScenarios};
use crate::base::text;
use crate::catalog::registry::Registry;
use crate::catalog::scenarios;
use crate::catalog::{bundled, inputs};
use crate::commands::console::Console;
use crate::commands::flags::RunArgs;
use crate::commands::preflight;
use crate::exec::batch::Batch;
use crate::exec::recording::{RecordOptions, Recording};
use crate::exec::subject::Subject;
use crate::exec::worker::Workers;
use crate::exec::worker::limits::Limits;

/// The run of a bundle.
const FROZEN: &str = "frozen.toml";

/// Returns the scenario and the seed that `args` name, and chooses the programs of their runs.
///
/// # Errors
///
/// If the input is missing, is invalid, or names no run, or the programs cannot be prepared.
pub(crate) fn of<'a>(args: &RunArgs, registry: &'a Registry<'_>, console: &Console) -> Result<(Subject<'a>, u64)> {
    let (subject, seed) = load(args, registry)?;
    let loaded = &subject.loaded;
    bundled::choose(loaded.scenario.path().as_ref(), loaded.entry.system, args.build.is_current, console)?;
    Ok((subject, seed))
}

fn load<'a>(args: &RunArgs, registry: &'a Registry<'_>) -> Result<(Subject<'a>, u64)> {
    registry.check_planted(&args.planted.names)?;
    let path = file_to_load(&args.scenario)?;
    let shown = text::quoted(&path.display().to_string());
    let loaded = scenarios::load_one(&path, registry).map_err(BadScenarios::from)?;
    if let Some(frozen) = loaded.frozen() {
        reject_seed_and_planted(args, &format!("`{shown}` is a frozen run"))?;
        let seed = frozen.seed;
        let planted = frozen.planted.clone();
        return Ok((Subject { loaded, planted }, seed));
    }
    let (seed, planted) = loaded.named_run(args.seed, &args.planted.names);
    loaded.entry.check_planted(&planted)?;
    match seed {
        Some(seed) => Ok((Subject { loaded, planted }, seed)),
        None => Err(BadInput::error(
            format!("expected a seed after the scenario `{shown}`, found none"),
            format!("add the seed of a run; to find a failing seed: cargo dst sweep {shown}"),
        )),
    }
}

/// The file to load. A directory stands for the frozen run of a bundle.
fn file_to_load(path: &Path) -> Result<PathBuf> {
    if !path.is_dir() {
        return Ok(path.to_owned());
    }
    let frozen = path.join(FROZEN);
    if frozen.is_file() {
        return Ok(frozen);
    }
    let title = format!("the directory `{}` is not a bundle with a run: it has no `{FROZEN}`", path.display());
    Err(BadInput::error(title, "specify a directory that `cargo dst sweep --bundles` wrote, or a scenario and a seed"))
}

fn reject_seed_and_planted(args: &RunArgs, what: &str) -> Result<()> {
    if args.seed.is_none() && args.planted.names.is_empty() {
        return Ok(());
    }
    Err(BadInput::error(format!("{what}, so it takes no seed and no --planted"), "remove these arguments"))
}

/// Makes the run that `args` name, which must fail.
///
/// # Errors
///
/// As [`FailingRun::of`] and [`check_bundle`].
pub(crate) fn failing(subject: &Subject<'_>, seed: u64, args: &RunArgs, batch: &Batch) -> Result<FailingRun> {
    let failing = FailingRun::of(&subject.task(), seed, batch)?;
    check_bundle(subject, args, &failing.report)?;
    Ok(failing)
}

/// Records the run in this process, after a trial in a worker.
///
/// # Errors
///
/// If the run ends its process, or belongs to an outdated bundle.
pub(crate) fn record(
    subject: &Subject<'_>,
    seed: u64,
    args: &RunArgs,
    workers: Workers,
    limits: Limits,
    options: RecordOptions,
) -> Result<Recording> {
    if let preflight::Trial::Died(report) = preflight::try_run(subject.task(), seed, workers, limits)? {
        let why = report.violations().chain(&report.known).next().map_or(String::new(), |failure| {
            format!("{}: {}", failure.signature, failure.explanation.lines().next().unwrap_or_default())
        });
        return Err(unfinished_error(&why, &subject.replay_line(seed)));
    }
    let run = Recording::make(&subject.task(), seed, options)?;
    check_bundle(subject, args, &run.report)?;
    Ok(run)
}

/// Rejects an outdated bundle. A frozen file may be edited, but a bundle must reproduce its recorded run, unless
/// other programs are asked for.
///
/// # Errors
///
/// If the world digest of `report` differs from the bundle's.
pub(crate) fn check_bundle(subject: &Subject<'_>, args: &RunArgs, report: &Report) -> Result<()> {
    let Some(replay) = subject.loaded.frozen() else { return Ok(()) };
    let is_bundle = args.scenario.is_dir();
    let has_other_programs = args.build.is_current && report.has_programs();
    if !is_bundle || has_other_programs || replay.frozen.as_ref() == Some(&report.world) {
        return Ok(());
    }
    let title = format!("the bundle `{}` no longer reproduces its recorded run", args.scenario.display());
    let again = subject.replay_line(replay.seed);
    let why = inputs::difference(&subject.loaded.inputs, subject.loaded.entry.system, report);
    let why = why.as_deref().unwrap_or("the bundle was edited, or its run depends on this host");
    Err(BadInput::error(title, format!("{why}; check whether its run still fails: {again}")))
}
