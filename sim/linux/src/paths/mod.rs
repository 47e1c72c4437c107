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
//! | file | contents |
//! |---|---|
//! | `mounts` | the read-only files and directories that a program was given, and its executable |
//! | `lower` | the host's software, or a root directory, below the disk |
//! | `copy_up` | copies those files to the disk when a program changes them |
//! | `generated` | `/dev`, `/proc`, `/sys` and the files of `/etc` |
//! | `implied` | the directories that appear on the disk when they are first used, such as `/tmp` |
//! | `installation` | the files of the host that belong to an executable |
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
pub(crate) mod patterns;
pub(crate) mod shared;

use std::rc::Rc;

use libc::{AT_EMPTY_PATH, AT_SYMLINK_NOFOLLOW};
use seedbed_core::api::fs::Metadata;
use seedbed_core::base::Errno;
use seedbed_core::devices::disk::{Attributes, Dentry, DirNo, Entry, Follow, Owner, ROOT, path_from_bytes};
use seedbed_core::world;

use crate::abi::errno::*;
use crate::abi::{Fd, Ptr, Result, require};
use crate::fd::device::Device;
use crate::fd::directory::{Directory, Place};
use crate::fd::regular::ReadOnly;
use crate::fd::stream::Stream;
use crate::fd::tmpfs::Tmpfs;
use crate::fd::{Object, OpenFile, metadata};
use crate::host::declined;
use crate::host::files::{self, to_path, to_text};
use crate::process::{ExecFile, Thread};

/// The most symbolic links that Linux follows in one path: see path_resolution(7).
pub(crate) const MAX_SYMLINKS: usize = 40;

/// What a path names.
pub(crate) enum Resolved {
    /// A name on the node's disk, which need not exist.
    Disk(Dentry),
    /// A path below `/dev/shm`, which need not exist.
    SharedMemory(String),
    File(ReadOnly),
    /// A directory that is not on the disk.
    Directory(Directory),
    Device(Device),
    /// A link of the host, or one in `/proc` or `/dev`, that was not followed.
    Link {
        path: String,
        target: String,
        owner: Option<Owner>,
    },
    /// What a link in `/proc/self/fd` leads to, if that has no other name.
    Open(Rc<OpenFile>),
}

impl Resolved {
    /// An entry of the host at a normalized path.
    fn of_host(path: &str, attributes: Attributes, entry: files::Entry) -> Resolved {
        match entry {
            files::Entry::File(file) => Resolved::File(ReadOnly::of_host(path, file, attributes)),
            files::Entry::Link(target) => {
                Resolved::Link { path: path.to_owned(), target: to_text(&target), owner: attributes.owner }
            }
            files::Entry::Directory => {
                Resolved::Directory(Directory::off_disk(path.to_owned(), metadata::of_host(path, 0, attributes)))
            }
        }
    }

    /// Its normalized path, if it is a file, a directory or a link off the disk.
    fn path_off_disk(&self) -> Result<Option<String>> {
        match self {
            Resolved::File(ReadOnly { path, .. }) | Resolved::Link { path, .. } => Ok(Some(path.clone())),
            Resolved::Directory(directory) => directory.path().map(Some),
            _ => Ok(None),
        }
    }

    /// Whether it is in a read-only mount, or is a file that the program was given.
    pub(crate) fn is_mounted(&self, thread: &Thread) -> bool {
        matches!(self.path_off_disk(), Ok(Some(path)) if mounts::look_up(&thread.process.tree, &path).is_some())
    }

    /// The target, if it is a symbolic link. Otherwise the error is that of readlink(2).
    pub(crate) fn read_link(&self) -> Result<String> {
        match self {
            Resolved::Disk(dentry) => Ok(dentry.read_link()?.to_owned()),
            Resolved::Link { target, .. } => Ok(target.clone()),
            Resolved::SharedMemory(name) => Tmpfs::of_node().get(name)?.target().ok_or(EINVAL),
            _ => Err(EINVAL),
        }
    }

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
            Resolved::Link { path, target, owner } => {
                let attributes = Attributes { owner: *owner, ..Attributes::new(libc::S_IFLNK | 0o777, 0) };
                metadata::of_host(path, target.len() as u64, attributes)
            }
            Resolved::Open(_) => unreachable!("only a link that is followed leads to an open file"),
        })
    }

    pub(crate) fn directory(self) -> Result<Directory> {
        match self {
            Resolved::Disk(dentry) => Ok(Directory::on_disk(dentry.directory()?)),
            Resolved::Directory(directory) => Ok(directory),
            Resolved::SharedMemory(name) => {
                let status = Tmpfs::of_node().get(&name)?.metadata();
                require(status.is_dir(), ENOTDIR)?;
                Ok(Directory::off_disk(format!("dev/shm/{name}"), status))
            }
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

    /// What exists at the path, by the flags of fstatat(2). With `AT_EMPTY_PATH` that may be the descriptor itself.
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

/// Walks a path on the disk alone, and stops at the first component that the disk lacks. The path of the result is
/// relative to the root, but is not normalized.
fn walk_disk(thread: &Thread, dir: DirNo, path: &str, follow: Follow) -> Result<Dentry> {
    let caller = thread.caller();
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
        Place::OffDisk(above, _) => (ROOT, format!("/{above}/{path}")),
    })
}

