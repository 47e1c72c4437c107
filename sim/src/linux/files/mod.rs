//! Files and directories. The root of a process is the node's disk, with a few read-only files over it.
//!
//! | file | contents |
//! |---|---|
//! | `paths` | what a path names, and the calls on paths |
//! | `directories` | open directories, and the working directory |
//! | `stat` | the status of any file |
//! | `locks` | flock(2) and record locks |
//! | `machine` | the files of the real machine that a program may read |

mod directories;
mod locks;
pub(crate) mod machine;
mod paths;
mod stat;

use std::sync::Arc;

pub(super) use directories::Directory;
use libc::{O_APPEND, O_DSYNC};
pub(super) use locks::Owner;
use machine::MachineFile;
pub(crate) use paths::normalize;

use super::descriptors::{Object, OpenFile};
use super::errno::*;
use super::{Result, Thread, require};
use crate::api::fs;

/// An open file on the node's disk.
pub(crate) struct Regular {
    pub(super) file: fs::File,
}

/// A file that is not on the node's disk.
#[derive(Clone)]
pub(crate) enum ReadOnly {
    Machine(Arc<MachineFile>),
    Generated(String),
}

impl ReadOnly {
    fn bytes(&self) -> &[u8] {
        match self {
            ReadOnly::Machine(file) => file.mapped.bytes(),
            ReadOnly::Generated(text) => text.as_bytes(),
        }
    }
}

impl Regular {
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
            Object::Regular(regular) => drop(regular.file.read_into(into, limit, offset).await?),
            Object::ReadOnly(file) => {
                let rest = file.bytes().get(offset as usize..).unwrap_or_default();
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
        let start = match whence {
            libc::SEEK_SET => 0,
            libc::SEEK_CUR => open.offset.get(),
            libc::SEEK_END => self.stat(&open).await?.len,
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

    /// Extends the file. No other mode is supported, as on some real file systems.
    pub(super) async fn fallocate(&self, number: i32, mode: i32, offset: i64, len: i64) -> Result {
        let open = self.file(number)?;
        require(offset >= 0 && len > 0, EINVAL)?;
        require(mode == 0, EOPNOTSUPP)?;
        let (file, end) = (open.writable().ok_or(EBADF)?, offset as u64 + len as u64);
        if file.metadata().await?.len() < end {
            file.set_len(end).await?;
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
