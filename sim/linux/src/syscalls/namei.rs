//! The calls that create, read, remove and move directory entries, such as mkdir(2), readlink(2), unlink(2) and
//! rename(2).
//!
//! A name that can be changed is either on the disk or in `/dev/shm`. These are two file systems, so a link or a rename
//! between them fails with `EXDEV`.

use libc::{AT_EMPTY_PATH, AT_SYMLINK_FOLLOW, AT_SYMLINK_NOFOLLOW, S_IFIFO, S_IFMT, S_IFREG, S_IFSOCK};
use seedbed_core::api::fs::names;
use seedbed_core::devices::disk::{Dentry, Follow, Rename, path_to_bytes};

use crate::abi::errno::*;
use crate::abi::{Fd, Ptr, Result, require};
use crate::fd::tmpfs::Tmpfs;
use crate::paths::copy_up::{bind_open_directories, copy_entries, writable};
use crate::paths::{Name, PathArg, Resolved, of_descriptor, read_path};
use crate::process::Thread;

pub(super) fn readlinkat(thread: &Thread, name: PathArg, into: Ptr<u8>, size: i32) -> Result {
    require(size > 0, EINVAL)?;
    // With an empty path the call reads the link that `O_PATH` has opened.
    let is_of_descriptor = name.at != Fd::CWD && thread.read(name.path)? == 0;
    let target = if is_of_descriptor {
        of_descriptor(thread, name.at)?.read_link().map_err(|_| ENOENT)?
    } else {
        name.resolve(thread, Follow::BeforeSlash)?.read_link()?
    };

    // readlink(2) silently truncates the target, and appends no NUL.
    let target = path_to_bytes(&target);
    let len = target.len().min(size as usize);
    thread.write_bytes(into, &target[..len])?;
    Ok(len)
}

/// Creates a regular file, a FIFO or a socket, and returns the number of its inode.
pub(super) async fn create_node(thread: &Thread, name: Name, mode: u32) -> Result<u64> {
    match name {
        Name::Disk(at) => Ok(names::mknod(&at, mode).await?),
        Name::SharedMemory(name) => Ok(Tmpfs::of_node().create_at(&thread.caller(), &name, mode)?.inode),
    }
}

pub(super) async fn mkdirat(thread: &Thread, name: PathArg, mode: u32) -> Result<()> {
    // mkdir(2) honours the sticky bit, but not the set-user-ID and set-group-ID bits.
    let mode = mode & 0o1777 & !thread.process.fs.umask.get();
    match name.new_name(thread)? {
        Name::Disk(at) => Ok(names::mkdir(&at, mode).await?),
        Name::SharedMemory(name) => Tmpfs::of_node().create_at(&thread.caller(), &name, libc::S_IFDIR | mode).map(drop),
    }
}

pub(super) async fn mknodat(thread: &Thread, name: PathArg, mode: u32) -> Result<()> {
    let file_type = match mode & S_IFMT {
        0 => S_IFREG,
        file_type @ (S_IFREG | S_IFIFO | S_IFSOCK) => file_type,
        // A device needs `CAP_MKNOD`, and Linux never creates a directory with this call.
        libc::S_IFCHR | libc::S_IFBLK | libc::S_IFDIR => return Err(EPERM),
        _ => return Err(EINVAL),
    };
    let name = name.new_name(thread)?;
    let permissions = mode & 0o7777 & !thread.process.fs.umask.get();
    create_node(thread, name, file_type | permissions).await?;
    Ok(())
}

pub(super) async fn symlinkat(thread: &Thread, target: Ptr<u8>, name: PathArg) -> Result<()> {
    let target = read_path(thread, target)?;
    match name.new_name(thread)? {
        Name::Disk(at) => Ok(names::symlink(&target, &at).await?),
        Name::SharedMemory(name) => Tmpfs::of_node()
            .create_at(&thread.caller(), &name, libc::S_IFLNK | 0o777)?
            .write_at(&path_to_bytes(&target), 0),
    }
}

/// linkat(2). As since Linux 6.10, `AT_EMPTY_PATH` needs no capability.
pub(super) async fn linkat(thread: &Thread, from: PathArg, to: PathArg, flags: i32) -> Result<()> {
    require(flags & !(AT_SYMLINK_FOLLOW | AT_EMPTY_PATH) == 0, EINVAL)?;
    // Unlike most calls, this one follows a symbolic link only on request.
    let flags = if flags & AT_SYMLINK_FOLLOW == 0 { flags | AT_SYMLINK_NOFOLLOW } else { flags };
    match (writable(thread, from.existing(thread, flags)?)?, to.new_name(thread)?) {
        (Resolved::Disk(from), Name::Disk(to)) => Ok(names::link(&from, &to).await?),
        (Resolved::SharedMemory(from), Name::SharedMemory(to)) => {
            let file = Tmpfs::of_node().get(&from)?;
            // A directory cannot have hard links.
            require(!file.metadata().is_dir(), EPERM)?;
            Tmpfs::of_node().link(&thread.caller(), &to, file)
        }
        _ => Err(EXDEV),
    }
}

pub(super) async fn unlinkat(thread: &Thread, name: PathArg, flags: i32) -> Result<()> {
    require(flags & !libc::AT_REMOVEDIR == 0, EINVAL)?;
    let removes_directory = flags & libc::AT_REMOVEDIR != 0;
    let dentry = match name.removable(thread)? {
        Name::Disk(dentry) => dentry,
        Name::SharedMemory(name) => return Tmpfs::of_node().remove(&thread.caller(), &name, removes_directory),
    };

    // A directory is empty only if the lower layer has no entries in it either. Copying those to the disk lets the disk
    // decide.
    if let Ok(dir) = dentry.directory() {
        copy_entries(thread, dir, 1)?;
        bind_open_directories(thread);
    }
    if removes_directory {
        names::rmdir(&dentry).await?;
    } else {
        names::unlink(&dentry).await?;
    }
    Ok(())
}

pub(super) async fn renameat(thread: &Thread, from: PathArg, to: PathArg, flags: u32) -> Result<()> {
    let how = match flags {
        0 => Rename::Replace,
        libc::RENAME_NOREPLACE => Rename::NoReplace,
        libc::RENAME_EXCHANGE => Rename::Exchange,
        // This includes `RENAME_WHITEOUT`, as on a file system that does not support it.
        _ => return Err(EINVAL),
    };
    let (from, to) = match (from.removable(thread)?, to.removable(thread)?) {
        (Name::Disk(from), Name::Disk(to)) => (from, to),
        (Name::SharedMemory(from), Name::SharedMemory(to)) => {
            return Tmpfs::of_node().rename(&thread.caller(), &from, &to, how);
        }
        _ => return Err(EXDEV),
    };

    // The lower layer is searched by path, so its entries would not move with their directory. They are copied to the
    // disk first.
    for dir in [&from, &to].into_iter().flat_map(Dentry::directory) {
        copy_entries(thread, dir, usize::MAX)?;
        bind_open_directories(thread);
    }
    Ok(names::rename(&from, &to, how).await?)
}
