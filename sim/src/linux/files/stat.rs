//! The status of files and of the file system, and the calls that change it. The process owns all files.

use libc::{AT_FDCWD, S_IFDIR, S_IFMT, S_IFREG, UTIME_NOW, UTIME_OMIT};
use loader::Plain;

use super::ReadOnly;
use super::paths::{Target, follow};
use crate::api::fs::{Metadata, names};
use crate::devices::disk::{Attributes, FileSystem};
use crate::linux::descriptors::{Object, OpenFile};
use crate::linux::errno::*;
use crate::linux::process::USER;
use crate::linux::streams::Stream;
use crate::linux::{Result, Thread, require};
use crate::trace::digest::hash_bytes;
use crate::world;

pub(super) const BLOCK: u64 = 4096;

/// The unit of `O_DIRECT`, for offsets, lengths and addresses.
pub(super) const SECTOR: u64 = 512;

/// The minor device number of all files.
const DEVICE: u32 = 1;

const SECOND: i64 = 1_000_000_000;

impl Metadata {
    /// That of a file that is not on the disk. Its times are all 1970.
    fn foreign(mode: u32, len: u64, inode: u64) -> Metadata {
        Metadata { inode, len, allocated: len, links: 1, attributes: Attributes::new(mode, 0) }
    }

    fn read_only(file: &ReadOnly) -> Metadata {
        let (len, inode) = match file {
            ReadOnly::Machine { file, inode } => (file.len, *inode),
            ReadOnly::Generated(text) => (text.len() as u64, hash_bytes(text.as_bytes())),
        };
        Metadata::foreign(S_IFREG | 0o555, len, inode)
    }

    fn stream(stream: &dyn Stream) -> Metadata {
        Metadata::foreign(stream.file_type() | 0o600, 0, u64::MAX - 1)
    }

    pub(super) fn mounted() -> Metadata {
        Metadata::foreign(S_IFDIR | 0o555, 0, u64::MAX - 2)
    }

    pub(super) fn of(target: Target) -> Result<Metadata> {
        Ok(match target {
            Target::Disk(dentry) => {
                world::with(|world| dentry.found().map(|at| world.disk().namespace().metadata(at)))?
            }
            Target::ReadOnly(file) => Metadata::read_only(&file),
            Target::Mounted(..) => Metadata::mounted(),
            Target::Device(device) => Metadata::stream(&device),
        })
    }

    /// Programs take the number 0 for no file.
    pub(super) fn ino(&self) -> u64 {
        self.inode.wrapping_add(1)
    }

    pub(crate) fn write_stat(self, thread: &Thread, address: usize) -> Result {
        let (mut stat, Attributes { mode, atime, mtime, ctime, .. }) = (libc::stat::zeroed(), self.attributes);
        (stat.st_mode, stat.st_size, stat.st_ino) = (mode, self.len as i64, self.ino());
        (stat.st_dev, stat.st_nlink) = (libc::makedev(0, DEVICE), self.links as _);
        (stat.st_uid, stat.st_gid) = (USER, USER);
        (stat.st_blksize, stat.st_blocks) = (BLOCK as _, self.allocated.div_ceil(512) as i64);
        [
            (stat.st_atime, stat.st_atime_nsec),
            (stat.st_mtime, stat.st_mtime_nsec),
            (stat.st_ctime, stat.st_ctime_nsec),
        ] = timespecs([atime, mtime, ctime]);
        Ok(thread.memory.write(address, stat).map(|()| 0)?)
    }

    pub(crate) fn write_statx(self, thread: &Thread, address: usize) -> Result {
        let (mut stat, Attributes { mode, atime, mtime, ctime, btime }) = (libc::statx::zeroed(), self.attributes);
        stat.stx_mask = libc::STATX_BASIC_STATS | libc::STATX_BTIME | libc::STATX_DIOALIGN;
        (stat.stx_mode, stat.stx_size, stat.stx_ino) = (mode as u16, self.len, self.ino());
        (stat.stx_dev_minor, stat.stx_nlink) = (DEVICE, self.links);
        (stat.stx_uid, stat.stx_gid) = (USER, USER);
        (stat.stx_blksize, stat.stx_blocks) = (BLOCK as u32, self.allocated.div_ceil(512));
        (stat.stx_dio_mem_align, stat.stx_dio_offset_align) = (SECTOR as u32, SECTOR as u32);
        let fields = [&mut stat.stx_atime, &mut stat.stx_mtime, &mut stat.stx_ctime, &mut stat.stx_btime];
        for (field, (seconds, nanos)) in fields.into_iter().zip(timespecs([atime, mtime, ctime, btime])) {
            (field.tv_sec, field.tv_nsec) = (seconds, nanos as u32);
        }
        Ok(thread.memory.write(address, stat).map(|()| 0)?)
    }
}

