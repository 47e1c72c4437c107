//! One file of records, each behind its length and checksum. The first torn record ends the file: it was
//! never synced.

use std::io;

use seedbed::{codec, fs};
use serde::Serialize;
use serde::de::DeserializeOwned;

const PATH: &str = "journal";

pub struct Journal {
    file: fs::File,
    length: usize,
}

impl Journal {
    pub async fn open<R: DeserializeOwned>() -> io::Result<(Journal, Vec<R>)> {
        let file = fs::OpenOptions::new().write(true).create(true).open(PATH).await?;
        let (records, length) = decode(&fs::read(PATH).await?);
        file.set_len(length as u64).await?;
        // After a kill, the records may be in the page cache alone.
        file.sync_all().await?;
        fs::sync_dir("").await?;
        Ok((Journal { file, length }, records))
    }

    pub async fn append<R: Serialize>(&mut self, records: Vec<R>, syncs: bool) -> io::Result<()> {
        let bytes = encode(self.length, records);
        self.length += bytes.len();
        self.file.append(&bytes).await?;
        if syncs { self.file.sync_all().await } else { Ok(()) }
    }
}

fn encode<R: Serialize>(start: usize, records: impl IntoIterator<Item = R>) -> Vec<u8> {
    let mut bytes = Vec::new();
    for record in records {
        let body = codec::encode(&record).expect("records are small");
        let sum = checksum(start + bytes.len(), &body);
        bytes.extend((body.len() as u32).to_le_bytes());
        bytes.extend(sum);
        bytes.extend(body);
    }
    bytes
}

/// The intact records at the beginning, and their length in bytes.
fn decode<R: DeserializeOwned>(bytes: &[u8]) -> (Vec<R>, usize) {
    let mut records = Vec::new();
    let mut left = bytes;
    while let Some((length, rest)) = left.split_first_chunk()
        && let Some((sum, rest)) = rest.split_first_chunk()
        && let Some((body, rest)) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)
        && checksum(bytes.len() - left.len(), body) == *sum
    {
        records.push(codec::decode(body).expect("the checksum is right"));
        left = rest;
    }
    (records, bytes.len() - left.len())
}

/// A crash may leave zeros or copies of old sectors at the end of a file. So the checksum is inverted, and covers the
/// record's offset.
fn checksum(offset: usize, body: &[u8]) -> [u8; 4] {
    (!crc32c::crc32c_append(offset as u32, body)).to_le_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_torn_record_ends_the_journal() {
        let bytes = encode(0, [1u8, 2, 3]);
        let each = encode(0, [1u8]).len();
        assert_eq!(decode(&[&bytes[..], &[0; 16]].concat()), (vec![1u8, 2, 3], bytes.len()));
        assert_eq!(decode(&bytes.repeat(2)), (vec![1u8, 2, 3], bytes.len()));
        for at in each..2 * each {
            let mut damaged = bytes.clone();
            damaged[at] ^= 1;
            assert_eq!(decode(&damaged), (vec![1u8], each));
            assert_eq!(decode(&bytes[..at]), (vec![1u8], each));
        }
    }
}
