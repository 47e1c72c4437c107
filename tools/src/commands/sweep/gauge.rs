//! The progress of a sweep: a bar on a terminal, or a line now and then in a log.

use std::time::{Duration, Instant};

use crate::base::escape;
use crate::commands::console::{Console, ShownBar};
use crate::sweep::engine::listener::Gauge;

/// The time until the first line of a log. The intervals then double, so that a short sweep writes few lines.
const FIRST_INTERVAL: Duration = Duration::from_secs(5);
/// The longest time between two lines of a log.
const MAX_INTERVAL: Duration = Duration::from_secs(60);

/// A bar, or lines in a log. Dropping it removes the bar from the screen.
pub(super) struct TerminalGauge<'a> {
    console: &'a Console,
    bar: Option<ShownBar<'a>>,
    last_line: Instant,
    interval: Duration,
}

impl<'a> TerminalGauge<'a> {
    pub(super) fn new(console: &'a Console, length: u64) -> TerminalGauge<'a> {
        let bar = console.progress_bar(length);
        TerminalGauge { console, bar, last_line: Instant::now(), interval: FIRST_INTERVAL }
    }
}

impl Gauge for TerminalGauge<'_> {
    fn show(&mut self, position: u64, label: &str, elapsed: Duration, line: &str) {
        if let Some(bar) = &self.bar {
            bar.update(position, escape::for_file(label));
        } else if self.last_line.elapsed() >= self.interval {
            self.interval = (self.interval * 2).min(MAX_INTERVAL);
            self.last_line = Instant::now();
            self.console.say(&format!("{:>4}s  {line}\n", elapsed.as_secs()));
        }
    }
}
