//! The progress of a sweep on this host.

use std::time::{Duration, Instant};

use super::listener::{Gauge, Listener};
use crate::exec::pool::plan::Plan;
use crate::sweep::totals::Counts;

/// If no result arrives for this long, the display names the run that the sweep is waiting for.
const SLOW: Duration = Duration::from_secs(2);

/// The progress of the runs of this host.
pub(super) struct Progress<'a> {
    plan: &'a Plan,
    gauge: Box<dyn Gauge + 'a>,
    /// The number of runs that was last shown.
    runs: u64,
    /// When that number last changed.
    changed_at: Instant,
}

impl<'a> Progress<'a> {
    /// Starts to show the progress of a plan.
    pub(super) fn new(listener: &'a dyn Listener, plan: &'a Plan) -> Progress<'a> {
        // With a time budget, progress is measured in milliseconds, and otherwise in runs.
        let length = plan.budget().map_or(plan.total(), |budget| budget.as_millis() as u64);
        Progress { plan, gauge: listener.gauge(length), runs: 0, changed_at: Instant::now() }
    }

    /// Shows the progress. `waited_for` names the next run to be counted; a slow run delays the counting of later runs.
    pub(super) fn show(&mut self, counts: Counts, waited_for: impl FnOnce() -> Option<String>) {
        if self.runs != counts.runs {
            self.runs = counts.runs;
            self.changed_at = Instant::now();
        }
        let is_slow = self.changed_at.elapsed() > SLOW;
        let waited_for = if is_slow { waited_for() } else { None };
        let slow = waited_for.map_or(String::new(), |run| format!("; waiting for {run}"));

        let elapsed = self.plan.elapsed();
        let line = counts.line();
        let (position, label) = match self.plan.budget() {
            Some(budget) => {
                let label = format!("{}s of {}s: {line}{slow}", elapsed.as_secs(), budget.as_secs());
                (elapsed.min(budget).as_millis() as u64, label)
            }
            None => (counts.runs, format!("{line} of {}{slow}", self.plan.total())),
        };
        self.gauge.show(position, &label, elapsed, &format!("{line}{slow}"));
    }
}
