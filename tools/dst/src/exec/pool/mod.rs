//! A thread pool whose results have a fixed order.
//!
//! Each thread has a runner, and takes jobs from the schedule. The calling thread consumes the results in the order of
//! the jobs, so the outcome, including a stop, is the same with any number of threads. A thread that is far ahead of
//! the slowest one waits, so that results do not pile up.
//!
//! `plan` determines the runs, `shard` the part of them that one machine makes, and `schedule` their order. Each
//! thread has a `lane` that makes runs; `sample` repeats a few of them in a second process, including the failures that
//! `confirmed` selects, and `verify` repeats all of them.

pub(crate) mod confirmed;
pub(crate) mod lane;
pub(crate) mod plan;
pub(crate) mod sample;
pub(crate) mod schedule;
pub(crate) mod shard;
pub(crate) mod verify;

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::base::stop::Stop;
use schedule::{Job, Schedule};

/// The number of jobs by which the fastest thread may be ahead of the slowest. It lets the other threads go on with
/// short runs for several seconds while one run hangs.
const WINDOW: u64 = 8192;

/// The interval at which [`Consumer::tick`] is called while no result arrives.
const TICK: Duration = Duration::from_millis(200);

/// A job that is done.
pub struct Done<R> {
    /// The job.
    pub job: Job,
    /// The result of the job.
    pub result: R,
    /// The duration of the job.
    pub took: Duration,
}

/// Works on jobs, one after the other.
pub(crate) trait Pipeline<R> {
    /// Whether no job is in flight.
    fn is_idle(&self) -> bool;
    /// Whether the pipeline accepts another job now.
    fn has_capacity(&self) -> bool;
    /// Whether the job after this one must go to the same pipeline, whatever its capacity.
    fn is_tied_to_next(&self, _job: Job) -> bool {
        false
    }
    /// Takes a job.
    fn begin(&mut self, job: Job);
    /// Waits until the oldest job is done. Returns `None` if no job is in flight, or if the sweep has been stopped.
    fn finish(&mut self) -> Option<Done<R>>;
}

/// Receives the results on the calling thread.
pub(crate) trait Consumer<R> {
    /// Takes the next result. Returning `Break` stops the pool.
    fn take(&mut self, done: Done<R>) -> ControlFlow<()>;
    /// Called several times a second, with the job whose result is the next to be taken, if it has begun.
    fn tick(&mut self, _waited_for: Option<Job>) {}
    /// Whether the consumer wants no more runs of a scenario. The results of runs in flight still follow.
    fn abandons(&self, _scenario: usize) -> bool {
        false
    }
}

/// Performs all jobs of the schedule, and passes the results to `consumer` in order. When the consumer breaks, work in
/// progress is discarded. After an interruption the results may have gaps.
pub(crate) fn in_order<R: Send, W: Pipeline<R>>(
    threads: usize,
    runner: impl Fn() -> W + Sync,
    schedule: Schedule<'_>,
    stop: &Stop,
    consumer: &mut impl Consumer<R>,
) {
    let gate = Gate::new(schedule, stop);
    std::thread::scope(|scope| {
        let (sender, results) = mpsc::channel();
        for _ in 0..threads {
            let sender = sender.clone();
            let gate = &gate;
            let runner = &runner;
            scope.spawn(move || {
                let mut runner = runner();
                while let Some(done) = gate.work(&mut runner) {
                    if sender.send(done).is_err() {
                        return;
                    }
                }
            });
        }
        drop(sender);
        // Results arrive in any order, and wait here until all earlier ones have been taken.
        let mut early = BTreeMap::new();
        let mut next = 0;
        loop {
            let have_threads_ended = match results.recv_timeout(TICK) {
                Ok(done) => {
                    early.insert(done.job.index, done);
                    false
                }
                Err(RecvTimeoutError::Timeout) => false,
                Err(RecvTimeoutError::Disconnected) => true,
            };
            // Once all threads have ended, a missing result will never arrive, so those after it are handed over too.
            while let Some(done) = early.first_entry().filter(|first| have_threads_ended || *first.key() == next) {
                next = *done.key() + 1;
                let scenario = done.get().job.run.scenario;
                let flow = consumer.take(done.remove());
                if consumer.abandons(scenario) {
                    gate.lock().schedule.abandon(scenario);
                }
                gate.taken(next);
                if flow.is_break() {
                    stop.end();
                    return;
                }
            }
            if have_threads_ended {
                return;
            }
            consumer.tick(gate.job(next));
        }
    });
}

/// The state that the threads share.
struct Gate<'a> {
    state: Mutex<State<'a>>,
    result_taken: Condvar,
    stop: &'a Stop,
}

struct State<'a> {
    schedule: Schedule<'a>,
    /// The jobs that have been handed out, and whose results the consumer has not taken yet.
    out: BTreeMap<u64, Job>,
    /// The index of the first job whose result has not been taken.
    next: u64,
}

