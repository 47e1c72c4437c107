//! Keeps the bugs and the totals of a running sweep in its files, in case it is killed. The final results replace them.

use std::time::{Duration, Instant};

use anyhow::Result;

use super::out::Out;
use crate::report::sweep::Files;
use crate::runner::batch::Batch;
use crate::runner::subject::Subject;
use crate::runner::sweep::summary::Summary;
use crate::runner::sweep::totals::Totals;

/// So many bugs are written at once, each with its run. Thousands would take longer than the sweep.
const PROMPT_BUGS: usize = 16;

/// How often further bugs are written.
const INTERVAL: Duration = Duration::from_secs(1);

/// The longest time between two saves of the totals. The first intervals are shorter, and double.
const MAX_SAVE_INTERVAL: Duration = Duration::from_secs(30);

/// Writes reports, bundles and totals when a sweep finds a bug, and the totals also now and then.
pub(super) struct Checkpoint<'a> {
    summarize: &'a dyn Fn(&Totals) -> Summary,
    save: &'a dyn Fn(&Totals, bool) -> Result<()>,
    files: &'a Files,
    out: Option<&'a Out>,
    subjects: &'a [Subject<'a>],
    batch: Batch,
    found: usize,
    /// When the oldest bug was found that is not yet written.
    unwritten: Option<Instant>,
    /// When the totals were last due, and the time until they are again.
    saved: (Instant, Duration),
}

impl<'a> Checkpoint<'a> {
    /// `summarize` returns the summary of a sweep that has not ended. `save` takes totals, and whether they are final.
    pub(super) fn new(
        summarize: &'a dyn Fn(&Totals) -> Summary,
        save: &'a dyn Fn(&Totals, bool) -> Result<()>,
        files: &'a Files,
        out: Option<&'a Out>,
        subjects: &'a [Subject<'a>],
        batch: Batch,
    ) -> Checkpoint<'a> {
        let saved = (Instant::now(), INTERVAL);
        Checkpoint { summarize, save, files, out, subjects, batch, found: 0, unwritten: None, saved }
    }

    /// The totals have a new bug.
    pub(super) fn found(&mut self, totals: &Totals) {
        self.found += 1;
        self.unwritten.get_or_insert_with(Instant::now);
        if self.found <= PROMPT_BUGS {
            self.flush(totals);
        }
    }

    /// Writes the bugs and the totals that have waited long enough.
    pub(super) fn tick(&mut self, totals: &Totals) {
        let (last, interval) = self.saved;
        if last.elapsed() >= interval {
            let _ = (self.save)(totals, false);
            self.saved = (Instant::now(), (interval * 2).min(MAX_SAVE_INTERVAL));
        }
        if self.unwritten.is_some_and(|since| since.elapsed() >= INTERVAL) {
            self.flush(totals);
        }
    }

    /// Writes all bugs that are not yet written. An error does not end the sweep: the final write reports what lasts.
    pub(super) fn flush(&mut self, totals: &Totals) {
        if self.unwritten.take().is_none() {
            return;
        }
        let _ = (self.save)(totals, false);
        if self.files.is_empty() && self.out.is_none() {
            return;
        }
        let summary = (self.summarize)(totals);
        let _ = self.files.write(&summary);
        let Some(out) = self.out else { return };
        for failure in &summary.failures {
            let _ = out.write_early(failure, self.subjects, (self.found <= PROMPT_BUGS).then_some(&self.batch));
        }
    }
}
