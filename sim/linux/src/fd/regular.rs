//! Regular files: those on the node's disk, and read-only ones that are mounted or generated.

use std::cell::RefCell;

use libc::{O_APPEND, O_DIRECT, O_DSYNC, S_IFREG};
use seedbed_core::api::fs::{self, Metadata};
use seedbed_core::devices::disk::Attributes;
use seedbed_core::world;

use super::{OpenFile, metadata};
use crate::abi::errno::*;
use crate::abi::iovec::{Buffers, Bytes};
use crate::abi::stat::{BLOCK, SECTOR};
use crate::abi::{Result, require};
use crate::host::files;

/// An open file on the node's disk.
pub(crate) struct Regular {
    pub file: fs::File,
}

/// A read-only file that is not on the node's disk: a file of the host, or one that the simulator generates.
#[derive(Clone)]
pub(crate) struct ReadOnly {
    /// The path by which the process knows it, without the first `/`.
    pub path: String,
    pub metadata: Metadata,
    pub contents: Contents,
}

#[derive(Clone)]
pub(crate) enum Contents {
    Host(files::File),
    /// The text of a file in `/proc` is replaced whenever its beginning is read.
    Generated(RefCell<Vec<u8>>),
}

impl ReadOnly {
    /// A shared library as the dynamic linker sees it. The inode number is a hash of the contents, because the linker
    /// uses that number to recognize a library that it reaches by several paths.
    pub(crate) fn library(path: &str, file: files::File) -> Result<ReadOnly> {
        let inode = metadata::hashed_inode(file.hash()?.unwrap_or_default() as u64);
        let metadata = metadata::new(S_IFREG | 0o555, file.len, inode, 0);
        Ok(ReadOnly { path: path.trim_start_matches('/').to_owned(), metadata, contents: Contents::Host(file) })
    }

    /// A file of the host that a program sees at this path. Its status must not depend on contents that the program
    /// never reads.
    pub(crate) fn of_host(path: &str, file: files::File, attributes: Attributes) -> ReadOnly {
        let metadata = metadata::of_host(path, file.len, attributes);
        ReadOnly { path: path.to_owned(), metadata, contents: Contents::Host(file) }
    }

    /// A file that the simulator has written at the start of the run.
    pub(crate) fn generated(path: &str, text: impl Into<Vec<u8>>) -> ReadOnly {
        let text = text.into();
        let start = world::with(|world| world.date.nanos());
        let metadata = metadata::at_path(path, S_IFREG | 0o444, text.len() as u64, start);
        ReadOnly { path: path.to_owned(), metadata, contents: Contents::Generated(RefCell::new(text)) }
    }

    /// Appends up to `limit` bytes.
    pub(crate) fn read_at(&self, offset: u64, limit: usize, into: &mut Vec<u8>) -> Result<()> {
        let mut append = |bytes: &[u8]| {
            let rest = bytes.get(offset as usize..).unwrap_or_default();
            into.extend(&rest[..limit.min(rest.len())]);
        };
        match &self.contents {
            Contents::Host(file) => append(file.read()?.bytes()),
            Contents::Generated(text) => append(&text.borrow()),
        }
        Ok(())
    }
}

impl Regular {
    /// Prepares a read of a file that may have `O_DIRECT`. As on ext4 and XFS, a direct transfer must consist of whole
    /// sectors. It also bypasses the page cache, so the pages that differ from the disk after a failed sync are
    /// evicted.
    pub(crate) async fn prepare_read(&self, open: &OpenFile, buffers: &Buffers, offset: u64) -> Result<()> {
        if open.has(O_DIRECT) && buffers.len() > 0 {
            let len = self.file.metadata().await?.len;
            let is_aligned = offset.is_multiple_of(SECTOR) && buffers.is_aligned(SECTOR as usize);
            // A read at or beyond the end of the file returns 0, even if it is misaligned.
            require(is_aligned || offset >= len, EINVAL)?;
            self.file.evict().await?;
        }
        Ok(())
    }

    /// Checks the alignment of a write, if `flags` has `O_DIRECT`.
    pub(crate) async fn prepare_write(&self, flags: i32, bytes: Bytes<'_>, offset: u64) -> Result<()> {
        if flags & O_DIRECT != 0 && bytes.len() > 0 {
            let len = self.file.metadata().await?.len;
            let offset = if flags & O_APPEND == 0 { offset } else { len };
            require(offset.is_multiple_of(SECTOR) && bytes.is_aligned(SECTOR as usize), EINVAL)?;
        }
        Ok(())
    }

    /// The first offset at or after `from` that has data (`SEEK_DATA`) or is in a hole (`SEEK_HOLE`). As lseek(2)
    /// specifies, the end of the file counts as a hole, and an offset beyond the last byte fails with `ENXIO`.
    pub(crate) async fn seek(&self, from: i64, whence: i32) -> Result<u64> {
        let is_data = whence == libc::SEEK_DATA;
        let len = self.file.metadata().await?.len;
        let from = u64::try_from(from).ok().filter(|from| *from < len).ok_or(ENXIO)?;
        let mut blocks = (from / BLOCK * BLOCK..len).step_by(BLOCK as usize);
        match blocks.find(|block| self.file.has_data_at(*block) == is_data) {
            Some(block) => Ok(block.max(from)),
            None if is_data => Err(ENXIO),
            None => Ok(len),
        }
    }

    /// Writes bytes, honouring `O_APPEND` and `O_DSYNC` in `flags`. Returns the offset at which they were written, and
    /// their number.
    pub(crate) async fn write(&self, bytes: &[u8], offset: u64, flags: i32) -> Result<(u64, usize)> {
        let (start, len) = if flags & O_APPEND != 0 {
            self.file.append_part(bytes).await?
        } else {
            (offset, self.file.write_at(bytes, offset).await?)
        };
        // `O_SYNC` includes this bit.
        if flags & O_DSYNC != 0 {
            self.file.sync_range(start..start + len as u64).await?;
        }
        Ok((start, len))
    }
}