/// As [`walk_disk`], and creates the [implied] directories that are needed on the way.
fn walk(thread: &Thread, dir: DirNo, path: &str, follow: Follow) -> Result<Dentry> {
    loop {
        let dentry = walk_disk(thread, dir, path, follow)?;
        let has_created = implied::provide(thread, &dentry, path, follow);
        if !has_created {
            return Ok(dentry);
        }
    }
}

/// Whether a walk has ended at a name that the disk does not have.
fn is_missing(dentry: &Dentry) -> bool {
    matches!(dentry.entry(), Ok(None))
}

/// Whether the disk lacks a located name that the lower layer has.
fn is_only_in_lower_layer(thread: &Thread, dentry: &Dentry) -> bool {
    is_missing(dentry) && matches!(lower::find(&thread.process.tree, &dentry.path), Some(Ok(_)))
}

/// Walks a path through all three layers. The path of the result is normalized, and has no links. The exception is a
/// [link to an open file](generated::is_link_to_open_file) in the last component, which the caller must follow.
fn locate(thread: &Thread, at: Fd, path: &str, follow: Follow) -> Result<Dentry> {
    let (dir, from_dir) = start_of(thread, at, path)?;
    let mut dentry = walk(thread, dir, &from_dir, follow)?;
    let mut links = 0;
    while is_missing(&dentry) {
        let next = match find_detour(thread, &dentry, follows_last(path, follow))? {
            Some(Detour::Link(next)) => {
                links += 1;
                require(links <= MAX_SYMLINKS, ELOOP)?;
                next
            }
            Some(Detour::Parent(next)) => next,
            None => break,
        };
        dentry = walk(thread, ROOT, &next, follow)?;
    }
    dentry.path = normalize(&dentry.path).into();
    if is_missing(&dentry) {
        shared::note_if_elsewhere(thread, &dentry.path);
    }
    Ok(dentry)
}

/// A symbolic link or a `..` off the disk. Either may lead back to the disk, so the walk must begin again, with the
/// absolute path that is given here.
enum Detour {
    Link(String),
    Parent(String),
}

/// Continues a walk from where it has left the disk, and returns the first symbolic link or `..` on the way.
fn find_detour(thread: &Thread, dentry: &Dentry, follows_last: bool) -> Result<Option<Detour>> {
    let path = &*dentry.path;
    let mut rest = dentry.rest();
    loop {
        let here = normalize(&path[..path.len() - rest.len()]);
        let next = rest.trim_start_matches('/');
        let is_last = next.is_empty();
        let is_followed = !is_last || (follows_last && !generated::is_link_to_open_file(&here));
        if is_followed && let Some(target) = link_at(thread, &here) {
            return Ok(Some(Detour::Link(follow_link(&here, &target, rest))));
        }
        if is_last {
            return Ok(None);
        }
        check_search(thread, &here)?;

        let (name, after) = next.split_at(next.find('/').unwrap_or(next.len()));
        if name == ".." {
            // As on Linux, `a/..` can only be resolved if `a` is a directory.
            if !is_directory(thread, &here) {
                return Ok(None);
            }
            return Ok(Some(Detour::Parent(format!("/{}{after}", parent_of(&here)))));
        }
        rest = after;
    }
}

/// Checks the search permission for a normalized path that the disk lacks, if that is a directory.
fn check_search(thread: &Thread, path: &str) -> Result<()> {
    // Everyone may search all other directories, so these need no lookup.
    let has_own_mode = path.starts_with("dev/shm/") || lower::stated(&thread.process.tree, path).is_some();
    if has_own_mode
        && let Some(Ok(resolved)) = off_disk(thread, path)
        && let Ok(directory) = resolved.directory()
    {
        thread.caller().may(libc::X_OK, directory.metadata().attributes)?;
    }
    Ok(())
}

/// The absolute path that results from following a link at a normalized path, and then the rest of a path.
fn follow_link(link: &str, target: &str, rest: &str) -> String {
    let start = if target.starts_with('/') { "" } else { parent_of(link) };
    format!("/{start}/{target}{rest}")
}

