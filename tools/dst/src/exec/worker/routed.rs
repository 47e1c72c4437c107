//! The runner that sends each run either to an isolating worker or to an ordinary one.

use std::time::Duration;

use super::capture::{Capture, Item};
use super::remote::Remote;
use super::{Isolation, Run, RunResult, Runner};

/// Two workers, each of which is started by its first run.
pub(super) struct Routed<'a> {
    pub ordinary: Remote<'a>,
    pub isolating: Remote<'a>,
    /// One entry for each scenario.
    pub isolation: Vec<Isolation>,
}

impl<'a> Routed<'a> {
    fn worker_for(&mut self, run: Run) -> &mut Remote<'a> {
        match self.isolation[run.scenario] {
            Isolation::On => &mut self.isolating,
            Isolation::OnDemand | Isolation::Impossible => &mut self.ordinary,
        }
    }
}

impl Runner for Routed<'_> {
    fn run(&mut self, run: Run) -> Option<(RunResult, Duration)> {
        self.worker_for(run).run(run)
    }

    fn can_queue(&self) -> bool {
        let Routed { ordinary, isolating, .. } = self;
        (ordinary.can_queue() && isolating.is_idle()) || (isolating.can_queue() && ordinary.is_idle())
    }

    fn begin(&mut self, run: Run) {
        self.worker_for(run).begin(run);
    }

    fn finish(&mut self, run: Run) -> Option<(RunResult, Duration)> {
        self.worker_for(run).finish(run)
    }

    fn observe(&mut self, run: Run, capture: &Capture, sink: &mut dyn FnMut(Item)) -> Option<RunResult> {
        self.worker_for(run).observe(run, capture, sink)
    }
}