/// Times of the disk in seconds and nanoseconds.
fn timespecs<const N: usize>(times: [i64; N]) -> [(i64, i64); N] {
    times.map(|time| (time.div_euclid(SECOND), time.rem_euclid(SECOND)))
}

impl Thread {
    pub(crate) async fn stat(&self, open: &OpenFile) -> Result<Metadata> {
        Ok(match &open.object {
            Object::Regular(regular) => regular.file.metadata().await?,
            Object::ReadOnly(file) => Metadata::read_only(file),
            Object::Directory(directory) => directory.metadata(),
            Object::Stream(stream) => Metadata::stream(&**stream),
        })
    }

    pub(crate) async fn stat_at(&self, at: i32, address: usize, flags: i32) -> Result<Metadata> {
        if !self.is_empty_path(address, flags)? {
            Metadata::of(self.resolve(at, address, follow(flags))?)
        } else if at == AT_FDCWD {
            Ok(self.process.directory.borrow().metadata())
        } else {
            self.stat(&*self.file(at)?).await
        }
    }

    pub(crate) async fn faccessat(&self, at: i32, address: usize, wanted: i32, flags: i32) -> Result {
        require(wanted & !0o7 == 0, EINVAL)?;
        self.caller().may(wanted, self.stat_at(at, address, flags).await?.attributes)?;
        Ok(0)
    }

    pub(crate) async fn fchmodat(&self, at: i32, address: usize, mode: u32, flags: i32) -> Result {
        let Some(dentry) = self.existing(at, address, flags)? else { return Ok(0) };
        require(dentry.read_link().is_err(), EOPNOTSUPP)?;
        names::set_attributes("chmod", &dentry, &|old| Attributes { mode: old.mode & S_IFMT | mode & 0o7777, ..old })
            .await?;
        Ok(0)
    }

    /// Without a path it is futimens(3).
    pub(crate) async fn utimensat(&self, at: i32, address: usize, times: usize, flags: i32) -> Result {
        let times: [[i64; 2]; 2] = if times == 0 { [[0, UTIME_NOW]; 2] } else { self.memory.read(times)? };
        if times.iter().all(|[_, nanos]| *nanos == UTIME_OMIT) {
            return Ok(0);
        }
        require(address != 0 || at != AT_FDCWD, EFAULT)?;
        let flags = if address == 0 { libc::AT_EMPTY_PATH } else { flags };
        let Some(dentry) = self.existing(at, address, flags)? else { return Ok(0) };
        let [atime, mtime] = times.map(|[seconds, nanos]| match nanos {
            UTIME_OMIT => Ok(None),
            UTIME_NOW => Ok(Some(dentry.caller.now)),
            0..SECOND => Ok(Some(seconds.saturating_mul(SECOND).saturating_add(nanos))),
            _ => Err(EINVAL),
        });
        let (atime, mtime) = (atime?, mtime?);
        let set = |old: Attributes| Attributes {
            atime: atime.unwrap_or(old.atime),
            mtime: mtime.unwrap_or(old.mtime),
            ..old
        };
        names::set_attributes("set_times", &dentry, &set).await?;
        Ok(0)
    }

    /// Writes the `struct statfs` of the node's disk.
    pub(crate) fn statfs(&self, address: usize) -> Result {
        /// `ST_VALID` and `ST_NOATIME`.
        const FLAGS: u64 = 0x20 | 0x400;
        const INODES: u64 = 1 << 26;
        let (model, (size, free)) = world::with(|world| (world.disk().file_system(), world.disk().usage()));
        let magic = match model {
            // No real file system has it, so a program cannot rely on what one of them promises.
            FileSystem::Posix => 0x05EE_DBED,
            FileSystem::Ext4 => libc::EXT4_SUPER_MAGIC as u64,
            FileSystem::Xfs => libc::XFS_SUPER_MAGIC as u64,
            FileSystem::Btrfs => libc::BTRFS_SUPER_MAGIC as u64,
        };
        let (size, free) = (size / BLOCK, free / BLOCK);
        let fields = [magic, BLOCK, size, free, free, INODES, INODES, 0, 255, BLOCK, FLAGS, 0, 0, 0, 0];
        Ok(self.memory.write(address, fields).map(|()| 0)?)
    }
}
