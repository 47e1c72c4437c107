//! `dst shrink`: finds the smallest scenario that fails as a run does.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use clap::Args;

use crate::analysis::shrink::{DEFAULT_RUNS, smallest};
use crate::base::exit::Exit;
use crate::base::{cpu, files};
use crate::catalog::registry::Registry;
use crate::commands::console::Console;
use crate::commands::flags::{Parallel, RunArgs, duration};
use crate::commands::origin;
use crate::exec::worker::Workers;
use crate::report::shrink::Output;

/// `dst shrink`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct ShrinkArgs {
    #[command(flatten)]
    pub run: RunArgs,
    /// Write the scenario to this file [default: stdout]
    #[arg(short, long, value_name = "FILE")]
    pub output: Option<PathBuf>,
    /// Let --output replace an existing file
    #[arg(long, requires = "output")]
    pub force: bool,
    /// The most candidates to run [default: 400]
    #[arg(long = "shrink-runs", value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub runs: Option<u64>,
    /// End the search after this much real time, and write the best scenario so far
    #[arg(long = "for", value_name = "DURATION", value_parser = duration)]
    pub time: Option<Duration>,
    #[command(flatten)]
    pub parallel: Parallel,
    /// Print one JSON object, with the scenario in it
    #[arg(long)]
    pub json: bool,
}

const EXAMPLES: &str = "\
Examples:
  # the smallest scenario that fails as this seed does
  cargo dst shrink scenarios/kv/crash.toml 28 --planted rsm.reply-recomputed
  # write it to a file, which has its seed and its planted bugs, and replay that
  cargo dst shrink scenarios/kv/crash.toml 28 --planted rsm.reply-recomputed -o small.toml
  cargo dst replay small.toml

A candidate counts as failing only if its first violation has the same identity: a panic at the same line, or \
the same kind of operation without a place in a linearization. Planted bugs that the failure does not need go first, then faults, \
nodes, clients and operations, then time, settings, preemptions and digits. The result is no larger than the original run. The same command gives the same file on every machine, unless --for or Ctrl-C \
ends the search early. The file then has the smallest scenario so far, and says so.";

/// Runs the command.
///
/// # Errors
///
/// If the input names no run that fails, or something cannot be run or written.
pub(crate) fn run(args: &ShrinkArgs, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    let (subject, seed) = origin::of(&args.run, registry, console)?;
    if let Some(file) = &args.output {
        files::check_free(file, args.force)?;
    }
    let batch = args.parallel.batch(workers, console).interruptible()?;
    let cpu_before = cpu::used();
    let failing = origin::failing(&subject, seed, &args.run, &batch)?;
    let limit = args.runs.unwrap_or(DEFAULT_RUNS);
    let (original, shrunk) = smallest(failing, &subject, &batch, limit, args.time)?;
    let cpu = cpu::used().saturating_sub(cpu_before);
    let output = Output { subject: &subject, original: &original, shrunk: &shrunk, cpu };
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
