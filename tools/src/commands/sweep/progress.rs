//! The progress of a sweep: a bar on a terminal, or a line now and then in a log.

use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

use crate::base::escape;
use crate::commands::console::Console;
use crate::runner::pool::plan::Plan;
use crate::runner::sweep::totals::Counts;

/// The time until the first line of a log. The intervals then double, so that a short sweep writes few lines.
const FIRST_INTERVAL: Duration = Duration::from_secs(5);
/// The longest time between two lines of a log.
const MAX_INTERVAL: Duration = Duration::from_secs(60);

/// After how long without a result the run that is waited for is named.
const SLOW: Duration = Duration::from_secs(2);

/// The progress of the runs of this machine.
pub(crate) struct Progress<'a> {
    plan: &'a Plan,
    gauge: Gauge<'a>,
    /// How many runs there were when their number last changed, and when that was.
    moved: (u64, Instant),
}

impl<'a> Progress<'a> {
    /// Begins.
    pub(crate) fn new(console: &'a Console, plan: &'a Plan) -> Progress<'a> {
        // A sweep that time limits is as far as its time is.
        let length = plan.budget().map_or(plan.total(), |budget| budget.as_millis() as u64);
        Progress { plan, gauge: Gauge::new(console, length), moved: (0, Instant::now()) }
    }

    /// Shows the progress. `waited_for` names the next run to be counted; a slow run delays the counting of later runs.
    pub(crate) fn show(&mut self, counts: Counts, waited_for: impl FnOnce() -> Option<String>) {
        if self.moved.0 != counts.runs {
            self.moved = (counts.runs, Instant::now());
        }
        let is_slow = self.moved.1.elapsed() > SLOW;
        let waited_for = if is_slow { waited_for() } else { None };
        let slow = waited_for.map_or(String::new(), |run| format!("; waiting for {run}"));
        let (elapsed, line) = (self.plan.elapsed(), counts.line());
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

/// A bar, or lines in a log. Takes the bar from the screen when dropped.
pub(super) struct Gauge<'a> {
    console: &'a Console,
    bar: Option<ProgressBar>,
    last_line: Instant,
    interval: Duration,
}

impl<'a> Gauge<'a> {
    pub(super) fn new(console: &'a Console, length: u64) -> Gauge<'a> {
        let bar = console.is_live().then(|| {
            let style = ProgressStyle::with_template("{bar:30.green} {wide_msg}").expect("a valid template");
            ProgressBar::with_draw_target(Some(length), ProgressDrawTarget::stderr_with_hz(5)).with_style(style)
        });
        console.show(bar.clone());
        Gauge { console, bar, last_line: Instant::now(), interval: FIRST_INTERVAL }
    }

    /// Shows the position and the label of the bar, or else the time and the line, if one is due.
    pub(super) fn show(&mut self, position: u64, label: &str, elapsed: Duration, line: &str) {
        if let Some(bar) = &self.bar {
            bar.set_position(position);
            bar.set_message(escape::for_file(label));
        } else if self.last_line.elapsed() >= self.interval {
            self.interval = (self.interval * 2).min(MAX_INTERVAL);
            self.last_line = Instant::now();
            self.console.say(&format!("{:>4}s  {line}\n", elapsed.as_secs()));
        }
    }
}

impl Drop for Gauge<'_> {
    fn drop(&mut self) {
        self.console.show(None);
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }
}
