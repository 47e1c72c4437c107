//! The calls that make data durable, and the hints about the page cache.

use seedbed_core::api::fs;

use crate::abi::errno::*;
use crate::abi::{Fd, Result, require};
use crate::fd::Object;
use crate::fd::pipe::PipeEnd;
use crate::process::Thread;

/// posix_fadvise(2). Only `POSIX_FADV_DONTNEED` has an effect, and it applies to the whole file.
pub(super) async fn fadvise(thread: &Thread, fd: Fd, len: i64, advice: i32) -> Result<()> {
    let open = thread.open_file(fd)?;
    require(open.downcast::<PipeEnd>().is_none(), ESPIPE)?;
    require(len >= 0 && (0..=libc::POSIX_FADV_NOREUSE).contains(&advice), EINVAL)?;
    if let (Object::Regular(regular), libc::POSIX_FADV_DONTNEED) = (&open.object, advice) {
        regular.file.evict().await?;
    }
    Ok(())
}

/// readahead(2), which only checks its descriptor.
pub(super) fn readahead(thread: &Thread, fd: Fd) -> Result<()> {
    let open = thread.open_file(fd)?;
    require(open.is_readable(), EBADF)?;
    require(open.is_file(), EINVAL)
}

/// sync_file_range(2), which only checks its arguments. On Linux it guarantees no durability either, because it writes
/// no metadata and does not flush the disk's cache.
pub(super) fn sync_file_range(thread: &Thread, fd: Fd, offset: i64, len: i64, flags: u32) -> Result<()> {
    let open = thread.open_file(fd)?;
    let known = libc::SYNC_FILE_RANGE_WAIT_BEFORE | libc::SYNC_FILE_RANGE_WRITE | libc::SYNC_FILE_RANGE_WAIT_AFTER;
    require(flags & !known == 0, EINVAL)?;
    require(offset >= 0 && len >= 0 && offset.checked_add(len).is_some(), EINVAL)?;
    require(open.pollable().is_none(), ESPIPE)
}

/// syncfs(2), which syncs the file system of a descriptor. Only the disk has anything to sync.
pub(super) async fn syncfs(thread: &Thread, fd: Fd) -> Result<()> {
    if let Object::Regular(_) | Object::Directory(_) = thread.open_file(fd)?.object {
        fs::names::syncfs().await?;
    }
    Ok(())
}

pub(super) async fn fsync(thread: &Thread, fd: Fd) -> Result<()> {
    match &thread.open_file(fd)?.object {
        Object::Regular(regular) => Ok(regular.file.sync_all().await?),
        Object::Directory(directory) => directory.sync().await,
        Object::Memory(_) | Object::ReadOnly(_) => Ok(()),
        Object::Stream(_) | Object::Socket(_) => Err(EINVAL),
    }
}

/// It differs from [`fsync`] only for regular files.
pub(super) async fn fdatasync(thread: &Thread, fd: Fd) -> Result<()> {
    match &thread.open_file(fd)?.object {
        Object::Regular(regular) => Ok(regular.file.sync_data().await?),
        _ => fsync(thread, fd).await,
    }
}

/// sync(2), which reports no error.
pub(super) async fn sync() -> Result<()> {
    _ = fs::names::syncfs().await;
    Ok(())
}
