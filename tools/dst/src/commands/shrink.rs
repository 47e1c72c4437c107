//! `dst shrink`: finds the smallest scenario that fails as a run does.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use clap::Args;
use seedbed::fs::FileSystem;

use crate::analysis::shrink::smallest;
use crate::base::cpu;
use crate::base::exit::Exit;
use crate::base::output::{Destination, Kind};
use crate::catalog::registry::Registry;
use crate::catalog::saved;
use crate::commands::console::Console;
use crate::commands::flags::{Parallel, RunArgs, duration, named};
use crate::commands::origin::Origin;
use crate::exec::worker::Workers;
use crate::report::shrink::Output;

/// `dst shrink`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct ShrinkArgs {
    #[command(flatten)]
    pub run: RunArgs,
    /// Write the shrunk scenario to FILE [default: standard output]
    #[arg(short, long, value_name = "FILE")]
    pub output: Option<PathBuf>,
    /// Allow --output to overwrite an existing file
    #[arg(long, requires = "output")]
    pub force: bool,
    /// Simulate this file system instead of the scenario's `[disk] model`
    #[arg(long, value_name = "NAME", value_parser = named(&FileSystem::ALL, FileSystem::name))]
    pub file_system: Option<FileSystem>,
    /// Try at most this many candidate scenarios [default: 400; 600 for a run with more than five faults, and up to
    /// 8000 if it is native and short; 2000 for a short run with a race]
    #[arg(long = "max-runs", value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub runs: Option<u64>,
    /// Stop the search after this much real time, and write the smallest scenario found so far
    #[arg(long = "for", value_name = "DURATION", value_parser = duration)]
    pub time: Option<Duration>,
    #[command(flatten)]
    pub parallel: Parallel,
    /// Print one JSON object that includes the shrunk scenario
    #[arg(long)]
    pub json: bool,
}

const EXAMPLES: &str = "\
This command searches for the smallest scenario that still fails like the given run. It first removes unneeded planted \
bugs, then faults, nodes, clients and operations, and finally simplifies times, settings, preemptions and numbers. The \
result is longer than the original run only if it has fewer faults or preemptions.

A candidate is accepted only if its first violation counts as the same bug: for example, a panic at the same line, or \
the same kind of operation that cannot be linearized.

Examples:
  # print the smallest scenario that fails in the same way as seed 50
  cargo dst shrink scenarios/kv/crash.toml 50 --planted rsm.reply-recomputed

  # write it to a file, which records the seed and the planted bugs, and replay that file
  cargo dst shrink scenarios/kv/crash.toml 50 --planted rsm.reply-recomputed -o small.toml
  cargo dst replay small.toml

These examples use a scenario of the example system kv from a clone. To shrink your own failure, take the replay \
command that the sweep printed, and replace `replay` with `shrink`.

The same command produces the same file on every host, unless --for or Ctrl-C stops the search early. The file then \
contains the smallest scenario found so far, with a note that it may not be minimal.";

/// Runs the command.
///
/// # Errors
///
/// If the input names no run that fails, or something cannot be run or written.
pub(crate) fn run(args: &ShrinkArgs, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    let destination = args.output.as_deref().map(|file| Destination::check_or_force(file, Kind::Record, args.force));
    let destination = destination.transpose()?;
    let origin = Origin::resolve(&args.run, registry, console)?;
    let batch = args.parallel.batch(workers, console).interruptible()?;

    let cpu_before = cpu::used();
    let (subject, failing) = match args.file_system {
        Some(model) => origin.failing_on(model, &batch, console)?,
        None => (origin.subject.clone(), origin.failing(&batch, console)?),
    };
    let subject = &subject;
    let (original, shrunk) = smallest(failing, subject, &batch, args.runs, args.time)?;
    batch.end_idle_workers();
    let cpu = cpu::used().saturating_sub(cpu_before);

    let output = Output { subject, original: &original, shrunk: &shrunk, cpu };
    let run = output.saved_run(origin.saved_run(&original.report), args.output.as_deref(), &batch)?;
    let scenario = origin.without_private_includes(&saved::file::text(&run));
    // The search may have taken hours, so a result that cannot be written after all is printed instead.
    let written = destination.map(|file| origin.write(&file, run, console)).transpose();
    let written_file = if written.is_ok() { args.output.as_deref() } else { None };
    match written_file {
        _ if args.json => console.json(&output.json(&scenario))?,
        Some(_) => console.print(output.summary(written_file))?,
        None => {
            console.data(&scenario)?;
            console.say(output.summary(None));
        }
    }
    written.map(|_| origin.exit())
}