/// The target of a symbolic link that is not on the disk, at a normalized path.
fn link_at(thread: &Thread, path: &str) -> Option<String> {
    let tree = &thread.process.tree;
    let found = match mounts::find(tree, path) {
        Some(mounted) => mounted,
        None if generated::is_responsible_for(thread, path) => return generated::link_at(thread, path),
        None => lower::find(tree, path)?,
    };
    found.ok()?.target()
}

/// Whether a normalized path that the disk lacks is a directory.
fn is_directory(thread: &Thread, path: &str) -> bool {
    implied::is_implied(thread, path)
        || off_disk(thread, path).is_some_and(|found| found.and_then(Resolved::directory).is_ok())
}

/// Whether a symbolic link in the last component of a path is followed.
fn follows_last(path: &str, follow: Follow) -> bool {
    match follow {
        Follow::Always => true,
        Follow::BeforeSlash => path.ends_with('/'),
        Follow::UnlessSlash => !path.ends_with('/'),
        Follow::Never => false,
    }
}

/// Whether a call may create the last component of its path. Only `O_CREAT` and the calls that change a name treat
/// links in these ways.
fn may_create(follow: Follow) -> bool {
    matches!(follow, Follow::Never | Follow::UnlessSlash)
}

/// What a path names. A relative one begins at the descriptor `at`.
pub(crate) fn resolve(thread: &Thread, at: Fd, path: &str, follow: Follow) -> Result<Resolved> {
    if thread.is_in_linker() {
        return linker::resolve(thread, at, path, follow);
    }
    resolve_on_node(thread, at, path, follow)
}

/// As [`resolve`], without the special view of the dynamic linker.
fn resolve_on_node(thread: &Thread, at: Fd, path: &str, follow: Follow) -> Result<Resolved> {
    let dentry = locate(thread, at, path, follow)?;
    let other = if is_missing(&dentry) { off_disk(thread, &dentry.path) } else { over_disk(thread, &dentry.path) };
    match other.transpose()? {
        None if may_create(follow) => in_directory_of_disk(thread, dentry).map(Resolved::Disk),
        None => {
            // The report of a test lists the files of the host that it has missed.
            if is_missing(&dentry) && !thread.process.program().overlays.is_empty() {
                declined::note_hidden(&to_path(&format!("/{}", dentry.path)));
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

/// What `/proc/self/exe` leads to.
fn executable(thread: &Thread) -> Result<Resolved> {
    let ExecFile { path, real, .. } = &thread.process.exe().file;
    match real {
        Some(real) => {
            off_disk(thread, path).unwrap_or_else(|| mounts::executable(thread.process.program(), path, real))
        }
        None => Ok(Resolved::Disk(walk_disk(thread, ROOT, path, Follow::Always)?.complete()?)),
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
        None => in_directory_of_disk(thread, dentry).map(Name::Disk),
    }
}

/// Completes the walk to a name that may be created. If its parent directory exists only in the lower layer, that
/// directory is copied to the disk first.
fn in_directory_of_disk(thread: &Thread, dentry: Dentry) -> Result<Dentry> {
    let path = dentry.path.clone();
    let slash = if dentry.rest().ends_with('/') { "/" } else { "" };
    let goes_up = dentry.rest().split('/').any(|name| name == "..");
    let error = match dentry.complete() {
        Ok(dentry) => return Ok(dentry),
        Err(error) => error,
    };

    // A `..` that `locate` has left in the path follows something that is not a directory.
    let parent = match path.rsplit_once('/') {
        Some((parent, _)) if !goes_up => parent,
        _ => return Err(error.into()),
    };
    let in_lower_layer = lower::look_up(&thread.process.tree, parent).unwrap_or(Err(ENOENT))?;
    in_lower_layer.directory()?;
    copy_up::copy(thread, parent)?;

    let mut dentry = walk_disk(thread, ROOT, &format!("{path}{slash}"), Follow::Never)?.complete()?;
    dentry.path = path;
    Ok(dentry)
}

/// What a descriptor or `AT_FDCWD` stands for.
pub(crate) fn of_descriptor(thread: &Thread, fd: Fd) -> Result<Resolved> {
    let on_disk = |(entry, path)| Resolved::Disk(Dentry::of(entry, path, thread.caller()));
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
    match fd {
        Fd::CWD => Some(format!("/{}", thread.process.fs.directory.borrow().path().ok()?)),
        _ => path_of_file(&*thread.file(fd).ok()?),
    }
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
    Some(format!("/{}", normalize(&from_root(thread, at, &read_path(thread, path).ok()?)?)))
}

/// A path that begins at a descriptor, as an absolute path that is not normalized.
pub(crate) fn from_root(thread: &Thread, at: Fd, path: &str) -> Option<String> {
    if path.starts_with('/') {
        Some(path.to_owned())
    } else {
        Some(format!("{}/{path}", path_of_descriptor(thread, at)?))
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
