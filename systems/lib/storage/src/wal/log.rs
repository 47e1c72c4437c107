//! An open log from the committer's view: its segments, its mark, and the places of its records.

use super::format::Name;
use super::mark::{Mark, MarkFile};
use super::segment::{LOST, Place, Segment};
use super::{Location, Options};
use crate::{StorageError, directory};

/// The durable part of a log.
#[derive(Debug)]
pub(super) struct Log {
    /// The options that opened it.
    pub options: Options,
    /// The first record.
    pub first: u64,
    /// The last record.
    pub last: u64,
    /// The segments; the committer writes to the last one. Never empty while the log is open.
    pub segments: Vec<Segment>,
    /// Whether the name of the last segment is not durable yet.
    pub unnamed: bool,
    /// The file of marks.
    pub marks: MarkFile,
    /// The last mark that was written.
    pub mark: Mark,
}

impl Log {
    /// The segment that the committer writes to.
    pub(super) fn active(&self) -> &Segment {
        self.segments.last().expect("an open log has a segment")
    }

    /// The name of a segment that begins with `first` and supersedes all others from there on.
    pub(super) fn next_name(&self, first: u64) -> Name {
        Name::new(self.active().name.sequence + 1, first)
    }

    /// The next mark, when everything is durable.
    pub(super) fn settled(&self) -> Mark {
        let active = self.active();
        Mark {
            sequence: self.mark.sequence + 1,
            first: self.first,
            synced: self.last,
            written: self.last,
            segment: active.name.sequence,
            end: active.end,
        }
    }

    /// The segment of a record, and the index of its place; [`LOST`] if the record is lost.
    pub(super) fn find(&self, index: u64) -> Option<(&Segment, Place)> {
        let after = self.segments.partition_point(|segment| segment.name.first <= index);
        let segment = self.segments[..after].last()?;
        (self.first <= index && index <= self.last).then(|| (segment, segment.place(index)))
    }

    /// The place of a record's payload.
    pub(super) fn locate(&self, index: u64) -> Option<Location> {
        let (segment, place) = self.find(index)?;
        (place != LOST).then(|| segment.location(place))
    }

    /// The range of lost records that begins with `index`.
    pub(super) fn lost_from(&self, index: u64) -> (u64, u64) {
        let is_lost = |index: &u64| self.find(*index).is_some_and(|(_, place)| place == LOST);
        let lost = (index..=self.last).take_while(is_lost).count() as u64;
        (index, index + lost.max(1) - 1)
    }

    /// Marks a record as lost until the log is opened again.
    pub(super) fn mark_lost(&mut self, index: u64) {
        let after = self.segments.partition_point(|segment| segment.name.first <= index);
        if let Some(segment) = self.segments[..after].last_mut() {
            let first = segment.name.first;
            segment.places[(index - first) as usize] = LOST;
        }
    }

    /// The notes for a segment that truncates the log at `from`: ranges that were declared lost, and whose notes are in
    /// superseded segments.
    pub(super) fn to_note(&self, from: u64) -> Vec<(u64, u64)> {
        let (kept, dead) = self.segments.split_at(self.segments.partition_point(|segment| segment.name.first < from));
        let noted = |range: &(u64, u64)| {
            kept.iter().flat_map(|segment| &segment.notes).any(|note| note.0 <= range.0 && range.1 <= note.1)
        };
        let notes = dead.iter().flat_map(|segment| &segment.notes);
        let clipped = notes.map(|&(first, last)| (first.max(self.first), last.min(from - 1)));
        clipped.filter(|range| range.0 <= range.1 && !noted(range)).collect()
    }

    /// Removes the records from `from` on from memory, and returns the segments that have no records left.
    pub(super) fn forget_from(&mut self, from: u64) -> Vec<Segment> {
        let kept = self.segments.partition_point(|segment| segment.name.first < from);
        let dead = self.segments.split_off(kept);
        if let Some(segment) = self.segments.last_mut() {
            segment.places.truncate((from - segment.name.first) as usize);
        }
        self.last = from - 1;
        dead
    }
}

/// Removes files durably. Otherwise a file could reappear after a later change and be taken for a newer one.
pub(super) async fn unlink(dir: &str, dead: impl IntoIterator<Item = String>) -> Result<(), StorageError> {
    let mut any = false;
    for path in dead {
        directory::remove(&path).await?;
        any = true;
    }
    if any {
        directory::sync(dir).await?;
    }
    Ok(())
}
