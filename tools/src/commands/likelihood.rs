//! `dst likelihood`: shows from which moment on a failure was inevitable.

use anyhow::Result;
use clap::Args;
use serde_json::json;
use sim::Stream;

use crate::base::exit::Exit;
use crate::commands::console::Console;
use crate::commands::flags::{Parallel, RunArgs, stream};
use crate::commands::origin;
use crate::report::likelihood::{Chart, svg};
use crate::runner::batch::Batch;
use crate::runner::failing;
use crate::runner::likelihood::{MOMENTS, Sample, Search, TRIES};
use crate::runner::recording::Recording;
use crate::runner::registry::Registry;
use crate::runner::target::Target;
use crate::runner::worker::Workers;

/// `dst likelihood`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct LikelihoodArgs {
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
    #[command(flatten)]
    pub parallel: Parallel,
    /// Print one JSON object
    #[arg(long)]
    pub json: bool,
}

const EXAMPLES: &str = "\
Examples:
  # from when on was the failure inevitable?
  cargo dst likelihood scenarios/kv/crash.toml 28 --planted rsm.reply-recomputed
  # does it depend on the network?
  cargo dst likelihood scenarios/kv/crash.toml 28 --planted rsm.reply-recomputed --only network
  # one of these runs: the third one that has other draws from 2s on
  cargo dst replay scenarios/kv/crash.toml 28 --planted rsm.reply-recomputed --reseed-at 2s:3

The run is repeated with other draws from a moment on, for many moments and many other draws. Where the share of failing runs rises, \
something happened that the failure needs.";

/// Runs the command.
///
/// # Errors
///
/// If the input names no run that fails, or a run cannot be made.
pub(crate) fn run(args: &LikelihoodArgs, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    let (target, seed) = origin::of(&args.run, registry, console)?;
    let batch = args.parallel.batch(workers, console).interruptible()?;
    let failing = origin::failing(&target, seed, &args.run, &batch)?;
    let (failure, tries) = (&failing.failure, u64::from(args.tries));
    let samples =
        Search { target: &target, seed, failure, only: args.only, tries }.measure(&batch, args.moments.into())?;
    let replay = target.replay_line(seed);
    if args.json {
        let line =
            |sample: &Sample| json!({ "at_ns": sample.at_ns, "failed": sample.failed, "spared": sample.first_pass });
        console.json(&json!({
            "type": "likelihood",
            "signature": failing.failure.signature,
            "identity": failing.failure.identity,
            "at_ns": failing.failure.at_ns,
            "only": args.only.map(Stream::name),
            "tries": tries,
            "moments": samples.iter().map(line).collect::<Vec<_>>(),
            "replay": replay,
        }))?;
    } else {
        let chart = Chart {
            samples: &samples,
            tries,
            failure,
            faults: &failing.report.faults,
            only: args.only,
            replay: &replay,
        };
        console.print(&chart.text())?;
    }
    Ok(Exit::Passed)
}

/// Measures with the default settings, and draws the chart for the page of `explain`.
///
/// # Errors
///
/// If the run does not fail, or a run cannot be made.
pub(crate) fn html(target: &Target<'_>, run: &Recording, batch: &Batch) -> Result<String> {
    let (seed, tries) = (run.report.seed, u64::from(TRIES));
    let failure = &failing::failure(&target.task(), seed, &run.report)?;
    let samples = &Search { target, seed, failure, only: None, tries }.measure(batch, MOMENTS.into())?;
    let chart =
        Chart { samples, tries, failure, faults: &run.report.faults, only: None, replay: &target.replay_line(seed) };
    Ok(svg::html(&chart))
}
