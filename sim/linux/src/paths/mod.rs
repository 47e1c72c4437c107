//! What a path names: something on the node's disk, which resolves links and `..`, or something that lies over the
//! disk.
//!
//! The root directory of a process is the node's disk. Paths here are relative to it, and have no leading slash.
//!
//! | file | contents |
//! |---|---|
//! | `mounts` | the read-only files and directories that a program was given, and its executable |
//! | `commands` | the executables of the host in `/usr/bin` and the like |
//! | `generated` | `/dev`, `/proc`, `/sys` and the files of `/etc` |
//! | `implied` | the directories that appear on the disk when they are first used, such as `/tmp` |
//! | `overlay` | the directories of the host that are copied to the disk when they are first used |
//! | `linker` | what the dynamic linker sees |

pub(crate) mod commands;
pub(crate) mod generated;
mod implied;
mod linker;
pub(crate) mod mounts;
pub(crate) mod overlay;

use std::rc::Rc;

use libc::{AT_EMPTY_PATH, AT_SYMLINK_NOFOLLOW};
use seedbed_core::api::fs::Metadata;
use seedbed_core::api::time::wall_clock;
use seedbed_core::base::Errno;
use seedbed_core::devices::disk::{Caller, Dentry, DirNo, Entry, Follow, ROOT, path_from_bytes};
use seedbed_core::world;

use crate::abi::errno::*;
use crate::abi::{Fd, Ptr, Result, require};
use crate::fd::device::Device;
use crate::fd::directory::{Directory, Place};
use crate::fd::regular::ReadOnly;
use crate::fd::stream::Stream;
use crate::fd::tmpfs::Tmpfs;
use crate::fd::{Object, OpenFile, metadata};
use crate::process::{ExecFile, Thread};

/// Linux follows no more symbolic links in one path.
const MAX_SYMLINKS: usize = 40;

/// What a path names.
pub(crate) enum Resolved {
    /// A name on the node's disk, which need not exist.
    Disk(Dentry),
    /// A name in `/dev/shm`, which need not exist.
    SharedMemory(String),
    File(ReadOnly),
    /// A directory that lies over the disk.
    Directory(Directory),
    Device(Device),
    /// A link in `/proc` or `/dev` that was not followed.
    Link {
        path: String,
        target: String,
    },
    /// What a link in `/proc/self/fd` leads to, if that has no other name.
    Open(Rc<OpenFile>),
}

impl Resolved {
    pub(crate) async fn metadata(&self) -> Result<Metadata> {
        match self {
            Resolved::Open(file) => file.metadata().await,
            _ => self.metadata_of_name(),
        }
    }

    /// As [`Resolved::metadata`], for a path whose last link was not followed.
    pub(crate) fn metadata_of_name(&self) -> Result<Metadata> {
        Ok(match self {
            Resolved::Disk(dentry) => {
                world::with(|world| dentry.found().map(|at| world.disk().namespace().metadata(at)))?
            }
            Resolved::SharedMemory(name) => Tmpfs::of_node().get(name)?.metadata(),
            Resolved::File(file) => file.metadata,
            Resolved::Directory(directory) => directory.metadata(),
            Resolved::Device(device) => metadata::of_stream(device.kind(), 0),
            Resolved::Link { path, target } => metadata::at_path(path, libc::S_IFLNK | 0o777, target.len() as u64, 0),
            Resolved::Open(_) => unreachable!("only a link that is followed leads to an open file"),
        })
    }

    pub(crate) fn directory(self) -> Result<Directory> {
        match self {
            Resolved::Disk(dentry) => Ok(Directory::on_disk(dentry.directory()?)),
            Resolved::Directory(directory) => Ok(directory),
            Resolved::SharedMemory(name) => Tmpfs::of_node().get(&name).and(Err(ENOTDIR)),
            _ => Err(ENOTDIR),
        }
    }
}

/// A name that a call can create, remove or move.
pub(crate) enum Name {
    Disk(Dentry),
    SharedMemory(String),
}

/// The two arguments with which a call names a file. A relative path begins at the descriptor.
#[derive(Clone, Copy)]
pub(crate) struct PathArg {
    pub at: Fd,
    pub path: Ptr<u8>,
}

impl PathArg {
    pub(crate) fn resolve(self, thread: &Thread, follow: Follow) -> Result<Resolved> {
        resolve(thread, self.at, &read_path(thread, self.path)?, follow)
    }

    /// As [`changeable`].
    pub(crate) fn changeable(self, thread: &Thread, if_there: Errno) -> Result<Name> {
        changeable(thread, self.at, &read_path(thread, self.path)?, if_there)
    }

    /// What exists at the path, by the flags of fstatat(2). With `AT_EMPTY_PATH` that may be the descriptor itself.
    pub(crate) fn existing(self, thread: &Thread, flags: i32) -> Result<Resolved> {
        if flags & AT_EMPTY_PATH != 0 && (self.path.is_null() || thread.read(self.path)? == 0) {
            return of_descriptor(thread, self.at);
        }
        let follow = if flags & AT_SYMLINK_NOFOLLOW == 0 { Follow::Always } else { Follow::BeforeSlash };
        let resolved = self.resolve(thread, follow)?;
        match &resolved {
            Resolved::Disk(dentry) => _ = dentry.found()?,
            Resolved::SharedMemory(name) => _ = Tmpfs::of_node().get(name)?,
            _ => {}
        }
        Ok(resolved)
    }
}

