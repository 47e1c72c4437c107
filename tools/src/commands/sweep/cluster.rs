//! `dst sweep --on`: submits the shards that have not ended to a cluster, and adds up their results.

use std::time::Duration;

use anyhow::Result;
use clap::builder::NonEmptyStringValueParser;
use clap::{Args, ValueEnum};

use super::follow::follow;
use crate::base::exit::{BadInput, Exit};
use crate::base::stop::Stop;
use crate::base::text;
use crate::commands::console::Console;
use crate::commands::flags::duration;
use crate::runner::cluster::kubernetes::Kubernetes;
use crate::runner::cluster::slurm::Slurm;
use crate::runner::cluster::{Engine, Job};
use crate::runner::pool::shard::{MAX_SHARDS, Shard};
use crate::runner::results::SweepFolder;
use crate::runner::results::shards::State;
use crate::runner::sweep::definition::Definition;
use crate::runner::sweep::summary::Summary;

/// Kubernetes takes about six minutes to replace a pod of a lost node.
const DEFAULT_PATIENCE: Duration = Duration::from_secs(600);

/// The flags that only the end of a sweep uses.
const OF_THE_END: [&str; 7] = ["json", "verbose", "junit", "markdown", "bundles", "strict", "patience"];

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum On {
    Slurm,
    Kubernetes,
}

/// The flags for a cluster.
#[derive(Debug, Args)]
#[command(next_help_heading = "On a cluster")]
pub(super) struct ClusterFlags {
    /// Submit the sweep as a job, and wait for it; --jobs is then the CPUs of each shard, by default 1
    #[arg(long, value_name = "ENGINE", requires_all = ["tasks", "results"], conflicts_with = "shard")]
    pub on: Option<On>,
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
    /// Validates the flags, before anything is written.
    ///
    /// # Errors
    ///
    /// If a flag is for another engine, or a shard would have no run.
    pub(super) fn check(&self, definition: &Definition) -> Result<()> {
        if self.on == Some(On::Slurm) && self.image.is_some() {
            return Err(BadInput::error(
                "--image is for Kubernetes",
                "leave it out: Slurm runs a copy of this program",
            ));
        }
        let runs = definition.plan(Shard::WHOLE).total();
        match self.tasks.filter(|shards| *shards > runs) {
            Some(shards) => {
                let title = format!("expected at most one shard for each run, found {shards} shards for {runs}");
                Err(BadInput::error(title, "lower --tasks, or raise --seeds"))
            }
            None => Ok(()),
        }
    }

    /// Prints the job file.
    ///
    /// # Errors
    ///
    /// If the folder cannot be prepared, or no shard is left.
    pub(super) fn print(&self, folder: &SweepFolder, cpus: Option<u16>, console: &Console) -> Result<Exit> {
        let (shards, merge) = (unfinished(folder)?, format!("cargo dst merge {}", folder.quoted()));
        if shards.is_empty() {
            return Err(BadInput::error("there is no job: all shards have ended", format!("for the summary: {merge}")));
        }
        let engine = self.engine(folder, &shards, cpus)?;
        console.print_verbatim(&engine.job_file())?;
        console.say(&format!("submit this file: {} FILE\nwhen the job has ended: {merge}\n", engine.submit_command()));
        Ok(Exit::Passed)
    }

    /// Lets the cluster run the shards that have not ended. Returns the sum of all shards, which is yet to be judged.
    ///
    /// # Errors
    ///
    /// If the job is refused, or fails before any shard has begun.
    pub(super) fn run(
        &self,
        folder: &SweepFolder,
        cpus: Option<u16>,
        stop: &Stop,
        console: &Console,
    ) -> Result<Summary> {
        let (shards, of) = (unfinished(folder)?, folder.definition.request.shards);
        if shards.is_empty() {
            console.say(&format!("results in {}: all shards have ended before\n", folder.quoted()));
            return folder.merge();
        }
        let mut engine = self.engine(folder, &shards, cpus)?;
        let name = engine.submit()?;
        let submitted = format!("{} of {}", shards.len(), text::count(of, "shard"));
        console.say(&format!("submitted {submitted} as {name}; results in {}\n", folder.quoted()));
        let problem = follow(&mut *engine, folder, &shards, self.patience.unwrap_or(DEFAULT_PATIENCE), stop, console);
        let mut summary = folder.merge()?;
        if summary.unfinished_shards.is_empty() {
            return Ok(summary);
        }
        summary.interrupted = stop.is_interrupted();
        let problem = problem.map(|problem| format!("{name}: {}", problem.trim_end().replace('\n', "\n    ")));
        if let Some(problem) = problem.as_ref().filter(|_| folder.begun().is_empty()) {
            return Err(BadInput::error(problem, "no shard has begun; remove the cause, and repeat the command"));
        }
        summary.unfinished.extend(problem);
        summary.unfinished.push("the same command submits only the shards that have not ended".to_owned());
        Ok(summary)
    }

    fn engine<'a>(
        &'a self,
        folder: &'a SweepFolder,
        shards: &'a [u64],
        cpus: Option<u16>,
    ) -> Result<Box<dyn Engine + 'a>> {
        let job = Job { folder, shards, cpus: cpus.unwrap_or(1), options: &self.options };
        // Kubernetes requires an image, and Slurm refuses one.
        Ok(match &self.image {
            Some(image) => Box::new(Kubernetes::new(job, image, self.volume.as_deref())?),
            None => Box::new(Slurm::new(job, self.print)?),
        })
    }
}

/// The shards that have not ended. A damaged file is removed, because its start may still look like a result.
fn unfinished(folder: &SweepFolder) -> Result<Vec<u64>> {
    let mut shards = Vec::new();
    for index in 1..=folder.definition.request.shards {
        match folder.load(index)? {
            State::Ended(_) => continue,
            State::Damaged(_) => folder.discard(index)?,
            State::Missing | State::Partial(_) => {}
        }
        shards.push(index);
    }
    Ok(shards)
}
