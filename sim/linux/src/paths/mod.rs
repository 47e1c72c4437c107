//! What a path names: something on the node's disk, which resolves links and `..`, or a file that lies over the disk.
//!
//! The root directory of a process is the node's disk. Devices, generated files and mounted directories of the machine
//! lie over it. The files of an [`overlay`] are copied to the disk when they are first used.

pub(crate) mod overlay;

use std::fmt::Write;
use std::path::{Path, PathBuf};

use libc::{AT_EMPTY_PATH, AT_FDCWD, AT_SYMLINK_NOFOLLOW};
use overlay::copy_up;
use seedbed_core::api::fs::Metadata;
use seedbed_core::api::time::wall_clock;
use seedbed_core::base::Errno;
use seedbed_core::devices::disk::{Caller, Dentry, DirNo, Entry, Follow, ROOT};
use seedbed_core::world;

use crate::abi::errno::*;
use crate::abi::{Result, require};
use crate::fd::device::Device;
use crate::fd::directory::{Directory, Place};
use crate::fd::regular::ReadOnly;
use crate::fd::{Object, metadata};
use crate::machine::{declined, files};
use crate::monitor::assertions;
use crate::process::Thread;

/// Where the dynamic linker finds the preloaded library.
const PRELOADED: &str = "/seedbed/preload.so";

pub(crate) const OWN_EXECUTABLE: &str = "/proc/self/exe";

/// What a path names.
pub(crate) enum Resolved {
    /// A name on the node's disk, which need not exist.
    Disk(Dentry),
    ReadOnly(ReadOnly),
    /// A directory of the machine, and the path by which the process knows it.
    Mounted(PathBuf, String),
    Device(Device),
}

