//! The classification of missing records: torn, corrupt, or ambiguous.
//!
//! | the missing record is | class | reason |
//! |---|---|---|
//! | at most `synced` | it was acknowledged, and damaged later: **corrupt** | a mark, a later record or a later segment proves that it was durable |
//! | above `written` | it was never acknowledged: **torn** | the mark of its batch is synced before the acknowledgement, and is missing |
//! | in between, and the file ends before the batch | it was never acknowledged: **torn** | a length is durable together with the bytes, and does not rot |
//! | in between | **ambiguous** | the machine crashed before the batch was durable, or the batch rotted later |
//! | above `written`, with an unreadable slot of the mark | **ambiguous** | the slot may have had the mark of the batch |
//!
//! If marks are written after their batches are durable, no record is in between. Then only damaged marks make records
//! ambiguous.
//!
//! Only torn records are truncated, and their numbers are used again. Numbers of corrupt and ambiguous records are not.

use seedbed::{planted, sometimes};

use super::format::HEADER;
use super::{Finding, Recovery};

/// The input of the classification.
#[derive(Clone, Debug, Default)]
pub(super) struct Facts {
    /// Ranges without a valid record, up to `seen`, ascending.
    pub missing: Vec<(u64, u64)>,
    /// The last record with a valid header.
    pub seen: u64,
    /// The number of bytes after that record.
    pub junk: u64,
    /// The last record that is known to have been durable.
    pub synced: u64,
    /// The last record of the batch of the newest mark.
    pub written: u64,
    /// Whether the file ends before the batch of the newest mark.
    pub unfinished: bool,
    /// Whether the newest mark is known.
    pub sound: bool,
}

/// The result of the classification.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Classification {
    /// The last record of the log, including lost records.
    pub last: u64,
    /// The first torn record, at which the log is truncated.
    pub torn: Option<u64>,
    /// Ranges of acknowledged records that are lost.
    pub corrupt: Vec<(u64, u64)>,
    /// Ranges of lost records that may have been acknowledged.
    pub ambiguous: Vec<(u64, u64)>,
}

/// Classifies the missing records.
pub(super) fn classify(facts: &Facts) -> Classification {
    let synced = facts.synced;
    let written = if facts.unfinished { synced } else { facts.written.max(synced) };
    // No batch follows an unfinished one. So the mark of that batch is the newest, even if a slot is unreadable.
    let sound = facts.sound || facts.unfinished;
    let end = match sound {
        true => written.max(facts.seen),
        // The bytes may have been this many records. A higher estimate wastes numbers, and a lower one would hide a
        // loss.
        false => written.max(facts.seen + facts.junk.div_ceil(HEADER as u64)),
    };
    let mut lost = facts.missing.clone();
    if facts.seen < end {
        lost.push((facts.seen + 1, end));
    }
    let above = |limit: u64| lost.iter().find(|(_, last)| *last > limit).map(|(first, _)| (*first).max(limit + 1));
    let mut torn = match sound {
        true => above(written).or_else(|| {
            let cut_short = facts.unfinished && facts.written > facts.seen || facts.junk > 0;
            // After lost records, bytes without a header are fragments of those records.
            (cut_short && facts.seen == end).then_some(end + 1)
        }),
        false => None,
    };
    if planted!("wal.rot-is-tail") {
        torn = above(0).or(torn);
    }
    sometimes!(facts.unfinished && torn.is_some(), "wal: a segment ends before its last batch");
    let last = torn.map_or(end, |torn| torn - 1);
    let clip = |low: u64, high: u64| {
        let clipped = lost.iter().map(move |&(a, b)| (a.max(low), b.min(high)));
        clipped.filter(|(a, b)| a <= b).collect::<Vec<_>>()
    };
    Classification { last, torn, corrupt: clip(1, synced.min(last)), ambiguous: clip(synced + 1, last) }
}

