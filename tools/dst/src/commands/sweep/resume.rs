//! `dst resume`: runs one shard of a sweep that its directory defines.

use std::ops::RangeInclusive;
use std::path::PathBuf;

use anyhow::Result;
use clap::Args;

use super::output::Output;
use crate::base::exit::{BadInput, Exit};
use crate::base::output::prepare_directory;
use crate::catalog::registry::Registry;
use crate::commands::console::Console;
use crate::commands::error;
use crate::commands::flags::Parallel;
use crate::commands::reports::Reports;
use crate::exec::pool::shard::MAX_SHARDS;
use crate::exec::worker::Workers;
use crate::sweep::engine;
use crate::sweep::results::SweepDirectory;
use crate::sweep::results::shards::State;

/// `dst resume`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct ResumeArgs {
    /// The sweep's directory, in RESULTS/sweeps
    #[arg(value_name = "SWEEP")]
    directory: PathBuf,
    /// The shard number, starting at 1; with --index, a list such as 1-3,7
    #[arg(value_name = "SHARD", value_parser = shards)]
    shards: Shards,
    /// Run as a cluster task: take the N-th listed shard, counting from 0. Exits with 3 if the shard needs a retry, and
    /// otherwise 0 (unstable)
    #[arg(long, value_name = "N")]
    index: Option<usize>,
    #[command(flatten)]
    parallel: Parallel,
    #[command(flatten)]
    reports: Reports,
}

const EXAMPLES: &str = "\
The shard continues after the last saved runs, for whatever time it has left. Resuming a finished shard runs nothing, \
and two processes may run the same shard at once. `cargo dst merge` prints this command for each unfinished shard.

Use the same build and scenarios as the original sweep. --timeout and --memory default to that sweep's values.

Examples:
  # run the first of two shards
  cargo dst sweep --seeds 1000 --shard slice:1/2 --results results

  # run the second shard without repeating the options
  cargo dst resume results/sweeps/* 2

Jobs submitted by `cargo dst sweep --on` use --index. A retry would not help after a bug, nondeterminism or invalid \
input, so the exit code is 0 in these cases. `cargo dst merge` reports the verdict.";

/// A list of shards.
#[derive(Clone, Debug)]
struct Shards(Vec<RangeInclusive<u64>>);

/// Parses a list such as `1-3,7`.
fn shards(text: &str) -> Result<Shards, &'static str> {
    let range = |part: &str| {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        let first = first.parse().ok()?;
        let last = last.parse().ok().filter(|last| *last <= MAX_SHARDS)?;
        Some(first..=last)
    };
    let ranges: Option<Vec<_>> = text.split(',').map(range).collect();
    ranges.map(Shards).ok_or("expected a number, or a list such as 1-3,7")
}

impl ResumeArgs {
    /// The shard to run.
    fn shard(&self) -> Result<u64> {
        let mut shards = self.shards.0.iter().cloned().flatten();
        let index = match self.index {
            Some(position) => shards.nth(position),
            None => match (shards.next(), shards.next()) {
                (Some(only), None) => Some(only),
                _ => None,
            },
        };
        let help = "specify one shard, or select one from a list with --index, which counts from 0";
        index.ok_or_else(|| BadInput::error("the arguments do not select exactly one shard", help))
    }
}

/// Runs the shard.
///
/// # Errors
///
/// If the sweep has no such shard, is of another build or other scenarios, or the output cannot be written.
pub(crate) fn run(args: &ResumeArgs, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    let index = args.shard()?;
    let exit = resume(args, index, registry, console, workers);
    if args.index.is_none() {
        return exit;
    }

    // As a task of a cluster, the exit code only says whether to retry. That is useless after bad input, and after the
    // shard has ended with any verdict.
    let exit = exit.unwrap_or_else(|error| error::print(&error, console));
    let is_refused = exit == Exit::BadInput;
    let state = SweepDirectory::open(&args.directory).and_then(|directory| directory.peek(index));
    Ok(if is_refused || matches!(state, Ok(State::Ended(_))) { Exit::Passed } else { Exit::HarnessFailed })
}

fn resume(args: &ResumeArgs, index: u64, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    // The signal handlers are installed first. As process 1 of a container, this process would lose a signal for which
    // it has no handler yet; see pid_namespaces(7).
    let batch = args.parallel.batch(workers, console).interruptible()?;
    args.reports.of(registry, console, None, |files| {
        let output = Output { console, json: args.reports.json, files, bundles: None };
        let directory = SweepDirectory::open(&args.directory)?;
        directory.definition.prefer_its_executable()?;
        // The task of a cluster must not end with bad input here, since its retry may find the directory writable.
        if args.index.is_none() {
            prepare_directory(&directory.path)?;
        }
        engine::resume(&directory, index, registry, batch, &output)
    })
}
