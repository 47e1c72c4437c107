//! Snapshot files. After a crash a snapshot is complete, or does not exist.
//!
//! A snapshot is written to a temporary file, as a stream, and is renamed by [`replace`](super::replace). Until then
//! nothing may rely on the snapshot, and nothing that it replaces may be removed. The previous snapshot is kept as
//! well: if the newest one rots, the state is made of the previous one and the log after it. So the log must keep all
//! records after the *older* of the two.
//!
//! A snapshot is a sequence of bytes ([`Writer::write`], [`Snapshot::read`]), of values ([`Writer::put`],
//! [`Snapshot::get`]), or of both, and is read as it was written. Values may have any length. Any part can be read by
//! its offset ([`Snapshot::seek`]).
//!
//! Writing needs constant memory. Reading holds the part of a
//! value's encoding that is not decoded yet, so it takes about as much memory as the value that it returns.
//!
//! A file begins with the snapshot's index, in eight bytes. Frames follow; all but the last two have the same length:
//!
//! | bytes | part of the frame |
//! |---|---|
//! | 0..4 | CRC-32C of the snapshot's index, the frame's offset, and the rest of the frame |
//! | 4..8 | length of the data; the last frame has no data, and the highest bit set |
//! | 8..16 | number of bytes of data in earlier frames |
//! | 16.. | data |
//!
//! The checksum covers index and offset, so a frame of another file or from another place is not valid. Without the
//! last frame the file is truncated.

use std::cell::Cell;
use std::rc::Rc;

use seedbed::codec::{self, Chunks};
use seedbed::fs::{self, File, OpenOptions};
use seedbed::planted;
use seedbed::task::boxed;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::directory::{TEMP_SUFFIX, join};
use crate::error::Context;
use crate::window::{TRIES, WINDOW, Window};
use crate::{StorageError, checksum, directory};

/// The length of the index before the first frame, in bytes.
const INDEX: usize = 8;

/// The length of a frame's header, in bytes.
const HEADER: usize = 16;

/// The most data in a frame, in bytes: as much as a window holds.
const FRAME: usize = WINDOW / 2;

/// Marks the last frame, in its length.
const LAST: u32 = 1 << 31;

/// Marks a piece of a value that is not the last, in its length.
const MORE: u32 = 1 << 31;

/// The prefix of the file names of snapshots.
const PREFIX: &str = "snapshot-";

/// The number of snapshots to keep.
pub(super) const KEPT: usize = 2;

/// The snapshots in a directory, which has no other files.
#[derive(Clone, Debug)]
pub struct Snapshots {
    dir: String,
    /// The number of temporary files so far. Two snapshots of the same index may be written at the same time.
    temp_files: Rc<Cell<u64>>,
}

/// A snapshot that is being written. [`Writer::commit`] makes it exist. The temporary file of a dropped writer is
/// removed by the next [`Snapshots::open`], or by [`Writer::discard`].
#[derive(Debug)]
pub struct Writer {
    snapshots: Snapshots,
    index: u64,
    file: File,
    temp: String,
    path: String,
    /// Data that are not written yet.
    buffer: Vec<u8>,
    /// The number of bytes of data that are written.
    count: u64,
    /// The length of the file in bytes.
    end: u64,
    /// Whether the last frame is written.
    finished: bool,
}

/// A snapshot that is being read.
#[derive(Debug)]
pub struct Snapshot {
    index: u64,
    len: u64,
    path: String,
    window: Window,
    /// The offset of the next frame in the file, and the number of bytes of data before it.
    at: u64,
    count: u64,
    /// The data of the current frame, and the number of bytes that were read of it.
    frame: Vec<u8>,
    used: usize,
}

/// A snapshot file that is not valid.
#[derive(Clone, Debug)]
pub struct Skipped {
    /// The file.
    pub path: String,
    /// The index of the snapshot.
    pub index: u64,
    /// What is wrong with it.
    pub why: StorageError,
}

