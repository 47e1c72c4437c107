//! The mark: the commit record of a batch, which is kept in a file apart from the log.
//!
//! A log alone cannot distinguish a record that a crash has torn from a record that rotted after its acknowledgement.
//! Both are bytes with a wrong checksum near the end. The first must be truncated, and the second must never be
//! (Alagappan et al., "Protocol-Aware Recovery for Consensus-Based Storage", FAST 2018, section 3.3). So each batch is
//! written together with a mark of two numbers: the last record that was durable before the batch (`synced`: if a
//! record up to it is missing, it is damaged), and the last record of the batch (`written`: a missing record after it
//! was never acknowledged).
//!
//! The records of the batch itself remain ambiguous. If that is not acceptable, the mark is written after the batch is
//! durable ([`super::Marking`]), with the same number twice. A mark means the same in both cases, whatever the options
//! of the log are.
//!
//! A mark is written to two places, and the next mark to two others. So a mark stays untouched while its successor is
//! written: of the two slots with two copies each, one slot is always complete after a crash, and one rotten sector
//! loses no mark. Only if both copies of a slot are corrupt may a newer mark be lost than the one in the other slot.
//! Then [`Marks::sound`] is false, and damage near the end counts as ambiguous.
//!
//! A mark stays true: `synced` was durable when the mark was *written*. So it does not matter whether the mark itself
//! is durable or only in the page cache.

use std::rc::Rc;

use seedbed::fs::{File, OpenOptions};
use seedbed::{event, planted, rand, sometimes};

use super::format::hex;
use crate::directory::{TEMP_SUFFIX, join};
use crate::error::Context;
use crate::window::{TRIES, Window};
use crate::{StorageError, checksum, directory};

/// The length of a sector, which disks write atomically.
const SECTOR: usize = 512;

/// The offsets of the copies, two for each slot, each in its own block of 4 KiB, since some disks fail block by block.
const PLACES: [[u64; 2]; 2] = [[0, 8192], [4096, 12288]];

/// The prefix of the file names of marks.
const PREFIX: &str = "mark-";

/// The progress of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mark {
    /// The number of earlier marks.
    pub sequence: u64,
    /// The first record of the log. Earlier records are being removed.
    pub first: u64,
    /// The last record that was durable when the mark was written.
    pub synced: u64,
    /// The last record of the batch that was written with the mark.
    pub written: u64,
    /// The segment of the batch.
    pub segment: u64,
    /// The offset in that segment at which the batch ends.
    pub end: u64,
}

impl Mark {
    /// The mark of an empty log.
    pub const START: Mark = Mark { sequence: 0, first: 1, synced: 0, written: 0, segment: 0, end: 0 };

    fn numbers(&self) -> [u64; 6] {
        [self.sequence, self.first, self.synced, self.written, self.segment, self.end]
    }

    /// Encodes the mark as a sector for this slot and this salt.
    fn encode(&self, salt: u64, place: u64) -> [u8; SECTOR] {
        let mut sector = [0; SECTOR];
        for (bytes, number) in sector.chunks_mut(8).zip(self.numbers()) {
            bytes.copy_from_slice(&number.to_le_bytes());
        }
        let crc = crc_of(&sector[..48], salt, place);
        sector[48..52].copy_from_slice(&crc.to_le_bytes());
        sector
    }

    fn decode(sector: &[u8], salt: u64, place: u64) -> Option<Mark> {
        let bytes = sector.first_chunk::<52>()?;
        let crc = u32::from_le_bytes(bytes[48..].try_into().expect("four bytes"));
        if crc != crc_of(&bytes[..48], salt, place) {
            return None;
        }
        let number = |i: usize| u64::from_le_bytes(bytes[8 * i..8 * i + 8].try_into().expect("eight bytes"));
        Some(Mark {
            sequence: number(0),
            first: number(1),
            synced: number(2),
            written: number(3),
            segment: number(4),
            end: number(5),
        })
    }
}

/// Covers the offset of the mark, like the checksum of a record.
fn crc_of(bytes: &[u8], salt: u64, place: u64) -> u32 {
    checksum([salt, place], bytes)
}

/// The mark at the beginning of `bytes`, if it is valid. The bytes are from the file `path` at `offset`. For checks,
/// which look at a disk from outside.
pub fn decode_mark(path: &str, offset: u64, bytes: &[u8]) -> Option<Mark> {
    Mark::decode(bytes, hex(path.rsplit('/').next()?.strip_prefix(PREFIX)?)?, offset)
}

/// A [note](event::note) for checks: a mark is written and not synced, so a crash may destroy its slot.
pub struct MarkWritten;

/// The contents of the file of marks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Marks {
    /// The newest readable mark, if there is one.
    pub newest: Option<Mark>,
    /// Whether no newer mark was lost.
    pub sound: bool,
}

/// The file of marks.
#[derive(Clone, Debug)]
pub(super) struct MarkFile {
    file: File,
    path: Rc<str>,
    salt: u64,
}

