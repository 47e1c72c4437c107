//! The runner that makes runs in the calling process. Every worker uses it, and so does a command that has no workers.

use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use seedbed::host::{CodeMeter, Executables};
use seedbed::trace::{Kind, Record, Recorder};
use seedbed::{Report, RunOptions, Snapshots};
use twox_hash::XxHash3_64;

use super::line::TraceLine;
use super::task::{self, Task};
use super::{Run, RunResult, Runner, Side};

/// The limit on stored trace lines. A later difference cannot be located.
const MAX_LINES: usize = 1_000_000;

/// Makes runs of these tasks.
pub(crate) struct InProcess<'a> {
    tasks: &'a [Task<'a>],
    /// The trace of the last call of [`Runner::record`].
    kept: Vec<TraceLine>,
    /// One meter serves all runs, so that each block of code costs one trap.
    code_meter: Option<Arc<CodeMeter>>,
    /// Only a worker uses snapshots, since no other process can fork safely.
    pub(super) snapshots: Option<Arc<Snapshots>>,
}

impl<'a> InProcess<'a> {
    /// A runner for one side of a comparison. No trace is kept yet.
    pub(crate) fn on(side: Side, tasks: &'a [Task<'a>]) -> InProcess<'a> {
        InProcess { tasks, kept: Vec::new(), code_meter: (side == Side::Measuring).then(Arc::default), snapshots: None }
    }
}

impl Runner for InProcess<'_> {
    fn run(&mut self, run: Run) -> Option<(RunResult, Duration)> {
        let began = Instant::now();
        let (code_meter, snapshots) = (self.code_meter.clone(), self.snapshots.clone());
        let options = RunOptions::default().code_meter(code_meter).snapshots(snapshots);
        let mut ran = task::run(&self.tasks[run.scenario], run.seed, options);
        if let RunResult::Ended(report) = &mut ran {
            // Two reports must not differ merely because a file has grown in a directory that the run has listed.
            let mut files = std::mem::take(&mut report.programs.files);
            report.programs.files.read = std::mem::take(&mut files.read);
            files.modified.clear();
            report.measured.looked_up = files;
            // Unlike the paths of copies, those of the originals are the same for all shards.
            for blocks in report.measured.code.executables.values_mut() {
                blocks.path = Executables::provided().original_of(&blocks.path);
            }
        }
        Some((ran, began.elapsed()))
    }

    fn record(&mut self, run: Run) -> Result<Vec<u64>, String> {
        let lines = Arc::new(Mutex::new(Vec::new()));
        let kept = lines.clone();
        let sink = move |record: Record| {
            let mut lines = kept.lock().unwrap_or_else(PoisonError::into_inner);
            if lines.len() < MAX_LINES {
                lines.push(TraceLine::from(record));
            }
        };
        let options = RunOptions::default().recorder(Recorder::new(Box::new(sink)).only(Kind::ALL));
        let ran = task::run(&self.tasks[run.scenario], run.seed, options);
        self.kept = std::mem::take(&mut lines.lock().unwrap_or_else(PoisonError::into_inner));
        match ran {
            RunResult::Broken(why) | RunResult::NoWorker(why) | RunResult::NotCopied { why, .. } => Err(why),
            _ => Ok(self.kept.iter().map(|line| XxHash3_64::oneshot(line.text.as_bytes())).collect()),
        }
    }

    fn freeze(&mut self, run: Run) -> Result<Box<Report>, String> {
        let options = RunOptions::default().freeze(true).snapshots(self.snapshots.clone());
        task::run(&self.tasks[run.scenario], run.seed, options).into_report().map_err(|error| format!("{error:#}"))
    }

    fn lines(&mut self, range: Range<usize>) -> Result<Vec<TraceLine>, String> {
        let end = range.end.min(self.kept.len());
        Ok(self.kept[range.start.min(end)..end].to_vec())
    }
}