impl Snapshots {
    /// Opens the directory, or creates it, and removes temporary files. The snapshots in it are durable from now on:
    /// after a crash of the process alone, their names may be only in the page cache.
    #[boxed(?Send)]
    pub async fn open(dir: &str) -> Result<Snapshots, StorageError> {
        directory::create_dir(dir).await?;
        directory::list_and_clean(dir).await?;
        directory::sync(dir).await?;
        Ok(Snapshots { dir: dir.to_owned(), temp_files: Rc::default() })
    }

    /// Begins a snapshot of the state after record `index`.
    #[boxed(?Send)]
    pub async fn create(&self, index: u64) -> Result<Writer, StorageError> {
        let path = self.path(index);
        let mut temp = format!("{path}.{}{TEMP_SUFFIX}", self.temp_files.replace(self.temp_files.get() + 1));
        if planted!("snapshot.in-place") {
            // As if the disk had space for only one snapshot.
            for old in self.list().await? {
                directory::remove(&self.path(old)).await?;
            }
            temp.clone_from(&path);
        }
        let file =
            OpenOptions::new().write(true).create(true).truncate(true).open(&temp).await.context("create", &temp)?;
        let snapshots = self.clone();
        file.write_all_at(&index.to_le_bytes(), 0).await.context("write", &temp)?;
        Ok(Writer {
            snapshots,
            index,
            file,
            temp,
            path,
            buffer: Vec::new(),
            count: 0,
            end: INDEX as u64,
            finished: false,
        })
    }

    /// Returns the newest valid snapshot, and the newer ones that are corrupt. Reads and verifies all of the snapshot.
    ///
    /// # Errors
    ///
    /// Errors of the file system. An unreadable file counts as corrupt.
    #[boxed(?Send)]
    pub async fn latest(&self) -> Result<(Option<Snapshot>, Vec<Skipped>), StorageError> {
        let mut skipped = Vec::new();
        for index in self.list().await?.into_iter().rev() {
            match self.open_verified(index).await {
                Ok(snapshot) => return Ok((Some(snapshot), skipped)),
                Err(why @ StorageError::Corrupt { .. }) => {
                    skipped.push(Skipped { path: self.path(index), index, why });
                }
                Err(error) => return Err(error),
            }
        }
        seedbed::sometimes!(!skipped.is_empty(), "storage: all snapshots are corrupt");
        Ok((None, skipped))
    }

    /// Opens a snapshot and verifies all of it.
    ///
    /// # Errors
    ///
    /// `Corrupt` if the snapshot is not valid; errors of the file system.
    #[boxed(?Send)]
    pub async fn open_verified(&self, index: u64) -> Result<Snapshot, StorageError> {
        let mut snapshot = self.open_at(index).await?;
        snapshot.verify().await?;
        Ok(snapshot)
    }

    /// Opens a snapshot, which is verified while it is read.
    ///
    /// # Errors
    ///
    /// Errors of the file system.
    #[boxed(?Send)]
    pub async fn open_at(&self, index: u64) -> Result<Snapshot, StorageError> {
        Snapshot::open(&self.path(index), index).await
    }

    /// Removes the temporary files of snapshots that failed. No snapshot may be in progress. After a failure the next
    /// opening removes them.
    #[boxed(?Send)]
    pub async fn remove_temp_files(&self) {
        let _ = directory::list_and_clean(&self.dir).await;
    }

    /// Removes the file of a corrupt snapshot, if it exists. A failure has no consequences.
    #[boxed(?Send)]
    pub async fn remove(&self, index: u64) {
        let _ = directory::remove(&self.path(index)).await;
    }

    /// The indexes of the snapshots on disk, ascending, including corrupt ones.
    #[boxed(?Send)]
    pub async fn list(&self) -> Result<Vec<u64>, StorageError> {
        let names = fs::read_dir(&self.dir).await.context("list", &self.dir)?;
        let mut list: Vec<u64> = names.iter().filter_map(|name| parse(name)).collect();
        list.sort_unstable();
        Ok(list)
    }

    fn path(&self, index: u64) -> String {
        join(&self.dir, &format!("{PREFIX}{index:016x}"))
    }
}

