//! `dst likelihood`

use clap::Args;
use sim::Stream;

use super::{Limits, RunArgs, stream};
use crate::likelihood::{MOMENTS, TRIES};

/// `dst likelihood`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct LikelihoodArgs {
    /// The run.
    #[command(flatten)]
    pub run: RunArgs,
    /// Change only this kind of randomness
    #[arg(long, value_name = "STREAM", value_parser = stream())]
    pub only: Option<Stream>,
    /// The number of moments of the run to try
    #[arg(long, value_name = "N", default_value_t = MOMENTS, value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub moments: u16,
    /// The number of runs from each moment on, each with other draws
    #[arg(long, value_name = "N", default_value_t = TRIES, value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub tries: u16,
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

const EXAMPLES: &str = "\
Examples:
  # from when on was the failure inevitable?
  cargo dst likelihood scenarios/kv/crash.toml 28 --planted rsm.replies-anew
  # does it depend on the network?
  cargo dst likelihood scenarios/kv/crash.toml 28 --planted rsm.replies-anew --only network
  # one of these runs: the third one that has other draws from 2s on
  cargo dst replay scenarios/kv/crash.toml 28 --planted rsm.replies-anew --reseed-at 2s:3

The run is repeated with other draws from a moment on, for many moments and many other draws. Where the share of failing runs rises, \
something happened that the failure needs.";
