//! `dst sweep`: runs many seeds of many scenarios, and reports the bugs found. Also `dst resume` and `dst merge`, which
//! continue a sweep from its results directory.
//!
//! The [`engine`](crate::sweep::engine) does the work. These modules have its flags and its `output`.

mod cluster;
mod code_coverage;
pub(crate) mod merge;
mod output;
pub(crate) mod resume;
mod trends;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use clap::Args;
use clap::builder::NonEmptyStringValueParser;

use crate::base::command_line::DST;
use crate::base::exit::{BadInput, Exit};
use crate::base::lines::Lines;
use crate::base::seeds::SeedSet;
use crate::catalog::registry::Registry;
use crate::commands::console::Console;
use crate::commands::flags::{self, Parallel, Planted, duration};
use crate::commands::reports::Reports;
use crate::exec::pool::shard::Shard;
use crate::exec::worker::Workers;
use crate::sweep::definition::{DEFAULT_TIME, Request, StopAfter};
use crate::sweep::engine::{Options, Place, Sweep};
use cluster::ClusterFlags;
pub use code_coverage::CoverageFlag;
pub use output::BundleFlags;
use output::Output;

/// `dst sweep`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct SweepArgs {
    /// Scenario files, or directories to search for them; skips subdirectories named `large` or containing
    /// `.dst-ignore` [default: scenarios]
    #[arg(value_name = "SCENARIO|DIR")]
    pub scenarios: Vec<PathBuf>,
    /// The seeds to run for each scenario: A to B-1, 0 to N-1, or a list such as 3,17,40..50
    #[arg(long, value_name = "A..B|N|LIST")]
    pub seeds: Option<SeedSet>,
    /// Stop starting new runs after this much real time [default: 60s, unless --seeds is given; a sweep of an
    /// application's test suite ends after the first tier of fault points]
    #[arg(long = "for", value_name = "DURATION", value_parser = duration)]
    pub lasts: Option<Duration>,
    /// Label the sweep, for example with the date; the label determines the first seed
    #[arg(long, value_name = "LABEL", value_parser = NonEmptyStringValueParser::new())]
    pub label: Option<String>,
    /// Stop at the first run that fails, reaches a limit, or is nondeterministic. Runs that merely tested nothing do
    /// not count
    #[arg(long)]
    pub fail_fast: bool,
    /// Repeat every run in a second process, to detect nondeterminism [default: about one run in fifty]
    #[arg(long)]
    pub verify: bool,
    #[command(flatten)]
    coverage: CoverageFlag,
    /// Enforce every minimum in `[expect.sweep]`, even with few runs, and require native corpus entries to match their
    /// digests
    #[arg(long, conflicts_with = "shard")]
    pub strict: bool,
    #[command(flatten)]
    pub planted: Planted,
    /// Also search for this planted bug, in separate runs, and fail unless it is found
    #[arg(long = "canary", value_name = "NAME", conflicts_with = "planted")]
    pub canaries: Vec<String>,
    /// Update the recorded digests of corpus entries that have drifted
    #[arg(long, conflicts_with_all = ["results", "shard"])]
    pub refresh: bool,
    /// Run only the I-th of N shards; `cargo dst merge` combines the results
    #[arg(long, value_name = "slice:I/N")]
    pub shard: Option<Shard>,
    /// Save the results in DIR; repeat the command to resume an interrupted sweep
    #[arg(long, value_name = "DIR")]
    pub results: Option<PathBuf>,
    #[command(flatten)]
    pub parallel: Parallel,
    #[command(flatten)]
    pub reports: Reports,
    #[command(flatten)]
    pub bundles: BundleFlags,
    #[command(flatten)]
    cluster: ClusterFlags,
}

const EXAMPLES: &str = "\
A sweep runs each scenario with many seeds, and reports each distinct bug with a command that replays it. Without \
arguments, it runs all scenarios in ./scenarios for one minute. To create a scenario, use `cargo dst new scenario`.

Examples:
  # run each scenario in a directory with seeds 0 to 999
  cargo dst sweep scenarios/etcd --seeds 1000

  # run the regression corpus
  cargo dst sweep seeds

  # in CI, run each seed twice, and write a JUnit report and a bundle for each bug
  cargo dst sweep --seeds 200 --verify --junit report.xml --bundles bugs

  # run new seeds every night, and verify that the sweep finds a planted bug (here, in the example kv)
  cargo dst sweep --label 2026-12-26 --for 1h --canary rsm.executes-again --results results

  # run 200 shards of one hour each on Slurm
  cargo dst sweep --for 1h --on slurm --tasks 200 --results results -- --partition=batch

For verdicts, reports, limits and shards, see \"Sweeping in CI\" and \"Sweeping on Slurm or Kubernetes\" in the \
Seedbed book.";

impl SweepArgs {
    /// The flags that choose the runs.
    fn request(&self) -> Result<Request> {
        let sorted = |names: &[String]| names.iter().cloned().collect::<BTreeSet<_>>().into_iter().collect();
        let seeds = flags::seeds_of_label(self.seeds.clone(), self.label.as_deref())?;
        Ok(Request {
            budget: self.lasts.or(seeds.is_none().then_some(DEFAULT_TIME)),
            is_budget_chosen: self.lasts.is_some(),
            seeds,
            label: self.label.clone(),
            shards: self.shard.map(|shard| shard.of).or(self.cluster.tasks).unwrap_or(1),
            planted: sorted(&self.planted.names),
            canaries: sorted(&self.canaries),
            verify: self.verify,
            measures_code: self.coverage.is_given(),
            is_of_tests: false,
            stop_after: if self.fail_fast { StopAfter::FirstFailure } else { StopAfter::Never },
            limits: self.parallel.limits.get(),
        })
    }

    fn options(&self) -> Result<Options> {
        let place = match self.cluster.job(self.results.as_deref(), self.parallel.jobs)? {
            Some(job) => Place::Cluster(job),
            None => Place::Host { shard: self.shard, results: self.results.clone(), refresh: self.refresh },
        };
        let minimums = flags::minimums(self.strict);
        Ok(Options { scenarios: self.scenarios.clone(), request: self.request()?, minimums, place })
    }
}

/// Runs the sweep, or with `--print` prints its job file.
///
/// # Errors
///
/// If there is nothing to run, a scenario is wrong, or the output cannot be written.
pub fn run(args: &SweepArgs, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    if args.cluster.print {
        if args.coverage.lcov().is_some() {
            let help = format!("use --coverage without a file here, and give the file to `{DST} merge`");
            return Err(BadInput::error("--print runs nothing, so it cannot write the file of --coverage", help));
        }
        let batch = args.parallel.batch(workers, console);
        let job = Sweep::new(args.options()?, registry, &batch)?.job_file(&batch)?;
        console.data(&job.text)?;
        console.say(Lines::from("submit this file: ") + Lines::command(format!("{} FILE", job.submit_command)) + "\n");
        console.say(Lines::from("when the job has finished: ") + job.merge_command + "\n");
        return Ok(Exit::Passed);
    }
    args.reports.of(registry, console, args.coverage.lcov(), |files| {
        let batch = args.parallel.batch(workers, console);
        let sweep = Sweep::new(args.options()?, registry, &batch)?;
        let output = Output { console, json: args.reports.json, files, bundles: args.bundles.create()? };
        sweep.run(&batch.interruptible()?, &output)
    })
}
