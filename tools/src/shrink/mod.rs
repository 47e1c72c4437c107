//! `dst shrink`: turns a failing run into a scenario, and removes everything that the failure does not need.
//!
//! | module | contents |
//! |---|---|
//! | `case` | the scenario under reduction, as TOML tables |
//! | `search` | the order of the passes |
//! | `passes` | the ways to simplify a case |
//! | `triggers` | event triggers in place of times, and the necessity of each fault |
//! | `observations` | the events of a run that can trigger a fault |
//! | `judge` | runs candidates and checks whether they reproduce the failure |
//! | `output` | the scenario file and the summary |
//!
//! Candidates are judged in their order, so the result is the same with any number of jobs.

mod case;
mod judge;
mod observations;
mod output;
mod passes;
mod search;
mod triggers;

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Result;
use sim::{Failure, Report};

use crate::batch::{Batch, jobs};
use crate::cli::ShrinkArgs;
use crate::console::Console;
use crate::exit::Exit;
use crate::files;
use crate::origin::{self, FailingRun};
use crate::progress::Progress;
use crate::registry::Registry;
use crate::stop::Stop;
use crate::sweep::{Target, cpu};
use crate::worker::{Run, Workers};
use case::Case;
use judge::Judge;
use observations::Observations;
use output::Output;
use search::Shrunk;

/// The default of `--shrink-runs`.
const DEFAULT_RUNS: u64 = 400;

/// Runs the command.
///
/// # Errors
///
/// If the input names no run that fails, or something cannot be run or written.
pub fn run(args: &ShrinkArgs, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    let (target, seed) = origin::of(&args.run, registry)?;
    if let Some(file) = &args.output {
        files::check_free(file, args.force)?;
    }
    let stop = if workers == Workers::Processes { Stop::on_signals()? } else { Stop::default() };
    let batch = Batch { workers, limits: &args.limits, jobs: jobs(args.jobs), stop: &stop, console };
    let cpu_before = cpu::used();
    let failing = FailingRun::of(&target, seed, &batch)?;
    origin::check_bundle(&target, &args.run, &failing.report)?;
    let limit = args.runs.unwrap_or(DEFAULT_RUNS);
    let (original, shrunk) = smallest(failing, &target, &batch, limit, args.time)?;
    let cpu = cpu::used().saturating_sub(cpu_before);
    let output = Output { target: &target, original: &original, shrunk: &shrunk, cpu };
    match &args.output {
        Some(file) => {
            files::create(file, output.scenario(Some(file)), args.force, "the scenario")?;
            if args.json {
                console.json(&output.json(Some(file)))?
            } else {
                console.print(&output.summary(Some(file)))?
            }
        }
        None if args.json => console.json(&output.json(None))?,
        None => {
            console.print_verbatim(&output.scenario(None))?;
            console.say(&output.summary(None));
        }
    }
    Ok(Exit::Passed)
}

/// Shrinks the run of `seed`. Returns the text for `file` and its replay line.
///
/// # Errors
///
/// If the run does not fail, or a run cannot be made.
pub(crate) fn minimal(target: &Target<'_>, seed: u64, batch: &Batch<'_>, file: &Path) -> Result<(String, String)> {
    let failing = FailingRun::of(target, seed, batch)?;
    let (original, shrunk) = smallest(failing, target, batch, DEFAULT_RUNS, None)?;
    let output = Output { target, original: &original, shrunk: &shrunk, cpu: Duration::ZERO };
    Ok((output.scenario(Some(file)), output.replay(Some(file))))
}

fn smallest(
    failing: FailingRun,
    target: &Target<'_>,
    batch: &Batch<'_>,
    limit: u64,
    time: Option<Duration>,
) -> Result<(Original, Shrunk)> {
    let original = Original::of(failing, target, batch)?;
    let judge = Judge {
        entry: target.loaded.entry,
        planted: &target.planted,
        signature: &original.failure.signature,
        batch,
        progress: Progress::new(batch.console, limit),
        left: limit,
        deadline: time.and_then(|time| Instant::now().checked_add(time)),
        may_be_vacuous: judge::is_vacuous(&original.report),
        rejected: BTreeSet::new(),
    };
    let shrunk = search::smallest(&original, judge)?;
    Ok((original, shrunk))
}

/// The run before shrinking.
struct Original {
    failure: Failure,
    report: Report,
    case: Case,
}

impl Original {
    /// Makes a case of the run.
    fn of(failing: FailingRun, target: &Target<'_>, batch: &Batch<'_>) -> Result<Original> {
        let FailingRun { report, failure, frozen } = failing;
        let (run, ops) = (Run { scenario: 0, seed: report.seed }, &target.loaded.entry.description.ops);
        let observations = batch.with_runner(&[target.task()], |runner| Observations::of(run, runner, ops))?;
        let case = Case::of_frozen(&frozen, report.seed, &observations, &failure.signature, target.loaded.entry)?;
        Ok(Original { failure, report, case })
    }
}
