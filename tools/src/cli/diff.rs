//! `dst diff`

use clap::Args;

use super::Limits;

/// `dst diff`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, override_usage = USAGE)]
pub struct DiffArgs {
    /// A scenario file and two seeds; or two files: frozen runs, corpus entries, traces, or folders that `sweep --out`
    /// wrote
    #[arg(value_name = "RUN", required = true, num_args = 1..=3)]
    pub runs: Vec<String>,
    /// Compare the run of one seed, which fails, with the most similar run that passes
    #[arg(long)]
    pub nearest: bool,
    /// Switch on a known bug
    #[arg(long, value_name = "NAME")]
    pub planted: Vec<String>,
    /// The number of parallel runs, which does not affect the result [default: one per core]
    #[arg(long, value_name = "J", value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub jobs: Option<u16>,
    /// Print one JSON object
    #[arg(long)]
    pub json: bool,
    /// The limits of a run.
    #[command(flatten)]
    pub limits: Limits,
}

const USAGE: &str = "\
cargo dst diff [OPTIONS] <SCENARIO> <SEED> <SEED>
       cargo dst diff [OPTIONS] <SCENARIO> <SEED> --nearest
       cargo dst diff [OPTIONS] <FILE> <FILE>";

const EXAMPLES: &str = "\
Examples:
  # how does the run of seed 28 differ from the most similar run that passes?
  cargo dst diff scenarios/kv/crash.toml 28 --planted rsm.replies-anew --nearest
  # the first event that two seeds do not share
  cargo dst diff scenarios/kv/crash.toml 28 29

The nearest run has the same past as the failing one for as long as possible: without one of its faults, or with other draws from a late \
moment on.";
