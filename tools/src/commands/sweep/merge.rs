//! `dst merge`: adds up the shards of a sweep to the summary of the whole sweep.

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Result;
use clap::Args;

use super::out::{Bundles, Out};
use super::subjects;
use crate::base::exit::Exit;
use crate::commands::console::Console;
use crate::commands::flags;
use crate::commands::reports::Reports;
use crate::runner::batch::Batch;
use crate::runner::registry::Registry;
use crate::runner::results::{SweepFolder, find};
use crate::runner::subject::Subject;
use crate::runner::sweep::definition::Definition;
use crate::runner::sweep::summary::{Minimums, Summary};
use crate::runner::worker::Workers;

/// `dst merge`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct MergeArgs {
    /// The folder that the shards were given with --results, or the folder of one sweep in it
    #[arg(value_name = "FOLDER")]
    folder: PathBuf,
    /// Choose the sweep with this label
    #[arg(long, value_name = "LABEL")]
    fresh: Option<String>,
    /// Judge every minimum of `[expect.sweep]`, however few runs there are
    #[arg(long)]
    strict: bool,
    #[command(flatten)]
    reports: Reports,
    #[command(flatten)]
    bundles: Bundles,
}

const EXAMPLES: &str = "\
Examples:
  # on two machines
  cargo dst sweep --seeds 1000 --shard slice:1/2 --results results
  cargo dst sweep --seeds 1000 --shard slice:2/2 --results results
  # on one of them: the summary and the exit code of the whole sweep
  cargo dst merge results

The machines share the folder, or their folders are copied into one. It may hold many sweeps: `merge` takes the one \
of this build, and asks if there are several. `merge` also judges `[expect.sweep]` and the canaries.

If a shard is missing, cut or still running, the summary has the bugs so far, says that it is partial, and prints the \
command that finishes the shard. Its exit code is then 1 or 3.

--out repeats runs, so it needs the build and the scenarios of the sweep.";

/// Merges.
///
/// # Errors
///
/// If the folder does not hold the shards of one sweep, or the output cannot be written.
pub(crate) fn run(args: &MergeArgs, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    args.reports.of(registry, console, |_| {
        let folder = find::one(&args.folder, args.fresh.as_deref())?;
        let Definition { request, .. } = &folder.definition;
        let minimums = flags::minimums(args.strict);
        let out = args.bundles.check()?;
        let subjects = out.as_ref().map(|_| subjects::of(&folder, registry, console)).transpose()?;
        let batch = Batch::new(workers, request.limits, Arc::new(console.clone()));
        console.say(&format!("merging {}\n", folder.quoted()));
        Ok(conclude(&folder, folder.merge()?, minimums, out.zip(subjects), &batch.interruptible()?))
    })
}

/// Judges the sum of the shards, writes its bundles, and keeps its record.
pub(super) fn conclude(
    folder: &SweepFolder,
    mut summary: Summary,
    minimums: Minimums,
    out: Option<(Out, Vec<Subject<'_>>)>,
    batch: &Batch,
) -> Summary {
    summary.judge(minimums);
    if let Some((out, subjects)) = out {
        out.write(&mut summary, &subjects, batch);
    }
    folder.add_to_trends(&mut summary);
    summary
}