/// The index of the snapshot with this file name. `None` if it is not the name of a snapshot.
pub fn parse(name: &str) -> Option<u64> {
    name.strip_prefix(PREFIX)
        .filter(|digits| digits.len() == 16)
        .and_then(|digits| u64::from_str_radix(digits, 16).ok())
}

impl Writer {
    /// The index of the snapshot: the last record that it includes.
    pub fn index(&self) -> u64 {
        self.index
    }

    /// Appends bytes.
    #[boxed(?Send)]
    pub async fn write(&mut self, mut bytes: &[u8]) -> Result<(), StorageError> {
        while !bytes.is_empty() {
            let n = bytes.len().min(FRAME - self.buffer.len());
            self.buffer.extend_from_slice(&bytes[..n]);
            bytes = &bytes[n..];
            if self.buffer.len() == FRAME {
                self.flush().await?;
            }
        }
        Ok(())
    }

    /// Appends a value of any length: the length and the bytes of each of its [`Chunks`], and most values are one.
    /// [`Snapshot::get`] reads it.
    ///
    /// # Errors
    ///
    /// `TooLarge` if a single string in the value exceeds the limit of the codec; errors of the file system.
    pub async fn put<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), StorageError> {
        let max = codec::LIMIT as usize;
        let mut pieces = Chunks::of(value);
        while let Some(piece) = pieces.next_chunk().map_err(|_| StorageError::TooLarge { len: max + 1, max })? {
            let mark = if pieces.is_complete() { 0 } else { MORE };
            self.write(&(piece.len() as u32 | mark).to_le_bytes()).await?;
            self.write(&piece).await?;
        }
        Ok(())
    }

    /// The number of bytes of data so far.
    #[allow(clippy::len_without_is_empty, reason = "the length of a file, not of a collection")]
    pub fn len(&self) -> u64 {
        self.count + self.buffer.len() as u64
    }

    /// Writes the remaining data and the last frame. Nothing is durable yet, and nothing can be appended any more.
    #[boxed(?Send)]
    pub async fn finish(&mut self) -> Result<(), StorageError> {
        if self.finished {
            return Ok(());
        }
        if !self.buffer.is_empty() {
            self.flush().await?;
        }
        self.put_frame(LAST).await?;
        self.finished = true;
        Ok(())
    }

    /// Reads what is written so far, up to the last complete frame.
    #[boxed(?Send)]
    pub async fn reader(&self) -> Result<Snapshot, StorageError> {
        Snapshot::open(&self.temp, self.index).await
    }

    /// Abandons the snapshot and removes its temporary file. A failure has no consequences: the next opening removes
    /// the temporary file.
    #[boxed(?Send)]
    pub async fn discard(self) {
        let _ = directory::remove(&self.temp).await;
    }

    /// Makes the snapshot durable. Then removes all snapshots but the newest two.
    ///
    /// # Errors
    ///
    /// Errors of the file system. The snapshot may then exist or not, and nothing that it would replace may be removed.
    /// Another attempt begins with [`Snapshots::create`].
    #[boxed(?Send)]
    pub async fn commit(mut self) -> Result<(), StorageError> {
        self.finish().await?;
        directory::replace(&self.file, &self.temp, &self.path).await?;
        let snapshots = &self.snapshots;
        let list = snapshots.list().await?;
        let older = list.into_iter().filter(|index| *index < self.index).rev();
        for old in older.skip(KEPT - 1) {
            directory::remove(&snapshots.path(old)).await?;
        }
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), StorageError> {
        let len = self.buffer.len();
        self.put_frame(len as u32).await?;
        self.count += len as u64;
        self.buffer.clear();
        Ok(())
    }

    /// Writes a frame with the buffered data.
    async fn put_frame(&mut self, len: u32) -> Result<(), StorageError> {
        let mut frame = vec![0; 4];
        frame.extend_from_slice(&len.to_le_bytes());
        frame.extend_from_slice(&self.count.to_le_bytes());
        frame.extend_from_slice(&self.buffer);
        let crc = crc32c::crc32c_append(checksum([self.index, self.end], &[]), &frame[4..]);
        frame[..4].copy_from_slice(&crc.to_le_bytes());
        self.file.write_all_at(&frame, self.end).await.context("write", &self.temp)?;
        self.end += frame.len() as u64;
        Ok(())
    }
}

