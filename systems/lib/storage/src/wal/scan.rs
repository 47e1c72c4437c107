//! Scanning a segment: which records are valid, and where they are.
//!
//! A corrupt record does not end the segment. If its header is valid, the header gives the place of the next record;
//! otherwise the scan searches for the next valid header at each multiple of the alignment. A header is valid only at
//! its own offset in its own segment, so a payload that looks like a header is not taken for one.

use seedbed::{planted, reachable, sometimes};

use super::format;
use super::format::{ALIGN, HEADER, Header, Kind, Name};
use super::segment::{LOST, Place, Segment};
use crate::StorageError;
use crate::error::Context;
use crate::window::{TRIES, WINDOW, Window};

/// The number of searches for the next valid header: a bit that flips during a read could hide it once.
const SEARCHES: usize = 3;

/// The state of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Validity {
    /// Header and payload are valid.
    Valid(Header),
    /// The header is valid, and the payload is corrupt.
    CorruptPayload(Header),
    /// There is no valid header.
    NoHeader,
}

/// The result of a scan, without the places of the records.
#[derive(Clone, Debug, Default)]
pub(super) struct Scan {
    /// The last valid record; one less than the first if there is none.
    pub last: u64,
    /// The last record with a valid header.
    pub seen: u64,
    /// The last record that was durable according to the valid headers.
    pub proved: u64,
    /// The number of bytes after the record with the last valid header.
    pub junk: u64,
    /// The length of the file.
    pub length: u64,
    /// The number of bytes that were read.
    pub read: u64,
    /// The size of the buffer for reading.
    pub buffer: usize,
}

fn decode(bytes: &[u8], name: &Name, offset: u64) -> Option<Header> {
    if planted!("wal.trust-length") {
        return Header::decode_unchecked(bytes);
    }
    Header::decode(bytes, name, offset)
}

fn is_intact(header: &Header, payload_crc: u32) -> bool {
    if planted!("wal.trust-length") {
        return true;
    }
    payload_crc == header.payload
}

/// Whether a writer could have put this header at `at`, after the records found so far. Even a header with a matching
/// checksum cannot claim more records than the file has room for.
fn fits(header: &Header, at: u64, segment: &Segment, scan: &Scan) -> bool {
    let between = (at - segment.end) / HEADER as u64;
    (scan.seen + 1..=scan.seen + 1 + between).contains(&header.index) && header.synced < header.index
}

/// Reads the record at `offset`, several times if it is corrupt.
pub(super) async fn validate(window: &mut Window, segment: &Segment, offset: u64) -> Result<Validity, StorageError> {
    let mut best = Validity::NoHeader;
    for _ in 0..TRIES {
        if let Some(header) = decode(window.at(offset, HEADER).await?, &segment.name, offset) {
            let mut crc = 0;
            let add = |piece: &[u8]| crc = crc32c::crc32c_append(crc, piece);
            let whole = window.pieces(offset + HEADER as u64, header.len as usize, add).await?;
            if whole && is_intact(&header, crc) {
                sometimes!(best != Validity::NoHeader, "wal: a payload is valid when it is read again");
                return Ok(Validity::Valid(header));
            }
            best = Validity::CorruptPayload(header);
        }
        window.invalidate();
    }
    Ok(best)
}

/// The record at `offset`; `None` if it is not valid. The returned bytes themselves were verified: the next read of the
/// same place might return others.
pub(super) async fn fetch(
    window: &mut Window,
    segment: &Segment,
    offset: u64,
) -> Result<Option<(Header, Vec<u8>)>, StorageError> {
    for _ in 0..TRIES {
        let Validity::Valid(header) = validate(window, segment, offset).await? else { return Ok(None) };
        let mut payload = Vec::with_capacity(header.len as usize);
        let add = |piece: &[u8]| payload.extend_from_slice(piece);
        window.pieces(offset + HEADER as u64, header.len as usize, add).await?;
        if is_intact(&header, crc32c::crc32c(&payload)) {
            return Ok(Some((header, payload)));
        }
        window.invalidate();
    }
    Ok(None)
}

/// Finds the places of the records of a segment below `bound`, the first record of a later segment.
pub(super) async fn scan(window: &mut Window, segment: &mut Segment, bound: u64) -> Result<Scan, StorageError> {
    let length = segment.file.metadata().await.context("examine", &segment.path)?.len();
    window.switch_to(&segment.file, &segment.path);
    let before = segment.name.first - 1;
    let mut scan = Scan { last: before, seen: before, length, ..Scan::default() };
    let mut at = 0;
    while at < length && scan.seen + 1 < bound {
        let (header, sound) = match validate(window, segment, at).await? {
            Validity::Valid(header) => (header, true),
            Validity::CorruptPayload(header) => (header, false),
            Validity::NoHeader => match search(window, segment, at + ALIGN, &scan, length).await? {
                Some(found) => {
                    reachable!("wal: a scan goes on behind a corrupt header");
                    at = found;
                    continue;
                }
                None => break,
            },
        };
        if header.index >= bound || !fits(&header, at, segment, &scan) {
            // Beyond a truncation by a later segment, or bytes that no writer wrote.
            break;
        }
        scan.proved = scan.proved.max(header.synced);
        match header.kind {
            Kind::Data => {
                segment.places.resize((header.index - segment.name.first) as usize, LOST);
                segment.places.push(if sound { Place { offset: at, len: header.len } } else { LOST });
                scan.seen = header.index;
                if sound {
                    scan.last = header.index;
                }
            }
            Kind::Lost => {
                let note = fetch(window, segment, at).await?;
                segment.notes.extend(note.and_then(|(_, payload)| format::parse_note(&payload)));
            }
        }
        at += header.size();
        segment.end = at;
    }
    scan.junk = length.saturating_sub(segment.end);
    scan.read = window.read;
    scan.buffer = window.size();
    Ok(scan)
}

/// Returns the next offset from `from` on with a valid header.
async fn search(
    window: &mut Window,
    segment: &Segment,
    from: u64,
    scan: &Scan,
    length: u64,
) -> Result<Option<u64>, StorageError> {
    let mut found = None;
    for _ in 0..SEARCHES {
        window.invalidate();
        let mut at = from;
        while at < found.unwrap_or(length) {
            let piece = window.at(at, HEADER).await?;
            let piece = &piece[..piece.len().min(WINDOW)];
            let steps = (piece.len() / ALIGN as usize).saturating_sub(HEADER / ALIGN as usize - 1);
            let hit = (0..steps).find(|step| {
                let step = step * ALIGN as usize;
                let place = at + step as u64;
                let header = decode(&piece[step..], &segment.name, place);
                header.is_some_and(|header| fits(&header, place, segment, scan))
            });
            match hit {
                Some(step) => {
                    if planted!("wal.last-search-wins") {
                        found = None;
                    }
                    // This search may have missed the header that an earlier search has found.
                    found = Some((at + step as u64 * ALIGN).min(found.unwrap_or(u64::MAX)));
                    break;
                }
                None if steps == 0 => break,
                None => at += steps as u64 * ALIGN,
            }
        }
    }
    Ok(found)
}
