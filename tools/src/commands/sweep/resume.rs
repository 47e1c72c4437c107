//! `dst resume`: runs one shard of a sweep that its folder defines.

use std::path::PathBuf;

use anyhow::Result;
use clap::Args;

use super::local::Local;
use super::targets;
use crate::base::exit::{BadInput, Exit};
use crate::commands::console::Console;
use crate::commands::flags::Parallel;
use crate::commands::reports::Reports;
use crate::runner::pool::shard::Shard;
use crate::runner::registry::Registry;
use crate::runner::results::SweepFolder;
use crate::runner::sweep::summary::Demands;
use crate::runner::worker::Workers;

/// `dst resume`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct ResumeArgs {
    /// The folder of the sweep, in RESULTS/sweeps
    #[arg(value_name = "SWEEP")]
    folder: PathBuf,
    /// The number of the shard, from 1
    #[arg(value_name = "SHARD")]
    index: u64,
    #[command(flatten)]
    parallel: Parallel,
    #[command(flatten)]
    reports: Reports,
}

const EXAMPLES: &str = "\
Examples:
  # the first of two shards
  cargo dst sweep --seeds 1000 --shard slice:1/2 --results results
  # the second one, without repeating the flags
  cargo dst resume results/sweeps/* 2

`cargo dst merge` prints this command for each shard that has not ended. A shard goes on after the last runs that it \
saved, with the rest of its time. One that has ended makes no run. Two attempts of one shard may run at once.

The build and the scenarios must be those of the sweep. --timeout and --memory are those of the sweep, unless they \
are given.";

/// Runs the shard.
///
/// # Errors
///
/// If the sweep has no such shard, is of another build or other scenarios, or the output cannot be written.
pub(crate) fn run(args: &ResumeArgs, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    args.reports.of(registry, console, |files| {
        let folder = SweepFolder::open(&args.folder)?;
        let (request, index) = (&folder.definition.request, args.index);
        if !(1..=request.shards).contains(&index) {
            let title = format!("expected a shard from 1 to {}, found {index}", request.shards);
            return Err(BadInput::error(title, "`cargo dst merge` names the shards that have not ended"));
        }
        let targets = targets::of(&folder, registry)?;
        let mut batch = args.parallel.batch(workers, console).interruptible()?;
        batch.limits = batch.limits.or(request.limits);
        let local = Local {
            definition: &folder.definition,
            targets: &targets,
            folder: Some(&folder),
            batch,
            demands: Demands::default(),
            registry,
            console,
            files,
            json: args.reports.json,
            out: None,
        };
        local.run(Some(Shard { index, of: request.shards }))
    })
}
