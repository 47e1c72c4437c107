//! The unsynced changes of a file's length.
//!
//! They become durable in order, so a crash keeps a prefix. A `set_len` is one transaction, as on journaling file
//! systems. Appended data is written back incrementally, and the length follows it.

use std::collections::BTreeSet;

use super::draws::split;
use super::model::{Behaviour, FileSystem};
use super::pages::PAGE;
use super::sector::{self, SECTOR};
use crate::base::seed::Draw;

/// The maximum number of tracked changes. A crash never leaves the lengths of earlier ones.
const MAX_CHANGES: usize = 20;

/// One `set_len` or append. Among many changes, consecutive appends count as one.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Change {
    /// The sequence numbers of the first and the last of the writes.
    first: u64,
    last: u64,
    from: u64,
    to: u64,
    is_append: bool,
}

impl Change {
    /// Whether it is an append that begins before this length and ends behind it.
    fn passes(&self, len: u64) -> bool {
        self.is_append && self.from < len && len < self.to
    }
}

/// The length of a file at a point in the order of its changes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct LengthAt {
    /// The length of the file.
    pub len: u64,
    /// The changes up to this sequence number have happened.
    pub seq: u64,
}

/// The unsynced changes of a file's length, oldest first.
#[derive(Debug, Default)]
pub(super) struct Lengths {
    changes: Vec<Change>,
    /// The sequence number of the last forgotten change, and the deepest of the forgotten truncations.
    forgotten: Option<u64>,
    forgotten_cut: Option<Change>,
    /// Lengths within appends at which an fallocate(2) has ended. ext4 may record those before the appends.
    stops: Vec<u64>,
    /// The length from which a write first skipped to a later page, since the last `set_len`.
    pub gap: Option<u64>,
}

impl Lengths {
    /// The sequence number of the last change.
    pub(super) fn changed(&self) -> Option<u64> {
        self.changes.last().map(|change| change.last)
    }

    /// Records a write that extends the file.
    pub(super) fn append(&mut self, seq: u64, from: u64, to: u64) {
        let is_crowded = self.changes.len() >= MAX_CHANGES / 4;
        match self.changes.last_mut() {
            Some(change) if is_crowded && change.is_append && change.to == from => (change.last, change.to) = (seq, to),
            _ => self.push(Change { first: seq, last: seq, from, to, is_append: true }),
        }
    }

    /// Records a `set_len`.
    pub(super) fn set(&mut self, seq: u64, from: u64, to: u64) {
        self.gap = None;
        self.push(Change { first: seq, last: seq, from, to, is_append: false });
    }

    /// Records an fallocate(2) that ends within the file.
    pub(super) fn stop_at(&mut self, len: u64) {
        if self.stops.len() < MAX_CHANGES && self.changes.iter().any(|change| change.passes(len)) {
            self.stops.push(len);
        }
    }

    fn stops(&self, change: &Change) -> impl Iterator<Item = u64> {
        self.stops.iter().copied().filter(|&len| change.passes(len))
    }

    fn push(&mut self, change: Change) {
        if self.changes.len() == MAX_CHANGES {
            let forgotten = self.changes.remove(0);
            self.forgotten = Some(forgotten.last);
            if forgotten.to < forgotten.from && self.forgotten_cut.is_none_or(|cut| forgotten.to <= cut.to) {
                self.forgotten_cut = Some(forgotten);
            }
        }
        self.changes.push(change);
    }

    /// Forgets the changes up to the sequence number `since`; the durable length is `len`.
    pub(super) fn settle(&mut self, since: u64, len: u64) {
        self.changes.retain(|change| change.last > since);
        self.forgotten = self.forgotten.filter(|&last| last > since);
        self.forgotten_cut = self.forgotten_cut.filter(|cut| cut.last > since);
        self.gap = self.gap.filter(|&gap| gap >= len && !self.changes.is_empty());
        match self.changes.first_mut() {
            Some(change) => (change.first, change.from) = (change.first.max(since + 1), len),
            None => self.stops.clear(),
        }
    }

    /// Whether [`Lengths::moments`] lacks changes, since there were too many.
    pub(super) fn has_forgotten(&self) -> bool {
        self.forgotten.is_some()
    }

    fn remembered(&self) -> impl Iterator<Item = &Change> {
        self.forgotten_cut.iter().chain(&self.changes)
    }

    pub(super) fn clear(&mut self) {
        *self = Lengths::default();
    }

    /// The minimum length since the durable one.
    pub(super) fn least(&self) -> u64 {
        self.remembered().map(|change| change.from.min(change.to)).min().unwrap_or(u64::MAX)
    }

    /// The latest change that began by `last`: its old and new length, and whether it was complete then.
    pub(super) fn at(&self, last: u64) -> Option<At> {
        let change = self.changes.iter().rfind(|change| change.first <= last)?;
        let moment = LengthAt { len: change.to, seq: change.last };
        Some(if change.last <= last { At::After(moment) } else { At::Within(change.from, change.to) })
    }

