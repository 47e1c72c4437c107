//! The progress of a sweep, or of a command that tries many variants of a run.

use std::time::{Duration, Instant};

use indicatif::ProgressBar;

use crate::base::observer::{Observer, Progress};
use crate::base::text::count;
use crate::commands::console::Console;
use crate::sweep::engine::listener::Gauge;
use seedbed::trace::escape;

/// The time until the first line of a log.
const FIRST_INTERVAL: Duration = Duration::from_secs(5);

/// The longest time between two lines of the progress of a sweep in a log.
pub const MAX_LOG_INTERVAL: Duration = Duration::from_secs(60);

/// A bar on a terminal, or a line now and then in a log. Dropping it removes the bar from the screen.
pub struct Indicator<'a> {
    console: &'a Console,
    bar: Option<ProgressBar>,
    last_line: Instant,
    /// The time between two lines of a log. It doubles up to `max_interval`, so that a log has few lines.
    interval: Duration,
    max_interval: Duration,
}

impl<'a> Indicator<'a> {
    pub fn new(console: &'a Console, length: u64, max_interval: Duration) -> Indicator<'a> {
        let bar = console.progress_bar(length);
        Indicator { console, bar, last_line: Instant::now(), interval: FIRST_INTERVAL, max_interval }
    }

    /// Shows `label` beside the bar, or writes `line` to the log if one is due.
    fn update(&mut self, position: u64, label: String, line: &str) {
        if let Some(bar) = &self.bar {
            bar.set_position(position);
            bar.set_message(label);
        } else if self.last_line.elapsed() >= self.interval {
            self.interval = (self.interval * 2).min(self.max_interval);
            self.last_line = Instant::now();
            self.console.say(format!("{line}\n"));
        }
    }
}

impl Drop for Indicator<'_> {
    fn drop(&mut self) {
        if let Some(bar) = &self.bar {
            self.console.remove_bar(bar);
        }
    }
}

impl Gauge for Indicator<'_> {
    fn show(&mut self, position: u64, label: &str, elapsed: Duration, line: &str) {
        self.update(position, escape::for_file(label), &format!("{:>4}s  {line}", elapsed.as_secs()));
    }
}

/// The progress of one search.
struct Search<'a> {
    indicator: Indicator<'a>,
    runs: u64,
    /// The message that follows the number of runs.
    status: String,
}

impl Observer for Console {
    fn say(&self, text: &str) {
        Console::say(self, text);
    }

    fn search(&self, limit: u64) -> Box<dyn Progress + '_> {
        Box::new(Search { indicator: Indicator::new(self, limit, FIRST_INTERVAL), runs: 0, status: String::new() })
    }
}

impl Progress for Search<'_> {
    fn made(&mut self, runs: u64) {
        self.runs += runs;
        let line = format!("{}, {}", count(self.runs, "run"), self.status);
        self.indicator.update(self.runs, line.clone(), &line);
    }

    fn now(&mut self, status: String) {
        self.status = status;
        self.made(0);
    }
}
