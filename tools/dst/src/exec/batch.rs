//! Makes a given list of runs in parallel, and delivers their reports in order. Searches such as shrinking use it to
//! try several variants of a scenario at once.

use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::{Arc, PoisonError};
use std::thread;

use anyhow::Result;
use seedbed::Report;

use crate::base::observer::Observer;
use crate::base::stop::Stop;
use crate::exec::pool::lane::Lane;
use crate::exec::pool::plan::Plan;
use crate::exec::pool::sample::{Sample, SamplingLane};
use crate::exec::pool::schedule::{Job, Schedule};
use crate::exec::pool::verify::SecondSide;
use crate::exec::pool::{self, Done, Pipeline};
use crate::exec::worker::capture::{Capture, Item};
use crate::exec::worker::limits::Limits;
use crate::exec::worker::process::IdleWorkers;
use crate::exec::worker::runners::Runners;
use crate::exec::worker::task::Task;
use crate::exec::worker::{Run, RunResult, Runner, Side, Workers, death};

/// Where and how runs are made.
pub struct Batch {
    /// Threads or processes.
    pub workers: Workers,
    /// The limits of a run.
    pub limits: Limits,
    /// How many runs are made at a time.
    pub jobs: usize,
    /// Ends the work early.
    pub stop: Stop,
    /// Receives the output of the runs, and the progress of searches.
    pub observer: Arc<dyn Observer>,
    /// The workers that wait for the next list of runs.
    pub idle: IdleWorkers,
    /// Whether native runs are [isolated](crate::exec::worker::Isolation), as those of replays are.
    pub isolates: bool,
    /// Another build of `dst` that makes the runs, in place of this one.
    pub executable: Option<PathBuf>,
}

impl Batch {
    /// A batch with one job per core, which signals do not interrupt.
    pub fn new(workers: Workers, limits: Limits, observer: Arc<dyn Observer>) -> Batch {
        let jobs = thread::available_parallelism().map_or(1, Into::into);
        Batch {
            workers,
            limits,
            jobs,
            stop: Stop::default(),
            observer,
            idle: IdleWorkers::default(),
            isolates: true,
            executable: None,
        }
    }

    /// Lets Ctrl-C end the work early. With [`Workers::Threads`] no signal handler is installed, because the process
    /// then belongs to the caller of [`crate::run_from`].
    ///
    /// # Errors
    ///
    /// If the signals cannot be caught.
    pub fn interruptible(self) -> Result<Batch> {
        match self.workers {
            Workers::Processes => Ok(Batch { stop: Stop::on_signals()?, ..self }),
            Workers::Threads => Ok(self),
        }
    }

    /// A batch with the same settings and workers, for work that follows this one even after an interruption. It reacts
    /// only to the next signal.
    pub fn renewed(&self) -> Batch {
        Batch {
            stop: self.stop.renewed(),
            observer: self.observer.clone(),
            idle: self.idle.clone(),
            executable: self.executable.clone(),
            ..*self
        }
    }

    /// A batch with the same settings, whose native runs share their workers. That is faster, but the caller must check
    /// that it does not change the result.
    pub(crate) fn without_isolation(&self) -> Batch {
        Batch { stop: self.stop.for_part(), isolates: false, ..self.renewed() }
    }

    /// A batch with the same settings, whose workers are processes of another build of `dst`.
    pub(crate) fn with_executable(&self, executable: PathBuf) -> Batch {
        let idle = IdleWorkers::default();
        Batch { stop: self.stop.for_part(), idle, executable: Some(executable), ..self.renewed() }
    }

