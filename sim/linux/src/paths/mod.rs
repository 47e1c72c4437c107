//! Path resolution: finds the file, directory or device that a path of a program refers to.
//!
//! A program's file system has three layers, of which a higher one hides the lower ones:
//!
//! 1. *Over the disk* lie the read-only mounts and the generated files, such as `/proc`.
//! 2. The node's disk is the root directory of every process.
//! 3. *Below the disk* lies the lower layer, which has the host's software.
//!
//! The first and the last are together *off the disk*. A *normalized* path is relative to the root, and has no leading
//! or trailing slash, `.` or `..`. So the root itself is the empty string.
//!
//! Every lookup first *walks* the disk, which yields a [`Dentry`]: a name in a directory, which need not exist. If a
//! directory on the way is missing, the walk stops there, and [`Dentry::complete`] fails. The other layers are then
//! asked for the normalized path. Each answers with an `Option<Result<_>>`, in which `None` passes the question on to
//! the next layer, whereas an error is final.
//!
//! | file | contents |
//! |---|---|
//! | `walk` | walks a path through the layers, and follows its links |
//! | `resolved` | the object to which a path leads |
//! | `mounts` | the read-only files and directories that a program was given, and its executable |
//! | `lower` | the host's software, or a root directory, below the disk |
//! | `package_data` | the part of the host's `/etc` that belongs to its software |
//! | `copy_up` | copies those files to the disk when a program changes them |
//! | `generated` | `/dev`, `/proc`, `/sys` and the files of `/etc` |
//! | `implied` | the directories that appear on the disk when they are first used, such as `/tmp` |
//! | `installation` | the files of the host that belong to an executable |
//! | `search` | finds the executables that the simulator starts |
//! | `links` | follows symbolic links by their text, so that the host's kernel never does |
//! | `linker` | what the dynamic linker sees |
//! | `patterns` | matches the paths of triggers against all names of a file |
//! | `shared` | notices a file that is missing because nodes cannot share a volume |

pub(crate) mod copy_up;
pub(crate) mod generated;
mod implied;
pub(crate) mod installation;
mod linker;
pub(crate) mod links;
pub(crate) mod lower;
pub(crate) mod mounts;
mod package_data;
pub(crate) mod patterns;
mod resolved;
pub(crate) mod search;
pub(crate) mod shared;
mod walk;

use libc::{AT_EMPTY_PATH, AT_SYMLINK_NOFOLLOW};
pub(crate) use resolved::Resolved;
use seedbed_core::base::Errno;
use seedbed_core::devices::disk::{Dentry, Entry, Follow, ROOT, path_from_bytes};
use seedbed_core::world;
use walk::{follows_last, is_missing, is_only_in_lower_layer, locate, walk_disk};

use crate::abi::errno::*;
use crate::abi::{Fd, Ptr, Result, require};
use crate::fd::directory::Directory;
use crate::fd::tmpfs::Tmpfs;
use crate::fd::{Object, OpenFile};
use crate::host::declined;
use crate::host::files::to_path;
use crate::monitor::assertions;
use crate::process::{ExecFile, Thread};

