//! The flags of `dst sweep --on`.

use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use clap::builder::NonEmptyStringValueParser;
use clap::{Args, ValueEnum};

use crate::base::exit::BadInput;
use crate::commands::flags::duration;
use crate::exec::pool::shard::MAX_SHARDS;
use crate::sweep::engine::job::{EngineOptions, JobOptions};

/// Kubernetes takes about six minutes to replace a pod of a lost node.
const DEFAULT_PATIENCE: Duration = Duration::from_secs(600);

/// The flags that only the end of a sweep uses.
const OF_THE_END: [&str; 7] = ["json", "verbose", "junit", "markdown", "bundles", "strict", "patience"];

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum On {
    Slurm,
    Kubernetes,
}

/// The flags for a cluster.
#[derive(Debug, Args)]
#[command(next_help_heading = "On a cluster")]
pub(super) struct ClusterFlags {
    /// Submit the sweep as a job, and wait for it; --jobs is then the CPUs of each shard, by default 1
    #[arg(long, value_name = "ENGINE", requires_all = ["tasks", "results"], conflicts_with = "shard")]
    on: Option<On>,
    /// The number of tasks of the job; each runs one shard
    #[arg(long, value_name = "N", requires = "on", value_parser = clap::value_parser!(u64).range(1..=MAX_SHARDS))]
    pub tasks: Option<u64>,
    /// Kubernetes: the image with this build as its entry point, and with the scenarios
    #[arg(long, value_name = "NAME", requires = "on", required_if_eq("on", "kubernetes"))]
    image: Option<String>,
    /// Kubernetes: where the pods find --results: in a claim, or at a path of the nodes [default: the same path]
    #[arg(long, value_name = "CLAIM[/DIR]|/PATH", requires = "image", value_parser = NonEmptyStringValueParser::new())]
    volume: Option<String>,
    /// Give up if the job cannot start, or the engine does not answer, for so long [default: 10m]
    #[arg(long, value_name = "DURATION", requires = "on", value_parser = duration)]
    patience: Option<Duration>,
    /// Prepare --results, and print the job file instead of submitting it
    #[arg(long, requires = "on", conflicts_with_all = OF_THE_END)]
    pub print: bool,
    /// Options for sbatch or kubectl, such as --partition or --namespace
    #[arg(last = true, value_name = "OPTION", requires = "on")]
    options: Vec<String>,
}

impl ClusterFlags {
    /// The job that the flags ask for; `None` without `--on`. `cpus` is the value of `--jobs`.
    ///
    /// # Errors
    ///
    /// If a flag is for another engine.
    pub(super) fn job(&self, results: Option<&Path>, cpus: Option<u16>) -> Result<Option<JobOptions>> {
        let Some(on) = self.on else { return Ok(None) };
        let engine = match on {
            On::Slurm if self.image.is_some() => {
                let help = "leave it out: Slurm runs a copy of this program";
                return Err(BadInput::error("--image is for Kubernetes", help));
            }
            On::Slurm => EngineOptions::Slurm,
            On::Kubernetes => EngineOptions::Kubernetes {
                image: self.image.clone().expect("--on kubernetes requires --image"),
                volume: self.volume.clone(),
            },
        };
        Ok(Some(JobOptions {
            engine,
            results: results.expect("--on requires --results").to_owned(),
            cpus: cpus.unwrap_or(1),
            patience: self.patience.unwrap_or(DEFAULT_PATIENCE),
            client_arguments: self.options.clone(),
        }))
    }
}
