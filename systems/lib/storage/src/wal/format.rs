//! The format of segments.
//!
//! A segment is a sequence of records. Its *name* identifies it: the sequence number of the segment, the number of its
//! first record, and a unique salt. A header in the file would repeat the name, and would be one more sector to lose.
//!
//! | bytes | part of the header of a record |
//! |---|---|
//! | 0..4 | CRC-32C of the segment's name, the record's own offset, and the bytes 4..32 |
//! | 4..8 | kind |
//! | 8..12 | length of the payload |
//! | 12..16 | CRC-32C of the payload |
//! | 16..24 | index |
//! | 24..32 | the last record that was durable when this one was written |
//!
//! The payload follows, then zeros up to a multiple of eight. Numbers are little-endian.
//!
//! The checksum covers the name of the segment and the offset, which are not in the header. So a record is valid only
//! in the file and at the offset where it was written. Old blocks that a file system reuses, and misdirected writes,
//! contain records that were valid elsewhere.

use seedbed::rand;

use crate::checksum;

/// The length of a header in bytes.
pub const HEADER: usize = 32;

/// The alignment of records.
pub(super) const ALIGN: u64 = 8;

/// The identity of a segment. No two segments have the same name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Name {
    /// The sequence number of the segment, in the order of creation.
    pub sequence: u64,
    /// The number of its first record.
    pub first: u64,
    /// Distinguishes segments that two incarnations created with the same numbers.
    pub salt: u64,
}

impl Name {
    /// A name that no segment has.
    pub(super) fn new(sequence: u64, first: u64) -> Name {
        Name { sequence, first, salt: rand::draw().0 }
    }

    /// The file name.
    pub(super) fn file_name(&self) -> String {
        format!("segment-{:016x}-{:016x}-{:016x}", self.sequence, self.first, self.salt)
    }

    /// The name in a file name.
    pub(super) fn parse(file_name: &str) -> Option<Name> {
        let mut numbers = file_name.strip_prefix("segment-")?.split('-').map(hex);
        let name = Name { sequence: numbers.next()??, first: numbers.next()??, salt: numbers.next()?? };
        (numbers.next().is_none() && name.first > 0).then_some(name)
    }

    fn crc_of(&self, offset: u64, header: &[u8]) -> u32 {
        checksum([self.sequence, self.first, self.salt, offset], header)
    }
}

/// A number in a file name.
pub(super) fn hex(digits: &str) -> Option<u64> {
    u64::from_str_radix(digits, 16).ok().filter(|_| digits.len() == 16)
}

/// The kind of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// An appended record.
    Data = 1,
    /// A range of records that were declared lost as ambiguous: see [`note`]. Such a note has no number of its own.
    Lost = 2,
}

/// The header of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Header {
    /// The kind of the record.
    pub kind: Kind,
    /// The length of the payload.
    pub len: u32,
    /// The checksum of the payload.
    pub payload: u32,
    /// The number of the record. A note has the number of the next record.
    pub index: u64,
    /// The last record that was durable when this one was written.
    pub synced: u64,
}

impl Header {
    /// The length of the whole record in bytes.
    pub(super) fn size(&self) -> u64 {
        size(self.len as usize)
    }

    /// Encodes the header for this offset.
    pub(super) fn encode(&self, name: &Name, offset: u64) -> [u8; HEADER] {
        let mut bytes = [0; HEADER];
        bytes[4..8].copy_from_slice(&(self.kind as u32).to_le_bytes());
        bytes[8..12].copy_from_slice(&self.len.to_le_bytes());
        bytes[12..16].copy_from_slice(&self.payload.to_le_bytes());
        bytes[16..24].copy_from_slice(&self.index.to_le_bytes());
        bytes[24..32].copy_from_slice(&self.synced.to_le_bytes());
        let crc = name.crc_of(offset, &bytes[4..]);
        bytes[..4].copy_from_slice(&crc.to_le_bytes());
        bytes
    }

    /// Decodes the header at this offset, if it is valid there.
    pub(super) fn decode(bytes: &[u8], name: &Name, offset: u64) -> Option<Header> {
        let header = Header::decode_unchecked(bytes)?;
        (bytes[..4] == name.crc_of(offset, &bytes[4..HEADER]).to_le_bytes()).then_some(header)
    }

    /// Decodes a header without verifying it.
    pub(super) fn decode_unchecked(bytes: &[u8]) -> Option<Header> {
        let bytes = bytes.first_chunk::<HEADER>()?;
        let u32_at = |at: usize| u32::from_le_bytes(bytes[at..at + 4].try_into().expect("four bytes"));
        let u64_at = |at: usize| u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight bytes"));
        let kind = match u32_at(4) {
            1 => Kind::Data,
            2 => Kind::Lost,
            _ => return None,
        };
        Some(Header { kind, len: u32_at(8), payload: u32_at(12), index: u64_at(16), synced: u64_at(24) })
    }
}

