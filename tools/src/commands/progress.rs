//! The progress of a command that tries many variants of a run: a bar on a terminal, or a line now and then in a log.

use std::time::{Duration, Instant};

use crate::base::observer::{Observer, Progress};
use crate::base::text::count;
use crate::commands::console::{Console, ShownBar};

/// How often a line is written to a log.
const LINE_EVERY: Duration = Duration::from_secs(5);

/// The progress display of one search. Dropping it removes the bar from the screen.
struct Bar<'a> {
    console: &'a Console,
    bar: Option<ShownBar<'a>>,
    last_line: Instant,
    made: u64,
    what: String,
}

impl Observer for Console {
    fn say(&self, text: &str) {
        Console::say(self, text);
    }

    fn search(&self, limit: u64) -> Box<dyn Progress + '_> {
        let bar = self.progress_bar(limit);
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
            bar.update(self.made, line);
        } else if self.last_line.elapsed() >= LINE_EVERY {
            self.last_line = Instant::now();
            self.console.say(&format!("{line}\n"));
        }
    }
}