/// The most symbolic links that Linux follows in one path: see path_resolution(7).
pub(crate) const MAX_SYMLINKS: usize = 40;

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

    /// A name that a call is about to create. If it exists over or below the disk, the error is `EEXIST`.
    pub(crate) fn new_name(self, thread: &Thread) -> Result<Name> {
        new_name(thread, self.at, &read_path(thread, self.path)?, EEXIST)
    }

    /// A name that a call is about to remove, move or replace. What lies over the disk gives `EROFS`. An entry of the
    /// lower layer is first copied to the disk and hidden, so that the call only needs to act on the disk.
    pub(crate) fn removable(self, thread: &Thread) -> Result<Name> {
        let path = read_path(thread, self.path)?;
        let dentry = locate(thread, self.at, &path, Follow::Never)?;
        if over_disk(thread, &dentry.path).is_none() {
            if is_only_in_lower_layer(thread, &dentry) {
                copy_up::copy(thread, &dentry.path)?;
            }
            copy_up::hide_original(thread, &dentry.path);
        }
        new_name(thread, self.at, &path, EROFS)
    }

    /// Resolves a path that must exist, by the flags of fstatat(2). With `AT_EMPTY_PATH`, an empty path stands for the
    /// descriptor itself.
    pub(crate) fn existing(self, thread: &Thread, flags: i32) -> Result<Resolved> {
        if flags & AT_EMPTY_PATH != 0 && (self.path.is_null() || thread.read(self.path)? == 0) {
            return of_descriptor(thread, self.at);
        }
        let follow = if flags & AT_SYMLINK_NOFOLLOW == 0 { Follow::Always } else { Follow::BeforeSlash };
        let resolved = self.resolve(thread, follow)?;
        // Only these two kinds of name may be missing.
        if let Resolved::Disk(dentry) = &resolved {
            dentry.found()?;
        } else if let Resolved::SharedMemory(name) = &resolved {
            Tmpfs::of_node().get(name)?;
        }
        Ok(resolved)
    }
}

/// Removes `.`, `..` and redundant slashes from a path. This is purely lexical, so the path must have no links.
pub(crate) fn normalize(path: &str) -> String {
    let mut parts: Vec<&str> = Vec::new();
    for part in path.split('/') {
        match part {
            "" | "." => {}
            ".." => {
                parts.pop();
            }
            part => parts.push(part),
        }
    }
    parts.join("/")
}

/// The parent of a normalized path. The root is its own parent.
fn parent_of(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(parent, _)| parent)
}

/// A normalized path relative to a directory, or `None` if it is outside that directory. For example, `a/b/c` below `a`
/// is `b/c`, and `a` below `a` is empty.
fn below<'a>(path: &'a str, directory: &str) -> Option<&'a str> {
    let rest = path.strip_prefix(directory)?;
    if rest.is_empty() || directory.is_empty() { Some(rest) } else { rest.strip_prefix('/') }
}

/// The first component of a path below a directory. For `a/b/c` and the directory `a`, that is `b`.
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

/// Whether a call may create the last component of its path. Only `O_CREAT` and the calls that change a name treat
/// links in these ways.
fn may_create(follow: Follow) -> bool {
    matches!(follow, Follow::Never | Follow::UnlessSlash)
}

/// Resolves a path. A relative one begins at the descriptor `at`.
pub(crate) fn resolve(thread: &Thread, at: Fd, path: &str, follow: Follow) -> Result<Resolved> {
    // If the Antithesis SDK found this library, no assertion would reach the simulator.
    if path == assertions::LIBRARY && !may_create(follow) {
        return Err(ENOENT);
    }
    if thread.is_in_linker() {
        return linker::resolve(thread, at, path, follow);
    }
    resolve_on_node(thread, at, path, follow)
}