/// The data of the frame in `bytes`, which begin at the offset `at` of the file, or that it is the last frame.
fn frame(bytes: &[u8], index: u64, at: u64, count: u64) -> Result<Option<&[u8]>, &'static str> {
    let (header, data) = bytes.split_at_checked(HEADER).ok_or("the file ends in the middle of a frame")?;
    let word = |at: usize| u32::from_le_bytes(header[at..at + 4].try_into().expect("four bytes"));
    let len = word(4);
    let data = data.get(..(len & !LAST) as usize).ok_or("the file ends in the middle of a frame")?;
    if planted!("snapshot.no-checksum") {
        return Ok((len & LAST == 0).then_some(data));
    }
    let crc = crc32c::crc32c_append(checksum([index, at], &header[4..]), data);
    if crc != word(0) {
        return Err("the checksum of a frame is wrong");
    }
    if header[8..] != count.to_le_bytes() {
        return Err("a frame is missing");
    }
    Ok((len & LAST == 0).then_some(data))
}

impl Snapshot {
    async fn open(path: &str, index: u64) -> Result<Snapshot, StorageError> {
        let file = File::open(path).await.context("open", path)?;
        let window = Window::new(file, path);
        let path = path.to_owned();
        Ok(Snapshot { index, len: 0, path, window, at: INDEX as u64, count: 0, frame: Vec::new(), used: 0 })
    }

    /// The index of the snapshot: the last record that it includes.
    pub fn index(&self) -> u64 {
        self.index
    }

    /// The number of bytes of data, once the snapshot is verified; 0 before.
    #[allow(clippy::len_without_is_empty, reason = "the length of a file, not of a collection")]
    pub fn len(&self) -> u64 {
        self.len
    }

    /// The number of bytes of data that were read.
    pub fn position(&self) -> u64 {
        self.count - (self.frame.len() - self.used) as u64
    }

    /// The file.
    pub fn path(&self) -> &str {
        &self.path
    }

    /// Returns the next piece of data; `None` at the end.
    ///
    /// # Errors
    ///
    /// `Corrupt` if the data are not those that were written.
    #[boxed(?Send)]
    pub async fn read(&mut self) -> Result<Option<Vec<u8>>, StorageError> {
        if self.used == self.frame.len() && !self.next_frame().await? {
            return Ok(None);
        }
        let piece = self.frame.split_off(self.used);
        self.used = self.frame.len();
        Ok(Some(piece))
    }

    /// Returns the next value that [`Writer::put`] wrote.
    ///
    /// # Errors
    ///
    /// `Corrupt` if there is no such value at this offset, or at the end.
    pub async fn get<T: DeserializeOwned>(&mut self) -> Result<T, StorageError> {
        let mut pieces = Vec::new();
        loop {
            let word = self.read_exact(4).await?;
            let word = u32::from_le_bytes(word.try_into().expect("four bytes"));
            let len = word & !MORE;
            if u64::from(len) > codec::LIMIT {
                return Err(self.corrupt("a value is longer than the codec allows"));
            }
            pieces.push(self.read_exact(len as usize).await?);
            if word & MORE == 0 {
                break;
            }
        }
        codec::decode_chunks(pieces).map_err(|_| self.corrupt("a value is of another type"))
    }

    /// Returns the next `len` bytes.
    ///
    /// # Errors
    ///
    /// `Corrupt` if there are fewer; otherwise as [`Snapshot::read`].
    pub async fn read_exact(&mut self, len: usize) -> Result<Vec<u8>, StorageError> {
        let bytes = self.read_up_to(len).await?;
        if bytes.len() < len { Err(self.corrupt("the data ends too early")) } else { Ok(bytes) }
    }

