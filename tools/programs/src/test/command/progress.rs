//! What `dst test` shows while the tests of a suite run: a progress line, and each new bug.

use std::cell::{Cell, RefCell};
use std::slice;
use std::time::Instant;

use anyhow::Result;
use seedbed::Report;
use seedbed_tools::seam::{
    Batch, Bundles, CommandLine, Console, Counts, Failure, Gauge, Indicator, MAX_LOG_INTERVAL, RunSubject,
    announcement, count,
};

use crate::test::report::Style;
use crate::test::sweep::driver::TestListener;

/// The progress of the runs of one suite.
pub(super) struct Progress<'a> {
    console: &'a Console,
    style: &'a dyn Style,
    /// The indicator and its start. It appears with the first run, since the build has its own output.
    indicator: RefCell<Option<(Indicator<'a>, Instant)>>,
    runs: RefCell<Counts>,
    /// The number of cases that have their result.
    pub finished: Cell<u64>,
    cases: u64,
    /// Where each new bug gets a preliminary bundle, and the batch that repeats its run.
    bundles: Option<(&'a Bundles, &'a Batch)>,
}

impl<'a> Progress<'a> {
    pub(super) fn new(console: &'a Console, style: &'a dyn Style, cases: u64) -> Progress<'a> {
        Progress {
            console,
            style,
            indicator: RefCell::default(),
            runs: RefCell::default(),
            finished: Cell::new(0),
            cases,
            bundles: None,
        }
    }

    pub(super) fn with_bundles(self, bundles: Option<&'a Bundles>, batch: &'a Batch) -> Progress<'a> {
        Progress { bundles: bundles.map(|bundles| (bundles, batch)), ..self }
    }
}

impl TestListener for Progress<'_> {
    fn ran(&self, report: &Report) {
        let mut runs = self.runs.borrow_mut();
        runs.add_run(report.outcome);
        let finished = self.finished.get();
        let line = format!("{}; {finished} of {} finished", runs.line(), count(self.cases, "test"));

        let mut shown = self.indicator.borrow_mut();
        let (indicator, began) =
            shown.get_or_insert_with(|| (Indicator::new(self.console, self.cases, MAX_LOG_INTERVAL), Instant::now()));
        indicator.show(finished, &line, began.elapsed(), &line);
    }

    fn save(&self, failure: &Failure, subject: &RunSubject<'_>) -> Result<()> {
        let Some((bundles, batch)) = self.bundles else { return Ok(()) };
        bundles.write_early(failure, slice::from_ref(subject), Some(batch))
    }

    fn found(&self, test: &str, report: &Report, replay: &CommandLine) {
        let Some(failure) = &report.failure else { return };
        self.console.say(announcement(&failure.signature, report.seed, replay));
        // A write error cannot be returned from here. It recurs when the result of the test is printed.
        _ = self.console.print_unwrapped(&self.style.found(test, report, replay));
    }
}
