//! Files and directories. The root of a process is the node's disk, with a few read-only files over it.
//!
//! | file | contents |
//! |---|---|
//! | `paths` | what a path names |
//! | `names` | the calls that open, create, remove and move names |
//! | `directories` | open directories, and the working directory |
//! | `stat` | the status of any file and of the file system; modes and times |
//! | `locks` | flock(2) and record locks |
//! | `machine` | the files of the real machine that a program may read |
//! | `overlay` | those that it may change too, as copies on the node's disk |

mod directories;
mod locks;
pub(crate) mod machine;
mod names;
mod overlay;
mod paths;
mod stat;

pub(super) use directories::Directory;
use libc::{FALLOC_FL_KEEP_SIZE, FALLOC_FL_PUNCH_HOLE, FALLOC_FL_ZERO_RANGE, O_APPEND, O_DIRECT, O_DSYNC};
pub(super) use locks::Owner;
use stat::{BLOCK, SECTOR};

use super::descriptors::{Object, OpenFile};
use super::errno::*;
use super::transfer::Buffers;
use super::{Result, Thread, require};
use crate::api::fs;
use crate::trace::digest::hash_bytes;

/// An open file on the node's disk.
pub(crate) struct Regular {
    pub(super) file: fs::File,
}

/// A file that is not on the node's disk.
#[derive(Clone)]
pub(crate) enum ReadOnly {
    Machine { file: machine::File, inode: u64 },
    Generated(String),
}

impl ReadOnly {
    /// A file as the dynamic linker sees it. It recognizes a library that has several paths by its inode number.
    fn library(file: machine::File) -> ReadOnly {
        ReadOnly::Machine { inode: file.hash().unwrap_or_default() as u64, file }
    }

    /// A file that a program sees at this path. Its status must not depend on contents that the program never reads.
    fn mounted(file: machine::File, path: &str) -> ReadOnly {
        ReadOnly::Machine { file, inode: hash_bytes(path.as_bytes()) }
    }

    fn read(&self) -> Result<&[u8]> {
        Ok(match self {
            ReadOnly::Machine { file, .. } => file.read()?.bytes(),
            ReadOnly::Generated(text) => text.as_bytes(),
        })
    }
}

impl Regular {
    /// With `O_DIRECT`, a transfer must be of whole sectors, as on ext4 and XFS. A read does not see the page cache.
    pub(super) async fn prepare(&self, open: &OpenFile, buffers: &Buffers, offset: u64, is_read: bool) -> Result<()> {
        if !open.has(O_DIRECT) || buffers.len() == 0 {
            return Ok(());
        }
        let len = self.file.metadata().await?.len;
        let offset = if !is_read && open.has(O_APPEND) { len } else { offset };
        let is_aligned = offset.is_multiple_of(SECTOR) && buffers.is_aligned(SECTOR as usize);
        require(is_aligned || is_read && offset >= len, EINVAL)?;
        if is_read {
            self.file.evict().await?;
        }
        Ok(())
    }

    /// The first offset from `from` on that has data, or that is in a hole. The end of the file is a hole.
    async fn seek(&self, from: i64, is_data: bool) -> Result<u64> {
        let len = self.file.metadata().await?.len;
        let from = u64::try_from(from).ok().filter(|from| *from < len).ok_or(ENXIO)?;
        let mut blocks = (from / BLOCK * BLOCK..len).step_by(BLOCK as usize);
        match blocks.find(|block| self.file.has_data_at(*block) == is_data) {
            None if is_data => Err(ENXIO),
            found => Ok(found.unwrap_or(len).max(from)),
        }
    }