impl<'a> Gate<'a> {
    fn new(schedule: Schedule<'a>, stop: &'a Stop) -> Gate<'a> {
        let state = Mutex::new(State { schedule, out: BTreeMap::new(), next: 0 });
        Gate { state, result_taken: Condvar::new(), stop }
    }

    fn lock(&self) -> MutexGuard<'_, State<'a>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Gives the runner as many jobs as it accepts, and waits for its next result. Returns `None` when the work is
    /// over.
    fn work<R>(&self, runner: &mut impl Pipeline<R>) -> Option<Done<R>> {
        while runner.has_capacity() {
            let Some(jobs) = self.next_jobs(runner) else { break };
            jobs.into_iter().for_each(|job| runner.begin(job));
        }
        let done = runner.finish()?;
        self.lock().schedule.ended(done.job, done.took);
        Some(done)
    }

    /// The next job and those that are tied to it, unless it is too far ahead of the slowest job. Only an idle thread
    /// may wait, because a busy thread may hold the slowest job.
    fn next_jobs<R>(&self, runner: &impl Pipeline<R>) -> Option<Vec<Job>> {
        let is_over = || self.stop.is_over() || self.stop.is_interrupted();
        let is_ahead =
            |state: &State<'_>| state.out.last_key_value().is_some_and(|(last, _)| last + 1 >= state.next + WINDOW);
        let mut state = self.lock();
        while is_ahead(&state) && !is_over() {
            if !runner.is_idle() {
                return None;
            }
            // An interruption does not wake this thread, so the wait needs a timeout.
            state = self.result_taken.wait_timeout(state, TICK).unwrap_or_else(PoisonError::into_inner).0;
        }
        if is_over() {
            return None;
        }
        let first = state.schedule.next()?;
        let next = |job: &Job| if runner.is_tied_to_next(*job) { state.schedule.next() } else { None };
        let jobs = Vec::from_iter(std::iter::successors(Some(first), next));
        state.out.extend(jobs.iter().map(|job| (job.index, *job)));
        Some(jobs)
    }

    /// Records that the consumer has taken the result of job `next - 1`, and wakes the threads that were too far ahead.
    fn taken(&self, next: u64) {
        let mut state = self.lock();
        state.out.remove(&(next - 1));
        state.next = next;
        self.result_taken.notify_all();
    }

    fn job(&self, index: u64) -> Option<Job> {
        self.lock().out.get(&index).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::exec::pool::plan::Plan;
    use std::sync::atomic::{AtomicU64, Ordering};

    struct Collect(Vec<u64>, u64);

    impl Consumer<u64> for Collect {
        fn take(&mut self, done: Done<u64>) -> ControlFlow<()> {
            assert_eq!(done.job.index, done.result);
            self.0.push(done.result);
            if done.result == self.1 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        }
    }

    /// Takes two jobs at a time.
    struct Two<F>(Vec<Job>, F);

    impl<F: Fn(u64) -> Option<u64>> Pipeline<u64> for Two<F> {
        fn is_idle(&self) -> bool {
            self.0.is_empty()
        }
        fn has_capacity(&self) -> bool {
            self.0.len() < 2
        }
        fn begin(&mut self, job: Job) {
            self.0.push(job);
        }
        fn finish(&mut self) -> Option<Done<u64>> {
            if self.0.is_empty() {
                return None;
            }
            let job = self.0.remove(0);
            Some(Done { job, result: self.1(job.index)?, took: Duration::ZERO })
        }
    }

    fn collect(threads: usize, runs: u64, last: u64, work: impl Fn(u64) -> Option<u64> + Sync) -> Vec<u64> {
        let plan = Plan::of(runs);
        let mut some = Collect(Vec::new(), last);
        let stop = Stop::default();
        in_order(threads, || Two(Vec::new(), &work), Schedule::new(&plan), &stop, &mut some);
        some.0
    }

    /// The work on every seventh number takes longer.
    fn uneven(index: u64) -> Option<u64> {
        if index.is_multiple_of(7) {
            std::thread::sleep(Duration::from_millis(1));
        }
        Some(index)
    }

    #[test]
    fn results_come_in_order() {
        for threads in [1, 4] {
            assert_eq!(collect(threads, 300, u64::MAX, uneven), (0..300).collect::<Vec<_>>());
        }
    }

    #[test]
    fn it_stops_at_the_same_result_with_any_number_of_threads() {
        for threads in [1, 2, 8] {
            assert_eq!(collect(threads, u64::MAX, 41, uneven), (0..=41).collect::<Vec<_>>());
        }
    }

    #[test]
    fn results_after_a_gap_are_handed_over_at_the_end() {
        let all = collect(2, 300, u64::MAX, |index| if index == 5 { None } else { uneven(index) });
        assert!(all.is_sorted() && all.len() > 100 && !all.contains(&5), "{all:?}");
    }

    #[test]
    fn no_thread_runs_far_ahead_of_the_slowest() {
        let furthest = AtomicU64::new(0);
        let work = |index| {
            if index == 0 {
                std::thread::sleep(Duration::from_millis(100));
                assert!(furthest.load(Ordering::Relaxed) < WINDOW);
            }
            furthest.fetch_max(index, Ordering::Relaxed);
            Some(index)
        };
        assert_eq!(collect(3, 2 * WINDOW, u64::MAX, work).len() as u64, 2 * WINDOW);
    }
}
