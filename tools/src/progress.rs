//! The progress of a command that tries many variants of a run: a bar on a terminal, or a line now and then in a log.

use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

use crate::console::Console;

/// How often a line is written to a log.
const LINE_EVERY: Duration = Duration::from_secs(5);

/// Takes the bar from the screen when dropped.
pub struct Progress<'a> {
    console: &'a Console,
    bar: Option<ProgressBar>,
    last_line: Instant,
    made: u64,
    what: String,
}

impl<'a> Progress<'a> {
    /// Starts to show progress towards `limit` runs.
    pub fn new(console: &'a Console, limit: u64) -> Progress<'a> {
        let bar = console.is_live().then(|| {
            let style = ProgressStyle::with_template("{bar:30.green} {wide_msg}").expect("a valid template");
            ProgressBar::with_draw_target(Some(limit), ProgressDrawTarget::stderr_with_hz(5)).with_style(style)
        });
        console.show(bar.clone());
        Progress { console, bar, last_line: Instant::now(), made: 0, what: String::new() }
    }

    /// Counts finished runs.
    pub fn made(&mut self, runs: u64) {
        self.made += runs;
        self.show();
    }

    /// Sets the status message.
    pub fn now(&mut self, what: String) {
        self.what = what;
        self.show();
    }

    fn show(&mut self) {
        let line = format!("{} runs, {}", self.made, self.what);
        if let Some(bar) = &self.bar {
            bar.set_position(self.made);
            bar.set_message(line);
        } else if self.last_line.elapsed() >= LINE_EVERY {
            self.last_line = Instant::now();
            self.console.say(&format!("{line}\n"));
        }
    }
}

impl Drop for Progress<'_> {
    fn drop(&mut self) {
        self.console.show(None);
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }
}
