//! What a path names: something on the node's disk, which resolves links and `..`, or a file that lies over it.

use std::fmt::Write;
use std::path::{Path, PathBuf};

use libc::{AT_EMPTY_PATH, AT_FDCWD, AT_SYMLINK_NOFOLLOW};

use super::directories::Place;
use super::{ReadOnly, machine};
use crate::api::time::wall_clock;
use crate::base::Errno;
use crate::devices::disk::{Caller, Dentry, DirNo, Entry, Follow, ROOT};
use crate::linux::descriptors::Object;
use crate::linux::errno::*;
use crate::linux::streams::devices::Device;
use crate::linux::{Result, Thread, assertions, declined, require};
use crate::world;

/// Where the dynamic linker finds the preloaded library.
const PRELOADED: &str = "/seedbed/preload.so";

pub(super) const OWN_EXECUTABLE: &str = "/proc/self/exe";

/// What a path names.
pub(crate) enum Target {
    /// A name on the node's disk, which need not exist.
    Disk(Dentry),
    ReadOnly(ReadOnly),
    /// A directory of the machine, and the path by which the process knows it.
    Mounted(PathBuf, String),
    Device(Device),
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
pub(super) fn follow(flags: i32) -> Follow {
    if flags & AT_SYMLINK_NOFOLLOW == 0 { Follow::Always } else { Follow::BeforeSlash }
}

/// `/etc/hosts`: the name of each node.
fn hosts() -> String {
    let mut text = "127.0.0.1 localhost\n".to_owned();
    world::with(|world| world.nodes.iter().for_each(|node| _ = writeln!(text, "{} {}", node.id.ip(), node.name)));
    text
}

impl Thread {
    pub(super) fn path(&self, address: usize) -> Result<String> {
        let path = self.memory.read_string(address, libc::PATH_MAX as usize)?;
        require(path.len() < libc::PATH_MAX as usize, ENAMETOOLONG)?;
        require(!path.is_empty(), ENOENT)?;
        String::from_utf8(path).map_err(|_| EINVAL)
    }

    pub(super) fn caller(&self) -> Caller {
        Caller { now: world::with(wall_clock), is_unprivileged: true }
    }

    /// Walks a path on the disk, as far as that has its directories. A relative path begins at a descriptor, or at the
    /// working directory. The result has its path from the root.
    pub(super) fn walk(&self, at: i32, path: &str, follow: Follow) -> Result<Dentry> {
        let from = match at {
            _ if path.starts_with('/') => Place::Disk(ROOT),
            AT_FDCWD => self.process.directory.borrow().place()?,
            _ => self.file(at)?.directory()?.place()?,
        };
        let caller = self.caller();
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
        let walk = |dir, path: &str| loop {
            match walk_once(dir, path) {
                Ok(missing) if self.copy_up(&missing) => {}
                result => return result,
            }
        };
        let mut dentry = match from {
            Place::Disk(dir) => walk(dir, path)?,
            Place::Mounted(_, above) => walk(ROOT, &format!("/{above}/{path}"))?,
        };
        // The disk does not have the directories of a mount, which a path may leave again.
        if dentry.path.split_once("/..").is_some_and(|(before, _)| self.mounted(&normalize(before)).is_some()) {
            dentry = walk(ROOT, &format!("/{}", normalize(&dentry.path)))?;
        }
        dentry.path = normalize(&dentry.path).into();
        Ok(dentry)
    }

    pub(super) fn resolve(&self, at: i32, address: usize, follow: Follow) -> Result<Target> {
        let path = self.path(address)?;
        if self.is_in_linker() {
            return self.resolve_for_linker(&path);
        }
        let dentry = self.walk(at, &path, follow)?;
        match descriptor_in(&dentry.path) {
            Some(number) if matches!(follow, Follow::Always | Follow::UnlessSlash) => {
                self.dentry_of(number).ok().flatten().map(Target::Disk).ok_or(ENOENT)
            }
            _ => self.over_disk(&dentry.path).unwrap_or_else(|| Ok(Target::Disk(dentry.complete()?))),
        }
    }

    /// Only the dynamic linker sees the machine, so no path of a library hides one of the disk.
    fn resolve_for_linker(&self, path: &str) -> Result<Target> {
        match path {
            "/etc/ld.so.preload" => machine::preloaded_library().map(|_| ReadOnly::Generated(PRELOADED.to_owned())),
            PRELOADED => machine::preloaded_library().map(ReadOnly::library),
            // With the machine's copy, no assertion would reach the simulator.
            assertions::LIBRARY => None,
            _ if path.starts_with('/') => {
                let file = machine::open(self.process.root(), path.as_ref())?;
                let directory = || Target::Mounted(path.into(), String::new());
                return Ok(file.map_or_else(directory, |file| Target::ReadOnly(ReadOnly::library(file))));
            }
            _ => None,
        }
        .map(Target::ReadOnly)
        .ok_or(ENOENT)
    }

