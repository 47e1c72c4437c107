//! A *lane* is the runner of one pool thread, together with the jobs that the thread has in flight.

use super::schedule::Job;
use super::{Done, Pipeline};
use crate::base::stop::Stop;
use crate::exec::worker::remote::Remote;
use crate::exec::worker::runners::Runners;
use crate::exec::worker::{RunResult, Runner, Side};

/// Makes the runs of one thread.
pub(crate) enum Lane<'a> {
    /// A worker that receives its next request before it finishes the current run.
    Pipelined(Box<Remote<'a>>, Vec<Job>),
    /// One run at a time.
    Sequential(Box<dyn Runner + 'a>, Option<Job>),
}

impl<'a> Lane<'a> {
    /// A worker process, or this process if there are no workers.
    pub(crate) fn new(runners: &'a Runners<'a>, stop: &'a Stop) -> Lane<'a> {
        Lane::on(Side::First, runners, stop)
    }

    /// Like [`Lane::new`], for one side of a comparison.
    pub(crate) fn on(side: Side, runners: &'a Runners<'a>, stop: &'a Stop) -> Lane<'a> {
        match runners.remote_on(side, stop) {
            Some(remote) => Lane::Pipelined(Box::new(remote), Vec::new()),
            None => Lane::Sequential(runners.runner_on(side, stop), None),
        }
    }

    /// The runner itself, for other requests than jobs. The lane must be idle.
    pub(super) fn runner(&mut self) -> &mut dyn Runner {
        assert!(self.is_idle(), "the reply to a job in flight would be taken for that of the next request");
        match self {
            Lane::Pipelined(remote, _) => &mut **remote,
            Lane::Sequential(runner, _) => &mut **runner,
        }
    }
}

impl Pipeline<RunResult> for Lane<'_> {
    fn is_idle(&self) -> bool {
        match self {
            Lane::Pipelined(_, jobs) => jobs.is_empty(),
            Lane::Sequential(_, job) => job.is_none(),
        }
    }

    fn has_capacity(&self) -> bool {
        match self {
            Lane::Pipelined(remote, _) => remote.has_capacity(),
            Lane::Sequential(_, job) => job.is_none(),
        }
    }

    fn begin(&mut self, job: Job) {
        match self {
            Lane::Pipelined(remote, jobs) => {
                remote.begin(job.run);
                jobs.push(job);
            }
            Lane::Sequential(_, next) => *next = Some(job),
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
        };
        Some(Done { job, result, took })
    }
}
