//! The calls that create, read, remove and move names.

use libc::{AT_EMPTY_PATH, AT_SYMLINK_FOLLOW, AT_SYMLINK_NOFOLLOW, S_IFIFO, S_IFMT, S_IFREG, S_IFSOCK};
use seedbed_core::api::fs::names;
use seedbed_core::devices::disk::{Dentry, Follow, Rename, path_to_bytes};

use crate::abi::errno::*;
use crate::abi::{Ptr, Result, require};
use crate::fd::tmpfs::Tmpfs;
use crate::host::declined::decline;
use crate::paths::overlay::copy_entries;
use crate::paths::{Name, PathArg, Resolved, read_path};
use crate::process::Thread;

pub(super) fn readlinkat(thread: &Thread, name: PathArg, into: Ptr<u8>, size: i32) -> Result {
    require(size > 0, EINVAL)?;
    let target = match name.resolve(thread, Follow::BeforeSlash)? {
        Resolved::Disk(dentry) => path_to_bytes(dentry.read_link()?),
        Resolved::Link { target, .. } => path_to_bytes(&target),
        resolved => return resolved.metadata_of_name().and(Err(EINVAL)),
    };
    let len = target.len().min(size as usize);
    thread.write_bytes(into, &target[..len]).map(|()| len)
}

/// The place of something new that only the disk can have.
pub(super) fn on_disk(name: Name) -> Result<Dentry> {
    match name {
        Name::Disk(dentry) => Ok(dentry),
        Name::SharedMemory(name) if Tmpfs::of_node().get(&name).is_ok() => Err(EEXIST),
        Name::SharedMemory(_) => Err(decline("anything but a regular file in /dev/shm", EPERM)),
    }
}

pub(super) async fn mkdirat(thread: &Thread, name: PathArg, mode: u32) -> Result<()> {
    let at = on_disk(name.changeable(thread, EEXIST)?)?;
    Ok(names::mkdir(&at, mode & 0o1777 & !thread.process.fs.umask.get()).await?)
}

pub(super) async fn mknodat(thread: &Thread, name: PathArg, mode: u32) -> Result<()> {
    let file_type = match mode & S_IFMT {
        0 => S_IFREG,
        file_type @ (S_IFREG | S_IFIFO | S_IFSOCK) => file_type,
        libc::S_IFCHR | libc::S_IFBLK | libc::S_IFDIR => return Err(EPERM),
        _ => return Err(EINVAL),
    };
    let at = on_disk(name.changeable(thread, EEXIST)?)?;
    names::mknod(&at, file_type | mode & 0o7777 & !thread.process.fs.umask.get()).await?;
    Ok(())
}

pub(super) async fn symlinkat(thread: &Thread, target: Ptr<u8>, name: PathArg) -> Result<()> {
    Ok(names::symlink(&read_path(thread, target)?, &on_disk(name.changeable(thread, EEXIST)?)?).await?)
}

/// Any caller may use `AT_EMPTY_PATH`, as since Linux 6.10.
pub(super) async fn linkat(thread: &Thread, from: PathArg, to: PathArg, flags: i32) -> Result<()> {
    require(flags & !(AT_SYMLINK_FOLLOW | AT_EMPTY_PATH) == 0, EINVAL)?;
    let flags = if flags & AT_SYMLINK_FOLLOW == 0 { flags | AT_SYMLINK_NOFOLLOW } else { flags };
    match (from.existing(thread, flags)?, to.changeable(thread, EEXIST)?) {
        (Resolved::Disk(from), Name::Disk(to)) => Ok(names::link(&from, &to).await?),
        (Resolved::SharedMemory(from), Name::SharedMemory(to)) => {
            Tmpfs::of_node().link(&to, Tmpfs::of_node().get(&from)?)
        }
        _ => Err(EXDEV),
    }
}

pub(super) async fn unlinkat(thread: &Thread, name: PathArg, flags: i32) -> Result<()> {
    require(flags & !libc::AT_REMOVEDIR == 0, EINVAL)?;
    let dentry = match name.changeable(thread, EROFS)? {
        Name::Disk(dentry) => dentry,
        Name::SharedMemory(name) if flags == 0 => return Tmpfs::of_node().unlink(&name).map(drop),
        Name::SharedMemory(name) => return Tmpfs::of_node().get(&name).and(Err(ENOTDIR)),
    };
    // A directory of an overlay is empty only if its original is.
    if let Ok(dir) = dentry.directory() {
        copy_entries(thread, dir, 1);
    }
    Ok(if flags == 0 { names::unlink(&dentry).await } else { names::rmdir(&dentry).await }?)
}

pub(super) async fn renameat(thread: &Thread, from: PathArg, to: PathArg, flags: u32) -> Result<()> {
    let how = match flags {
        0 => Rename::Replace,
        libc::RENAME_NOREPLACE => Rename::NoReplace,
        libc::RENAME_EXCHANGE => Rename::Exchange,
        // As a file system without whiteouts.
        _ => return Err(EINVAL),
    };
    let (from, to) = match (from.changeable(thread, EROFS)?, to.changeable(thread, EROFS)?) {
        (Name::Disk(from), Name::Disk(to)) => (from, to),
        (Name::SharedMemory(from), Name::SharedMemory(to)) => return rename_in_memory(&from, &to, how),
        _ => return Err(EXDEV),
    };
    // After the rename, the paths below a directory of an overlay no longer lead to their originals.
    for dir in [&from, &to].into_iter().flat_map(Dentry::directory) {
        copy_entries(thread, dir, usize::MAX);
    }
    Ok(names::rename(&from, &to, how).await?)
}

fn rename_in_memory(from: &str, to: &str, how: Rename) -> Result<()> {
    let tmpfs = Tmpfs::of_node();
    tmpfs.get(from)?;
    match how {
        Rename::NoReplace => require(tmpfs.get(to).is_err(), EEXIST)?,
        Rename::Exchange => _ = tmpfs.get(to)?,
        Rename::Replace => {}
    }
    let (moved, replaced) = (tmpfs.unlink(from)?, tmpfs.unlink(to));
    if let (Ok(replaced), Rename::Exchange) = (replaced, how) {
        tmpfs.link(from, replaced)?;
    }
    tmpfs.link(to, moved)
}