impl Resolved {
    pub(crate) fn metadata(self) -> Result<Metadata> {
        Ok(match self {
            Resolved::Disk(dentry) => {
                world::with(|world| dentry.found().map(|at| world.disk().namespace().metadata(at)))?
            }
            Resolved::ReadOnly(file) => metadata::of_read_only(&file),
            Resolved::Mounted(..) => metadata::of_mounted_directory(),
            Resolved::Device(device) => metadata::of_stream(&device),
        })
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

/// The descriptor in `/proc/self/fd/N`.
pub(crate) fn descriptor_in(path: &str) -> Option<i32> {
    path.trim_start_matches('/').strip_prefix("proc/self/fd/")?.parse().ok()
}

/// What the flags of a call such as fstatat(2) say about a link in the last component.
pub(crate) fn follow(flags: i32) -> Follow {
    if flags & AT_SYMLINK_NOFOLLOW == 0 { Follow::Always } else { Follow::BeforeSlash }
}

/// `/etc/hosts`: the name of each node.
fn hosts() -> String {
    let mut text = "127.0.0.1 localhost\n".to_owned();
    world::with(|world| {
        for node in &world.nodes {
            _ = writeln!(text, "{} {}", node.id.ip(), node.name);
        }
    });
    text
}

/// Reads the path that is an argument of a call.
pub(crate) fn read_path(thread: &Thread, address: usize) -> Result<String> {
    let path = thread.memory.read_string(address, libc::PATH_MAX as usize)?;
    require(path.len() < libc::PATH_MAX as usize, ENAMETOOLONG)?;
    require(!path.is_empty(), ENOENT)?;
    String::from_utf8(path).map_err(|_| EINVAL)
}

/// A program as the disk sees it, now.
pub(crate) fn caller() -> Caller {
    Caller { now: world::with(wall_clock), is_unprivileged: true }
}

/// Walks a path on the disk, as far as that has its directories. A relative path begins at a descriptor, or at the
/// working directory. The result has its path from the root.
pub(crate) fn walk(thread: &Thread, at: i32, path: &str, follow: Follow) -> Result<Dentry> {
    let from = match at {
        _ if path.starts_with('/') => Place::Disk(ROOT),
        AT_FDCWD => thread.process.fs.directory.borrow().place()?,
        _ => thread.file(at)?.directory()?.place()?,
    };
    let caller = caller();
    let walk_once = |dir: DirNo, path: &str| -> Result<Dentry> {
        world::with(|world| {
            // Native code has no `/tmp`, and `tmp` is a fine name for a file of the root.
            if Path::new(path).starts_with("/tmp") {
                world.disk().provide_tmp(caller.now);
            }
            let names = world.disk().namespace();
            let mut dentry = names.walk(dir, path, follow, caller)?;
            dentry.path = names.spell(&dentry).into();
            Ok(dentry)
        })
    };
    // A walk that ends at a name of an overlay is repeated once the name is on the disk.
    let walk = |dir, path: &str| loop {
        match walk_once(dir, path) {
            Ok(missing) if copy_up(thread, &missing) => {}
            result => return result,
        }
    };
    let mut dentry = match from {
        Place::Disk(dir) => walk(dir, path)?,
        Place::Mounted(_, above) => walk(ROOT, &format!("/{above}/{path}"))?,
    };
    // The disk does not have the directories of a mount, which a path may leave again.
    if dentry.path.split_once("/..").is_some_and(|(before, _)| mounted(thread, &normalize(before)).is_some()) {
        dentry = walk(ROOT, &format!("/{}", normalize(&dentry.path)))?;
    }
    dentry.path = normalize(&dentry.path).into();
    Ok(dentry)
}

/// What the path at an address names. A relative path begins at the descriptor `at`.
pub(crate) fn resolve(thread: &Thread, at: i32, address: usize, follow: Follow) -> Result<Resolved> {
    let path = read_path(thread, address)?;
    if thread.is_in_linker() {
        return resolve_for_linker(thread, &path);
    }
    let dentry = walk(thread, at, &path, follow)?;
    match descriptor_in(&dentry.path) {
        Some(number) if matches!(follow, Follow::Always | Follow::UnlessSlash) => {
            dentry_of(thread, number).ok().flatten().map(Resolved::Disk).ok_or(ENOENT)
        }
        _ => over_disk(thread, &dentry.path).unwrap_or_else(|| Ok(Resolved::Disk(dentry.complete()?))),
    }
}

/// Only the dynamic linker sees the machine, so no path of a library hides one of the disk.
fn resolve_for_linker(thread: &Thread, path: &str) -> Result<Resolved> {
    match path {
        "/etc/ld.so.preload" => files::preloaded_library().map(|_| ReadOnly::Generated(PRELOADED.to_owned())),
        PRELOADED => files::preloaded_library().map(ReadOnly::library),
        // With the machine's copy, no assertion would reach the simulator.
        assertions::LIBRARY => None,
        _ if path.starts_with('/') => {
            let file = files::open(thread.process.root(), path.as_ref())?;
            let directory = || Resolved::Mounted(path.into(), String::new());
            return Ok(file.map_or_else(directory, |file| Resolved::ReadOnly(ReadOnly::library(file))));
        }
        _ => None,
    }
    .map(Resolved::ReadOnly)
    .ok_or(ENOENT)
}

/// The path on the machine, if a normalized path is in a mounted folder.
fn mounted(thread: &Thread, path: &str) -> Option<PathBuf> {
    thread.process.program.mounts.iter().rev().find_map(|(folder, at)| {
        Some(folder.iter().chain(Path::new(path).strip_prefix(at.trim_start_matches('/')).ok()?).collect())
    })
}

/// What lies over the disk at a normalized path.
pub(crate) fn over_disk(thread: &Thread, path: &str) -> Option<Result<Resolved>> {
    let program = &thread.process.program;
    if let Some(real) = mounted(thread, path) {
        return Some(of_machine(thread, real, path));
    }
    if let Some((_, text)) = program.files.iter().rfind(|(at, _)| normalize(at) == path) {
        return Some(Ok(Resolved::ReadOnly(ReadOnly::Generated(text.clone()))));
    }
    Some(Ok(match path {
        "dev/null" => Resolved::Device(Device::Null),
        "dev/zero" => Resolved::Device(Device::Zero),
        "dev/random" | "dev/urandom" => Resolved::Device(Device::Random),
        _ if path == &assertions::PATH[1..] => Resolved::Device(Device::Assertions),
        "etc/hosts" => Resolved::ReadOnly(ReadOnly::Generated(hosts())),
        "etc/nsswitch.conf" => {
            declined::forget_nscd();
            Resolved::ReadOnly(ReadOnly::Generated("hosts: files\n".to_owned()))
        }
        _ if path == &OWN_EXECUTABLE[1..] || path.strip_prefix("bin/") == Some(&program.name) => {
            return Some(of_machine(thread, program.path.clone(), &OWN_EXECUTABLE[1..]));
        }
        _ => return None,
    }))
}

fn of_machine(thread: &Thread, real: PathBuf, path: &str) -> Result<Resolved> {
    let file = files::open(thread.process.root(), &real)?;
    Ok(file.map_or(Resolved::Mounted(real, path.to_owned()), |file| Resolved::ReadOnly(ReadOnly::mounted(file, path))))
}

/// The name on the disk that a call is about to change. What lies over the disk gives the error `if_there`.
pub(crate) fn changeable(thread: &Thread, at: i32, address: usize, follow: Follow, if_there: Errno) -> Result<Dentry> {
    let dentry = walk(thread, at, &read_path(thread, address)?, follow)?;
    match over_disk(thread, &dentry.path) {
        None => Ok(dentry.complete()?),
        Some(Ok(_)) => Err(if_there),
        // A new name in a mounted folder.
        Some(Err(_)) => Err(EROFS),
    }
}

/// What a descriptor or `AT_FDCWD` stands for, if that is on the disk.
fn dentry_of(thread: &Thread, number: i32) -> Result<Option<Dentry>> {
    let of_directory = |directory: &Directory| {
        directory.number().map(|dir| (Entry::Dir(dir), directory.path().unwrap_or_default().into()))
    };
    let found = match number {
        AT_FDCWD => of_directory(&thread.process.fs.directory.borrow()),
        _ => match &thread.file(number)?.object {
            Object::Regular(regular) => Some(regular.file.entry()),
            Object::Directory(directory) => of_directory(directory),
            Object::ReadOnly(_) | Object::Stream(_) => None,
        },
    };
    Ok(found.map(|(entry, path)| Dentry::of(entry, path, caller())))
}

/// Whether the path of a call is empty and stands for the descriptor, by `AT_EMPTY_PATH`.
pub(crate) fn is_empty_path(thread: &Thread, address: usize, flags: i32) -> Result<bool> {
    Ok(flags & AT_EMPTY_PATH != 0 && (address == 0 || thread.memory.read::<u8>(address)? == 0))
}

/// What exists on the disk at a descriptor, a path and the flags of fstatat(2); `None` if it is not on the disk.
pub(crate) fn existing(thread: &Thread, at: i32, address: usize, flags: i32) -> Result<Option<Dentry>> {
    if is_empty_path(thread, address, flags)? {
        return dentry_of(thread, at);
    }
    match resolve(thread, at, address, follow(flags))? {
        Resolved::Disk(dentry) => Ok(Some(dentry.found().map(drop).map(|()| dentry)?)),
        Resolved::Device(_) => Ok(None),
        Resolved::ReadOnly(_) | Resolved::Mounted(..) => Err(EROFS),
    }
}

/// Changes the working directory.
pub(crate) fn enter(thread: &Thread, directory: Directory) -> Result {
    caller().may(libc::X_OK, directory.metadata().attributes)?;
    thread.process.fs.directory.replace(directory);
    Ok(0)
}
