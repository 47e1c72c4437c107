//! The unsynced changes of a file's length.
//!
//! They become durable in order, so a crash keeps a prefix. A `set_len` is one transaction, as on journaling file
//! systems. Appended data is written back incrementally, and the length follows it.

use super::sector::{self, SECTOR};
use crate::base::seed::Draw;

/// The maximum number of tracked changes. A crash never leaves the lengths of earlier ones.
const MAX_CHANGES: usize = 16;

/// One `set_len`, or a run of consecutive appends.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Change {
    /// The sequence numbers of the first and the last of the writes.
    first: u64,
    last: u64,
    from: u64,
    to: u64,
    is_append: bool,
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
    /// The smallest of the forgotten lengths.
    least_forgotten: Option<u64>,
}

impl Lengths {
    /// The sequence number of the last change.
    pub(super) fn changed(&self) -> Option<u64> {
        self.changes.last().map(|change| change.last)
    }

    /// Records a write that extends the file.
    pub(super) fn append(&mut self, seq: u64, from: u64, to: u64) {
        match self.changes.last_mut() {
            Some(change) if change.is_append && change.to == from => (change.last, change.to) = (seq, to),
            _ => self.push(Change { first: seq, last: seq, from, to, is_append: true }),
        }
    }

    /// Records a `set_len`.
    pub(super) fn set(&mut self, seq: u64, from: u64, to: u64) {
        self.push(Change { first: seq, last: seq, from, to, is_append: false });
    }

    fn push(&mut self, change: Change) {
        if self.changes.len() == MAX_CHANGES {
            let forgotten = self.changes.remove(0);
            let least = forgotten.from.min(forgotten.to);
            self.least_forgotten = Some(self.least_forgotten.map_or(least, |before| before.min(least)));
        }
        self.changes.push(change);
    }

    /// Forgets the changes up to the sequence number `since`; the durable length is `len`.
    pub(super) fn settle(&mut self, since: u64, len: u64) {
        self.changes.retain(|change| change.last > since);
        match self.changes.first_mut() {
            Some(change) => (change.first, change.from) = (change.first.max(since + 1), len),
            None => self.least_forgotten = None,
        }
    }

    pub(super) fn clear(&mut self) {
        *self = Lengths::default();
    }

    /// The minimum length since the durable one.
    pub(super) fn least(&self) -> u64 {
        let lengths = self.changes.iter().map(|change| change.from.min(change.to));
        lengths.chain(self.least_forgotten).min().unwrap_or(u64::MAX)
    }

    /// The latest change that began by `last`: its old and new length, and whether it was complete then.
    pub(super) fn at(&self, last: u64) -> Option<At> {
        let change = self.changes.iter().rfind(|change| change.first <= last)?;
        let moment = LengthAt { len: change.to, seq: change.last };
        Some(if change.last <= last { At::After(moment) } else { At::Within(change.from, change.to) })
    }

    /// Draws a point within an append, or at the end of any change. With `any_length`, every change may be partial, as
    /// an append may.
    pub(super) fn drawn(&self, draw: Draw, any_length: bool) -> Option<LengthAt> {
        let change = self.changes.get(draw.again().below(self.changes.len() as u64) as usize)?;
        let (low, high) = (change.from.min(change.to), change.from.max(change.to));
        let (from, to) = (low / SECTOR as u64 + 1, sector::count(high));
        let is_piecemeal = any_length || change.is_append && change.from < change.to;
        let len = match is_piecemeal && from < to {
            true => sector::start(draw.between(from, to - 1)),
            false => change.to,
        };
        Some(LengthAt { len, seq: change.last })
    }

    /// The smallest length of the truncations between `moment` and the write `seq`. The crash undoes these truncations,
    /// so the write cannot survive beyond that length.
    pub(super) fn undone(&self, seq: u64, moment: LengthAt) -> Option<u64> {
        let undone = self.truncations().filter(|cut| moment.seq < cut.last && cut.last <= seq);
        undone.map(|cut| cut.to).min()
    }

    /// The smallest length that truncations left between the write `seq` and the moment. The write is lost beyond that
    /// length.
    pub(super) fn truncated_to(&self, seq: u64, moment: LengthAt) -> Option<u64> {
        let truncations = self.truncations().filter(|cut| seq < cut.last && cut.last <= moment.seq);
        truncations.map(|cut| cut.to).min()
    }

    fn truncations(&self) -> impl Iterator<Item = &Change> {
        self.changes.iter().filter(|change| change.to < change.from)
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
