//! A *lane* is the runner of one pool thread, together with the jobs that the thread has in flight.

use super::schedule::Job;
use super::{Done, Pipeline};
use crate::base::stop::Stop;
use crate::exec::worker::runners::Runners;
use crate::exec::worker::{RunResult, Runner, Side};

/// Makes the runs of one thread.
pub(crate) struct Lane<'a> {
    runner: Box<dyn Runner + 'a>,
    /// The jobs in flight, oldest first.
    jobs: Vec<Job>,
}

impl<'a> Lane<'a> {
    /// A worker process, or this process if there are no workers.
    pub(crate) fn new(runners: &'a Runners<'a>, stop: &'a Stop) -> Lane<'a> {
        Lane::on(Side::First, runners, stop)
    }

    /// Like [`Lane::new`], for one side of a comparison.
    pub(crate) fn on(side: Side, runners: &'a Runners<'a>, stop: &'a Stop) -> Lane<'a> {
        Lane { runner: runners.runner_on(side, stop), jobs: Vec::new() }
    }

    /// The runner itself, for other requests than jobs. While a job is in flight there is none, since the reply to that
    /// job would be taken for the reply to the next request.
    pub(super) fn idle_runner(&mut self) -> Option<&mut dyn Runner> {
        if self.is_idle() { Some(&mut *self.runner) } else { None }
    }
}

impl Pipeline<RunResult> for Lane<'_> {
    fn is_idle(&self) -> bool {
        self.jobs.is_empty()
    }

    fn has_capacity(&self) -> bool {
        self.is_idle() || self.runner.can_queue()
    }

    fn begin(&mut self, job: Job) {
        self.runner.begin(job.run);
        self.jobs.push(job);
    }

    fn finish(&mut self) -> Option<Done<RunResult>> {
        let (result, took) = self.runner.finish(self.jobs.first()?.run)?;
        Some(Done { job: self.jobs.remove(0), result, took })
    }
}
