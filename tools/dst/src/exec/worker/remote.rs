//! The runner that sends its runs to a worker process. If the worker dies, the runner turns that into the result of the
//! current run, and starts a new worker for the next one.
//!
//! [`Runner::begin`] sends the request for a run, and [`Runner::finish`] waits for the oldest request. A worker answers
//! in order, and at most two runs are in flight. Workers are started lazily: dropping `process` kills the worker, and
//! the next wait starts a new one and sends it all unanswered requests again.
//!
//! A run is retried once if the death of its worker may have another cause: a signal from outside, or memory that
//! earlier runs have leaked. It is also repeated if it has seen a change of a [pinned] file, or has hung in a
//! [spin loop](super::spin_loops).

use std::collections::{BTreeSet, VecDeque};
use std::sync::PoisonError;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use seedbed::Failure;
use seedbed::boundary::Profile;
use seedbed::host::HostFiles;

use super::capture::{Capture, Item, UNBATCHED_RECORDS};
use super::death::{self, Death, LastWords};
use super::process::{Launch, Received, WorkerProcess};
use super::protocol::{Reply, Request};
use super::spin_loops::{Next, Repetitions};
use super::task::Task;
use super::watchdog::Overrun;
use super::{Role, Run, RunResult, Runner, Side, limits};
use crate::base::stop::Stop;
use crate::catalog::inputs::changes::stop_message;
use crate::catalog::inputs::pinned::{self, Comparison};
use crate::catalog::spin_loops;

/// A worker is replaced after this many runs, which bounds the memory leaks of a system. The simulator does not leak: a
/// worker has 6 MB after ten runs and after ten thousand.
const MAX_RUNS: u64 = 10_000;
/// A worker is also replaced when it reaches this share of the memory limit, or a fixed size without a limit. Otherwise
/// the next run could be blamed for earlier leaks.
const MAX_MEMORY_SHARE: f64 = 0.5;
const MAX_MEMORY_BYTES: u64 = 1 << 30;
/// The number of runs between two measurements of a worker's memory.
const MEASURE_EVERY: u64 = 16;
/// Longer runs are not pipelined, because the round trip is negligible beside them.
const SHORT_RUN: Duration = Duration::from_millis(100);
/// The sweep ends after this many protocol errors in a row.
const MAX_PROTOCOL_ERRORS: u32 = 3;

/// A runner that uses one worker process at a time.
pub(crate) struct Remote<'a> {
    launch: &'a Launch,
    role: Role,
    tasks: &'a [Task<'a>],
    stop: &'a Stop,
    /// The worker. It is `None` before the first run, and after a worker has ended or was discarded.
    process: Option<WorkerProcess>,
    /// The generation of the overlay with which the latest worker was started.
    generation: u64,
    /// The runs that were requested and have not been answered yet, oldest first.
    in_flight: VecDeque<Run>,
    /// What is wanted of these runs.
    capture: Capture,
    /// The loops that have breakpoints in these runs.
    spin_loops: BTreeSet<String>,
    /// When the worker began the oldest run in `in_flight`.
    run_began: Instant,
    /// The duration of the last run.
    last_duration: Duration,
    /// Whether the worker is to be replaced before the next run.
    needs_replacement: bool,
    /// Whether the oldest run in `in_flight` is being retried in a fresh worker.
    is_retry: bool,
    /// The number of consecutive protocol errors.
    protocol_errors: u32,
}

/// The outcome of waiting for a run in one worker.
enum Awaited {
    /// The run has this result, after this much real time.
    Finished(RunResult, Duration),
    /// The worker is gone, and the run must be repeated in a fresh one.
    Retry,
    /// The sweep was stopped.
    Stopped,
}

impl<'a> Remote<'a> {
    /// A runner that starts its worker on first use.
    pub(crate) fn new(launch: &'a Launch, role: Role, tasks: &'a [Task<'a>], stop: &'a Stop) -> Remote<'a> {
        Remote {
            launch,
            role,
            tasks,
            stop,
            process: None,
            generation: 0,
            in_flight: VecDeque::new(),
            capture: Capture::default(),
            spin_loops: BTreeSet::new(),
            run_began: Instant::now(),
            last_duration: Duration::ZERO,
            needs_replacement: false,
            is_retry: false,
            protocol_errors: 0,
        }
    }

    /// Whether no run is in flight.
    pub(super) fn is_idle(&self) -> bool {
        self.in_flight.is_empty()
    }

    fn is_due_for_replacement(&self) -> bool {
        let runs = self.finished_runs();
        // One more run may already be in flight.
        runs + 1 >= MAX_RUNS || (runs.is_multiple_of(MEASURE_EVERY) && self.has_grown())
    }

