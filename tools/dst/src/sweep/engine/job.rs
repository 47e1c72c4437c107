//! Submits the shards that have not ended to a cluster, and adds up their results.
//!
//! The shards run copies of this host's programs. See [`ShardInputs`].

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;

use super::follow::follow;
use super::listener::Listener;
use super::programs::Programs;
use crate::base::command_line::CommandLine;
use crate::base::exit::BadInput;
use crate::base::lines::Lines;
use crate::base::text;
use crate::catalog::shard_inputs::ShardInputs;
use crate::exec::pool::shard::Shard;
use crate::sweep::cluster::kubernetes::Kubernetes;
use crate::sweep::cluster::slurm::Slurm;
use crate::sweep::cluster::{Engine, Job};
use crate::sweep::definition::Definition;
use crate::sweep::results::SweepDirectory;
use crate::sweep::results::shards::State;
use crate::sweep::summary::Summary;

/// How a sweep becomes a job of a cluster.
pub(crate) struct JobOptions {
    /// The scheduler that runs the job.
    pub engine: EngineOptions,
    /// The results directory, which the nodes and this host share.
    pub results: PathBuf,
    /// The CPUs of each task.
    pub cpus: u16,
    /// How long the job may be unable to start, or the scheduler may fail to answer.
    pub scheduler_timeout: Duration,
    /// The user's arguments for the scheduler's client.
    pub client_arguments: Vec<String>,
}

/// A scheduler, with the options that only it has.
pub(crate) enum EngineOptions {
    /// A job array of Slurm, whose tasks run a copy of this program.
    Slurm,
    /// An Indexed Job of Kubernetes.
    Kubernetes {
        /// The container image with this build and the scenarios.
        image: String,
        /// Where the pods find the results directory; `None` for the same path as on this host.
        volume: Option<String>,
    },
}

/// A job that the user submits.
pub(crate) struct JobFile {
    /// The text of the file.
    pub text: String,
    /// The command that submits the file, without the file's name.
    pub submit_command: String,
    /// The command that prints the summary when the job has ended.
    pub merge_command: CommandLine,
}

/// Who hands a job to its scheduler.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Submitter {
    ThisProcess,
    User,
}

/// Rejects a job in which a shard would have no run.
///
/// # Errors
///
/// If there are more shards than runs.
pub(super) fn check_size(definition: &Definition) -> Result<()> {
    let shards = definition.request.shards;
    let runs = definition.plan(Shard::WHOLE).total();
    if shards > runs {
        let title = format!("expected at most one shard for each run, found {shards} shards for {runs}");
        return Err(BadInput::error(title, "lower --tasks, or raise --seeds"));
    }
    Ok(())
}

impl JobOptions {
    /// Prepares the directory, and returns the job file for the shards that have not ended.
    ///
    /// # Errors
    ///
    /// If the directory cannot be prepared, or no shard is left.
    pub(super) fn prepare_file(&self, programs: &Programs<'_>) -> Result<JobFile> {
        let directory = programs.directory;
        ShardInputs::open(&directory.path)?.check_originals()?;
        let shards = prepare_unfinished_shards(directory)?;
        let merge_command = CommandLine::new("merge", &directory.path);
        if shards.is_empty() {
            let help = Lines::from("for the summary: ") + merge_command;
            return Err(BadInput::error("there is nothing to submit: all shards have finished", help));
        }
        programs.ship()?;
        let engine = self.engine(directory, &shards, Submitter::User)?;
        Ok(JobFile { text: engine.job_file(), submit_command: engine.submit_command(), merge_command })
    }

    /// Lets the cluster run the shards that have not ended. Returns the sum of all shards, which has not been evaluated
    /// yet.
    ///
    /// # Errors
    ///
    /// If the programs cannot be copied, or the job is refused, or fails before any shard has begun.
    pub(super) fn run(&self, programs: &Programs<'_>, listener: &dyn Listener) -> Result<Summary> {
        let Programs { directory, batch, .. } = *programs;
        loop {
            ShardInputs::open(&directory.path)?.check_originals()?;
            let mut summary = self.run_once(programs, listener)?;
            if batch.stop.is_interrupted() {
                return Ok(summary);
            }

            // A shard stops if it needs a file that was not copied, and leaves a note. The next round copies that file,
            // and submits the shard again. Each round adds a file, and there are finitely many, so the loop ends.
            let inputs = ShardInputs::open(&directory.path)?;
            let missed = directory.missed().into_iter().find(|missed| !inputs.has_copy(&missed.file));
            if let Some(missed) = missed
                && !summary.unfinished_shards.is_empty()
            {
                batch.observer.say(&format!("a shard also needs `{}`\n", missed.file.display()));
            } else {
                programs.confirm(&mut summary);
                return Ok(summary);
            }
        }
    }

    /// Submits one job, and waits for it.
    fn run_once(&self, programs: &Programs<'_>, listener: &dyn Listener) -> Result<Summary> {
        let Programs { directory, batch, .. } = *programs;
        let shards = prepare_unfinished_shards(directory)?;
        if shards.is_empty() {
            batch.observer.say(&format!("results in {}: all shards have already finished\n", directory.quoted()));
            return directory.merge();
        }

        let shipped = programs.ship();
        // `ship` makes trial runs. Ctrl-C makes them fail, so check for it before reporting their error.
        if batch.stop.is_interrupted() {
            return Ok(Summary { interrupted: true, ..directory.merge()? });
        }
        shipped?;

        let mut engine = self.engine(directory, &shards, Submitter::ThisProcess)?;
        let name = engine.submit()?;
        let submitted = format!("{} of {}", shards.len(), text::count(directory.definition.request.shards, "shard"));
        batch.observer.say(&format!("submitted {submitted} as {name}; results in {}\n", directory.quoted()));
        let problem = follow(&mut *engine, directory, &shards, self.scheduler_timeout, batch, listener);

        let mut summary = directory.merge()?;
        if summary.unfinished_shards.is_empty() {
            return Ok(summary);
        }
        summary.interrupted = batch.stop.is_interrupted();
        let problem = problem.map(|problem| format!("{name}: {}", problem.trim_end().replace('\n', "\n    ")));
        if let Some(problem) = &problem
            && directory.begun().is_empty()
        {
            return Err(BadInput::error(problem, "no shard has started; fix the cause, and run the command again"));
        }
        summary.unfinished.extend(problem.map(Lines::from));
        summary.unfinished.push("running the same command again submits only the unfinished shards".into());
        Ok(summary)
    }

    fn engine<'a>(
        &'a self,
        directory: &'a SweepDirectory,
        shards: &'a [u64],
        submitter: Submitter,
    ) -> Result<Box<dyn Engine + 'a>> {
        let job = Job { directory, shards, cpus: self.cpus, options: &self.client_arguments };
        Ok(match &self.engine {
            EngineOptions::Slurm => Box::new(Slurm::new(job, submitter == Submitter::User)?),
            EngineOptions::Kubernetes { image, volume } => Box::new(Kubernetes::new(job, image, volume.as_deref())?),
        })
    }
}

/// Returns the shards that have not ended, and deletes any damaged result file. While the job runs, only the beginning
/// of such a file is read, which may be intact and could be mistaken for a result.
fn prepare_unfinished_shards(directory: &SweepDirectory) -> Result<Vec<u64>> {
    let mut shards = Vec::new();
    for index in 1..=directory.definition.request.shards {
        match directory.load(index)? {
            State::Ended(_) => continue,
            State::Damaged(_) => directory.discard(index)?,
            State::Missing | State::Partial(_) => {}
        }
        shards.push(index);
    }
    Ok(shards)
}