/// The length of a record with a payload of this length.
pub(super) fn size(payload: usize) -> u64 {
    (HEADER as u64 + payload as u64).next_multiple_of(ALIGN)
}

/// Appends a record to `out`, which begins at the offset `start` of the segment. Returns the offset of the record.
pub(super) fn put(
    out: &mut Vec<u8>,
    name: &Name,
    start: u64,
    kind: Kind,
    index: u64,
    synced: u64,
    payload: &[u8],
) -> u64 {
    let offset = start + out.len() as u64;
    let len = u32::try_from(payload.len()).expect("the log's options limit the length");
    let header = Header { kind, len, payload: crc32c::crc32c(payload), index, synced };
    out.reserve(header.size() as usize);
    out.extend_from_slice(&header.encode(name, offset));
    out.extend_from_slice(payload);
    out.resize((offset - start + header.size()) as usize, 0);
    offset
}

/// The payload of a note that the records `first..=last` are lost.
pub(super) fn note(first: u64, last: u64) -> [u8; 16] {
    let mut bytes = [0; 16];
    bytes[..8].copy_from_slice(&first.to_le_bytes());
    bytes[8..].copy_from_slice(&last.to_le_bytes());
    bytes
}

/// Decodes the payload of [`note`].
pub(super) fn parse_note(payload: &[u8]) -> Option<(u64, u64)> {
    let (first, last) = payload.split_first_chunk::<8>()?;
    Some((u64::from_le_bytes(*first), u64::from_le_bytes(last.try_into().ok()?)))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn names() -> impl Strategy<Value = Name> {
        (any::<u64>(), 1..u64::MAX, any::<u64>()).prop_map(|(sequence, first, salt)| Name { sequence, first, salt })
    }

    proptest! {
        #![proptest_config(seeds::cases(32, 1_000))]

        #[test]
        fn a_name_is_read_as_it_was_written(name in names()) {
            prop_assert_eq!(Name::parse(&name.file_name()), Some(name));
        }

        #[test]
        fn what_is_no_name_is_none(text in "segment-[0-9a-g-]{40,60}|[a-z]*") {
            if let Some(name) = Name::parse(&text) {
                prop_assert_eq!(name.file_name(), text);
            }
        }

        #[test]
        fn records_are_read_as_they_were_written(
            name in names(),
            start in (0..1u64 << 40).prop_map(|start| start * ALIGN),
            payloads in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..100), 1..10),
        ) {
            let mut bytes = Vec::new();
            let at: Vec<u64> =
                payloads.iter().map(|it| put(&mut bytes, &name, start, Kind::Data, 7, 5, it)).collect();
            for (payload, offset) in payloads.iter().zip(at) {
                let at = (offset - start) as usize;
                let header = Header::decode(&bytes[at..], &name, offset).unwrap();
                prop_assert_eq!((header.kind, header.index, header.synced), (Kind::Data, 7, 5));
                prop_assert_eq!(offset % ALIGN, 0);
                prop_assert_eq!(&bytes[at + HEADER..at + HEADER + header.len as usize], &payload[..]);
                prop_assert_eq!(header.payload, crc32c::crc32c(payload));
                prop_assert_eq!(&header.encode(&name, offset)[..], &bytes[at..at + HEADER]);
            }
        }

        #[test]
        fn a_header_with_a_flipped_bit_or_at_another_place_is_none(
            name in names(),
            other in names(),
            offset in any::<u32>(),
            bit in 0..HEADER * 8,
            payload in prop::collection::vec(any::<u8>(), 0..100),
        ) {
            let offset = u64::from(offset) * ALIGN;
            let mut bytes = Vec::new();
            put(&mut bytes, &name, offset, Kind::Data, 1, 0, &payload);
            prop_assert!(Header::decode(&bytes, &name, offset + ALIGN).is_none());
            prop_assert!(Header::decode(&bytes, &other, offset).is_none());
            prop_assert!(Header::decode(&bytes[..HEADER - 1], &name, offset).is_none());
            bytes[bit / 8] ^= 1 << (bit % 8);
            prop_assert!(Header::decode(&bytes, &name, offset).is_none());
        }
    }

    #[test]
    fn zeros_are_no_record() {
        assert_eq!(Header::decode(&[0; 64], &Name { sequence: 1, first: 1, salt: 0 }, 0), None);
    }

    #[test]
    fn a_note_is_read_as_it_was_written() {
        assert_eq!(parse_note(&note(3, 9)), Some((3, 9)));
        assert_eq!(parse_note(b"too short"), None);
    }
}
