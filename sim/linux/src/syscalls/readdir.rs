//! getdents64(2), which lists a directory, and the calls that read and change the working directory.

use std::collections::BTreeSet;

use libc::{DT_DIR, S_IFMT};
use seedbed_core::api::fs::Metadata;
use seedbed_core::devices::disk::{DirNo, Entry, Follow, ROOT, path_to_bytes};
use seedbed_core::world;

use crate::abi::errno::*;
use crate::abi::stat::inode_number;
use crate::abi::{Fd, Ptr, Result, require};
use crate::fd::directory::{Directory, Dirent, Place};
use crate::fd::metadata;
use crate::paths::{PathArg, enter, names_off_disk, off_disk};
use crate::process::Thread;

/// The directory entry of a file. Each `DT_` constant is the corresponding `S_IF` constant, shifted right by 12 bits.
fn dirent(name: &str, found: &Metadata) -> Dirent {
    Dirent {
        name: name.to_owned(),
        inode: inode_number(found),
        file_type: ((found.attributes.mode & S_IFMT) >> 12) as u8,
    }
}

/// Lists a directory, including the entries that are not on the disk. Outside `/proc`, the order is drawn from the
/// seed. As on ext4, `.` and `..` can be anywhere in it.
fn list(thread: &Thread, directory: &Directory) -> Result<Vec<Dirent>> {
    let mut entries = match directory.place()? {
        Place::Disk(dir) => list_on_disk(dir),
        Place::OffDisk(_, own) => vec![dirent(".", &own), dirent("..", &own)],
    };

    let path = directory.path()?;
    let on_disk = BTreeSet::from_iter(entries.iter().map(|entry| entry.name.clone()));
    for name in names_off_disk(thread, &path)? {
        let path = if path.is_empty() { name.clone() } else { format!("{path}/{name}") };
        let found = match off_disk(thread, &path) {
            // The name is listed already.
            _ if on_disk.contains(&name) => continue,
            Some(resolved) => resolved.and_then(|resolved| resolved.metadata_of_name()),
            // A directory that exists only because something below it overlays the disk.
            None => Ok(metadata::at_path(&path, libc::S_IFDIR, 0, 0)),
        };
        if let Ok(found) = found {
            entries.push(dirent(&name, &found));
        }
    }

    // Linux lists processes, threads and descriptors by their numbers, and ps(1) does not sort them again.
    if path.split('/').next() == Some("proc") {
        entries.sort_by_key(|entry| entry.name.parse::<u32>().ok());
        return Ok(entries);
    }
    let dir = directory.number().unwrap_or(ROOT);
    world::with(|world| entries.sort_unstable_by_key(|entry| world.disk().rank(dir, &entry.name)));
    Ok(entries)
}

fn list_on_disk(dir: DirNo) -> Vec<Dirent> {
    world::with(|world| {
        let names = world.disk().namespace();
        let describe = |(name, entry): (&str, Entry)| match entry {
            // Only the inode and the type are needed. The full metadata of a directory would require a scan of its
            // entries.
            Entry::Dir(inode) => {
                Dirent { file_type: DT_DIR, ..dirent(name, &Metadata { inode, ..Metadata::default() }) }
            }
            Entry::File(_) => dirent(name, &names.metadata(&entry)),
        };
        names.entries(dir).map(describe).collect()
    })
}

/// Fills a buffer with `struct linux_dirent64` records. The file offset of a directory is the index of its next entry.
pub(super) fn getdents(thread: &Thread, fd: Fd, into: Ptr<u8>, size: u32) -> Result {
    let open = thread.open_file(fd)?;
    let directory = open.directory()?;
    // POSIX leaves it open whether a listing shows changes after opendir(3) or rewinddir(3), so a copy will do.
    if open.offset.get() == 0 {
        directory.entries.replace(list(thread, directory)?);
    }

    let mut bytes = Vec::new();
    let mut next = open.offset.get();
    for Dirent { name, inode, file_type } in directory.entries.borrow().iter().skip(next as usize) {
        let name = path_to_bytes(name);
        let len = (std::mem::offset_of!(libc::dirent64, d_name) + name.len() + 1).next_multiple_of(8);
        let end = bytes.len() + len;
        if end > size as usize {
            // The buffer must have room for at least one entry.
            require(!bytes.is_empty(), EINVAL)?;
            break;
        }
        next += 1;
        // `d_ino`, `d_off`, `d_reclen`, `d_type` and `d_name`, which is padded with zeros.
        bytes.extend(inode.to_ne_bytes());
        bytes.extend(next.to_ne_bytes());
        bytes.extend((len as u16).to_ne_bytes());
        bytes.push(*file_type);
        bytes.extend(name);
        bytes.resize(end, 0);
    }
    thread.write_bytes(into, &bytes)?;
    open.offset.set(next);
    Ok(bytes.len())
}

/// getcwd(2). Unlike the function of the C library, the system call returns the length of the path, including its NUL.
pub(super) fn getcwd(thread: &Thread, into: Ptr<u8>, size: usize) -> Result {
    let path = path_to_bytes(&format!("/{}\0", thread.process.fs.directory.borrow().path()?));
    require(path.len() <= libc::PATH_MAX as usize, ENAMETOOLONG)?;
    require(path.len() <= size, ERANGE)?;
    thread.write_bytes(into, &path)?;
    Ok(path.len())
}

pub(super) fn chdir(thread: &Thread, name: PathArg) -> Result<()> {
    enter(thread, name.resolve(thread, Follow::Always)?.directory()?)
}

pub(super) fn fchdir(thread: &Thread, fd: Fd) -> Result<()> {
    enter(thread, thread.file(fd)?.directory()?.clone())
}