    /// The path on the machine, if a normalized path is in a mounted folder.
    fn mounted(&self, path: &str) -> Option<PathBuf> {
        self.process.program.mounts.iter().rev().find_map(|(folder, at)| {
            Some(folder.iter().chain(Path::new(path).strip_prefix(at.trim_start_matches('/')).ok()?).collect())
        })
    }

    /// What lies over the disk at a normalized path.
    pub(super) fn over_disk(&self, path: &str) -> Option<Result<Target>> {
        let program = &self.process.program;
        if let Some(real) = self.mounted(path) {
            return Some(self.of_machine(real, path));
        }
        if let Some((_, text)) = program.files.iter().rfind(|(at, _)| normalize(at) == path) {
            return Some(Ok(Target::ReadOnly(ReadOnly::Generated(text.clone()))));
        }
        Some(Ok(match path {
            "dev/null" => Target::Device(Device::Null),
            "dev/zero" => Target::Device(Device::Zero),
            "dev/random" | "dev/urandom" => Target::Device(Device::Random),
            _ if path == &assertions::PATH[1..] => Target::Device(Device::Assertions),
            "etc/hosts" => Target::ReadOnly(ReadOnly::Generated(hosts())),
            "etc/nsswitch.conf" => {
                declined::forget_nscd();
                Target::ReadOnly(ReadOnly::Generated("hosts: files\n".to_owned()))
            }
            _ if path == &OWN_EXECUTABLE[1..] || path.strip_prefix("bin/") == Some(&program.name) => {
                return Some(self.of_machine(program.path.clone(), &OWN_EXECUTABLE[1..]));
            }
            _ => return None,
        }))
    }

    fn of_machine(&self, real: PathBuf, path: &str) -> Result<Target> {
        let file = machine::open(self.process.root(), &real)?;
        Ok(file.map_or(Target::Mounted(real, path.to_owned()), |file| Target::ReadOnly(ReadOnly::mounted(file, path))))
    }

    /// The name on the disk that a call is about to change. What lies over the disk gives the error `if_there`.
    pub(super) fn changeable(&self, at: i32, address: usize, follow: Follow, if_there: Errno) -> Result<Dentry> {
        let dentry = self.walk(at, &self.path(address)?, follow)?;
        match self.over_disk(&dentry.path) {
            None => Ok(dentry.complete()?),
            Some(Ok(_)) => Err(if_there),
            // A new name in a mounted folder.
            Some(Err(_)) => Err(EROFS),
        }
    }

    /// What a descriptor or `AT_FDCWD` stands for, if that is on the disk.
    fn dentry_of(&self, number: i32) -> Result<Option<Dentry>> {
        let of_directory = |directory: &super::Directory| {
            directory.number().map(|dir| (Entry::Dir(dir), directory.path().unwrap_or_default().into()))
        };
        let found = match number {
            AT_FDCWD => of_directory(&self.process.directory.borrow()),
            _ => match &self.file(number)?.object {
                Object::Regular(regular) => Some(regular.file.entry()),
                Object::Directory(directory) => of_directory(directory),
                Object::ReadOnly(_) | Object::Stream(_) => None,
            },
        };
        Ok(found.map(|(entry, path)| Dentry::of(entry, path, self.caller())))
    }

    /// Whether the path of a call is empty and stands for the descriptor, by `AT_EMPTY_PATH`.
    pub(super) fn is_empty_path(&self, address: usize, flags: i32) -> Result<bool> {
        Ok(flags & AT_EMPTY_PATH != 0 && (address == 0 || self.memory.read::<u8>(address)? == 0))
    }

    /// What exists on the disk at a descriptor, a path and the flags of fstatat(2); `None` if it is not on the disk.
    pub(super) fn existing(&self, at: i32, address: usize, flags: i32) -> Result<Option<Dentry>> {
        if self.is_empty_path(address, flags)? {
            return self.dentry_of(at);
        }
        match self.resolve(at, address, follow(flags))? {
            Target::Disk(dentry) => Ok(Some(dentry.found().map(drop).map(|()| dentry)?)),
            Target::Device(_) => Ok(None),
            Target::ReadOnly(_) | Target::Mounted(..) => Err(EROFS),
        }
    }
}
