//! `dst merge`: adds up the shards of a sweep to the summary of the whole sweep.

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Result;
use clap::Args;

use super::code_coverage::CoverageFlag;
use super::output::{BundleFlags, Output};
use super::trends;
use crate::base::exit::{BadInput, Exit};
use crate::catalog::registry::Registry;
use crate::commands::console::Console;
use crate::commands::flags;
use crate::commands::reports::Reports;
use crate::exec::batch::Batch;
use crate::exec::worker::Workers;
use crate::sweep::engine;
use crate::sweep::results::find;

/// The flags that apply only to the merge of one sweep.
const OF_ONE_SWEEP: [&str; 6] = ["label", "strict", "verbose", "junit", "bundles", "coverage"];

/// `dst merge`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct MergeArgs {
    /// The shards' --results directory, or one sweep's directory inside it
    #[arg(value_name = "RESULTS")]
    directory: PathBuf,
    /// Merge the sweep with this label
    #[arg(long, value_name = "LABEL")]
    label: Option<String>,
    /// Enforce every minimum in `[expect.sweep]`, even if the sweep has few runs
    #[arg(long)]
    strict: bool,
    /// Instead of merging one sweep, write an HTML report that tracks bugs, coverage and metrics across commits
    #[arg(long, value_name = "FILE", conflicts_with_all = OF_ONE_SWEEP)]
    trends: Option<PathBuf>,
    #[command(flatten)]
    coverage: CoverageFlag,
    #[command(flatten)]
    reports: Reports,
    #[command(flatten)]
    bundles: BundleFlags,
}

const EXAMPLES: &str = "\
This command combines the shards' results, prints the summary, and exits with the overall verdict. It picks the \
sweep that this build ran. Let the shards share one results directory, or copy their directories into one. If a shard \
is unfinished, you get a partial summary and a command to resume that shard.

Examples:
  # run one shard on each of two machines
  cargo dst sweep --seeds 1000 --shard slice:1/2 --results results
  cargo dst sweep --seeds 1000 --shard slice:2/2 --results results

  # on either machine, summarise the whole sweep
  cargo dst merge results

  # report which bugs are new, ongoing, fixed or back
  cargo dst merge results --trends report.html

The summary includes code coverage if the shards ran with --coverage. Here you need the flag only to write an LCOV \
file.

--bundles repeats the failing runs, so it needs the same build and scenarios as the sweep.

--trends reads the record that each sweep leaves in RESULTS/records, and any unmerged sweeps. It exits with 0 even if \
there are bugs.";

/// Merges the shards of one sweep, or with `--trends` reports on all sweeps.
///
/// # Errors
///
/// If the directory does not hold the shards of one sweep, or the output cannot be written.
pub(crate) fn run(args: &MergeArgs, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    if let Some(file) = &args.trends {
        return trends::run(&args.directory, file, &args.reports, console);
    }
    args.reports.of(registry, console, args.coverage.lcov(), |files| {
        let directory = find::one(&args.directory, args.label.as_deref())?;
        directory.definition.prefer_its_executable()?;
        if args.coverage.is_given() && !directory.definition.request.measures_code {
            let title = format!("the sweep {} did not measure code coverage", directory.quoted());
            return Err(BadInput::error(title, "run its shards again with --coverage"));
        }
        let output = Output { console, json: args.reports.json, files, bundles: args.bundles.create()? };
        let batch =
            Batch::new(workers, directory.definition.request.limits, Arc::new(console.clone())).interruptible()?;
        engine::merge(&directory, flags::minimums(args.strict), registry, &batch, &output)
    })
}
