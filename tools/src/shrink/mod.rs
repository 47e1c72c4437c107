//! `dst shrink`: makes a scenario of a failing run, and takes out of it all that the failure does not need.
//!
//! | module | what |
//! |---|---|
//! | `case` | the scenario that is being reduced, as tables |
//! | `search` | the order of all that is tried |
//! | `passes` | the ways to make a case simpler |
//! | `triggers` | faults that follow an event, and how much each is needed |
//! | `judge` | makes the runs of candidates, and says which fail alike |
//! | `page` | the scenario file and the summary |
//!
//! Candidates are judged in their order, so the result is the same with any number of jobs.

mod case;
mod judge;
mod page;
mod passes;
mod search;
mod triggers;

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use sim::{Failure, Report};

use crate::batch::{Batch, jobs};
use crate::cli::ShrinkArgs;
use crate::console::Console;
use crate::exit::Exit;
use crate::files;
use crate::origin::{self, Kept};
use crate::progress::Progress;
use crate::registry::Registry;
use crate::stop::Stop;
use crate::sweep::{Target, cpu};
use crate::worker::Workers;
use case::Case;
use judge::Judge;
use page::Page;
use search::Shrunk;

/// How many candidates are run if the command line does not say.
const RUNS: u64 = 400;

/// Shrinks.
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
    let kept = Kept::of(&target, seed, &batch)?;
    origin::check_bundle(&target, &args.run, &kept.report)?;
    let limit = args.runs.unwrap_or(RUNS);
    let (original, shrunk) = smallest(kept, &target, &batch, limit)?;
    let cpu = cpu::used().saturating_sub(cpu_before);
    let page = Page { target: &target, original: &original, shrunk: &shrunk, limit, cpu };
    match &args.output {
        Some(file) => {
            files::create(file, page.scenario(Some(file)), args.force, "the scenario")?;
            if args.json { console.json(&page.json(Some(file)))? } else { console.print(&page.summary(Some(file)))? }
        }
        None if args.json => console.json(&page.json(None))?,
        None => {
            console.print_verbatim(&page.scenario(None))?;
            console.say(&page.summary(None));
        }
    }
    Ok(Exit::Passed)
}

/// The smallest scenario that fails as the run of a seed does, with its replay line, for a file of that name.
///
/// # Errors
///
/// If the run does not fail, or a run cannot be made.
pub(crate) fn minimal(target: &Target<'_>, seed: u64, batch: &Batch<'_>, file: &Path) -> Result<(String, String)> {
    let kept = Kept::of(target, seed, batch)?;
    let (original, shrunk) = smallest(kept, target, batch, RUNS)?;
    let page = Page { target, original: &original, shrunk: &shrunk, limit: RUNS, cpu: Duration::ZERO };
    Ok((page.scenario(Some(file)), page.replay(Some(file))))
}

fn smallest(kept: Kept, target: &Target<'_>, batch: &Batch<'_>, limit: u64) -> Result<(Original, Shrunk)> {
    let original = Original::of(kept, target)?;
    let judge = Judge {
        entry: target.loaded.entry,
        planted: &target.planted,
        signature: &original.failure.signature,
        batch,
        progress: Progress::new(batch.console, limit),
        left: limit,
        may_be_vacuous: judge::is_vacuous(&original.report),
        refused: BTreeSet::new(),
    };
    let shrunk = search::smallest(&original.case, judge)?;
    Ok((original, shrunk))
}

/// The run that is to be shrunk.
struct Original {
    failure: Failure,
    report: Report,
    case: Case,
}

impl Original {
    /// Makes a case of the run.
    fn of(kept: Kept, target: &Target<'_>) -> Result<Original> {
        let Kept { report, failure, frozen, story } = kept;
        let case = Case::of_frozen(&frozen, report.seed, &story, &failure.signature, target.loaded.entry)?;
        Ok(Original { failure, report, case })
    }
}
