//! `dst shrink`

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use super::{Limits, RunArgs, duration};

/// `dst shrink`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct ShrinkArgs {
    /// The run.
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
    /// The number of parallel runs, which does not affect the result [default: one per core]
    #[arg(long, value_name = "J", value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub jobs: Option<u16>,
    /// Print one JSON object, with the scenario in it
    #[arg(long)]
    pub json: bool,
    /// The limits of a run.
    #[command(flatten)]
    pub limits: Limits,
}

const EXAMPLES: &str = "\
Examples:
  # the smallest scenario that fails as this seed does
  cargo dst shrink scenarios/kv/crash.toml 28 --planted rsm.replies-anew
  # write it to a file, and replay that with the seed that the command prints
  cargo dst shrink scenarios/kv/crash.toml 28 --planted rsm.replies-anew -o small.toml
  cargo dst replay small.toml 30 --planted rsm.replies-anew

A candidate counts as failing only if its first violation has the same signature. Faults go first, then nodes, clients and \
operations, then time, settings and digits. The same command gives the same file on every machine, unless --for or Ctrl-C \
ends the search early. The file then has the smallest scenario so far, and says so.";
