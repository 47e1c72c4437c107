//! The progress of a sweep on this host.

use std::time::{Duration, Instant};

use super::listener::{Gauge, Listener};
use crate::exec::pool::plan::Plan;
use crate::sweep::totals::Counts;

/// If no result arrives for this long, the display names the run that the sweep is waiting for.
const SLOW: Duration = Duration::from_secs(2);

/// The remaining time is shown once results have been arriving for this long.
const ENOUGH_TO_ESTIMATE: Duration = Duration::from_secs(10);

/// The progress of the runs of this host.
pub(super) struct Progress<'a> {
    plan: &'a Plan,
    gauge: Box<dyn Gauge + 'a>,
    /// The number of runs that was last shown.
    runs: u64,
    /// When that number last changed.
    changed_at: Instant,
    /// These two when the first result had arrived.
    first_result: Option<(u64, Instant)>,
}

impl<'a> Progress<'a> {
    /// Starts to show the progress of a plan.
    pub(super) fn new(listener: &'a dyn Listener, plan: &'a Plan) -> Progress<'a> {
        // With a time budget, progress is measured in milliseconds, and otherwise in runs.
        let length = plan.budget().map_or(plan.total(), |budget| budget.as_millis() as u64);
        Progress { plan, gauge: listener.gauge(length), runs: 0, changed_at: Instant::now(), first_result: None }
    }

    /// Shows the progress. `waited_for` names the next run to be counted; a slow run delays the counting of later runs.
    pub(super) fn show(&mut self, counts: Counts, waited_for: impl FnOnce() -> Option<String>) {
        if self.runs != counts.runs {
            self.runs = counts.runs;
            self.changed_at = Instant::now();
            self.first_result.get_or_insert((self.runs, self.changed_at));
        }
        let is_slow = self.changed_at.elapsed() > SLOW;
        let waited_for = if is_slow { waited_for() } else { None };
        let slow = waited_for.map_or(String::new(), |run| format!("; waiting for {run}"));

        let elapsed = self.plan.elapsed();
        let line = counts.line();
        let left = self.time_left().map_or(String::new(), |left| format!("; about {left} left"));
        let (position, label) = match self.plan.budget() {
            Some(budget) => {
                let label = format!("{}s of {}s: {line}{slow}", elapsed.as_secs(), budget.as_secs());
                (elapsed.min(budget).as_millis() as u64, label)
            }
            None => (counts.runs, format!("{line} of {}{left}{slow}", self.plan.total())),
        };
        self.gauge.show(position, &label, elapsed, &format!("{line}{left}{slow}"));
    }

    /// Extrapolates the time of the remaining runs from the pace since the first one, which pays for the setup.
    fn time_left(&self) -> Option<String> {
        let (first_runs, first_at) = self.first_result.filter(|_| self.plan.budget().is_none())?;
        let measured = Some(self.changed_at - first_at).filter(|measured| *measured >= ENOUGH_TO_ESTIMATE)?;
        let runs_left = self.plan.total().checked_sub(self.runs).filter(|left| *left > 0)?;
        let seconds = (measured.as_secs_f64() * runs_left as f64 / (self.runs - first_runs) as f64).ceil() as u64;
        Some(if seconds < 100 { format!("{seconds}s") } else { format!("{} min", seconds.div_ceil(60)) })
    }
}
