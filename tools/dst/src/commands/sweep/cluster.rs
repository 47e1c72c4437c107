//! The flags of `dst sweep --on`.

use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use clap::builder::NonEmptyStringValueParser;
use clap::{Args, ValueEnum};

use crate::base::exit::BadInput;
use crate::commands::flags::duration;
use crate::exec::pool::shard::MAX_SHARDS;
use crate::sweep::cluster::slurm;
use crate::sweep::engine::job::{EngineOptions, JobOptions};

/// Kubernetes takes about six minutes to replace a pod of a lost node.
const DEFAULT_SCHEDULER_TIMEOUT: Duration = Duration::from_secs(600);

/// The flags that only the end of a sweep uses.
const OF_THE_END: [&str; 7] = ["json", "verbose", "junit", "markdown", "bundles", "strict", "scheduler_timeout"];

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum On {
    Slurm,
    Kubernetes,
}

/// The flags for a cluster.
#[derive(Debug, Args)]
#[command(next_help_heading = "Cluster options")]
pub(super) struct ClusterFlags {
    /// Submit the sweep to a cluster scheduler, and wait for it. --jobs then sets the CPUs per shard (1 by default)
    #[arg(long, value_name = "SCHEDULER", requires_all = ["tasks", "results"], conflicts_with = "shard")]
    on: Option<On>,
    /// The number of tasks in the job; each task runs one shard
    #[arg(long, value_name = "N", requires = "on", value_parser = clap::value_parser!(u64).range(1..=MAX_SHARDS))]
    pub tasks: Option<u64>,
    /// For Kubernetes: the container image, which must contain the scenarios and have this build as its entry point
    #[arg(long, value_name = "NAME", requires = "on", required_if_eq("on", "kubernetes"))]
    image: Option<String>,
    /// For Kubernetes: where the pods find the --results directory, either in a persistent volume claim or at a path on
    /// the cluster's machines [default: the same path as --results]
    #[arg(long, value_name = "CLAIM[/DIR]|/PATH", requires = "image", value_parser = NonEmptyStringValueParser::new())]
    volume: Option<String>,
    /// Give up if the job cannot start or the scheduler does not respond for this long [default: 10m]
    #[arg(long, value_name = "DURATION", requires = "on", value_parser = duration)]
    scheduler_timeout: Option<Duration>,
    /// Prepare the --results directory, and print the job file instead of submitting it
    #[arg(long, requires = "on", conflicts_with_all = OF_THE_END)]
    pub print: bool,
    /// Options to pass to sbatch or kubectl, such as --partition or --namespace
    #[arg(last = true, value_name = "OPTION", requires = "on")]
    options: Vec<String>,
}

impl ClusterFlags {
    /// The job that the flags ask for; `None` without `--on`. `cpus` is the value of `--jobs`.
    ///
    /// # Errors
    ///
    /// If an option is for another scheduler, or cannot be passed to this one.
    pub(super) fn job(&self, results: Option<&Path>, cpus: Option<u16>) -> Result<Option<JobOptions>> {
        let Some(on) = self.on else { return Ok(None) };
        let engine = match on {
            On::Slurm if self.image.is_some() => {
                let help = "remove it; Slurm runs a copy of this program";
                return Err(BadInput::error("--image applies only to Kubernetes", help));
            }
            On::Slurm => {
                slurm::check_options(&self.options)?;
                EngineOptions::Slurm
            }
            On::Kubernetes => EngineOptions::Kubernetes {
                image: self.image.clone().expect("--on kubernetes requires --image"),
                volume: self.volume.clone(),
            },
        };
        Ok(Some(JobOptions {
            engine,
            results: results.expect("--on requires --results").to_owned(),
            cpus: cpus.unwrap_or(1),
            scheduler_timeout: self.scheduler_timeout.unwrap_or(DEFAULT_SCHEDULER_TIMEOUT),
            client_arguments: self.options.clone(),
        }))
    }
}