    /// The moment that a sync of the bytes up to `end` makes durable: each `set_len`, and the appends up to `end`.
    /// `None` if it needs no change.
    pub(super) fn covering(&self, end: u64, durable: u64) -> Option<LengthAt> {
        let last_set = self.changes.iter().rposition(|change| !change.is_append);
        let len = match last_set {
            Some(last) => self.changes[last].to.max(end),
            None if end <= durable.min(self.changes.first()?.from) => return None,
            None => self.changes[0].from.max(end),
        };
        let covered = self.changes[last_set.unwrap_or(0)..].iter().take_while(|change| change.to <= len);
        Some(LengthAt { len, seq: covered.last().map_or(0, |change| change.last) })
    }

    /// The sequence number of the last change that the journal holds after a sync of `moment`. A sync that leaves the
    /// length alone still commits each `set_len`, which enters the journal at once.
    pub(super) fn journaled_with(&self, moment: Option<LengthAt>) -> u64 {
        let is_saved = |change: &&Change| !change.is_append || moment.is_some_and(|moment| change.last <= moment.seq);
        self.changes.iter().rfind(is_saved).map_or(0, |change| change.last)
    }

    /// The moment of the last `set_len` up to a sequence number.
    pub(super) fn last_set(&self, until: u64) -> Option<LengthAt> {
        let change = self.remembered().filter(|change| !change.is_append && change.last <= until).last()?;
        Some(LengthAt { len: change.to, seq: change.last })
    }

    /// Whether a `set_len` is among the changes up to this moment.
    pub(super) fn is_set_by(&self, moment: LengthAt) -> bool {
        self.remembered().any(|change| !change.is_append && change.last <= moment.seq)
    }

    /// The end of each change. Within an append also the end of its first page, the `boundaries`, and the stops.
    pub(super) fn moments(&self, boundaries: &BTreeSet<u64>) -> impl Iterator<Item = LengthAt> {
        self.changes.iter().flat_map(|change| {
            let first = change.from.next_multiple_of(PAGE as u64);
            let later = boundaries.range(first + 1..).copied().take_while(|&len| len < change.to);
            let within = [first].into_iter().chain(later).filter(|&len| change.passes(len)).chain(self.stops(change));
            within.chain([change.to]).map(|len| LengthAt { len, seq: change.last })
        })
    }

    /// Draws a boundary of a sector or a stop within an append, or the end of any change.
    pub(super) fn drawn(&self, draw: Draw) -> Option<LengthAt> {
        let change = self.changes.get(draw.again().below(self.changes.len() as u64) as usize)?;
        let from = change.from / SECTOR as u64 + 1;
        let to = sector::count(change.to);
        let len = match change.is_append && from < to && draw.below(4) > 0 {
            true => sector::start(draw.again().again().between(from, to - 1)),
            false => change.to,
        };
        let len = self.stops(change).find(|&stop| split(draw, stop).below(2) == 0).unwrap_or(len);
        Some(LengthAt { len, seq: change.last })
    }

    /// The smallest length of the truncations between `moment` and the write `seq`. The crash undoes these truncations,
    /// so the write cannot survive beyond the page of that length.
    pub(super) fn undone(&self, seq: u64, moment: LengthAt) -> Option<u64> {
        let undone = self.truncations().filter(|cut| moment.seq < cut.last && cut.last <= seq);
        undone.map(|cut| cut.to).min()
    }

    /// How many bytes of a sector the truncations between the write `seq` and the moment leave.
    pub(super) fn left_of(&self, sector: u64, seq: u64, moment: LengthAt, model: FileSystem) -> usize {
        let truncations = self.truncations().filter(|cut| seq < cut.last && cut.last <= moment.seq);
        let end = |cut: &Change| match model.allows(Behaviour::CutBytesReturn) && self.is_overtaken(cut, moment) {
            true => cut.to.next_multiple_of(PAGE as u64),
            false => cut.to,
        };
        truncations.map(|cut| end(cut).saturating_sub(sector::start(sector))).fold(SECTOR as u64, u64::min) as usize
    }

    /// Whether, by this moment, a write has extended the file past the page of a truncation. The zeros in that page are
    /// then ordinary unsynced data on XFS, unless a `set_len` has extended the file first, which writes them back.
    fn is_overtaken(&self, cut: &Change, moment: LengthAt) -> bool {
        let end = cut.to.next_multiple_of(PAGE as u64);
        let mut growth = self.changes.iter().filter(|change| change.last > cut.last && change.to > change.from);
        let next = growth.find(|change| !change.is_append || change.to > end);
        next.is_some_and(|change| change.is_append && (moment.len > end || change.last < moment.seq))
    }

    /// Whether a truncation ends within a page.
    pub(super) fn cuts_within_page(&self) -> bool {
        self.truncations().any(|cut| !cut.to.is_multiple_of(PAGE as u64))
    }

    fn truncations(&self) -> impl Iterator<Item = &Change> {
        self.remembered().filter(|change| change.to < change.from)
    }

    /// Whether a `set_len` before `moment` added this offset to the file, so that it reads as zeros until it is
    /// written.
    pub(super) fn is_extension(&self, at: u64, moment: LengthAt) -> bool {
        let extends = |change: &Change| !change.is_append && change.last <= moment.seq;
        self.changes.iter().any(|change| extends(change) && change.from <= at && at < change.to)
    }
}

/// See [`Lengths::at`].
pub(super) enum At {
    After(LengthAt),
    Within(u64, u64),
}
