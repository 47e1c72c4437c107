//! The format of appended records, by which readers skip padding and the fragments of failed appends.
//!
//! ```text
//! magic   length  id        checksum  payload
//! 4       4       8         4         length, then zeros up to a multiple of 4
//! ```
//!
//! The checksum covers the record's offset in its chunk. So a payload that looks like a record is not taken for one.

use bytes::Bytes;

/// The bytes before the payload.
pub const HEADER: usize = 20;

/// Records begin at multiples of this.
pub const ALIGN: u32 = 4;

const MAGIC: u32 = 0x7ec0_4d5e;

/// A record that was read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// Where it begins: in the chunk, or in the file.
    pub offset: u64,
    /// The same for all copies of a record that was appended more than once.
    pub id: u64,
    /// What was appended.
    pub payload: Bytes,
}

fn checksum(offset: u32, id: u64, payload: &[u8]) -> u32 {
    let place = crc32c::crc32c_append(crc32c::crc32c(&offset.to_le_bytes()), &id.to_le_bytes());
    crc32c::crc32c_append(place, payload)
}

/// The header of a record at that place in its chunk.
pub fn header(offset: u32, id: u64, payload: &[u8]) -> Bytes {
    let mut header = Vec::with_capacity(HEADER);
    header.extend(MAGIC.to_le_bytes());
    header.extend((payload.len() as u32).to_le_bytes());
    header.extend(id.to_le_bytes());
    header.extend(checksum(offset, id, payload).to_le_bytes());
    header.into()
}

/// The length of a record with its header, and with the zeros that follow.
pub fn len_of(payload: usize) -> u32 {
    (HEADER + payload).next_multiple_of(ALIGN as usize) as u32
}

/// The record at an offset, if there is one.
fn parse(chunk: &Bytes, offset: usize) -> Option<Record> {
    let number = |at: usize| Some(u32::from_le_bytes(chunk.get(offset + at..offset + at + 4)?.try_into().ok()?));
    let len = number(4).filter(|_| number(0) == Some(MAGIC))? as usize;
    let id = u64::from(number(8)?) | u64::from(number(12)?) << 32;
    let payload = offset + HEADER..(offset + HEADER).checked_add(len)?;
    let payload = (payload.end <= chunk.len()).then(|| chunk.slice(payload))?;
    (checksum(offset as u32, id, &payload) == number(16)?).then_some(Record { offset: offset as u64, id, payload })
}

/// The records of a chunk. What is between them is skipped.
///
/// ```
/// use bytes::Bytes;
/// use dfs::record::{header, records};
///
/// let padding = [0; 8];
/// let chunk = Bytes::from([&padding[..], &header(8, 7, b"words"), b"words"].concat());
/// let found: Vec<_> = records(&chunk).collect();
/// assert_eq!((found.len(), &found[0].payload[..], found[0].id), (1, &b"words"[..], 7));
/// ```
pub fn records(chunk: &Bytes) -> impl Iterator<Item = Record> + '_ {
    let mut offset = 0;
    std::iter::from_fn(move || {
        while offset < chunk.len() {
            let at = offset;
            match parse(chunk, at) {
                Some(record) => {
                    offset += len_of(record.payload.len()) as usize;
                    return Some(record);
                }
                None => offset += ALIGN as usize,
            }
        }
        None
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(seeds::cases(32, 1_000))]

        /// Between records there may be anything, also records that belong elsewhere.
        #[test]
        fn all_records_are_found_and_nothing_else(
            parts in prop::collection::vec((any::<bool>(), prop::collection::vec(any::<u8>(), 0..60)), 0..12),
        ) {
            let mut chunk = Vec::new();
            let mut expected = Vec::new();
            for (id, (is_record, bytes)) in parts.into_iter().enumerate() {
                let offset = chunk.len() as u32;
                // What is no record is one with the header of another place.
                let place = if is_record { offset } else { offset + 4_000 };
                chunk.extend(header(place, id as u64, &bytes));
                chunk.extend(&bytes);
                chunk.resize(chunk.len().next_multiple_of(ALIGN as usize), 0);
                if is_record {
                    expected.push(Record { offset: offset.into(), id: id as u64, payload: bytes.into() });
                }
            }
            prop_assert_eq!(records(&chunk.into()).collect::<Vec<_>>(), expected);
        }
    }
}
