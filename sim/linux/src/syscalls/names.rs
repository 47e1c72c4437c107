//! The calls that open, create, remove and move names.

use libc::{
    AT_EMPTY_PATH, AT_FDCWD, AT_SYMLINK_FOLLOW, AT_SYMLINK_NOFOLLOW, O_ACCMODE, O_CREAT, O_DIRECTORY, O_EXCL,
    O_NOFOLLOW, O_PATH, O_RDONLY, O_TMPFILE, O_TRUNC, O_WRONLY, R_OK,
};
use seedbed_core::api::fs::{OpenOptions, names};
use seedbed_core::devices::disk::{Dentry, Follow, Rename};

use crate::abi::errno::*;
use crate::abi::{Result, require};
use crate::fd::Object;
use crate::fd::directory::Directory;
use crate::fd::regular::Regular;
use crate::paths::overlay::copy_entries;
use crate::paths::{OWN_EXECUTABLE, Resolved, changeable, descriptor_in, existing, read_path, resolve};
use crate::process::Thread;

/// The kernel's value, which it adds to the flags of each file. In the C library it is 0.
const O_LARGEFILE: i32 = 0o100_000;

pub(super) async fn openat(thread: &Thread, at: i32, address: usize, flags: i32, mode: u32) -> Result {
    // With `O_PATH`, Linux ignores most other flags.
    let flags = match flags & O_PATH {
        0 => flags | O_LARGEFILE,
        _ => flags & (O_PATH | O_DIRECTORY | O_NOFOLLOW | libc::O_CLOEXEC),
    };
    let has = |flag| flags & flag == flag;
    require(!has(O_CREAT | O_DIRECTORY) && (!has(O_TMPFILE) || flags & O_ACCMODE != O_RDONLY), EINVAL)?;
    let options = OpenOptions::new().read(flags & O_ACCMODE != O_WRONLY && !has(O_PATH));
    let options = options.write(flags & O_ACCMODE != O_RDONLY).truncate(has(O_TRUNC));
    let options = options.create(has(O_CREAT)).create_new(has(O_CREAT | O_EXCL));
    let (follow, mode) = (options.follow(!has(O_NOFOLLOW)), mode & 0o7777 & !thread.process.fs.umask.get());
    let writes = flags & O_ACCMODE != O_RDONLY || has(O_TRUNC);
    let object = match resolve(thread, at, address, follow) {
        Ok(Resolved::Disk(at)) if has(O_TMPFILE) => {
            Object::Regular(Regular { file: options.open_unnamed(&at, mode, !has(O_EXCL)).await? })
        }
        Ok(Resolved::Disk(at)) if has(O_DIRECTORY) || !has(O_CREAT) && at.directory().is_ok() => {
            let directory = Directory::on_disk(at.directory()?);
            require(!writes, EISDIR)?;
            at.caller.may(if has(O_PATH) { 0 } else { R_OK }, directory.metadata().attributes)?;
            Object::Directory(directory)
        }
        Ok(Resolved::Disk(at)) => Object::Regular(Regular { file: options.open_at(&at, mode).await? }),
        // The other files lie over the disk. They exist, and cannot be changed.
        Ok(_) if has(O_CREAT | O_EXCL) => return Err(EEXIST),
        Ok(Resolved::Mounted(..)) if writes => return Err(if has(O_TMPFILE) { EROFS } else { EISDIR }),
        Ok(Resolved::Mounted(real, path)) => Object::Directory(Directory::mounted(real, path)),
        Ok(_) if has(O_DIRECTORY) => return Err(ENOTDIR),
        Ok(Resolved::Device(device)) => Object::stream(device),
        Ok(Resolved::ReadOnly(_)) if writes => return Err(EROFS),
        Ok(Resolved::ReadOnly(file)) => Object::ReadOnly(file),
        // A new file in a mounted directory gives `EROFS`.
        Err(ENOENT) if has(O_CREAT) => return changeable(thread, at, address, follow, EROFS).and(Err(ENOENT)),
        Err(error) => return Err(error),
    };
    thread.process.install(object, flags)
}