    /// Writes as the flags of the open file say. Returns where it has written, and how much.
    pub(super) async fn write(&self, bytes: &[u8], offset: u64, open: &OpenFile) -> Result<(u64, usize)> {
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
}

impl OpenFile {
    fn writable(&self) -> Option<&fs::File> {
        if let Object::Regular(regular) = &self.object { self.is_writable().then_some(&regular.file) } else { None }
    }
}

impl Thread {
    /// Appends up to `limit` bytes of a file.
    pub(super) async fn read_file(&self, open: &OpenFile, offset: u64, limit: usize, into: &mut Vec<u8>) -> Result<()> {
        match &open.object {
            Object::Regular(regular) => {
                regular.note_read();
                regular.file.read_into(into, limit, offset).await?;
            }
            Object::ReadOnly(file) => {
                let rest = file.read()?.get(offset as usize..).unwrap_or_default();
                into.extend(&rest[..limit.min(rest.len())]);
            }
            Object::Directory(_) => return Err(EISDIR),
            Object::Stream(_) => return Err(ENODEV),
        }
        Ok(())
    }

    pub(super) async fn lseek(&self, number: i32, offset: i64, whence: i32) -> Result {
        let open = self.file(number)?;
        require(open.stream().is_none(), ESPIPE)?;
        let _offset = open.offset_lock.lock().await;
        let (start, offset) = match (whence, &open.object) {
            (libc::SEEK_SET, _) => (0, offset),
            (libc::SEEK_CUR, _) => (open.offset.get(), offset),
            (libc::SEEK_END, _) => (self.stat(&open).await?.len, offset),
            (libc::SEEK_DATA | libc::SEEK_HOLE, Object::Regular(regular)) => {
                (regular.seek(offset, whence == libc::SEEK_DATA).await?, 0)
            }
            _ => return Err(EINVAL),
        };
        let offset = (start as i64).checked_add(offset).filter(|offset| *offset >= 0).ok_or(EINVAL)?;
        open.offset.set(offset as u64);
        Ok(offset as usize)
    }

    pub(super) async fn ftruncate(&self, number: i32, len: i64) -> Result {
        let (len, open) = (u64::try_from(len).map_err(|_| EINVAL)?, self.file(number)?);
        open.writable().ok_or(EINVAL)?.set_len(len).await?;
        Ok(0)
    }

    /// No range can be collapsed or inserted, as on Btrfs.
    pub(super) async fn fallocate(&self, number: i32, mode: i32, offset: i64, len: i64) -> Result {
        let open = self.file(number)?;
        require(offset >= 0 && len > 0, EINVAL)?;
        let (keeps_size, mode) = (mode & FALLOC_FL_KEEP_SIZE != 0, mode & !FALLOC_FL_KEEP_SIZE);
        require(mode == 0 || mode == FALLOC_FL_ZERO_RANGE || mode == FALLOC_FL_PUNCH_HOLE && keeps_size, EOPNOTSUPP)?;
        let file = open.writable().ok_or(EBADF)?;
        let range = offset as u64..offset.checked_add(len).ok_or(EFBIG)? as u64;
        if mode != 0 {
            file.punch(range.clone()).await?;
        }
        if mode != FALLOC_FL_PUNCH_HOLE {
            file.allocate(range, keeps_size).await?;
        }
        Ok(0)
    }

    /// Only `POSIX_FADV_DONTNEED` has an effect, and that on the whole file.
    pub(super) async fn fadvise(&self, number: i32, len: i64, advice: i32) -> Result {
        let open = self.file(number)?;
        require(len >= 0 && (0..=libc::POSIX_FADV_NOREUSE).contains(&advice), EINVAL)?;
        if let (Object::Regular(regular), libc::POSIX_FADV_DONTNEED) = (&open.object, advice) {
            regular.file.evict().await?;
        }
        Ok(0)
    }

    pub(super) async fn syncfs(&self, number: i32) -> Result {
        if let Object::Regular(_) | Object::Directory(_) = self.file(number)?.object {
            fs::names::syncfs().await?;
        }
        Ok(0)
    }

    pub(super) async fn fsync(&self, number: i32, is_datasync: bool) -> Result {
        match &self.file(number)?.object {
            Object::Regular(regular) if is_datasync => regular.file.sync_data().await?,
            Object::Regular(regular) => regular.file.sync_all().await?,
            Object::Directory(directory) => directory.sync().await?,
            Object::ReadOnly(_) => {}
            Object::Stream(_) => return Err(EINVAL),
        }
        Ok(0)
    }
}