    /// Whether the worker uses so much memory that it should be replaced.
    fn has_grown(&self) -> bool {
        let Some(memory) = self.process.as_ref().and_then(WorkerProcess::memory) else { return false };
        match self.launch.memory {
            Some(limit) => memory as f64 > limit as f64 * MAX_MEMORY_SHARE,
            None => memory > MAX_MEMORY_BYTES,
        }
    }

    /// The number of runs that the current worker has made.
    fn finished_runs(&self) -> u64 {
        self.process.as_ref().map_or(0, |process| process.finished_runs)
    }

    /// The result of a run that has ended its worker with this failure, after using these files.
    fn death_result(&self, run: Run, failure: Failure, files: HostFiles) -> RunResult {
        let mut report = death::report(&self.tasks[run.scenario], run.seed, failure);
        report.programs.files.read = files.read.clone();
        report.measured.host_files = files;
        RunResult::Ended(Box::new(report))
    }

    fn blocked_message(&self) -> String {
        format!(
            "a worker process has used no CPU time for {}: it was stopped, or it is blocked on a file system or on the \
             reader of its output",
            humantime::format_duration(self.launch.blocked_limit())
        )
    }

    /// Waits for the result of `run`, which is the oldest request, and retries it if necessary. Returns `None` if the
    /// sweep was stopped.
    fn wait_with_retry(&mut self, run: Run, items: &mut ItemSink<'_>) -> Option<(RunResult, Duration)> {
        loop {
            match self.wait_once(run, items) {
                Awaited::Finished(result, took) => return Some((result, took)),
                Awaited::Stopped => return None,
                Awaited::Retry => {
                    assert!(!self.is_retry, "a run is retried at most once");
                    self.is_retry = true;
                }
            }
        }
    }

    fn wait_once(&mut self, run: Run, items: &mut ItemSink<'_>) -> Awaited {
        if let Err(why) = self.ensure_worker() {
            // The signal that ends the sweep may have ended the worker.
            if self.stop.is_interrupted_soon() {
                return Awaited::Stopped;
            }
            return Awaited::Finished(RunResult::NoWorker(why), Duration::ZERO);
        }
        // There is still no worker if the sweep was stopped while one was starting.
        let Some(process) = &mut self.process else { return Awaited::Stopped };

        let result = match items.receive(process, self.launch.blocked_limit(), self.stop) {
            Received::Reply(Reply::Ran { seed, took, mut result, measured, is_last }) if seed == run.seed => {
                process.finished_runs += 1;
                process.longest_run = process.longest_run.max(took);
                if is_last {
                    // The worker exits after this reply.
                    self.process = None;
                }
                self.protocol_errors = 0;
                if let Some(report) = result.report_mut() {
                    report.measured = *measured;
                }
                return Awaited::Finished(result, took);
            }
            Received::Stopped => return Awaited::Stopped,
            // The worker may have died with a batch of records, and the last ones matter most.
            Received::Closed if items.delivered >= UNBATCHED_RECORDS && !self.capture.is_unbatched => {
                self.capture.is_unbatched = true;
                self.process = None;
                return self.wait_once(run, items);
            }
            Received::Closed => return self.handle_exit(run),
            Received::Reply(Reply::Overran(overrun, profile)) => return self.handle_overrun(run, overrun, profile),
            Received::TimedOut => {
                self.process = None;
                RunResult::Broken(self.blocked_message())
            }
            Received::Reply(Reply::Cannot(why)) | Received::Malformed(why) => self.protocol_error(&why),
            Received::Reply(_) => self.protocol_error("an unexpected reply"),
        };
        self.with_elapsed_time(result)
    }

    /// Ends a run whose worker has not reported its duration.
    fn with_elapsed_time(&self, result: RunResult) -> Awaited {
        Awaited::Finished(result, self.run_began.elapsed())
    }

    /// Whether earlier runs of the worker may have used up the memory that the current run lacks.
    fn may_have_leaked(&self) -> bool {
        self.finished_runs() > 0 && !self.is_retry && !self.role.isolates
    }

