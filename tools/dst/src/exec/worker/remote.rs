//! The runner that sends its runs to a worker process. If the worker dies, the runner turns that into the result of the
//! current run, and starts a new worker for the next one.

use std::collections::VecDeque;
use std::process::ExitStatus;
use std::sync::PoisonError;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use seedbed::Failure;
use seedbed::host::HostFiles;

use super::capture::{Capture, Item};
use super::death::{self, Death, LastWords};
use super::process::{Launch, Received, WorkerProcess};
use super::protocol::{Reply, Request};
use super::task::Task;
use super::watchdog::Overrun;
use super::{Run, RunResult, Runner, Side, limits};
use crate::base::stop::Stop;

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
    side: Side,
    tasks: &'a [Task<'a>],
    stop: &'a Stop,
    process: Option<WorkerProcess>,
    /// The runs that were requested and have not been answered yet, oldest first.
    asked: VecDeque<Run>,
    /// What is wanted of these runs.
    capture: Capture,
    /// When the worker began the oldest run in `asked`.
    since: Instant,
    /// The duration of the last run.
    last_duration: Duration,
    /// Whether the worker is to be replaced before the next run.
    needs_replacement: bool,
    /// Whether the oldest run in `asked` is being retried in a fresh worker.
    is_retry: bool,
    /// The number of consecutive protocol errors.
    protocol_errors: u32,
}

