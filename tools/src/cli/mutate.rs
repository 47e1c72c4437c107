//! `dst mutate`

use std::path::PathBuf;

use clap::Args;

use super::{Limits, MAX_SEEDS};

/// `dst mutate`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct MutateArgs {
    /// A scenario file
    #[arg(value_name = "SCENARIO")]
    pub scenario: PathBuf,
    /// The most seeds for each mutation
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u64).range(1..=MAX_SEEDS))]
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
  cargo dst mutate scenarios/kv/power-loss.toml
  # a mutation is switched on like a planted bug, in every command
  cargo dst sweep scenarios/kv/power-loss.toml --seeds 20 --planted world.sync-does-nothing

Each mutation breaks one assumption about disks, network or time, until the heal. If the system relies on an assumption and its \
mutation goes unnoticed, the scenario lacks a fault or the system lacks a check. The exit code is 1 only if the scenario fails \
without any mutation.";