/// As [`resolve`], without the special view of the dynamic linker.
fn resolve_on_node(thread: &Thread, at: Fd, path: &str, follow: Follow) -> Result<Resolved> {
    let dentry = locate(thread, at, path, follow)?;
    // The layer over the disk can hide any name, but the lower layer matters only if the disk lacks the name.
    let in_other_layer =
        if is_missing(&dentry) { off_disk(thread, &dentry.path) } else { over_disk(thread, &dentry.path) };
    match in_other_layer.transpose()? {
        // In the first two cases no other layer has the path, so it is a name on the disk, which may be missing.
        None if may_create(follow) => ensure_parent_on_disk(thread, dentry).map(Resolved::Disk),
        None => {
            if is_missing(&dentry) {
                note_missing(thread, &dentry.path);
            }
            Ok(Resolved::Disk(dentry.complete()?))
        }
        // `locate` has followed all other links, so this is `/proc/PID/fd/N` or `/proc/PID/exe`.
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

/// Notes a normalized path that no layer has, in case the host does.
fn note_missing(thread: &Thread, path: &str) {
    let program = thread.process.program();
    if !program.overlays.is_empty() {
        // A test is expected to see what it sees on the host, so each of its reports lists the differences.
        declined::note_hidden(&to_path(&format!("/{path}")));
    } else if lower::real_path(&thread.process.tree, path).is_none() {
        declined::note_missing(format!("/{path}"));
    }
}

/// Resolves the target of `/proc/self/exe`.
fn executable(thread: &Thread) -> Result<Resolved> {
    let ExecFile { path, real, .. } = &thread.process.exe().file;
    match real {
        // The executable is a file of the host. The link works even if no layer shows that file.
        Some(real) => {
            off_disk(thread, path).unwrap_or_else(|| mounts::executable(thread.process.program(), path, real))
        }
        // The executable exists only on the node.
        None => {
            let dentry = walk_disk(thread, ROOT, path, Follow::Always)?.complete()?;
            Ok(Resolved::Disk(dentry))
        }
    }
}

/// Resolves a normalized path in the layer over the disk. Returns `None` if that layer leaves the path to the lower
/// ones, and `Some(Err(_))` if it hides them but has nothing there, as for an unknown file in `/proc`.
pub(crate) fn over_disk(thread: &Thread, path: &str) -> Option<Result<Resolved>> {
    mounts::look_up(&thread.process.tree, path).or_else(|| generated::look_up(thread, path))
}

/// Resolves a normalized path that the disk lacks, first [over the disk](over_disk) and then in the lower layer.
/// Returns `None` if neither knows the path.
pub(crate) fn off_disk(thread: &Thread, path: &str) -> Option<Result<Resolved>> {
    over_disk(thread, path).or_else(|| lower::look_up(&thread.process.tree, path))
}

/// The names that lie over or below the disk in a directory. The root shows no generated ones, since servers keep their
/// data there and may not expect other files beside it.
pub(crate) fn names_off_disk(thread: &Thread, directory: &str) -> Result<Vec<String>> {
    let program = thread.process.program();
    let mut names = mounts::names(program, directory)?;
    if !directory.is_empty() {
        names.extend(generated::names(thread, directory));
    }
    if mounts::real_path(program, directory).is_none() && !generated::is_kernel_path(directory) {
        names.extend(lower::names(&thread.process.tree, directory));
    }
    names.sort_unstable();
    names.dedup();
    Ok(names)
}

/// A name that a call is about to create, unless it exists. What exists off the disk gives the error `if_exists`.
pub(crate) fn new_name(thread: &Thread, at: Fd, path: &str, if_exists: Errno) -> Result<Name> {
    let dentry = locate(thread, at, path, Follow::Never)?;
    match over_disk(thread, &dentry.path) {
        Some(Ok(Resolved::SharedMemory(name))) => Ok(Name::SharedMemory(name)),
        Some(Ok(_)) => Err(if_exists),
        // A new name in a directory that lies over the disk.
        Some(Err(_)) => Err(EROFS),
        None if is_only_in_lower_layer(thread, &dentry) => Err(if_exists),
        None => ensure_parent_on_disk(thread, dentry).map(Name::Disk),
    }
}

/// Completes the walk to a name that may be created. If its parent directory exists only in the lower layer, that
/// directory is copied to the disk first.
fn ensure_parent_on_disk(thread: &Thread, dentry: Dentry) -> Result<Dentry> {
    // `complete` consumes the entry, so everything that a second walk needs is saved first.
    let path = dentry.path.clone();
    let slash = if dentry.rest().ends_with('/') { "/" } else { "" };
    let goes_up = dentry.rest().split('/').any(|name| name == "..");
    let error = match dentry.complete() {
        Ok(dentry) => return Ok(dentry),
        Err(error) => error,
    };

    // The disk lacks a directory on the way. Copying cannot help if the rest of the path has `..`, because `locate` has
    // already resolved each `..` that follows a directory of any layer.
    let parent = match path.rsplit_once('/') {
        Some((parent, _)) if !goes_up => parent,
        _ => return Err(error.into()),
    };
    let Some(in_lower_layer) = lower::look_up(&thread.process.tree, parent) else {
        note_missing(thread, parent);
        return Err(ENOENT);
    };
    // This fails with `ENOTDIR` unless the parent is a directory.
    in_lower_layer?.directory()?;
    copy_up::copy(thread, parent)?;

    // The second walk finds the parent. It keeps a trailing slash, on which the errors of the call depend.
    let mut dentry = walk_disk(thread, ROOT, &format!("{path}{slash}"), Follow::Never)?.complete()?;
    dentry.path = path;
    Ok(dentry)
}

/// Resolves a descriptor or `AT_FDCWD` to the object that it stands for.
pub(crate) fn of_descriptor(thread: &Thread, fd: Fd) -> Result<Resolved> {
    if fd == Fd::CWD {
        return Ok(of_open_directory(thread, &thread.process.fs.directory.borrow()));
    }
    let file = thread.file(fd)?;
    Ok(match &file.object {
        Object::Regular(regular) => {
            let (entry, path) = regular.file.entry();
            Resolved::Disk(Dentry::of(entry, path, thread.caller()))
        }
        Object::Directory(directory) => of_open_directory(thread, directory),
        Object::ReadOnly(read_only) => Resolved::File(read_only.clone()),
        Object::Memory(_) | Object::Stream(_) | Object::Socket(_) => Resolved::Open(file.clone()),
    })
}

fn of_open_directory(thread: &Thread, directory: &Directory) -> Resolved {
    let Some(number) = directory.number() else { return Resolved::Directory(directory.clone()) };
    let path = directory.path().unwrap_or_default();
    Resolved::Disk(Dentry::of(Entry::Dir(number), path.into(), thread.caller()))
}

/// The absolute path that an open file or directory has now.
pub(crate) fn path_of_descriptor(thread: &Thread, fd: Fd) -> Option<String> {
    if fd == Fd::CWD {
        let path = thread.process.fs.directory.borrow().path().ok()?;
        return Some(format!("/{path}"));
    }
    let file = thread.file(fd).ok()?;
    path_of_file(&file)
}

fn path_of_file(file: &OpenFile) -> Option<String> {
    let path = match &file.object {
        Object::Regular(regular) => regular.file.current_path(),
        Object::ReadOnly(read_only) => read_only.path.to_string(),
        Object::Directory(directory) => directory.path().ok()?,
        Object::Memory(_) | Object::Stream(_) | Object::Socket(_) => return None,
    };
    Some(format!("/{path}"))
}

/// The argument of a call as an absolute path. Unlike [`resolve`], it follows no link, and changes nothing on the disk.
/// A null path stands for the descriptor itself.
pub(crate) fn absolute(thread: &Thread, PathArg { at, path }: PathArg) -> Option<String> {
    if path.is_null() {
        return path_of_descriptor(thread, at);
    }
    let written = read_path(thread, path).ok()?;
    let absolute = from_root(thread, at, &written)?;
    Some(format!("/{}", normalize(&absolute)))
}

/// A path that begins at a descriptor, as an absolute path that is not normalized.
pub(crate) fn from_root(thread: &Thread, at: Fd, path: &str) -> Option<String> {
    if path.starts_with('/') {
        Some(path.to_owned())
    } else {
        let directory = path_of_descriptor(thread, at)?;
        Some(format!("{directory}/{path}"))
    }
}

/// Changes the working directory.
pub(crate) fn enter(thread: &Thread, directory: Directory) -> Result<()> {
    thread.caller().may(libc::X_OK, directory.metadata().attributes)?;
    thread.process.fs.directory.replace(directory);
    Ok(())
}

/// The normalized path of the name at which a walk has ended, without the components that it has not reached.
fn path_of_name(at: &Dentry) -> String {
    let parent = world::with(|world| world.disk().namespace().path_of(at.parent())).unwrap_or_default();
    normalize(&format!("{parent}/{}", at.name()))
}
