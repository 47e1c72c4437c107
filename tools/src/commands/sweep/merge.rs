//! `dst merge`: adds up the shards of a sweep to the summary of the whole sweep.

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Result;
use clap::Args;

use super::output::{BundleFlags, Output};
use super::trends;
use crate::base::exit::Exit;
use crate::catalog::registry::Registry;
use crate::commands::console::Console;
use crate::commands::flags;
use crate::commands::reports::Reports;
use crate::exec::batch::Batch;
use crate::exec::worker::Workers;
use crate::sweep::engine;
use crate::sweep::results::find;

/// `dst merge`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct MergeArgs {
    /// The directory that the shards were given with --results, or that of one sweep in it
    #[arg(value_name = "RESULTS")]
    folder: PathBuf,
    /// Merge the sweep that has this label
    #[arg(long, value_name = "LABEL")]
    label: Option<String>,
    /// Judge every minimum of `[expect.sweep]`, however few runs there are
    #[arg(long)]
    strict: bool,
    /// Report on all sweeps instead, and write their bugs, coverage and metrics across commits as an HTML page
    #[arg(long, value_name = "FILE", conflicts_with_all = ["label", "strict", "verbose", "junit", "bundles"])]
    trends: Option<PathBuf>,
    #[command(flatten)]
    reports: Reports,
    #[command(flatten)]
    bundles: BundleFlags,
}

const EXAMPLES: &str = "\
Examples:
  # on two machines
  cargo dst sweep --seeds 1000 --shard slice:1/2 --results results
  cargo dst sweep --seeds 1000 --shard slice:2/2 --results results
  # on one of them: the summary and the exit code of the whole sweep
  cargo dst merge results
  # which bugs are new, ongoing, fixed or back?
  cargo dst merge results --trends report.html

The shards share the directory of results, or their directories are copied into one. `merge` takes the sweep of this \
build, and has its verdict. If a shard has not ended, the summary is partial, and shows the command that finishes the \
shard. --bundles repeats runs, so it needs the build and the scenarios of the sweep.

--trends reads the record that each sweep leaves in RESULTS/records, and the sweeps that were not merged. Its exit \
code is 0 whatever the bugs are.";

/// Merges.
///
/// # Errors
///
/// If the folder does not hold the shards of one sweep, or the output cannot be written.
pub(crate) fn run(args: &MergeArgs, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    if let Some(file) = &args.trends {
        return trends::run(&args.folder, file, &args.reports, console);
    }
    args.reports.of(registry, console, |files| {
        let folder = find::one(&args.folder, args.label.as_deref())?;
        let output = Output { console, json: args.reports.json, files, bundles: args.bundles.create()? };
        let batch = Batch::new(workers, folder.definition.request.limits, Arc::new(console.clone())).interruptible()?;
        engine::merge(&folder, flags::minimums(args.strict), registry, &batch, &output)
    })
}