    /// Ends the idle workers. The CPU time of a worker counts as that of the command only once it has ended.
    pub fn end_idle_workers(&self) {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner).clear();
    }

    /// Prepares the runners of these tasks.
    ///
    /// # Errors
    ///
    /// As [`Runners::new`].
    pub fn runners<'a>(&self, tasks: &'a [Task<'a>]) -> Result<Runners<'a>> {
        let mut runners = Runners::new(self.workers, tasks, self.limits, self.observer.clone())?;
        runners.isolate_only(|_| self.isolates);
        if let Some(executable) = &self.executable {
            runners.use_executable(executable);
        }
        Ok(runners)
    }

    /// Passes the index and the report of each run to `take`, in order, until `take` breaks. The report is `None` if
    /// the scenario is invalid with that seed. Later runs that were already begun are discarded, so the result does not
    /// depend on how many are made at a time.
    ///
    /// # Errors
    ///
    /// If a run cannot be made.
    pub fn run(
        &self,
        tasks: &[Task<'_>],
        runs: &[Run],
        mut take: impl FnMut(usize, Option<Box<Report>>) -> ControlFlow<()>,
    ) -> Result<()> {
        self.sweep(tasks, runs, Side::First, &Sample::default(), |Done { job, result, .. }| {
            let report = match result {
                RunResult::BadScenario(_) => None,
                result => Some(result.into_report()?),
            };
            Ok(take(job.index as usize, report))
        })
    }

    /// As [`Batch::run`], for runs that are counted like those of a sweep: the `sample` is repeated in a second
    /// process, and `take` also gets the runs that could not be made.
    ///
    /// # Errors
    ///
    /// If the runners cannot be prepared, or `take` fails.
    pub fn sweep(
        &self,
        tasks: &[Task<'_>],
        runs: &[Run],
        side: Side,
        sample: &Sample,
        take: impl FnMut(Done<RunResult>) -> Result<ControlFlow<()>>,
    ) -> Result<()> {
        let runners = self.runners(tasks)?.reusing(&self.idle);
        let stop = self.stop.renewed();
        let plan = Plan::of(runs.len() as u64);
        let mut consumer = ListConsumer { runs, take, result: Ok(()) };
        let setups = &shared_setups(tasks, runs);
        let new_pipeline = || {
            let second = SecondSide::new(&runners, &stop);
            let lane = SamplingLane::new(Lane::on(side, &runners, &stop), second, sample, &plan);
            ListPipeline { lane, runs, setups, waiting: VecDeque::new() }
        };
        pool::in_order(self.jobs.min(runs.len()), new_pipeline, Schedule::new(&plan), &stop, &mut consumer);
        consumer.result
    }

    /// Makes one run in a fresh worker, and passes its items to `sink`. A run that is interrupted has a report too.
    ///
    /// # Errors
    ///
    /// If the scenario is invalid with this seed, or the harness fails.
    pub fn observe(&self, task: &Task<'_>, seed: u64, capture: &Capture, mut sink: impl FnMut(Item)) -> Result<Report> {
        let runners = self.runners(std::slice::from_ref(task))?;
        let stop = self.stop.renewed();
        let result = runners.runner_on(Side::Alone, &stop).observe(Run { scenario: 0, seed }, capture, &mut sink);
        match result {
            Some(result) => Ok(*result.into_report()?),
            None => Ok(death::report(task, seed, death::interruption())),
        }
    }

    /// Lets `work` use one runner for these tasks.
    ///
    /// # Errors
    ///
    /// If the runner cannot start, or `work` fails.
    pub fn with_runner<T>(&self, tasks: &[Task<'_>], work: impl FnOnce(&mut dyn Runner) -> Result<T>) -> Result<T> {
        let runners = self.runners(tasks)?.reusing(&self.idle);
        let stop = self.stop.renewed();
        work(&mut *runners.runner(&stop))
    }
}

/// Identifies a setup phase. With `seeds_per_setup`, adjacent seeds of a scenario share one.
#[derive(PartialEq)]
struct SetupId {
    scenario: usize,
    number: u64,
}

/// If more seeds than this share a setup, one worker would get all runs of a list.
const MOST_SEEDS_OF_WHOLE_SETUP: u64 = 10_000;
/// A worker then takes this many at a time, so that others can help.
const SEEDS_OF_PART: u64 = 50;

/// The setup of each run.
fn shared_setups(tasks: &[Task<'_>], runs: &[Run]) -> Vec<SetupId> {
    let group_size = |task: &Task<'_>| match task.scenario.draft().seeds_per_setup() {
        seeds if seeds > MOST_SEEDS_OF_WHOLE_SETUP => SEEDS_OF_PART,
        seeds => seeds,
    };
    let seeds_per_setup = Vec::from_iter(tasks.iter().map(group_size));
    runs.iter()
        .map(|run| SetupId { scenario: run.scenario, number: run.seed / seeds_per_setup[run.scenario] })
        .collect()
}

/// Makes the runs of a list on one thread of the pool.
///
/// The pool is made for sweeps, and can only schedule the seeds 0, 1, 2, ... of a scenario. So it is given one
/// placeholder seed for each run. `begin` replaces the placeholder n by run n of the list, and `finish` restores it.
struct ListPipeline<'a> {
    /// The runner of this thread, with its jobs in flight.
    lane: SamplingLane<'a>,
    runs: &'a [Run],
    /// The setup of each run.
    setups: &'a [SetupId],
    /// The jobs for which the lane has no capacity yet.
    waiting: VecDeque<Job>,
}

impl Pipeline<RunResult> for ListPipeline<'_> {
    fn is_idle(&self) -> bool {
        self.lane.is_idle() && self.waiting.is_empty()
    }

    fn has_capacity(&self) -> bool {
        self.lane.has_capacity() && self.waiting.is_empty()
    }

    /// Runs with a shared setup go to the same worker. Otherwise each of their workers would have to repeat that setup.
    fn is_tied_to_next(&self, job: Job) -> bool {
        let index = job.index as usize;
        let shares_setup = self.setups.get(index + 1) == Some(&self.setups[index]);
        // A repetition of the same seed may go to any worker.
        shares_setup && self.runs[index + 1].seed != self.runs[index].seed
    }

    fn begin(&mut self, job: Job) {
        self.waiting.push_back(Job { run: self.runs[job.index as usize], ..job });
        self.feed_lane();
    }

    fn finish(&mut self) -> Option<Done<RunResult>> {
        self.feed_lane();
        let done = self.lane.finish()?;
        // The schedule must get back the job that it handed out.
        let scheduled = Run { scenario: 0, seed: done.job.index };
        Some(Done { job: Job { run: scheduled, ..done.job }, ..done })
    }
}

impl ListPipeline<'_> {
    fn feed_lane(&mut self) {
        while self.lane.has_capacity()
            && let Some(job) = self.waiting.pop_front()
        {
            self.lane.begin(job);
        }
    }
}

/// Passes results to the callback of [`Batch::sweep`], and stops at its first error.
struct ListConsumer<'a, F> {
    runs: &'a [Run],
    take: F,
    result: Result<()>,
}

impl<F: FnMut(Done<RunResult>) -> Result<ControlFlow<()>>> pool::Consumer<RunResult> for ListConsumer<'_, F> {
    fn take(&mut self, done: Done<RunResult>) -> ControlFlow<()> {
        let job = Job { run: self.runs[done.job.index as usize], ..done.job };
        (self.take)(Done { job, ..done }).unwrap_or_else(|error| {
            self.result = Err(error);
            ControlFlow::Break(())
        })
    }
}