impl MarkFile {
    /// Reads the marks in a directory with these files. Creates the file if it does not exist; unless `fresh`, it
    /// should exist. Returns also the window that it read through, for the files that are read next.
    pub(super) async fn open(
        dir: &str,
        names: &[String],
        fresh: bool,
    ) -> Result<(MarkFile, Marks, Window), StorageError> {
        let Some(salt) = names.iter().find_map(|name| hex(name.strip_prefix(PREFIX)?)) else {
            let marks = Marks { newest: fresh.then_some(Mark::START), sound: fresh };
            let file = MarkFile::create(dir).await?;
            let window = Window::new(file.file.clone(), &file.path);
            return Ok((file, marks, window));
        };
        let path = join(dir, &format!("{PREFIX}{salt:016x}"));
        let file = OpenOptions::new().read(true).write(true).open(&path).await.context("open", &path)?;
        let mut window = Window::new(file.clone(), &path);
        let marks = read(&mut window, salt).await?;
        Ok((MarkFile { file, path: path.into(), salt }, marks, window))
    }

    /// The file gets its name after it contains marks.
    async fn create(dir: &str) -> Result<MarkFile, StorageError> {
        let salt = rand::draw().0;
        let path = join(dir, &format!("{PREFIX}{salt:016x}"));
        let temp = format!("{path}{TEMP_SUFFIX}");
        let file = OpenOptions::new().read(true).write(true).create_new(true).open(&temp).await;
        let file = MarkFile { file: file.context("create", &temp)?, path: path.into(), salt };
        for place in PLACES.concat() {
            file.put(&Mark::START, place).await?;
        }
        directory::replace(&file.file, &temp, &file.path).await?;
        Ok(file)
    }

    /// Writes a mark to its slot. The mark is durable after [`MarkFile::sync`].
    pub(super) async fn write(&self, mark: &Mark) -> Result<(), StorageError> {
        for place in PLACES[(mark.sequence % 2) as usize] {
            self.put(mark, place).await?;
        }
        event::note(MarkWritten);
        Ok(())
    }

    async fn put(&self, mark: &Mark, place: u64) -> Result<(), StorageError> {
        // The whole sector, which also repairs an unreadable one.
        self.file.write_all_at(&mark.encode(self.salt, place), place).await.context("write", &self.path)
    }

    /// Makes the written marks durable.
    pub(super) async fn sync(&self) -> Result<(), StorageError> {
        self.file.sync_data().await.context("sync", &self.path)
    }

    /// Writes a mark to both slots, one after the other, durably, so that no slot has an older mark. Returns the second
    /// mark, which is the newest.
    pub(super) async fn settle(&self, mark: Mark) -> Result<Mark, StorageError> {
        for sequence in [mark.sequence, mark.sequence + 1] {
            self.write(&Mark { sequence, ..mark }).await?;
            self.sync().await?;
        }
        Ok(Mark { sequence: mark.sequence + 1, ..mark })
    }
}

async fn read(window: &mut Window, salt: u64) -> Result<Marks, StorageError> {
    let mut marks = Marks { newest: None, sound: true };
    for slot in PLACES {
        let mut newest = None;
        for place in slot {
            newest = newer(newest, copy(window, salt, place).await?);
        }
        marks.sound &= newest.is_some();
        marks.newest = newer(marks.newest, newest);
    }
    if marks.newest.is_some() && planted!("wal.one-slot-is-sound") {
        marks.sound = true;
    }
    sometimes!(!marks.sound, "wal: both copies of a mark are lost");
    sometimes!(marks.newest.is_none(), "wal: all marks are lost");
    Ok(marks)
}

fn newer(a: Option<Mark>, b: Option<Mark>) -> Option<Mark> {
    a.into_iter().chain(b).max_by_key(|mark| mark.sequence)
}

async fn copy(window: &mut Window, salt: u64, place: u64) -> Result<Option<Mark>, StorageError> {
    for _ in 0..TRIES {
        let mark = Mark::decode(window.at(place, SECTOR).await?, salt, place);
        if mark.is_some() {
            return Ok(mark);
        }
        window.invalidate();
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(seeds::cases(32, 1_000))]

        #[test]
        fn a_mark_is_read_as_it_was_written_and_where_it_was_written(
            numbers in any::<[u64; 6]>(),
            salt in any::<u64>(),
            bit in 0..52usize * 8,
        ) {
            let [sequence, first, synced, written, segment, end] = numbers;
            let mark = Mark { sequence, first, synced, written, segment, end };
            let mut sector = mark.encode(salt, 4096);
            prop_assert_eq!(Mark::decode(&sector, salt, 4096), Some(mark));
            prop_assert_eq!(Mark::decode(&sector, salt, 8192), None);
            prop_assert_eq!(Mark::decode(&sector, salt ^ 1, 4096), None);
            prop_assert_eq!(Mark::decode(&sector[..40], salt, 4096), None);
            sector[bit / 8] ^= 1 << (bit % 8);
            prop_assert_eq!(Mark::decode(&sector, salt, 4096), None);
        }
    }

    #[test]
    fn a_sector_of_zeros_is_no_mark() {
        assert_eq!(Mark::decode(&[0; SECTOR], 0, 0), None);
    }
}