impl<'a> Remote<'a> {
    /// A runner that starts its worker on first use.
    pub(crate) fn new(launch: &'a Launch, side: Side, tasks: &'a [Task<'a>], stop: &'a Stop) -> Remote<'a> {
        Remote {
            launch,
            side,
            tasks,
            stop,
            process: None,
            asked: VecDeque::new(),
            capture: Capture::default(),
            since: Instant::now(),
            last_duration: Duration::ZERO,
            needs_replacement: false,
            is_retry: false,
            protocol_errors: 0,
        }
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
    fn made(&self) -> u64 {
        self.process.as_ref().map_or(0, |process| process.made)
    }

    fn died(&self, run: Run, failure: Failure, files: HostFiles) -> RunResult {
        let mut report = death::report(&self.tasks[run.scenario], run.seed, failure);
        report.programs.files.read = files.read.clone();
        report.measured.host_files = files;
        RunResult::Ended(Box::new(report))
    }

    /// The result of a run whose worker has exited, or `None` if the run should be retried in a fresh worker. A retry
    /// is made after a signal from outside, which may not come again, and after a lack of memory that earlier runs may
    /// have caused.
    fn ended(&self, run: Run, status: ExitStatus, mut words: LastWords, may_have_leaked: bool) -> Option<RunResult> {
        if let Some((signal, cause)) = death::signal_from_outside(status) {
            if !self.is_retry {
                return None;
            }
            let why = format!("two worker processes in a row were killed by {signal}; {cause}");
            let ends_each_run = matches!(signal, Signal::SIGSYS | Signal::SIGXFSZ);
            return Some(if ends_each_run { RunResult::NoWorker(why) } else { RunResult::Broken(why) });
        }
        let files = std::mem::take(&mut words.files);
        let failure = death::failure(Death::Ended(status), words);
        if failure.kind == death::OUT_OF_MEMORY {
            if may_have_leaked {
                return None;
            }
            if let Some(limit) = limits::limit_of_host() {
                return Some(RunResult::Broken(format!(
                    "the host refused to allocate memory for the run: raise `{limit}`"
                )));
            }
        }
        Some(self.died(run, failure, files))
    }

    fn blocked(&self) -> String {
        format!(
            "a worker process has used no CPU time for {}: it was stopped, or it is blocked on a file system or on the \
             reader of its output",
            humantime::format_duration(self.launch.blocked_limit())
        )
    }

    /// Waits for the result of `run`, which is the oldest request, and retries it if necessary. Returns `None` if the
    /// sweep was stopped.
    fn wait(&mut self, run: Run, items: &mut Items<'_>) -> Option<(RunResult, Duration)> {
        if let Err(why) = self.start() {
            // The signal that ends the sweep may have ended the worker.
            if self.stop.is_interrupted_soon() {
                return None;
            }
            return Some((RunResult::NoWorker(why), Duration::ZERO));
        }

        let since = self.since;
        // Earlier runs may have used up the memory of this one.
        let may_have_leaked = self.made() > 0 && !self.is_retry;
        let received = items.receive(self.process.as_mut()?, self.launch.blocked_limit(), self.stop);
        let ran = match received {
            Received::Reply(Reply::Ran { seed, took, mut result, measured, is_last }) if seed == run.seed => {
                if is_last {
                    self.process = None;
                } else if let Some(process) = &mut self.process {
                    process.made += 1;
                    process.longest = process.longest.max(took);
                }
                self.protocol_errors = 0;
                if let Some(report) = result.report_mut() {
                    report.measured = *measured;
                }
                return Some((result, took));
            }
            Received::Stopped => return None,
            Received::Closed => match self.process.take()?.end() {
                Ok((status, _)) if death::signal_from_outside(status).is_some() && self.stop.is_interrupted_soon() => {
                    return None;
                }
                Ok((status, words)) => {
                    let Some(ran) = self.ended(run, status, words, may_have_leaked) else {
                        self.is_retry = true;
                        return self.wait(run, items);
                    };
                    ran
                }
                Err(error) => RunResult::Broken(format!("cannot wait for a worker process: {error}")),
            },
            Received::Reply(Reply::Overran(Overrun::Memory, _)) if may_have_leaked => {
                self.process = None;
                self.is_retry = true;
                return self.wait(run, items);
            }
            Received::Reply(Reply::Overran(overrun, profile)) => {
                let mut last_words = match self.process.take() {
                    // The worker is asked for the location of a hang. Where a slow or a large run happens to be at the
                    // moment explains nothing, so such a worker is just dropped.
                    Some(process) if !matches!(overrun, Overrun::Slow | Overrun::Memory) => process.kill(),
                    _ => LastWords::default(),
                };
                let factor =
                    if matches!(overrun, Overrun::Slow | Overrun::SlowCheck) { self.capture.time_factor() } else { 1 };
                let death = Death::Overran(overrun, self.launch.timeout.saturating_mul(factor), profile);
                let files = std::mem::take(&mut last_words.files);
                self.died(run, death::failure(death, last_words), files)
            }
            Received::TimedOut => {
                self.process = None;
                RunResult::Broken(self.blocked())
            }
            Received::Reply(Reply::Cannot(why)) | Received::Malformed(why) => self.protocol_error(&why),
            Received::Reply(_) => self.protocol_error("an unexpected reply"),
        };
        Some((ran, since.elapsed()))
    }

    /// Waits for the oldest run, and prepares for the next.
    fn complete(&mut self, run: Run, sink: &mut dyn FnMut(Item)) -> Option<(RunResult, Duration)> {
        let (mut ran, took) = self.wait(run, &mut Items { sink, delivered: 0 })?;
        if let Some(report) = ran.report_mut() {
            report.measured.is_retry = self.is_retry;
        }
        let report = if let RunResult::Ended(report) = &ran { Some(&**report) } else { None };
        let ran = match self.launch.files.check(report) {
            Ok(()) => ran,
            Err(why) => RunResult::NoWorker(why),
        };

        self.asked.pop_front();
        self.since = Instant::now();
        self.last_duration = took;
        self.is_retry = false;
        self.needs_replacement = self.made() + 1 >= MAX_RUNS
            || self.needs_replacement
            || self.made().is_multiple_of(MEASURE_EVERY) && self.has_grown();
        Some((ran, took))
    }

    /// Starts a worker if none is running, and sends it the pending requests. Starts none if the sweep has ended.
    fn start(&mut self) -> Result<(), String> {
        if self.process.is_none() {
            self.process = WorkerProcess::start(self.launch, self.side, self.stop)?;
            for run in &self.asked {
                let Some(process) = &mut self.process else { break };
                process.send(&Request::Run(*run, self.capture.clone()));
            }
            self.needs_replacement = false;
            self.since = Instant::now();
        }
        Ok(())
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
struct Items<'a> {
    sink: &'a mut dyn FnMut(Item),
    /// The number of items that the sink has had. A retry of the run sends them again.
    delivered: usize,
}

impl Items<'_> {
    /// Passes on the items of one attempt, and returns what follows them.
    fn receive(&mut self, process: &mut WorkerProcess, limit: Duration, stop: &Stop) -> Received {
        let mut received = 0;
        let mut history = String::new();
        loop {
            let item = match process.receive(limit, stop) {
                Received::Reply(Reply::Record(record)) => Item::Record(*record),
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
        self.finish(self.asked[0])
    }

    /// If runs are short, two are kept in flight, so that the worker never waits for a request.
    fn can_queue(&self) -> bool {
        self.asked.len() == 1 && self.last_duration < SHORT_RUN && !self.needs_replacement
    }

    fn begin(&mut self, run: Run) {
        if self.asked.is_empty() {
            // A worker that exited while idle is replaced silently.
            if self.needs_replacement || self.process.as_mut().is_some_and(WorkerProcess::has_exited) {
                self.process = None;
            }
            self.since = Instant::now();
        }
        if let Some(process) = &mut self.process {
            process.send(&Request::Run(run, self.capture.clone()));
        }
        self.asked.push_back(run);
    }

    fn finish(&mut self, run: Run) -> Option<(RunResult, Duration)> {
        self.complete(run, &mut drop)
    }

    fn observe(&mut self, run: Run, capture: &Capture, sink: &mut dyn FnMut(Item)) -> Option<RunResult> {
        assert!(self.asked.is_empty(), "the items of a run in flight would be taken for those of this one");
        self.capture = capture.clone();
        self.begin(run);
        let ran = self.complete(run, sink);
        self.capture = Capture::default();
        if ran.is_none() {
            // The worker is still sending.
            self.process = None;
            self.asked.clear();
        }
        ran.map(|(result, _)| result)
    }
}
