//! Runs the shards of a sweep as a job of a cluster scheduler. The modules `slurm` and `kubernetes` support one
//! scheduler each, `slurm_states` interprets Slurm's answers, and `client` calls the command-line clients.
//!
//! Each task of the job runs `dst resume --index`, whose exit code only says whether to retry. A scheduler is asked
//! whether the job goes on, and why a task failed. It is never asked for the verdict, which comes from the results.

pub(crate) mod client;
pub(crate) mod kubernetes;
pub(crate) mod slurm;
mod slurm_states;

use std::time::Duration;

use anyhow::Result;

use crate::base::stop::Stop;
use crate::base::text;
use crate::sweep::results::SweepDirectory;

/// How often a task is repeated if its shard has not ended.
const RETRIES: u32 = 5;

/// The time that a task may take beyond its budget: to start, to end its last runs, and to repeat those that failed.
const MARGIN: Duration = Duration::from_secs(600);

/// The most lines of a task's log that are shown.
const SHOWN_LINES: usize = 5;

/// What a scheduler is to run.
pub(crate) struct Job<'a> {
    pub directory: &'a SweepDirectory,
    /// The shard of each task, ascending.
    pub shards: &'a [u64],
    /// The CPUs of each task.
    pub cpus: u16,
    /// The user's options for the scheduler's client.
    pub options: &'a [String],
}

/// The state of a job.
pub(crate) enum Status {
    /// This number of tasks is running.
    Running(usize),
    /// No task is running, and the job waits for its turn, for this reason.
    Queued(String),
    /// No task is running, for a reason that may last forever.
    Blocked(String),
    /// No task will run again.
    Over,
}

/// A job on a scheduler.
pub(crate) trait Engine {
    /// The file that describes the job to the scheduler.
    fn job_file(&self) -> String;
    /// The command that submits that file, without the file's name.
    fn submit_command(&self) -> String;
    /// Submits the job, and returns its name for the user.
    fn submit(&mut self) -> Result<String>;
    /// Asks the scheduler about the job. An error may be temporary.
    fn status(&mut self, stop: &Stop) -> Result<Status>;
    /// Tells the scheduler to end all tasks.
    fn cancel(&self) -> Result<()>;
    /// Describes why a task has failed, in one or more lines. Returns `None` if no failure is known.
    fn failure(&self, task: usize) -> Option<String>;
}

impl Job<'_> {
    /// The arguments of `dst` for a task. The caller appends the number of the task, which is the value of `--index`.
    fn arguments(&self, directory: String) -> Vec<String> {
        let flags = ["--jobs".to_owned(), self.cpus.to_string(), "--index".to_owned()];
        ["resume".to_owned(), directory, text::ranges(self.shards)].into_iter().chain(flags).collect()
    }

    /// The time limit of a task in minutes, if the sweep has a budget.
    fn minutes(&self) -> Option<u64> {
        let request = &self.directory.definition.request;
        let budget = request.budget?;
        // Canaries take at most a tenth of the budget.
        let spans = [budget, budget / 10, request.limits.run_time().saturating_mul(2), MARGIN];
        let seconds: f64 = spans.iter().map(Duration::as_secs_f64).sum();
        Some(seconds.div_euclid(60.0) as u64)
    }
}

/// The last error of `dst` in a task's log.
fn error_in(log: &str) -> Option<String> {
    let lines: Vec<&str> = log.lines().collect();
    let first = lines.iter().rposition(|line| line.starts_with("error: ") || line.starts_with("harness error: "))?;
    Some(excerpt(&lines[first..lines.len().min(first + SHOWN_LINES)]))
}

/// The end of a task's log.
fn tail_of(log: &str) -> String {
    let lines: Vec<&str> = log.lines().filter(|line| !line.trim().is_empty()).collect();
    excerpt(&lines[lines.len().saturating_sub(SHOWN_LINES)..])
}

fn excerpt(lines: &[&str]) -> String {
    text::clipped(text::EXCERPT_BYTES, &lines.join("\n"))
}