    /// Handles a worker that has exited during a run. The run is retried after a signal from outside, which may not
    /// come again, and after a lack of memory that earlier runs may have caused.
    fn handle_exit(&mut self, run: Run) -> Awaited {
        let may_have_leaked = self.may_have_leaked();
        let process = self.process.take().expect("the run had a worker");
        let (status, mut last_words) = match process.end() {
            Ok(end) => end,
            Err(error) => {
                let why = format!("cannot wait for a worker process: {error}");
                return self.with_elapsed_time(RunResult::Broken(why));
            }
        };

        if let Some((signal, cause)) = death::signal_from_outside(status) {
            if self.stop.is_interrupted_soon() {
                return Awaited::Stopped;
            }
            if !self.is_retry {
                return Awaited::Retry;
            }
            let why = format!("two worker processes in a row were killed by {signal}; {cause}");
            // These signals come from a seccomp filter or a limit on file sizes, which would kill every further worker
            // too. `NoWorker` ends the sweep, whereas `Broken` gives up only this run.
            let ends_each_run = matches!(signal, Signal::SIGSYS | Signal::SIGXFSZ);
            let result = if ends_each_run { RunResult::NoWorker(why) } else { RunResult::Broken(why) };
            return self.with_elapsed_time(result);
        }

        let files = std::mem::take(&mut last_words.files);
        let failure = death::failure(Death::Ended(status), last_words);
        if failure.kind == death::OUT_OF_MEMORY {
            if may_have_leaked {
                return Awaited::Retry;
            }
            if let Some(limit) = limits::limit_of_host() {
                let why = format!("the host refused to allocate memory for the run: raise `{limit}`");
                return self.with_elapsed_time(RunResult::Broken(why));
            }
        }
        self.with_elapsed_time(self.death_result(run, failure, files))
    }

    /// Ends a worker whose run has exceeded its time or its memory.
    fn handle_overrun(&mut self, run: Run, overrun: Overrun, profile: Profile) -> Awaited {
        if overrun == Overrun::Memory && self.may_have_leaked() {
            self.process = None;
            return Awaited::Retry;
        }

        // The worker is asked for the location of a hang. Where a slow or a large run happens to be at the moment
        // explains nothing, so such a worker is just dropped.
        let mut last_words = match self.process.take() {
            Some(process) if !matches!(overrun, Overrun::Slow | Overrun::Memory) => process.kill(),
            _ => LastWords::default(),
        };

        // The failure names the limit that applied. A traced run gets more time, but only while it makes progress.
        let was_making_progress = matches!(overrun, Overrun::Slow | Overrun::SlowCheck);
        let factor = if was_making_progress { self.capture.time_factor() } else { 1 };
        let time_limit = self.launch.timeout.saturating_mul(factor);
        let files = std::mem::take(&mut last_words.files);
        let failure = death::failure(Death::Overran(overrun, time_limit, profile), last_words);
        self.with_elapsed_time(self.death_result(run, failure, files))
    }

    /// As [`Remote::wait_with_retry`], and repeats the run until it has seen the same files as all others.
    fn wait_with_same_files(&mut self, run: Run, items: &mut ItemSink<'_>) -> Option<(RunResult, Duration)> {
        loop {
            let (result, took) = self.wait_with_retry(run, items)?;
            let comparison = self.launch.files.check(&result, self.generation);
            self.back_up_files();
            // Items cannot be taken back, so a run that has delivered some is not repeated.
            let result = match comparison {
                Comparison::OtherMetadata | Comparison::OtherContents(_) if items.delivered == 0 => {
                    self.process = None;
                    self.is_retry = false;
                    continue;
                }
                Comparison::Same | Comparison::OtherMetadata => result,
                Comparison::OtherContents(path) => RunResult::NoWorker(stop_message(&path)),
                Comparison::Lost(why) => RunResult::NoWorker(why),
            };
            return Some((result, took));
        }
    }

    /// As [`Remote::wait_with_same_files`], and repeats a run that hangs in a spin loop.
    fn wait_past_spin_loops(&mut self, run: Run, sink: &mut dyn FnMut(Item)) -> Option<(RunResult, Duration)> {
        let mut items = ItemSink { sink, delivered: 0 };
        let (mut result, mut took) = self.wait_with_same_files(run, &mut items)?;

        // A repetition continues the first execution. Its further items are held back, since its result may not count.
        let mut further = Vec::new();
        let mut repetitions = Repetitions::default();
        loop {
            match repetitions.judge(result, &mut self.spin_loops) {
                Next::Accept(result) => {
                    further.into_iter().for_each(items.sink);
                    return Some((result, took));
                }
                Next::KeepHang(hang) => {
                    // The worker may have begun the next run with the breakpoint.
                    self.process = None;
                    return Some((RunResult::Ended(hang), took));
                }
                Next::Repeat => {
                    self.process = None;
                    self.is_retry = false;
                    further.clear();
                    let mut held = ItemSink { sink: &mut |item| further.push(item), delivered: items.delivered };
                    let (again, also_took) = self.wait_with_same_files(run, &mut held)?;
                    result = again;
                    took += also_took;
                }
            }
        }
    }

    /// Backs up the files that are newly pinned. A single run, such as a replay, is not worth that.
    fn back_up_files(&self) {
        if self.role.side != Side::Alone {
            pinned::back_up();
        }
    }

    /// Waits for the oldest run, and prepares for the next.
    fn complete(&mut self, run: Run, sink: &mut dyn FnMut(Item)) -> Option<(RunResult, Duration)> {
        let (mut result, took) = self.wait_past_spin_loops(run, sink)?;
        if let Some(report) = result.report_mut() {
            report.measured.is_retry = self.is_retry;
        }

        self.in_flight.pop_front();
        self.run_began = Instant::now();
        self.last_duration = took;
        self.is_retry = false;
        self.needs_replacement = self.needs_replacement || self.is_due_for_replacement();
        Some((result, took))
    }

