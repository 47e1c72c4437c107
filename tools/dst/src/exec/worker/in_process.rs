//! The runner that makes runs in the calling process. Every worker uses it, and so does a command that has no workers.

use std::sync::{Arc, OnceLock, mpsc};
use std::time::{Duration, Instant};

use seedbed::host::{CodeMeter, Executables};
use seedbed::system::Description;
use seedbed::{Report, Snapshots};

use super::capture::{Capture, Item};
use super::task::{self, Task};
use super::{Run, RunResult, Runner, Side};
use crate::catalog::inputs::pinned::scope::Scope;

/// Makes runs of these tasks.
pub(crate) struct InProcess<'a> {
    tasks: &'a [Task<'a>],
    /// The description of each task's system, from its first run on.
    descriptions: Vec<OnceLock<Arc<Description>>>,
    /// Measures code coverage. One meter serves all runs, so that each block of code traps only the first time it is
    /// reached.
    code_meter: Option<Arc<CodeMeter>>,
    /// Only a worker uses snapshots, since no other process can fork safely.
    pub(super) snapshots: Option<Arc<Snapshots>>,
}

impl<'a> InProcess<'a> {
    /// A runner for one side of a comparison.
    pub(crate) fn on(side: Side, tasks: &'a [Task<'a>]) -> InProcess<'a> {
        let descriptions = vec![OnceLock::new(); tasks.len()];
        InProcess { tasks, descriptions, code_meter: (side == Side::Measuring).then(Arc::default), snapshots: None }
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
        let task = &self.tasks[run.scenario];
        let description = self.descriptions[run.scenario].get_or_init(|| Arc::new(task.system.description()));
        let mut result = task::run(task, run.seed, options.description(description.clone()));
        if let RunResult::Ended(report) = &mut result {
            separate_host_details(report, capture);
        }
        (result, began.elapsed())
    }
}

/// Moves the details of the host's files to `report.measured`, which is ignored when two reports are compared. Reports
/// must not differ merely because a file has grown in a directory that the run has listed.
fn separate_host_details(report: &mut Report, capture: &Capture) {
    let mut files = std::mem::take(&mut report.programs.files);
    // Only the hashes of the files that were read remain in the part that is compared.
    report.programs.files.read = files.read.clone();

    // The order, and the times of files that are not pinned, are needed only to save the inputs of the run.
    let may_be_saved = capture.inputs || report.violations().next().is_some();
    if !may_be_saved && report.has_programs() {
        let scope = Scope::new(&Executables::provided());
        files.modified.retain(|path, _| scope.contains(path));
        files.order.clear();
    }
    report.measured.host_files = files;

    // Code coverage uses the paths of the originals, which are the same for all shards, unlike the paths of copies.
    for blocks in report.measured.code.executables.values_mut() {
        blocks.path = Executables::provided().original_of(&blocks.path);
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
