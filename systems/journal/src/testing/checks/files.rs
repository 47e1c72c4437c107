//! The journal's files, as the checks see them in an image of the disk.

use seedbed::NodeId;
use seedbed::fs::{self, CrashImage, Loss};
use storage::wal::HEADER;
use storage::{snapshot, wal};

use super::ledger::Place;

/// The offsets of the copies of the marks: each has a block of 4 KiB.
pub(super) const COPIES: [u64; 4] = [0, 4096, 8192, 12288];

/// The files as the node reads them now.
pub(super) fn cached(node: NodeId) -> CrashImage {
    fs::crash_image(node, Loss::Nothing)
}

/// The first record and the path of each segment, in the order of creation.
pub(super) fn segments(image: &CrashImage) -> impl Iterator<Item = (u64, &str)> {
    image.paths().filter_map(|path| Some((wal::first_in(path)?, path)))
}

/// The last record and the path of each snapshot, ascending.
pub(super) fn snapshots(image: &CrashImage) -> impl Iterator<Item = (u64, &str)> {
    image.paths().filter_map(|path| Some((snapshot::parse(path.rsplit('/').next()?)?, path)))
}

/// The path and the bytes of the file of marks.
pub(super) fn marks(image: &CrashImage) -> Option<(&str, &[u8])> {
    let path = image.paths().find(|path| path.contains("/mark-"))?;
    Some((path, image.read(path)?))
}

/// The path of the segment that counts for a record.
pub(super) fn segment_of(image: &CrashImage, index: u64) -> Option<&str> {
    segments(image).filter(|(first, _)| *first <= index).last().map(|(_, path)| path)
}

/// The place of a record, if it is intact. The search tries every offset, so it shares no bug with the log's scan.
pub(super) fn find(image: &CrashImage, index: u64) -> Option<Place> {
    let path = segment_of(image, index)?;
    let bytes = image.read(path)?;
    // Decoding is slow, and a header contains its number.
    let may_begin = |at: &usize| bytes[*at..].chunks(8).take(HEADER / 8).any(|word| word == index.to_le_bytes());
    (0..bytes.len()).step_by(8).filter(may_begin).find_map(|at| {
        let (_, payload) = wal::decode(path, at as u64, &bytes[at..]).filter(|(number, _)| *number == index)?;
        Some(Place { path: path.into(), offset: (at + HEADER) as u64, len: payload.len() as u64 })
    })
}