    /// Starts a worker if none is running, and sends it the pending requests. Starts none if the sweep has ended.
    fn ensure_worker(&mut self) -> Result<(), String> {
        if self.process.is_none() {
            self.back_up_files();
            let overlay = self.launch.files.overlay();
            self.generation = overlay.generation;
            self.process =
                WorkerProcess::start(self.launch, self.role, &overlay, self.capture.is_unbatched, self.stop)?;
            for run in self.in_flight.clone() {
                self.request(run);
            }
            self.needs_replacement = false;
            self.run_began = Instant::now();
        }
        Ok(())
    }

    /// Asks the worker for a run, if there is a worker.
    fn request(&mut self, run: Run) {
        if let Some(process) = &mut self.process {
            process.send(&Request::Run(run, Capture { spin_loops: self.spin_loops.clone(), ..self.capture.clone() }));
        }
    }

    /// Discards a worker after a protocol error. Repeated errors end the sweep.
    fn protocol_error(&mut self, what: &str) -> RunResult {
        self.process = None;
        self.protocol_errors += 1;
        let why = format!("protocol error in a worker process: {what}");
        if self.protocol_errors < MAX_PROTOCOL_ERRORS { RunResult::Broken(why) } else { RunResult::NoWorker(why) }
    }
}

/// The destination of the items of one run.
struct ItemSink<'a> {
    sink: &'a mut dyn FnMut(Item),
    /// The number of items that the sink has had. A retry of the run sends them again.
    delivered: usize,
}

impl ItemSink<'_> {
    /// Passes on the records and the history that a worker sends, and returns the first reply of another kind. A
    /// retried run is deterministic, so the items that were delivered before are skipped by their count.
    fn receive(&mut self, process: &mut WorkerProcess, limit: Duration, stop: &Stop) -> Received {
        let mut received = 0;
        let mut history = String::new();
        loop {
            let item = match process.receive(limit, stop) {
                Received::Reply(Reply::Record(record)) => Item::Record(*record),
                Received::Reply(Reply::Diagnosis(diagnosis)) => Item::Diagnosis(diagnosis),
                Received::Reply(Reply::History { json, is_last }) => {
                    history += &json;
                    if !is_last {
                        continue;
                    }
                    match serde_json::from_str(&history) {
                        Ok(history) => Item::History(history),
                        Err(error) => return Received::Malformed(error.to_string()),
                    }
                }
                other => return other,
            };
            received += 1;
            if received > self.delivered {
                self.delivered = received;
                (self.sink)(item);
            }
        }
    }
}

impl Drop for Remote<'_> {
    /// Keeps a healthy worker for the next runner, if workers are reused.
    fn drop(&mut self) {
        if let Some(idle) = &self.launch.idle
            && !self.needs_replacement
            && let Some(process) = self.process.take()
        {
            idle.lock().unwrap_or_else(PoisonError::into_inner).push(process);
        }
    }
}

impl Runner for Remote<'_> {
    fn run(&mut self, run: Run) -> Option<(RunResult, Duration)> {
        self.begin(run);
        self.finish(self.in_flight[0])
    }

    /// If runs are short, two are kept in flight, so that the worker never waits for a request.
    fn can_queue(&self) -> bool {
        self.in_flight.len() == 1 && self.last_duration < SHORT_RUN && !self.needs_replacement
    }

    fn begin(&mut self, run: Run) {
        if self.in_flight.is_empty() {
            // A worker that exited while idle is replaced silently.
            if self.needs_replacement || self.process.as_mut().is_some_and(WorkerProcess::has_exited) {
                self.process = None;
            }
            self.spin_loops = spin_loops::known();
            self.run_began = Instant::now();
        }
        self.request(run);
        self.in_flight.push_back(run);
    }

    fn finish(&mut self, run: Run) -> Option<(RunResult, Duration)> {
        self.complete(run, &mut drop)
    }

    fn observe(&mut self, run: Run, capture: &Capture, sink: &mut dyn FnMut(Item)) -> Option<RunResult> {
        assert!(self.in_flight.is_empty(), "the items of a run in flight would be taken for those of this one");
        // This run may not be repeatable, so changes are looked for in advance.
        if self.launch.files.is_outdated(self.generation) {
            self.process = None;
        }
        self.capture = capture.clone();
        self.begin(run);
        let result = self.complete(run, sink);
        self.capture = Capture::default();
        if result.is_none() {
            // The worker is still sending.
            self.process = None;
            self.in_flight.clear();
        }
        result.map(|(result, _)| result)
    }
}
