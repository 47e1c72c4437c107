//! Regular files: those on the node's disk, and read-only ones that are mounted or generated.

use libc::{O_APPEND, O_DIRECT, O_DSYNC};
use seedbed_core::api::fs;
use seedbed_core::devices::disk::Entry;
use seedbed_core::trace::digest::hash_bytes;
use seedbed_core::world;

use super::OpenFile;
use crate::abi::errno::*;
use crate::abi::iovec::Buffers;
use crate::abi::stat::{BLOCK, SECTOR};
use crate::abi::{Result, require};
use crate::machine::files;

/// An open file on the node's disk.
pub(crate) struct Regular {
    pub file: fs::File,
}

/// A file that is not on the node's disk.
#[derive(Clone)]
pub(crate) enum ReadOnly {
    Machine { file: files::File, inode: u64 },
    Generated(String),
}

impl ReadOnly {
    /// A file as the dynamic linker sees it. It recognizes a library that has several paths by its inode number.
    pub(crate) fn library(file: files::File) -> ReadOnly {
        ReadOnly::Machine { inode: file.hash().unwrap_or_default() as u64, file }
    }

    /// A file that a program sees at this path. Its status must not depend on contents that the program never reads.
    pub(crate) fn mounted(file: files::File, path: &str) -> ReadOnly {
        ReadOnly::Machine { file, inode: hash_bytes(path.as_bytes()) }
    }

    pub(crate) fn read(&self) -> Result<&[u8]> {
        Ok(match self {
            ReadOnly::Machine { file, .. } => file.read()?.bytes(),
            ReadOnly::Generated(text) => text.as_bytes(),
        })
    }
}

/// With `O_DIRECT`, a transfer must be of whole sectors, as on ext4 and XFS.
fn is_aligned(buffers: &Buffers, offset: u64) -> bool {
    offset.is_multiple_of(SECTOR) && buffers.is_aligned(SECTOR as usize)
}

impl Regular {
    /// Checks a read with `O_DIRECT`, and evicts the page cache, which such a read does not see.
    pub(crate) async fn prepare_read(&self, open: &OpenFile, buffers: &Buffers, offset: u64) -> Result<()> {
        if open.has(O_DIRECT) && buffers.len() > 0 {
            let len = self.file.metadata().await?.len;
            require(is_aligned(buffers, offset) || offset >= len, EINVAL)?;
            self.file.evict().await?;
        }
        Ok(())
    }

    /// Checks a write with `O_DIRECT`.
    pub(crate) async fn prepare_write(&self, open: &OpenFile, buffers: &Buffers, offset: u64) -> Result<()> {
        if open.has(O_DIRECT) && buffers.len() > 0 {
            let len = self.file.metadata().await?.len;
            require(is_aligned(buffers, if open.has(O_APPEND) { len } else { offset }), EINVAL)?;
        }
        Ok(())
    }

    /// The first offset from `from` on that has data (`SEEK_DATA`), or that is in a hole (`SEEK_HOLE`). The end of
    /// the file is a hole.
    pub(crate) async fn seek(&self, from: i64, whence: i32) -> Result<u64> {
        let is_data = whence == libc::SEEK_DATA;
        let len = self.file.metadata().await?.len;
        let from = u64::try_from(from).ok().filter(|from| *from < len).ok_or(ENXIO)?;
        let mut blocks = (from / BLOCK * BLOCK..len).step_by(BLOCK as usize);
        match blocks.find(|block| self.file.has_data_at(*block) == is_data) {
            None if is_data => Err(ENXIO),
            found => Ok(found.unwrap_or(len).max(from)),
        }
    }

    /// Writes as the flags of the open file say. Returns where it has written, and how much.
    pub(crate) async fn write(&self, bytes: &[u8], offset: u64, open: &OpenFile) -> Result<(u64, usize)> {
        let written = match open.has(O_APPEND) {
            true => self.file.append_part(bytes).await?,
            false => (offset, self.file.write_at(bytes, offset).await?),
        };
        // `O_SYNC` includes this bit.
        if open.has(O_DSYNC) {
            self.file.sync_range(written.0..written.0 + written.1 as u64).await?;
        }
        Ok(written)
    }

    /// Notes that the contents are about to be read, in case the file is a copy of one of the machine.
    pub(crate) fn note_read(&self) {
        let original = world::with(|world| match self.file.entry() {
            (Entry::File(inode), _) => world.machine.files.copies.remove(&(world.kernel.here(), inode.number)),
            (Entry::Dir(_), _) => None,
        });
        if let Some(original) = original {
            files::note_read(&original.path, original.hash);
        }
    }
}