    /// Returns the next `most` bytes; fewer only at the end.
    ///
    /// # Errors
    ///
    /// As [`Snapshot::read`].
    #[boxed(?Send)]
    pub async fn read_up_to(&mut self, most: usize) -> Result<Vec<u8>, StorageError> {
        let mut bytes = Vec::with_capacity(most);
        while bytes.len() < most {
            if self.used == self.frame.len() && !self.next_frame().await? {
                break;
            }
            let n = (most - bytes.len()).min(self.frame.len() - self.used);
            bytes.extend_from_slice(&self.frame[self.used..self.used + n]);
            self.used += n;
        }
        Ok(bytes)
    }

    /// Goes to this offset in the data.
    ///
    /// # Errors
    ///
    /// `Corrupt` if there are fewer data; otherwise as [`Snapshot::read`].
    #[boxed(?Send)]
    pub async fn seek(&mut self, offset: u64) -> Result<(), StorageError> {
        if self.position() == offset {
            return Ok(());
        }
        // All frames before the one with this byte are full.
        let before = offset / FRAME as u64;
        self.go_to_frame(before);
        let within = (offset % FRAME as u64) as usize;
        if within > 0 {
            self.read_exact(within).await?;
        }
        Ok(())
    }

    fn go_to_frame(&mut self, number: u64) {
        self.at = INDEX as u64 + number * (HEADER + FRAME) as u64;
        self.count = number * FRAME as u64;
        self.frame.clear();
        self.used = 0;
    }

    fn corrupt(&self, why: &'static str) -> StorageError {
        StorageError::Corrupt { path: self.path.clone(), offset: self.at, why }
    }

    /// Reads the next frame. Returns `false` at the end.
    async fn next_frame(&mut self) -> Result<bool, StorageError> {
        let mut why = "";
        for _ in 0..TRIES {
            let bytes = self.window.at(self.at, HEADER).await?;
            let len = bytes.get(4..8).map_or(0, |len| u32::from_le_bytes(len.try_into().expect("four bytes")) & !LAST);
            let bytes = self.window.at(self.at, HEADER + (len as usize).min(FRAME)).await?;
            match frame(bytes, self.index, self.at, self.count) {
                Ok(None) => return Ok(false),
                Ok(Some(data)) => {
                    self.frame.clear();
                    self.frame.extend_from_slice(data);
                    self.used = 0;
                    self.at += (HEADER + data.len()) as u64;
                    self.count += data.len() as u64;
                    return Ok(true);
                }
                Err(wrong) => why = wrong,
            }
            self.window.invalidate();
        }
        Err(self.corrupt(why))
    }

    /// Reads and verifies all data, and returns to the beginning.
    async fn verify(&mut self) -> Result<(), StorageError> {
        let mut named = false;
        for _ in 0..TRIES {
            named |= self.window.at(0, INDEX).await?.starts_with(&self.index.to_le_bytes());
            if planted!("snapshot.no-checksum") {
                named = true;
            }
            if named {
                break;
            }
            self.window.invalidate();
        }
        if !named {
            return Err(StorageError::Corrupt { path: self.path.clone(), offset: 0, why: "the index is wrong" });
        }
        while self.next_frame().await? {}
        self.len = self.count;
        self.go_to_frame(0);
        Ok(())
    }
}

/// Returns the index and the data of a valid snapshot with these bytes. For checks, which look at a disk from outside.
///
/// # Errors
///
/// `Corrupt`, without a path.
pub fn decode(bytes: &[u8]) -> Result<(u64, Vec<u8>), StorageError> {
    let corrupt = |at: usize, why| StorageError::Corrupt { path: "a snapshot".to_owned(), offset: at as u64, why };
    let index = bytes.first_chunk::<INDEX>().ok_or_else(|| corrupt(0, "the file ends in the index"))?;
    let index = u64::from_le_bytes(*index);
    let mut at = INDEX;
    let mut all = Vec::new();
    while let Some(data) = frame(&bytes[at..], index, at as u64, all.len() as u64).map_err(|why| corrupt(at, why))? {
        at += HEADER + data.len();
        all.extend_from_slice(data);
    }
    Ok((index, all))
}
