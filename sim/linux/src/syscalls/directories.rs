//! The listing of directories, and the working directory.

use std::path::Path;

use libc::{DT_DIR, DT_LNK, DT_REG};
use seedbed_core::api::fs::Metadata;
use seedbed_core::devices::disk::{DirNo, Entry, Follow, ROOT};
use seedbed_core::world;

use crate::abi::errno::*;
use crate::abi::stat::inode_number;
use crate::abi::{Result, require};
use crate::fd::directory::{Directory, Dirent, Place};
use crate::fd::metadata;
use crate::machine::files;
use crate::paths::overlay::copy_entries;
use crate::paths::{Resolved, enter, over_disk, resolve};
use crate::process::Thread;

/// The entries in the order that the seed draws. As on ext4, `.` and `..` are anywhere among them.
fn list(thread: &Thread, directory: &Directory) -> Result<Vec<Dirent>> {
    if let Some(dir) = directory.number() {
        copy_entries(thread, dir, 1);
    }
    let mut entries = match directory.place()? {
        Place::Disk(dir) => list_on_disk(dir),
        Place::Mounted(real, path) => list_mounted(thread, &real, &path)?,
    };
    let dir = directory.number().unwrap_or(ROOT);
    world::with(|world| entries.sort_unstable_by_key(|entry| world.disk().rank(dir, &entry.name)));
    Ok(entries)
}

fn list_on_disk(dir: DirNo) -> Vec<Dirent> {
    let dirent = |(name, entry): (&str, Entry)| {
        let (number, file_type) = match entry {
            Entry::Dir(number) => (number, DT_DIR),
            Entry::File(file) if file.target.is_some() => (file.number, DT_LNK),
            Entry::File(file) => (file.number, DT_REG),
        };
        // As in `inode_number`.
        Dirent { name: name.to_owned(), inode: number + 1, file_type }
    };
    world::with(|world| world.disk().namespace().entries(dir).map(dirent).collect())
}

/// Lists the directory `real` of the machine, which the process knows as `path`.
fn list_mounted(thread: &Thread, real: &Path, path: &str) -> Result<Vec<Dirent>> {
    // The type of an entry is the file type of its mode.
    let dirent = |name: String, found: Metadata| Dirent {
        name,
        inode: inode_number(&found),
        file_type: (found.attributes.mode >> 12) as u8,
    };
    let mut entries = Vec::from([".", ".."].map(|name| dirent(name.to_owned(), metadata::of_mounted_directory())));
    for name in files::list(thread.process.root(), real)? {
        if let Some(Ok(resolved)) = over_disk(thread, &format!("{path}/{name}"))
            && let Ok(found) = resolved.metadata()
        {
            entries.push(dirent(name, found));
        }
    }
    Ok(entries)
}

/// Fills a buffer with `linux_dirent64`. The offset of a directory counts entries.
pub(super) fn getdents(thread: &Thread, number: i32, address: usize, size: usize) -> Result {
    let open = thread.file(number)?;
    let directory = open.directory()?;
    if open.offset.get() == 0 {
        directory.entries.replace(list(thread, directory)?);
    }
    let (mut bytes, mut next) = (Vec::new(), open.offset.get());
    for Dirent { name, inode, file_type } in directory.entries.borrow().iter().skip(next as usize) {
        let len = (std::mem::offset_of!(libc::dirent64, d_name) + name.len() + 1).next_multiple_of(8);
        let end = bytes.len() + len;
        if end > size {
            require(!bytes.is_empty(), EINVAL)?;
            break;
        }
        next += 1;
        // `d_ino`, `d_off`, `d_reclen`, `d_type` and `d_name`, which is padded with zeros.
        bytes.extend(inode.to_ne_bytes());
        bytes.extend(next.to_ne_bytes());
        bytes.extend((len as u16).to_ne_bytes());
        bytes.push(*file_type);
        bytes.extend(name.bytes());
        bytes.resize(end, 0);
    }
    thread.memory.write_bytes(address, &bytes)?;
    open.offset.set(next);
    Ok(bytes.len())
}

pub(super) fn getcwd(thread: &Thread, address: usize, size: usize) -> Result {
    let path = format!("/{}\0", thread.process.fs.directory.borrow().path()?);
    require(path.len() <= size, ERANGE)?;
    Ok(thread.memory.write_bytes(address, path.as_bytes()).map(|()| path.len())?)
}

pub(super) fn chdir(thread: &Thread, address: usize) -> Result {
    let directory = match resolve(thread, libc::AT_FDCWD, address, Follow::Always)? {
        Resolved::Disk(dentry) => Directory::on_disk(dentry.directory()?),
        Resolved::Mounted(real, path) => Directory::mounted(real, path),
        Resolved::ReadOnly(_) | Resolved::Device(_) => return Err(ENOTDIR),
    };
    enter(thread, directory)
}

pub(super) fn fchdir(thread: &Thread, number: i32) -> Result {
    enter(thread, thread.file(number)?.directory()?.clone())
}