/// A path that has no links, without `.`, `..` and the outer slashes.
fn normalize(path: &str) -> String {
    let mut parts: Vec<&str> = Vec::new();
    for part in path.split('/') {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()),
            part => parts.push(part),
        }
    }
    parts.join("/")
}

/// What follows a directory in a path below it, or an empty text for the directory itself.
fn below<'a>(path: &'a str, directory: &str) -> Option<&'a str> {
    let rest = path.strip_prefix(directory)?;
    if rest.is_empty() || directory.is_empty() { Some(rest) } else { rest.strip_prefix('/') }
}

/// The entry of a directory through which a path below it leads.
fn next_name<'a>(path: &'a str, directory: &str) -> Option<&'a str> {
    below(path, directory)?.split('/').next().filter(|name| !name.is_empty())
}

/// Reads the path that is an argument of a call.
pub(crate) fn read_path(thread: &Thread, path: Ptr<u8>) -> Result<String> {
    let path = thread.memory.read_string(path.address, libc::PATH_MAX as usize)?;
    require(path.len() < libc::PATH_MAX as usize, ENAMETOOLONG)?;
    require(!path.is_empty(), ENOENT)?;
    Ok(path_from_bytes(&path))
}

/// A program as the disk sees it, now.
pub(crate) fn caller() -> Caller {
    Caller { now: world::with(wall_clock), is_unprivileged: true }
}

/// Walks a path on the disk, as far as that has its directories. The result has its path from the root, which is not
/// normalized.
fn walk_disk(dir: DirNo, path: &str, follow: Follow) -> Result<Dentry> {
    let caller = caller();
    world::with(|world| {
        let names = world.disk().namespace();
        let mut dentry = names.walk(dir, path, follow, caller)?;
        dentry.path = names.spell(&dentry).into();
        Ok(dentry)
    })
}

/// The directory of the disk at which a path begins, and the path from there.
fn start_of(thread: &Thread, at: Fd, path: &str) -> Result<(DirNo, String)> {
    let from = match at {
        _ if path.starts_with('/') => Place::Disk(ROOT),
        Fd::CWD => thread.process.fs.directory.borrow().place()?,
        _ => thread.file(at)?.directory()?.place()?,
    };
    Ok(match from {
        Place::Disk(dir) => (dir, path.to_owned()),
        Place::Over(above, _) => (ROOT, format!("/{above}/{path}")),
    })
}

/// As [`walk_disk`], and provides the implied directories and the files of overlays on the way. The path of the result
/// is normalized.
fn walk(thread: &Thread, at: Fd, path: &str, follow: Follow) -> Result<Dentry> {
    let walk = |dir, path: &str| loop {
        match walk_disk(dir, path, follow) {
            Ok(missing) if overlay::copy_up(thread, &missing) || implied::provide(thread, &missing, path, follow) => {}
            result => return result,
        }
    };
    let (dir, path) = start_of(thread, at, path)?;
    let mut dentry = walk(dir, &path)?;
    // The disk does not have the directories that lie over it, which a path may leave again.
    if let Some((before, _)) = dentry.path.split_once("/..")
        && is_directory_over_disk(thread, &normalize(before))
    {
        dentry = walk(ROOT, &format!("/{}", normalize(&dentry.path)))?;
    }
    dentry.path = normalize(&dentry.path).into();
    Ok(dentry)
}

fn is_directory_over_disk(thread: &Thread, path: &str) -> bool {
    implied::is_implied(thread, path) || matches!(over_disk(thread, path), Some(Ok(Resolved::Directory(_))))
}

/// As [`walk`], and follows the links of `/proc` and `/dev` too. One in the last component that leads to an open file
/// or to the executable is left to the caller.
fn locate(thread: &Thread, at: Fd, path: &str, follow: Follow) -> Result<Dentry> {
    let mut dentry = walk(thread, at, path, follow)?;
    for _ in 0..MAX_SYMLINKS {
        match generated::expand_link(thread, &dentry.path, follows_last(path, follow)) {
            Some(expanded) => dentry = walk(thread, Fd::CWD, &expanded, follow)?,
            None => return Ok(dentry),
        }
    }
    Err(ELOOP)
}

fn follows_last(path: &str, follow: Follow) -> bool {
    follow == Follow::Always || follow == if path.ends_with('/') { Follow::BeforeSlash } else { Follow::UnlessSlash }
}

