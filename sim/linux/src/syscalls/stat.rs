//! The status of files and of the file system, and the calls that change it. The process owns all files.

use libc::{AT_FDCWD, S_IFMT, UTIME_NOW, UTIME_OMIT};
use seedbed_core::api::fs::{Metadata, names};
use seedbed_core::devices::disk::{Attributes, FileSystem};
use seedbed_core::world;

use crate::abi::errno::*;
use crate::abi::stat::{self, BLOCK, SECOND};
use crate::abi::{Result, require};
use crate::paths::{caller, existing, follow, is_empty_path, resolve};
use crate::process::Thread;

/// The status of the file at a descriptor, a path and the flags of fstatat(2).
pub(super) async fn stat_at(thread: &Thread, at: i32, address: usize, flags: i32) -> Result<Metadata> {
    if !is_empty_path(thread, address, flags)? {
        resolve(thread, at, address, follow(flags))?.metadata()
    } else if at == AT_FDCWD {
        Ok(thread.process.fs.directory.borrow().metadata())
    } else {
        thread.file(at)?.metadata().await
    }
}

pub(super) async fn fstatat(thread: &Thread, at: i32, address: usize, into: usize, flags: i32) -> Result {
    thread.memory.write(into, stat::stat(&stat_at(thread, at, address, flags).await?))?;
    Ok(0)
}

pub(super) async fn statx(thread: &Thread, at: i32, address: usize, flags: i32, into: usize) -> Result {
    thread.memory.write(into, stat::statx(&stat_at(thread, at, address, flags).await?))?;
    Ok(0)
}

pub(super) async fn fstat(thread: &Thread, number: i32, into: usize) -> Result {
    thread.memory.write(into, stat::stat(&thread.file(number)?.metadata().await?))?;
    Ok(0)
}

pub(super) async fn faccessat(thread: &Thread, at: i32, address: usize, wanted: i32, flags: i32) -> Result {
    require(wanted & !0o7 == 0, EINVAL)?;
    caller().may(wanted, stat_at(thread, at, address, flags).await?.attributes)?;
    Ok(0)
}

pub(super) async fn fchmodat(thread: &Thread, at: i32, address: usize, mode: u32, flags: i32) -> Result {
    let Some(dentry) = existing(thread, at, address, flags)? else { return Ok(0) };
    require(dentry.read_link().is_err(), EOPNOTSUPP)?;
    names::set_attributes("chmod", &dentry, &|old| Attributes { mode: old.mode & S_IFMT | mode & 0o7777, ..old })
        .await?;
    Ok(0)
}

/// Without a path it is futimens(3).
pub(super) async fn utimensat(thread: &Thread, at: i32, address: usize, times: usize, flags: i32) -> Result {
    let times: [[i64; 2]; 2] = if times == 0 { [[0, UTIME_NOW]; 2] } else { thread.memory.read(times)? };
    if times.iter().all(|[_, nanos]| *nanos == UTIME_OMIT) {
        return Ok(0);
    }
    require(address != 0 || at != AT_FDCWD, EFAULT)?;
    let flags = if address == 0 { libc::AT_EMPTY_PATH } else { flags };
    let Some(dentry) = existing(thread, at, address, flags)? else { return Ok(0) };
    let [atime, mtime] = times.map(|[seconds, nanos]| match nanos {
        UTIME_OMIT => Ok(None),
        UTIME_NOW => Ok(Some(dentry.caller.now)),
        0..SECOND => Ok(Some(seconds.saturating_mul(SECOND).saturating_add(nanos))),
        _ => Err(EINVAL),
    });
    let (atime, mtime) = (atime?, mtime?);
    let set =
        |old: Attributes| Attributes { atime: atime.unwrap_or(old.atime), mtime: mtime.unwrap_or(old.mtime), ..old };
    names::set_attributes("set_times", &dentry, &set).await?;
    Ok(0)
}

/// Writes the `struct statfs` of the node's disk.
pub(super) fn statfs(thread: &Thread, address: usize) -> Result {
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
    // The type and the block size; all, free and available blocks; all and free inodes; the id; the longest name; the
    // fragment size; the flags; and padding.
    let fields = [magic, BLOCK, size, free, free, INODES, INODES, 0, 255, BLOCK, FLAGS, 0, 0, 0, 0];
    Ok(thread.memory.write(address, fields).map(|()| 0)?)
}
