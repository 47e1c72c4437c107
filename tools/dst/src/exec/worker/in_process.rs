//! The runner that makes runs in the calling process. Every worker uses it, and so does a command that has no workers.

use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use seedbed::Snapshots;
use seedbed::host::{CodeMeter, Executables};

use super::capture::{Capture, Item};
use super::task::{self, Task};
use super::{Run, RunResult, Runner, Side};

/// Makes runs of these tasks.
pub(crate) struct InProcess<'a> {
    tasks: &'a [Task<'a>],
    /// One meter serves all runs, so that each block of code costs one trap.
    code_meter: Option<Arc<CodeMeter>>,
    /// Only a worker uses snapshots, since no other process can fork safely.
    pub(super) snapshots: Option<Arc<Snapshots>>,
}

impl<'a> InProcess<'a> {
    /// A runner for one side of a comparison.
    pub(crate) fn on(side: Side, tasks: &'a [Task<'a>]) -> InProcess<'a> {
        InProcess { tasks, code_meter: (side == Side::Measuring).then(Arc::default), snapshots: None }
    }

    /// Makes a run, and returns its result and its real time. `sink` is called on the thread of the run.
    pub(crate) fn stream(
        &self,
        run: Run,
        capture: &Capture,
        sink: impl Fn(Item) + Clone + Send + 'static,
    ) -> (RunResult, Duration) {
        let began = Instant::now();
        let options = capture.options(sink).code_meter(self.code_meter.clone()).snapshots(self.snapshots.clone());
        let mut ran = task::run(&self.tasks[run.scenario], run.seed, options);
        if let RunResult::Ended(report) = &mut ran {
            // Two reports must not differ merely because a file has grown in a directory that the run has listed.
            let mut files = std::mem::take(&mut report.programs.files);
            report.programs.files.read = files.read.clone();
            if !capture.inputs && report.violations().next().is_none() {
                files.modified.clear();
                files.order.clear();
            }
            report.measured.host_files = files;
            // Unlike the paths of copies, those of the originals are the same for all shards.
            for blocks in report.measured.code.executables.values_mut() {
                blocks.path = Executables::provided().original_of(&blocks.path);
            }
        }
        (ran, began.elapsed())
    }
}

impl Runner for InProcess<'_> {
    fn run(&mut self, run: Run) -> Option<(RunResult, Duration)> {
        Some(self.stream(run, &Capture::default(), drop))
    }

    fn observe(&mut self, run: Run, capture: &Capture, sink: &mut dyn FnMut(Item)) -> Option<RunResult> {
        // The sink cannot move to the thread of the run, so it gets the items afterwards.
        let (sender, items) = mpsc::channel();
        let (result, _) = self.stream(run, capture, move |item| _ = sender.send(item));
        items.try_iter().for_each(sink);
        Some(result)
    }
}
