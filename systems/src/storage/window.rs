//! Reads a file of any length through a buffer of fixed size, from a disk whose reads may fail or flip bits.
//!
//! A failed read may succeed when it is repeated, and so may a read that returned a flipped bit. A sector that stays unreadable
//! reads as zeros. All stored data have checksums, so zeros are recognised as damage, and only the data in that sector are lost.

use std::collections::BTreeSet;
use std::io;

use sim::fs::File;
use sim::time::{self, Duration};

use super::StorageError;
use super::error::Context;

/// The size of the buffer.
pub(super) const WINDOW: usize = 64 * 1024;

/// The number of reads before a sector counts as lost. With 16 reads, a disk that fails every third read loses one sector in forty
/// million.
pub(crate) const TRIES: usize = 16;

/// The unit in which disks fail, in bytes.
const SECTOR: usize = 512;

/// The pause after a failed read.
const PAUSE: Duration = Duration::from_millis(1);

/// A part of a file in memory, which moves to the requested offset.
#[derive(Debug)]
pub(super) struct Window {
    file: File,
    path: String,
    start: u64,
    /// The buffer: empty before the first read, then of constant size.
    buffer: Vec<u8>,
    /// The number of bytes in the buffer that were read from the file. The rest has no meaning.
    length: usize,
    /// The offsets of sectors that count as lost. They are not read again.
    bad: BTreeSet<u64>,
    /// The total number of bytes read from the file.
    pub read: u64,
}

impl Window {
    pub fn new(file: File, path: &str) -> Window {
        Window { file, path: path.to_owned(), start: 0, buffer: Vec::new(), length: 0, bad: BTreeSet::new(), read: 0 }
    }

    /// Turns to another file. The buffer stays, since opening a log reads many short files.
    pub fn turn_to(&mut self, file: &File, path: &str) {
        let buffer = std::mem::take(&mut self.buffer);
        *self = Window { buffer, ..Window::new(file.clone(), path) };
    }

    /// The size of the buffer in memory.
    pub fn size(&self) -> usize {
        self.buffer.capacity()
    }

    /// Empties the buffer, so that the next access reads the disk.
    pub fn forget(&mut self) {
        self.length = 0;
    }

    /// Returns the buffered bytes from `offset` on: at least `len` bytes, except at the end of the file. `len` is at most the size
    /// of the buffer less a sector.
    pub async fn at(&mut self, offset: u64, len: usize) -> Result<&[u8], StorageError> {
        let held = self.start..self.start + self.length as u64;
        if !held.contains(&offset) || offset + len as u64 > held.end {
            self.load(offset).await?;
        }
        let skip = ((offset - self.start) as usize).min(self.length);
        Ok(&self.buffer[skip..self.length])
    }

    /// Calls `f` with the bytes `offset..offset + len`, piece by piece. Returns `false` if the file is shorter.
    pub async fn pieces(&mut self, offset: u64, len: usize, mut f: impl FnMut(&[u8])) -> Result<bool, StorageError> {
        let mut done = 0;
        while done < len {
            let wanted = (len - done).min(WINDOW - SECTOR);
            let piece = self.at(offset + done as u64, wanted).await?;
            if piece.len() < wanted {
                return Ok(false);
            }
            f(&piece[..wanted]);
            done += wanted;
        }
        Ok(true)
    }

    async fn load(&mut self, offset: u64) -> Result<(), StorageError> {
        self.start = offset / SECTOR as u64 * SECTOR as u64;
        self.length = 0;
        self.buffer.resize(WINDOW, 0);
        let mut length = 0;
        // Each stretch between lost sectors takes one read. Any read may flip a bit, so a long record that is read sector by sector
        // would hardly ever be right.
        while length < WINDOW {
            let at = self.start + length as u64;
            let lost = self.bad.range(at..self.start + WINDOW as u64).next();
            let end = lost.map_or(WINDOW, |lost| (lost - self.start) as usize);
            if end == length {
                self.buffer[length..][..SECTOR].fill(0);
                length += SECTOR;
                continue;
            }
            let whole = again(&self.file, &mut self.buffer[length..end], at, TRIES / 4).await;
            length = match whole.context("read", &self.path)? {
                Some(n) => length + n,
                None => self.load_by_sector(length, end).await?,
            };
            if length < end {
                break;
            }
        }
        self.length = length;
        self.read += self.length as u64;
        Ok(())
    }

    /// At least one sector between `length` and `end` of the buffer is unreadable: finds out which. Returns the new length.
    async fn load_by_sector(&mut self, mut length: usize, end: usize) -> Result<usize, StorageError> {
        for sector in self.buffer[length..end].chunks_mut(SECTOR) {
            let at = self.start + length as u64;
            let n = again(&self.file, sector, at, TRIES).await.context("read", &self.path)?;
            if n.is_none() {
                sim::reachable!("storage: a sector stays unreadable");
                self.bad.insert(at);
                sector.fill(0);
            }
            length += n.unwrap_or(SECTOR);
            if n.is_some_and(|n| n < SECTOR) {
                break;
            }
        }
        Ok(length)
    }
}

/// Reads, and repeats the read if the device fails. `None` if all attempts failed. Other errors are returned at once.
async fn again(file: &File, buf: &mut [u8], offset: u64, tries: usize) -> io::Result<Option<usize>> {
    for _ in 0..tries {
        match file.read_at(buf, offset).await {
            Ok(n) => return Ok(Some(n)),
            Err(error) if is_device(&error) => time::sleep(PAUSE).await,
            Err(error) => return Err(error),
        }
    }
    Ok(None)
}

/// Whether the device failed (EIO).
fn is_device(error: &io::Error) -> bool {
    error.raw_os_error() == Some(libc::EIO)
}
