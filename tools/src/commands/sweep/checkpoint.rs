//! Keeps the bugs of a running sweep in its files, in case it is killed. The final results replace them.

use std::time::{Duration, Instant};

use super::out::Out;
use crate::report::sweep::Files;
use crate::runner::batch::Batch;
use crate::runner::sweep::summary::Summary;
use crate::runner::sweep::tally::Tally;
use crate::runner::target::Target;

/// So many bugs are written at once, each with its run. Thousands would take longer than the sweep.
const PROMPT_BUGS: usize = 16;

/// How often further bugs are written.
const INTERVAL: Duration = Duration::from_secs(1);

/// Writes reports and bundles when a sweep finds a bug.
pub(super) struct Checkpoint<'a> {
    summarize: &'a dyn Fn(&Tally<'_>) -> Summary,
    files: &'a Files,
    out: Option<&'a Out>,
    targets: &'a [Target<'a>],
    batch: Batch,
    found: usize,
    /// When the oldest bug was found that is not yet written.
    unwritten: Option<Instant>,
}

impl<'a> Checkpoint<'a> {
    /// `summarize` returns the summary of a sweep that has not ended.
    pub(super) fn new(
        summarize: &'a dyn Fn(&Tally<'_>) -> Summary,
        files: &'a Files,
        out: Option<&'a Out>,
        targets: &'a [Target<'a>],
        batch: Batch,
    ) -> Checkpoint<'a> {
        Checkpoint { summarize, files, out, targets, batch, found: 0, unwritten: None }
    }

    /// The tally has a new bug.
    pub(super) fn found(&mut self, tally: &Tally<'_>) {
        self.found += 1;
        self.unwritten.get_or_insert_with(Instant::now);
        if self.found <= PROMPT_BUGS {
            self.flush(tally);
        }
    }

    /// Writes the bugs that have waited long enough.
    pub(super) fn tick(&mut self, tally: &Tally<'_>) {
        if self.unwritten.is_some_and(|since| since.elapsed() >= INTERVAL) {
            self.flush(tally);
        }
    }

    /// Writes all bugs that are not yet written. An error does not end the sweep: the final write reports what lasts.
    pub(super) fn flush(&mut self, tally: &Tally<'_>) {
        if self.unwritten.take().is_none() || self.files.is_empty() && self.out.is_none() {
            return;
        }
        let summary = (self.summarize)(tally);
        let _ = self.files.write(&summary);
        let Some(out) = self.out else { return };
        for failure in &summary.failures {
            let _ = out.write_early(failure, self.targets, (self.found <= PROMPT_BUGS).then_some(&self.batch));
        }
    }
}
