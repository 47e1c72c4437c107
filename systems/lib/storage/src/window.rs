//! Reads a file of any length through a buffer of limited size, from a disk whose reads may fail or flip bits.
//!
//! A failed read may succeed when it is repeated, and so may a read that returned a flipped bit. A sector that stays
//! unreadable reads as zeros. All stored data have checksums, so zeros are recognised as damage, and only the data in
//! that sector are lost.

use std::collections::BTreeSet;
use std::io;

use seedbed::fs::File;
use seedbed::sometimes;
use seedbed::time::{self, Duration};

use crate::StorageError;
use crate::error::Context;

/// The largest size of the buffer.
pub(super) const WINDOW: usize = 64 * 1024;

/// The number of reads before a sector counts as lost. With 16 reads, a disk that fails every third read loses one
/// sector in forty million.
pub const TRIES: usize = 16;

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
    /// The bytes from `start` on: at most [`WINDOW`].
    buffer: Vec<u8>,
    /// The offsets of sectors that count as lost. They are not read again.
    bad: BTreeSet<u64>,
    /// The total number of bytes read from the file.
    pub read: u64,
}

impl Window {
    pub(crate) fn new(file: File, path: &str) -> Window {
        Window { file, path: path.to_owned(), start: 0, buffer: Vec::new(), bad: BTreeSet::new(), read: 0 }
    }

    /// Switches to another file. The buffer stays, since opening a log reads many short files.
    pub(crate) fn switch_to(&mut self, file: &File, path: &str) {
        self.invalidate();
        let buffer = std::mem::take(&mut self.buffer);
        *self = Window { buffer, ..Window::new(file.clone(), path) };
    }

    /// The size of the buffer in memory.
    pub(crate) fn size(&self) -> usize {
        self.buffer.capacity()
    }

    /// Empties the buffer, so that the next access reads the disk.
    pub(crate) fn invalidate(&mut self) {
        self.buffer.clear();
    }

    /// Returns the buffered bytes from `offset` on: at least `len` bytes, except at the end of the file. `len` is at
    /// most [`WINDOW`] less a sector.
    pub(crate) async fn at(&mut self, offset: u64, len: usize) -> Result<&[u8], StorageError> {
        let held = self.start..self.start + self.buffer.len() as u64;
        if !held.contains(&offset) || offset + len as u64 > held.end {
            self.load(offset).await?;
        }
        let skip = ((offset - self.start) as usize).min(self.buffer.len());
        Ok(&self.buffer[skip..])
    }

    /// Calls `f` with the bytes `offset..offset + len`, piece by piece. Returns `false` if the file is shorter.
    pub(crate) async fn pieces(
        &mut self,
        offset: u64,
        len: usize,
        mut f: impl FnMut(&[u8]),
    ) -> Result<bool, StorageError> {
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
        // The window stays empty if the load fails or is cancelled.
        let mut buffer = std::mem::take(&mut self.buffer);
        buffer.clear();
        // Each stretch between lost sectors takes one read. Any read may flip a bit, so a long record that is read
        // sector by sector would hardly ever be right.
        while buffer.len() < WINDOW {
            let at = self.start + buffer.len() as u64;
            let lost = self.bad.range(at..self.start + WINDOW as u64).next();
            let end = lost.map_or(WINDOW, |lost| (lost - self.start) as usize);
            if end == buffer.len() {
                pad(&mut buffer);
                continue;
            }
            if !self.read_up_to(&mut buffer, end, TRIES / 4).await? {
                self.read_by_sector(&mut buffer, end).await?;
            }
            if buffer.len() < end {
                break;
            }
        }
        self.read += buffer.len() as u64;
        self.buffer = buffer;
        Ok(())
    }

    /// At least one sector before `end` of the buffer is unreadable: finds out which.
    async fn read_by_sector(&mut self, buffer: &mut Vec<u8>, end: usize) -> Result<(), StorageError> {
        for from in (buffer.len()..end).step_by(SECTOR) {
            if !self.read_up_to(buffer, from + SECTOR, TRIES).await? {
                // XFS fails every call with EIO once it has shut down, although its sectors are intact.
                self.file.metadata().await.context("inspect", &self.path)?;
                seedbed::reachable!("storage: a sector stays unreadable");
                self.bad.insert(self.start + from as u64);
                pad(buffer);
            }
            if buffer.len() < from + SECTOR {
                break;
            }
        }
        Ok(())
    }

    /// Fills the buffer up to `end` or to the end of the file, and repeats the read if the device fails. `false` if all
    /// attempts failed. Other errors are returned at once.
    async fn read_up_to(&self, buffer: &mut Vec<u8>, end: usize, tries: usize) -> Result<bool, StorageError> {
        let limit = end - buffer.len();
        let offset = self.start + buffer.len() as u64;
        for _ in 0..tries {
            match self.file.read_into(buffer, limit, offset).await {
                Err(error) if is_device(&error) => time::sleep(PAUSE).await,
                read => return read.map(|_| true).context("read", &self.path),
            }
        }
        sometimes!(tries == TRIES, "storage: all attempts of a read fail");
        Ok(false)
    }
}

/// Appends the zeros that stand for a lost sector.
fn pad(buffer: &mut Vec<u8>) {
    buffer.reserve_exact(SECTOR);
    buffer.resize(buffer.len() + SECTOR, 0);
}

/// Whether the device failed (EIO).
fn is_device(error: &io::Error) -> bool {
    error.raw_os_error() == Some(libc::EIO)
}
