//! `dst bugs`

use std::path::PathBuf;

use clap::Args;

use super::{Limits, MAX_SEEDS};

/// `dst bugs`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct BugsArgs {
    /// Planted bugs, or systems for all their bugs [default: all]
    #[arg(value_name = "NAME")]
    pub names: Vec<String>,
    /// Search with this scenario, of any system, instead of the declared scenarios
    #[arg(long, value_name = "FILE")]
    pub scenario: Option<PathBuf>,
    /// Switch off all other checks, invariants and `always!`
    #[arg(long, value_name = "CHECK", value_delimiter = ',')]
    pub checks: Vec<String>,
    /// The number of searches for each row, from the seeds 0, 1000000, and so on
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=1000))]
    pub starts: u64,
    /// The most seeds of one search
    #[arg(long, value_name = "N", default_value_t = 3000, value_parser = clap::value_parser!(u64).range(1..=MAX_SEEDS))]
    pub seeds: u64,
    /// The number of parallel runs, which does not affect the result [default: one per core]
    #[arg(long, value_name = "J", value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub jobs: Option<u16>,
    /// Print one JSON object for each row
    #[arg(long)]
    pub json: bool,
    /// The limits of a run.
    #[command(flatten)]
    pub limits: Limits,
}

const EXAMPLES: &str = "\
Examples:
  # how soon do the scenarios of a system find its bugs?
  cargo dst bugs lock
  # would the end-to-end check of a system on Raft alone find a bug of Raft?
  cargo dst bugs raft.votes-twice --scenario scenarios/kv/swarm.toml --checks linearizable

Seeds and CPU time are medians of the searches. The CPU time includes starting workers and their runs ahead of the find; \
`--jobs 1` keeps that small. A signature names the cause if it comes from an invariant or an assertion. The exit code is 1 if \
the median search of any row finds nothing.";