impl Classification {
    /// The classification as findings for the caller of [`Wal::open`](super::Wal::open).
    pub(super) fn report(&self, first: u64, noted: &[(u64, u64)]) -> Recovery {
        let corrupt = self.corrupt.iter().map(|&(first, last)| Finding::Corrupt { first, last });
        let ambiguous = noted.iter().chain(&self.ambiguous).map(|&(first, last)| Finding::Ambiguous { first, last });
        let mut findings: Vec<Finding> = corrupt.chain(ambiguous).collect();
        findings.sort_by_key(|finding| match *finding {
            Finding::Corrupt { first, .. } | Finding::Ambiguous { first, .. } | Finding::Torn { from: first } => first,
        });
        findings.extend(self.torn.map(|from| Finding::Torn { from }));
        Recovery { first, last: self.last, findings, read: 0, buffer: 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Records 1 to 20; the last batch is 16 to 20.
    fn facts() -> Facts {
        Facts { missing: vec![], seen: 20, junk: 0, synced: 15, written: 20, unfinished: false, sound: true }
    }

    fn whole(last: u64) -> Classification {
        Classification { last, ..Classification::default() }
    }

    #[test]
    fn nothing_is_wrong_with_a_whole_log() {
        assert_eq!(classify(&facts()), whole(20));
        // Also if the newest mark is unknown.
        assert_eq!(classify(&Facts { sound: false, ..facts() }), whole(20));
        // A batch with all its records counts as acknowledged.
        assert_eq!(classify(&Facts { seen: 25, ..facts() }), whole(25));
    }

    #[test]
    fn what_was_acknowledged_is_corrupt_wherever_it_is() {
        let missing = vec![(2, 4), (15, 15)];
        let judged = classify(&Facts { missing: missing.clone(), ..facts() });
        assert_eq!(judged, Classification { corrupt: missing, ..whole(20) });
    }

    #[test]
    fn the_last_batch_is_ambiguous() {
        let judged = classify(&Facts { missing: vec![(14, 17)], seen: 18, ..facts() });
        let corrupt = vec![(14, 15)];
        let ambiguous = vec![(16, 17), (19, 20)];
        assert_eq!(judged, Classification { corrupt, ambiguous, ..whole(20) });
    }

    #[test]
    fn what_has_no_mark_is_torn() {
        // The first two records of a batch, and then other bytes.
        assert_eq!(classify(&Facts { seen: 22, junk: 99, ..facts() }), Classification { torn: Some(23), ..whole(22) });
        // A hole in a batch: the later records are truncated, too.
        let judged = classify(&Facts { missing: vec![(22, 22)], seen: 25, ..facts() });
        assert_eq!(judged, Classification { torn: Some(22), ..whole(21) });
        // A hole that begins in the previous batch.
        let judged = classify(&Facts { missing: vec![(20, 22)], seen: 25, ..facts() });
        assert_eq!(judged, Classification { torn: Some(21), ambiguous: vec![(20, 20)], ..whole(20) });
    }

    #[test]
    fn nothing_is_ambiguous_if_the_mark_waited_for_its_batch() {
        let facts = Facts { synced: 20, ..facts() };
        let judged = classify(&Facts { missing: vec![(19, 19)], ..facts.clone() });
        assert_eq!(judged, Classification { corrupt: vec![(19, 19)], ..whole(20) });
        let judged = classify(&Facts { seen: 18, junk: 70, ..facts.clone() });
        assert_eq!(judged, Classification { corrupt: vec![(19, 20)], ..whole(20) });
        // The next batch, without its mark.
        let judged = classify(&Facts { missing: vec![(20, 21)], seen: 22, junk: 9, ..facts });
        assert_eq!(judged, Classification { torn: Some(21), corrupt: vec![(20, 20)], ..whole(20) });
    }

    #[test]
    fn a_batch_that_is_longer_than_its_file_was_never_acknowledged() {
        let judged = classify(&Facts { missing: vec![(17, 17)], seen: 18, unfinished: true, ..facts() });
        assert_eq!(judged, Classification { torn: Some(17), ..whole(16) });
        let judged = classify(&Facts { seen: 18, unfinished: true, sound: false, ..facts() });
        assert_eq!(judged, Classification { torn: Some(19), ..whole(18) });
    }

    #[test]
    fn bytes_behind_lost_records_are_those_records() {
        let judged = classify(&Facts { seen: 18, junk: 70, ..facts() });
        assert_eq!(judged, Classification { ambiguous: vec![(19, 20)], ..whole(20) });
    }

    #[test]
    fn without_the_newest_mark_it_is_ambiguous() {
        // 70 bytes are enough for the headers of three records.
        let judged = classify(&Facts { sound: false, junk: 70, ..facts() });
        assert_eq!(judged, Classification { ambiguous: vec![(21, 23)], ..whole(23) });
        let judged = classify(&Facts { sound: false, missing: vec![(21, 21)], seen: 22, ..facts() });
        assert_eq!(judged, Classification { ambiguous: vec![(21, 21)], ..whole(22) });
    }
}
