//! The status of a file. Files have no times, and fixed owners and permissions.

use libc::{S_IFDIR, S_IFREG};
use loader::Plain;

use super::paths::Target;
use super::{Directory, ReadOnly};
use crate::api::fs::Metadata;
use crate::linux::descriptors::{Object, OpenFile};
use crate::linux::streams::Stream;
use crate::linux::{Result, Thread};
use crate::trace::digest::hash_bytes;
use crate::world;

const BLOCK: u32 = 4096;

#[derive(Clone, Copy)]
pub(crate) struct Status {
    pub mode: u32,
    pub len: u64,
    pub inode: u64,
}

impl From<Metadata> for Status {
    fn from(found: Metadata) -> Status {
        let file = Status { mode: S_IFREG | 0o644, len: found.len(), inode: found.inode() + 1 };
        if found.is_dir() { Status::directory(found.inode()) } else { file }
    }
}

impl Status {
    pub(super) fn directory(number: u64) -> Status {
        Status { mode: S_IFDIR | 0o755, len: 0, inode: number + 1 }
    }

    /// The dynamic linker tells libraries apart by their inodes.
    fn read_only(file: &ReadOnly) -> Status {
        let inode = if let ReadOnly::Machine(file) = file { file.hash as u64 } else { hash_bytes(file.bytes()) };
        Status { mode: S_IFREG | 0o555, len: file.bytes().len() as u64, inode }
    }

    fn stream(stream: &dyn Stream) -> Status {
        Status { mode: stream.file_type() | 0o600, len: 0, inode: u64::MAX }
    }

    pub(super) fn of(target: Target) -> Result<Status> {
        Ok(match target {
            Target::Disk(path) => world::with(|world| world.disk().metadata(&path))?.into(),
            Target::ReadOnly(file) => Status::read_only(&file),
            Target::Mounted(real, path) => Directory::mounted(real, path).status(),
            Target::Device(device) => Status::stream(&device),
        })
    }

    pub(crate) fn write_stat(self, thread: &Thread, address: usize) -> Result {
        let mut stat = libc::stat::zeroed();
        (stat.st_mode, stat.st_size, stat.st_ino) = (self.mode, self.len as i64, self.inode);
        (stat.st_dev, stat.st_nlink) = (libc::makedev(0, thread.process.device), 1);
        (stat.st_uid, stat.st_gid) = (thread.process.user(), thread.process.user());
        (stat.st_blksize, stat.st_blocks) = (BLOCK as _, self.len.div_ceil(512) as i64);
        Ok(thread.memory.write(address, stat).map(|()| 0)?)
    }

    pub(crate) fn write_statx(self, thread: &Thread, address: usize) -> Result {
        let mut stat = libc::statx::zeroed();
        (stat.stx_mode, stat.stx_size, stat.stx_ino) = (self.mode as u16, self.len, self.inode);
        (stat.stx_dev_minor, stat.stx_nlink, stat.stx_mask) = (thread.process.device, 1, libc::STATX_BASIC_STATS);
        (stat.stx_uid, stat.stx_gid) = (thread.process.user(), thread.process.user());
        (stat.stx_blksize, stat.stx_blocks) = (BLOCK, self.len.div_ceil(512));
        Ok(thread.memory.write(address, stat).map(|()| 0)?)
    }
}

impl Thread {
    pub(crate) async fn stat(&self, open: &OpenFile) -> Result<Status> {
        Ok(match &open.object {
            Object::Regular(regular) => regular.file.metadata().await?.into(),
            Object::ReadOnly(file) => Status::read_only(file),
            Object::Directory(directory) => directory.status(),
            Object::Stream(stream) => Status::stream(&**stream),
        })
    }

    pub(crate) async fn stat_at(&self, at: i32, address: usize, flags: i32) -> Result<Status> {
        if flags & libc::AT_EMPTY_PATH == 0 || address != 0 && self.memory.read::<u8>(address)? != 0 {
            Status::of(self.resolve(at, address)?)
        } else if at == libc::AT_FDCWD {
            Ok(self.process.directory.borrow().status())
        } else {
            self.stat(&*self.file(at)?).await
        }
    }
}