/// What a path names. A relative one begins at the descriptor `at`.
pub(crate) fn resolve(thread: &Thread, at: Fd, path: &str, follow: Follow) -> Result<Resolved> {
    if thread.is_in_linker() {
        return linker::resolve(thread, at, path, follow);
    }
    let dentry = locate(thread, at, path, follow)?;
    match over_disk(thread, &dentry.path).transpose()? {
        None => {
            let is_missing = matches!(follow, Follow::Always | Follow::BeforeSlash) && dentry.found().is_err();
            let command = is_missing.then(|| commands::look_up(thread, &dentry.path)).flatten();
            command.map_or_else(|| Ok(Resolved::Disk(dentry.complete()?)), Ok)
        }
        Some(Resolved::Link { path: link, .. }) if follows_last(path, follow) => {
            let owner = generated::owner_of(thread, &link).ok_or(ENOENT)?;
            match generated::descriptor_in(&link) {
                Some(fd) => of_descriptor(&owner, fd),
                None => executable(&owner),
            }
        }
        Some(Resolved::File(_) | Resolved::Device(_)) if path.ends_with('/') => Err(ENOTDIR),
        Some(resolved) => Ok(resolved),
    }
}

/// What `/proc/self/exe` leads to.
fn executable(thread: &Thread) -> Result<Resolved> {
    let ExecFile { path, real, .. } = &thread.process.exe().file;
    match real {
        Some(real) => mounts::executable(thread, path, real),
        None => Ok(Resolved::Disk(walk_disk(ROOT, path, Follow::Always)?.complete()?)),
    }
}

/// What lies over the disk at a normalized path.
pub(crate) fn over_disk(thread: &Thread, path: &str) -> Option<Result<Resolved>> {
    mounts::look_up(thread, path).or_else(|| generated::look_up(thread, path))
}

/// The names that lie over the disk in a directory. The root shows none, since servers keep their data there and may
/// not expect other files beside it.
pub(crate) fn names_over_disk(thread: &Thread, directory: &str) -> Result<Vec<String>> {
    if directory.is_empty() {
        return Ok(Vec::new());
    }
    let mut names = mounts::names(thread, directory)?;
    names.extend(generated::names(thread, directory));
    names.sort_unstable();
    names.dedup();
    Ok(names)
}

/// The name that a call is about to change. What lies over the disk gives the error `if_there`.
pub(crate) fn changeable(thread: &Thread, at: Fd, path: &str, if_there: Errno) -> Result<Name> {
    let dentry = locate(thread, at, path, Follow::Never)?;
    match over_disk(thread, &dentry.path) {
        None => Ok(Name::Disk(dentry.complete()?)),
        Some(Ok(Resolved::SharedMemory(name))) => Ok(Name::SharedMemory(name)),
        Some(Ok(_)) => Err(if_there),
        // A new name in a directory that lies over the disk.
        Some(Err(_)) => Err(EROFS),
    }
}

/// What a descriptor or `AT_FDCWD` stands for.
pub(crate) fn of_descriptor(thread: &Thread, fd: Fd) -> Result<Resolved> {
    let on_disk = |(entry, path)| Resolved::Disk(Dentry::of(entry, path, caller()));
    let of_directory = |directory: &Directory| match directory.number() {
        Some(dir) => on_disk((Entry::Dir(dir), directory.path().unwrap_or_default().into())),
        None => Resolved::Directory(directory.clone()),
    };
    if fd == Fd::CWD {
        return Ok(of_directory(&thread.process.fs.directory.borrow()));
    }
    let file = thread.file(fd)?;
    Ok(match &file.object {
        Object::Regular(regular) => on_disk(regular.file.entry()),
        Object::Directory(directory) => of_directory(directory),
        Object::ReadOnly(read_only) => Resolved::File(read_only.clone()),
        Object::Memory(_) | Object::Stream(_) | Object::Socket(_) => Resolved::Open(file.clone()),
    })
}

/// The absolute path that an open file or directory has now.
pub(crate) fn path_of_descriptor(thread: &Thread, fd: Fd) -> Option<String> {
    let path = match fd {
        Fd::CWD => thread.process.fs.directory.borrow().path().ok()?,
        _ => match &thread.file(fd).ok()?.object {
            Object::Regular(regular) => regular.file.current_path(),
            Object::ReadOnly(read_only) => read_only.path.to_string(),
            Object::Directory(directory) => directory.path().ok()?,
            Object::Memory(_) | Object::Stream(_) | Object::Socket(_) => return None,
        },
    };
    Some(format!("/{path}"))
}

/// The argument of a call as an absolute path. Unlike [`resolve`], it follows no link, and changes nothing on the disk.
pub(crate) fn absolute(thread: &Thread, at: Fd, path: Ptr<u8>) -> Option<String> {
    let path = read_path(thread, path).ok()?;
    let start = if path.starts_with('/') { String::new() } else { path_of_descriptor(thread, at)? };
    Some(format!("/{}", normalize(&format!("{start}/{path}"))))
}

/// Changes the working directory.
pub(crate) fn enter(thread: &Thread, directory: Directory) -> Result<()> {
    caller().may(libc::X_OK, directory.metadata().attributes)?;
    thread.process.fs.directory.replace(directory);
    Ok(())
}

/// The path of a directory of the disk, followed by a name in it.
fn path_of_name(at: &Dentry) -> String {
    let parent = world::with(|world| world.disk().namespace().path_of(at.parent())).unwrap_or_default();
    normalize(&format!("{parent}/{}", at.name()))
}
