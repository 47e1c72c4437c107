//! The runners of one pool thread: a single runner, or two whose results are compared.

use super::schedule::Job;
use super::verify::Pair;
use super::{Done, Pipeline};
use crate::base::stop::Stop;
use crate::exec::worker::remote::Remote;
use crate::exec::worker::runners::Runners;
use crate::exec::worker::{RunResult, Runner};

/// Makes the runs of one thread.
pub(crate) enum Lane<'a> {
    /// A worker that receives its next request before it finishes the current run.
    Pipelined(Box<Remote<'a>>, Vec<Job>),
    /// One run at a time.
    Sequential(Box<dyn Runner + 'a>, Option<Job>),
    /// Each run twice, several at a time.
    Compared(Pair<'a>),
}

impl<'a> Lane<'a> {
    /// A worker process, or this process if there are no workers.
    pub(crate) fn new(runners: &'a Runners<'a>, stop: &'a Stop) -> Lane<'a> {
        match runners.remote(stop) {
            Some(remote) => Lane::Pipelined(Box::new(remote), Vec::new()),
            None => Lane::Sequential(runners.runner(stop), None),
        }
    }
}

impl Pipeline<RunResult> for Lane<'_> {
    fn is_idle(&self) -> bool {
        match self {
            Lane::Pipelined(_, jobs) => jobs.is_empty(),
            Lane::Sequential(_, job) => job.is_none(),
            Lane::Compared(pair) => pair.is_idle(),
        }
    }

    fn has_capacity(&self) -> bool {
        match self {
            Lane::Pipelined(remote, _) => remote.has_capacity(),
            Lane::Sequential(_, job) => job.is_none(),
            Lane::Compared(pair) => pair.has_capacity(),
        }
    }

    fn begin(&mut self, job: Job) {
        match self {
            Lane::Pipelined(remote, jobs) => {
                remote.begin(job.run);
                jobs.push(job);
            }
            Lane::Sequential(_, next) => *next = Some(job),
            Lane::Compared(pair) => pair.begin(job),
        }
    }

    fn finish(&mut self) -> Option<Done<RunResult>> {
        let (job, (result, took)) = match self {
            Lane::Pipelined(remote, jobs) => {
                let done = remote.finish()?;
                (jobs.remove(0), done)
            }
            Lane::Sequential(runner, next) => {
                let job = next.take()?;
                (job, runner.run(job.run)?)
            }
            Lane::Compared(pair) => return pair.finish(),
        };
        Some(Done { job, result, took })
    }
}