pub(super) fn readlinkat(thread: &Thread, at: i32, address: usize, into: usize, size: i32) -> Result {
    require(size > 0, EINVAL)?;
    let path = read_path(thread, address)?;
    let own = (path == OWN_EXECUTABLE).then_some(&thread.process.program);
    let target = match (own, descriptor_in(&path)) {
        // It looks for libraries beside the executable.
        (Some(program), _) if thread.is_in_linker() => program.path.to_string_lossy().into_owned(),
        (Some(program), _) => format!("/bin/{}", program.name),
        (None, Some(number)) => format!("/{}", current_path(thread, number)?),
        (None, None) => match resolve(thread, at, address, Follow::BeforeSlash)? {
            Resolved::Disk(dentry) => dentry.read_link()?.to_owned(),
            _ => return Err(EINVAL),
        },
    };
    let bytes = &target.as_bytes()[..target.len().min(size as usize)];
    Ok(thread.memory.write_bytes(into, bytes).map(|()| bytes.len())?)
}

/// The target of `/proc/thread/fd/N`, for a file or a directory on the disk.
fn current_path(thread: &Thread, number: i32) -> Result<String> {
    match &thread.file(number).map_err(|_| ENOENT)?.object {
        Object::Regular(regular) => Ok(regular.file.current_path()),
        Object::Directory(directory) => directory.path(),
        Object::ReadOnly(_) | Object::Stream(_) => Err(ENOENT),
    }
}

fn new_name(thread: &Thread, at: i32, address: usize) -> Result<Dentry> {
    changeable(thread, at, address, Follow::Never, EEXIST)
}

pub(super) async fn mkdirat(thread: &Thread, at: i32, address: usize, mode: u32) -> Result {
    names::mkdir(&new_name(thread, at, address)?, mode & 0o1777 & !thread.process.fs.umask.get()).await?;
    Ok(0)
}

pub(super) async fn symlinkat(thread: &Thread, target: usize, at: i32, address: usize) -> Result {
    names::symlink(&read_path(thread, target)?, &new_name(thread, at, address)?).await?;
    Ok(0)
}

/// Any caller may use `AT_EMPTY_PATH`, as since Linux 6.10.
pub(super) async fn linkat(thread: &Thread, [from, to]: [(i32, usize); 2], flags: i32) -> Result {
    require(flags & !(AT_SYMLINK_FOLLOW | AT_EMPTY_PATH) == 0, EINVAL)?;
    let flags = if flags & AT_SYMLINK_FOLLOW == 0 { flags | AT_SYMLINK_NOFOLLOW } else { flags };
    let original = existing(thread, from.0, from.1, flags).map_err(|error| if error == EROFS { EXDEV } else { error });
    names::link(&original?.ok_or(EXDEV)?, &new_name(thread, to.0, to.1)?).await?;
    Ok(0)
}

pub(super) async fn unlinkat(thread: &Thread, at: i32, address: usize, flags: i32) -> Result {
    require(flags & !libc::AT_REMOVEDIR == 0, EINVAL)?;
    let dentry = changeable(thread, at, address, Follow::Never, EROFS)?;
    // A directory of an overlay is empty only if its original is.
    if let Ok(dir) = dentry.directory() {
        copy_entries(thread, dir, 1);
    }
    if flags == 0 { names::unlink(&dentry).await } else { names::rmdir(&dentry).await }?;
    Ok(0)
}

pub(super) async fn renameat(thread: &Thread, paths: [(i32, usize); 2], flags: u32) -> Result {
    let how = match flags {
        0 => Rename::Replace,
        libc::RENAME_NOREPLACE => Rename::NoReplace,
        libc::RENAME_EXCHANGE => Rename::Exchange,
        // As a file system without whiteouts.
        _ => return Err(EINVAL),
    };
    let [from, to] = paths.map(|(at, address)| changeable(thread, at, address, Follow::Never, EROFS));
    let (from, to) = (from?, to?);
    // After the rename, the paths below a directory of an overlay no longer lead to their originals.
    for dir in [&from, &to].into_iter().flat_map(Dentry::directory) {
        copy_entries(thread, dir, usize::MAX);
    }
    names::rename(&from, &to, how).await?;
    Ok(0)
}

pub(super) async fn truncate(thread: &Thread, address: usize, len: i64) -> Result {
    let len = u64::try_from(len).map_err(|_| EINVAL)?;
    let dentry = existing(thread, AT_FDCWD, address, 0)?.ok_or(EINVAL)?;
    OpenOptions::new().write(true).open_at(&dentry, 0).await?.set_len(len).await?;
    Ok(0)
}
