//! The journal's files, as the checks see them on the disk.

use seedbed::NodeId;
use seedbed::fs::{self, CrashState, Loss};
use storage::wal::HEADER;
use storage::{snapshot, wal};

use super::ledger::Place;

/// The offsets of the copies of the marks: each has a block of 4 KiB.
pub(super) const COPIES: [u64; 4] = [0, 4096, 8192, 12288];

/// The files as the node reads them now.
pub(super) fn cached(node: NodeId) -> CrashState {
    fs::crash_state(node, Loss::Nothing)
}

/// The first record and the path of each segment, in the order of creation.
pub(super) fn segments(on_disk: &CrashState) -> impl Iterator<Item = (u64, &str)> {
    on_disk.paths().filter_map(|path| Some((wal::first_in(path)?, path)))
}

/// The last record and the path of each snapshot, ascending.
pub(super) fn snapshots(on_disk: &CrashState) -> impl Iterator<Item = (u64, &str)> {
    on_disk.paths().filter_map(|path| Some((snapshot::parse(path.rsplit('/').next()?)?, path)))
}

/// The path and the bytes of the file of marks.
pub(super) fn marks(on_disk: &CrashState) -> Option<(&str, &[u8])> {
    let path = on_disk.paths().find(|path| path.contains("/mark-"))?;
    Some((path, on_disk.read(path)?))
}

/// The path of a file that is no segment, no snapshot, and not the file of marks.
pub(super) fn stray(on_disk: &CrashState) -> Option<&str> {
    let mut known: Vec<&str> = segments(on_disk).chain(snapshots(on_disk)).map(|(_, path)| path).collect();
    known.extend(marks(on_disk).map(|(path, _)| path));
    on_disk.paths().find(|path| !known.contains(path))
}

/// The path of the segment that counts for a record.
pub(super) fn segment_of(on_disk: &CrashState, index: u64) -> Option<&str> {
    segments(on_disk).filter(|(first, _)| *first <= index).last().map(|(_, path)| path)
}

/// The place of a record, if it is intact. The search tries every offset, so it shares no bug with the log's scan.
pub(super) fn find(on_disk: &CrashState, index: u64) -> Option<Place> {
    let path = segment_of(on_disk, index)?;
    let bytes = on_disk.read(path)?;
    // Decoding is slow, and a header contains its number.
    let may_begin = |at: &usize| bytes[*at..].chunks(8).take(HEADER / 8).any(|word| word == index.to_le_bytes());
    (0..bytes.len()).step_by(8).filter(may_begin).find_map(|at| {
        let (_, payload) = wal::decode(path, at as u64, &bytes[at..]).filter(|(number, _)| *number == index)?;
        Some(Place { path: path.into(), offset: (at + HEADER) as u64, len: payload.len() as u64 })
    })
}
