//! The progress of a command that tries many variants of a run: a bar on a terminal, or a line now and then in a log.

use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

use crate::base::observer::{Observer, Progress};
use crate::base::text::count;
use crate::commands::console::Console;

/// How often a line is written to a log.
const LINE_EVERY: Duration = Duration::from_secs(5);

/// The progress display of one search. Dropping it removes the bar from the screen.
struct Bar<'a> {
    console: &'a Console,
    bar: Option<ProgressBar>,
    last_line: Instant,
    made: u64,
    what: String,
}

impl Observer for Console {
    fn say(&self, text: &str) {
        Console::say(self, text);
    }

    fn search(&self, limit: u64) -> Box<dyn Progress + '_> {
        let bar = self.is_live().then(|| {
            let style = ProgressStyle::with_template("{bar:30.green} {wide_msg}").expect("a valid template");
            ProgressBar::with_draw_target(Some(limit), ProgressDrawTarget::stderr_with_hz(5)).with_style(style)
        });
        self.show(bar.clone());
        Box::new(Bar { console: self, bar, last_line: Instant::now(), made: 0, what: String::new() })
    }
}

impl Progress for Bar<'_> {
    fn made(&mut self, runs: u64) {
        self.made += runs;
        self.show();
    }

    fn now(&mut self, what: String) {
        self.what = what;
        self.show();
    }
}

impl Bar<'_> {
    fn show(&mut self) {
        let line = format!("{}, {}", count(self.made, "run"), self.what);
        if let Some(bar) = &self.bar {
            bar.set_position(self.made);
            bar.set_message(line);
        } else if self.last_line.elapsed() >= LINE_EVERY {
            self.last_line = Instant::now();
            self.console.say(&format!("{line}\n"));
        }
    }
}

impl Drop for Bar<'_> {
    fn drop(&mut self) {
        self.console.show(None);
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }
}
