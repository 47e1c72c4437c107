//! Keeps the bugs and the totals of a running sweep in its files, in case it is killed. The final results replace them.

use std::time::{Duration, Instant};

use anyhow::Result;

use super::local::Local;
use super::meter::Meter;
use crate::exec::batch::Batch;
use crate::sweep::probes;
use crate::sweep::summary::{NOT_ENDED, Summary};
use crate::sweep::totals::Totals;

/// The number of bugs that are written as soon as they are found, each with its run. Doing so for thousands of bugs
/// would take longer than the sweep itself.
const PROMPT_BUGS: usize = 16;

/// How often further bugs are written.
const INTERVAL: Duration = Duration::from_secs(1);

/// The longest time between two saves of the totals. The first intervals are shorter, and double.
const MAX_SAVE_INTERVAL: Duration = Duration::from_secs(30);

/// Writes reports, bundles and totals when a sweep finds a bug, and the totals also periodically.
pub(super) struct Checkpoints<'a> {
    local: &'a Local<'a>,
    meter: &'a Meter,
    /// Repeats the runs of the first bugs.
    batch: Batch,
    /// The number of distinct bugs so far.
    found: usize,
    /// When the oldest bug was found that is not yet written.
    unwritten: Option<Instant>,
    /// When the last periodic save of the totals was attempted.
    last_save: Instant,
    /// The time from `last_save` to the next periodic save.
    save_interval: Duration,
}

impl<'a> Checkpoints<'a> {
    /// Begins the checkpoints of an attempt whose cost `meter` measures.
    pub(super) fn new(local: &'a Local<'a>, meter: &'a Meter) -> Checkpoints<'a> {
        Checkpoints {
            local,
            meter,
            last_save: Instant::now(),
            save_interval: INTERVAL,
            batch: local.batch.renewed(),
            found: 0,
            unwritten: None,
        }
    }

    /// The totals, with their cost so far and the probes that have never held.
    pub(super) fn current(&self, totals: &Totals) -> Totals {
        let held = totals.sometimes.sums();
        let mut never = probes::never(&held, self.local.subjects, &self.local.registry.names_with_omitted());
        never.extend(totals.never.iter().cloned());
        Totals { cost: self.meter.read(), never, ..totals.clone() }
    }

    /// Saves totals from which another attempt can resume, if the sweep has a results directory.
    pub(super) fn save_partial(&self, totals: &Totals) -> Result<()> {
        let Some(directory) = self.local.directory else { return Ok(()) };
        directory.save_partial(self.local.part().index, &self.current(totals))
    }

    /// Saves the totals of a shard that has ended, if the sweep has a results directory.
    pub(super) fn save_final(&self, totals: &Totals) -> Result<()> {
        let Some(directory) = self.local.directory else { return Ok(()) };
        directory.save_final(self.local.part().index, &self.current(totals))
    }

    /// Notes that the totals have a new bug. The first few bugs are written immediately, and later ones by `tick`.
    pub(super) fn found(&mut self, totals: &Totals) {
        self.found += 1;
        self.unwritten.get_or_insert_with(Instant::now);
        if self.found <= PROMPT_BUGS {
            self.flush(totals);
        }
    }

    /// Writes the bugs and the totals that have waited long enough.
    pub(super) fn tick(&mut self, totals: &Totals) {
        if self.last_save.elapsed() >= self.save_interval {
            let _ = self.save_partial(totals);
            self.last_save = Instant::now();
            self.save_interval = (self.save_interval * 2).min(MAX_SAVE_INTERVAL);
        }
        if self.unwritten.is_some_and(|since| since.elapsed() >= INTERVAL) {
            self.flush(totals);
        }
    }

    /// Writes all bugs that are not yet written. An error does not end the sweep; if it persists, the final write
    /// reports it.
    pub(super) fn flush(&mut self, totals: &Totals) {
        if self.unwritten.take().is_none() {
            return;
        }
        let _ = self.save_partial(totals);
        let Local { definition, subjects, shard, minimums, listener, .. } = *self.local;
        if listener.wants_checkpoints() {
            let mut summary = Summary::new(definition, shard, self.current(totals));
            summary.unfinished.push(NOT_ENDED.into());
            summary.judge(minimums);
            let batch = (self.found <= PROMPT_BUGS).then_some(&self.batch);
            listener.checkpoint(&summary, subjects, batch);
        }
    }
}
