//! The calls on open files, other than reads and writes.

use libc::{FALLOC_FL_KEEP_SIZE, FALLOC_FL_PUNCH_HOLE, FALLOC_FL_ZERO_RANGE};
use seedbed_core::api::fs;

use crate::abi::errno::*;
use crate::abi::{Result, require};
use crate::fd::Object;
use crate::process::Thread;

pub(super) async fn lseek(thread: &Thread, number: i32, offset: i64, whence: i32) -> Result {
    let open = thread.file(number)?;
    require(open.stream().is_none(), ESPIPE)?;
    let _offset = open.offset_lock.lock().await;
    let (start, offset) = match (whence, &open.object) {
        (libc::SEEK_SET, _) => (0, offset),
        (libc::SEEK_CUR, _) => (open.offset.get(), offset),
        (libc::SEEK_END, _) => (open.metadata().await?.len, offset),
        (libc::SEEK_DATA | libc::SEEK_HOLE, Object::Regular(regular)) => (regular.seek(offset, whence).await?, 0),
        _ => return Err(EINVAL),
    };
    let offset = (start as i64).checked_add(offset).filter(|offset| *offset >= 0).ok_or(EINVAL)?;
    open.offset.set(offset as u64);
    Ok(offset as usize)
}

pub(super) async fn ftruncate(thread: &Thread, number: i32, len: i64) -> Result {
    let len = u64::try_from(len).map_err(|_| EINVAL)?;
    thread.file(number)?.writable().ok_or(EINVAL)?.set_len(len).await?;
    Ok(0)
}

/// No range can be collapsed or inserted, as on Btrfs.
pub(super) async fn fallocate(thread: &Thread, number: i32, mode: i32, offset: i64, len: i64) -> Result {
    let open = thread.file(number)?;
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
pub(super) async fn fadvise(thread: &Thread, number: i32, len: i64, advice: i32) -> Result {
    let open = thread.file(number)?;
    require(len >= 0 && (0..=libc::POSIX_FADV_NOREUSE).contains(&advice), EINVAL)?;
    if let (Object::Regular(regular), libc::POSIX_FADV_DONTNEED) = (&open.object, advice) {
        regular.file.evict().await?;
    }
    Ok(0)
}

pub(super) async fn syncfs(thread: &Thread, number: i32) -> Result {
    if let Object::Regular(_) | Object::Directory(_) = thread.file(number)?.object {
        fs::names::syncfs().await?;
    }
    Ok(0)
}

pub(super) async fn fsync(thread: &Thread, number: i32) -> Result {
    match &thread.file(number)?.object {
        Object::Regular(regular) => regular.file.sync_all().await?,
        Object::Directory(directory) => directory.sync().await?,
        Object::ReadOnly(_) => {}
        Object::Stream(_) => return Err(EINVAL),
    }
    Ok(0)
}

/// It differs from [`fsync`] only for regular files.
pub(super) async fn fdatasync(thread: &Thread, number: i32) -> Result {
    match &thread.file(number)?.object {
        Object::Regular(regular) => regular.file.sync_data().await?,
        _ => _ = fsync(thread, number).await?,
    }
    Ok(0)
}

/// sync(2), which reports no error.
pub(super) async fn sync() -> Result {
    _ = fs::names::syncfs().await;
    Ok(0)
}
