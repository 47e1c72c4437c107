//! Path resolution, and the calls on paths.

use std::fmt::Write;
use std::path::{Path, PathBuf};

use libc::{O_ACCMODE, O_CREAT, O_DIRECTORY, O_EXCL, O_RDONLY, O_TMPFILE, O_TRUNC, O_WRONLY};

use super::{Directory, ReadOnly, Regular, machine};
use crate::api::fs::{self, OpenOptions};
use crate::base::Errno;
use crate::linux::descriptors::Object;
use crate::linux::errno::*;
use crate::linux::streams::devices::Device;
use crate::linux::{Result, Thread, require};
use crate::world;

/// Where the dynamic linker finds the preloaded library.
const PRELOADED: &str = "/seedbed/preload.so";

/// The kernel's value, which it adds to the flags of each file. In the C library it is 0.
const O_LARGEFILE: i32 = 0o100_000;

const OWN_EXECUTABLE: &str = "proc/self/exe";

/// What a path names.
pub(crate) enum Target {
    /// A path on the node's disk, which need not exist.
    Disk(String),
    ReadOnly(ReadOnly),
    /// A directory of the machine, and the path by which the process knows it.
    Mounted(PathBuf, String),
    Device(Device),
}

/// A path without `.`, `..` and the first `/`. It ends with `/` if it can only name a directory. There are no links, so
/// `..` needs no lookup.
pub(crate) fn normalize(above: &str, path: &str) -> String {
    let mut parts: Vec<&str> = Vec::new();
    for part in above.split('/').chain(path.split('/')) {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()),
            part => parts.push(part),
        }
    }
    if !parts.is_empty() && matches!(path.rsplit('/').next(), Some("" | "." | "..")) {
        parts.push("");
    }
    parts.join("/")
}

/// Whether the last component is `.` or `..`. Such a path names a directory that exists, and no entry of another.
fn ends_in_dots(path: &str) -> bool {
    matches!(path.trim_end_matches('/').rsplit('/').next(), Some("." | ".."))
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
        String::from_utf8(path).map_err(|_| EINVAL)
    }

    /// The path from the root. A relative one begins at a descriptor, or at the working directory.
    fn absolute(&self, at: i32, path: &str) -> Result<String> {
        require(!path.is_empty(), ENOENT)?;
        let above = match at {
            _ if path.starts_with('/') => String::new(),
            libc::AT_FDCWD => self.process.directory.borrow().path()?,
            _ => self.file(at)?.directory()?.path()?,
        };
        Ok(normalize(&above, path))
    }

    pub(super) fn resolve(&self, at: i32, address: usize) -> Result<Target> {
        let path = self.path(address)?;
        if !self.is_in_linker() {
            return match self.target(self.absolute(at, &path)?)? {
                Target::Disk(found) if ends_in_dots(&path) => Directory::on_disk(&found)?.path().map(Target::Disk),
                target => Ok(target),
            };
        }
        // Only the dynamic linker sees the machine, so no path of a library hides one of the disk.
        match &*path {
            "/etc/ld.so.preload" => machine::preloaded_library().map(|_| ReadOnly::Generated(PRELOADED.to_owned())),
            PRELOADED => machine::preloaded_library().map(ReadOnly::Machine),
            _ if path.starts_with('/') => return self.of_machine(path.into(), String::new()),
            _ => None,
        }
        .map(Target::ReadOnly)
        .ok_or(ENOENT)
    }

    pub(super) fn target(&self, path: String) -> Result<Target> {
        let Some(program) = &self.process.program else { return Ok(Target::Disk(path)) };
        for (folder, at) in program.mounts.iter().rev() {
            if let Ok(rest) = Path::new(&path).strip_prefix(at.trim_start_matches('/')) {
                return self.of_machine(folder.iter().chain(rest).collect(), path);
            }
        }
        Ok(match &*path {
            "dev/null" => Target::Device(Device::Null),
            "dev/zero" => Target::Device(Device::Zero),
            "dev/random" | "dev/urandom" => Target::Device(Device::Random),
            "etc/hosts" => Target::ReadOnly(ReadOnly::Generated(hosts())),
            "etc/nsswitch.conf" => Target::ReadOnly(ReadOnly::Generated("hosts: files\n".to_owned())),
            _ if path == OWN_EXECUTABLE || path.strip_prefix("bin/") == Some(&program.name) => {
                return self.of_machine(program.path.clone(), path);
            }
            _ => Target::Disk(path),
        })
    }

    fn of_machine(&self, real: PathBuf, path: String) -> Result<Target> {
        let file = machine::open(self.process.root(), &real)?;
        Ok(file.map_or(Target::Mounted(real, path), |file| Target::ReadOnly(ReadOnly::Machine(file))))
    }

    /// The path on the disk of what a call is about to change.
    fn changeable(&self, at: i32, address: usize) -> Result<String> {
        match self.resolve(at, address) {
            Ok(Target::Disk(path)) => Ok(path),
            // A new name in a mounted folder.
            Err(ENOENT) if self.absolute(at, &self.path(address)?).is_ok_and(|path| self.target(path).is_err()) => {
                Err(EROFS)
            }
            Ok(_) => Err(EROFS),
            Err(error) => Err(error),
        }
    }

    /// The path of an entry that is about to be removed or replaced; `None` for `.` and `..`.
    fn entry(&self, at: i32, address: usize) -> Result<Option<String>> {
        let path = self.changeable(at, address)?;
        world::with(|world| world.disk().namespace().resolve_parent(&path))?;
        Ok((!ends_in_dots(&self.path(address)?)).then_some(path))
    }

    pub(crate) async fn openat(&self, at: i32, address: usize, flags: i32) -> Result {
        require(flags & O_TMPFILE != O_TMPFILE, EOPNOTSUPP)?;
        let writes = flags & O_ACCMODE != O_RDONLY || flags & O_TRUNC != 0;
        let object = match self.resolve(at, address) {
            Ok(Target::Disk(path)) => open_on_disk(&path, flags).await?,
            Ok(_) if flags & (O_CREAT | O_EXCL) == O_CREAT | O_EXCL => return Err(EEXIST),
            Ok(Target::Mounted(..)) if writes => return Err(EISDIR),
            Ok(Target::Mounted(real, path)) => Object::Directory(Directory::mounted(real, path)),
            Ok(_) if flags & O_DIRECTORY != 0 => return Err(ENOTDIR),
            Ok(Target::Device(device)) => Object::Stream(Box::new(device)),
            Ok(Target::ReadOnly(_)) if writes => return Err(EROFS),
            Ok(Target::ReadOnly(file)) => Object::ReadOnly(file),
            Err(ENOENT) if flags & O_CREAT != 0 => return self.changeable(at, address).and(Err(ENOENT)),
            Err(error) => return Err(error),
        };
        self.install(object, flags | O_LARGEFILE)
    }

    /// The only link is that to the executable.
    pub(crate) async fn readlinkat(&self, at: i32, address: usize, into: usize, size: usize) -> Result {
        let is_own = self.absolute(at, &self.path(address)?)? == OWN_EXECUTABLE;
        let target = match self.process.program.as_ref().filter(|_| is_own) {
            // It looks for libraries beside the executable.
            Some(program) if self.is_in_linker() => program.path.to_string_lossy().into_owned(),
            Some(program) => format!("/bin/{}", program.name),
            None => return self.stat_at(at, address, 0).await.and(Err(EINVAL)),
        };
        let bytes = &target.as_bytes()[..target.len().min(size)];
        Ok(self.memory.write_bytes(into, bytes).map(|()| bytes.len())?)
    }

    pub(crate) async fn mkdirat(&self, at: i32, address: usize) -> Result {
        require(matches!(self.resolve(at, address), Ok(Target::Disk(_)) | Err(_)), EEXIST)?;
        fs::create_dir(self.changeable(at, address)?).await?;
        Ok(0)
    }

    pub(crate) async fn unlinkat(&self, at: i32, address: usize, flags: i32) -> Result {
        match flags & libc::AT_REMOVEDIR {
            0 => fs::remove_file(self.changeable(at, address)?).await?,
            _ => fs::remove_dir(self.entry(at, address)?.ok_or(EINVAL)?).await?,
        }
        Ok(0)
    }

    pub(crate) async fn renameat(&self, [from, to]: [(i32, usize); 2], flags: u32) -> Result {
        if flags != 0 {
            return Err(self.refuse("the simulated disk has no flags for renames: use a plain rename"));
        }
        let (from, to) = self.entry(from.0, from.1)?.zip(self.entry(to.0, to.1)?).ok_or(Errno(libc::EBUSY))?;
        fs::rename(from, to).await?;
        Ok(0)
    }

    pub(crate) async fn truncate(&self, address: usize, len: i64) -> Result {
        let (len, path) = (u64::try_from(len).map_err(|_| EINVAL)?, self.changeable(libc::AT_FDCWD, address)?);
        OpenOptions::new().write(true).open(path).await?.set_len(len).await?;
        Ok(0)
    }
}

async fn open_on_disk(path: &str, flags: i32) -> Result<Object> {
    let has = |flag| flags & flag == flag;
    let (writes, creates, is_new) = (flags & O_ACCMODE != O_RDONLY, has(O_CREAT), has(O_CREAT | O_EXCL));
    match fs::metadata(path).await {
        Ok(found) if found.is_dir() && !is_new => {
            require(!writes && !creates && !has(O_TRUNC), EISDIR)?;
            Ok(Object::Directory(Directory::on_disk(path)?))
        }
        Ok(found) if found.is_file() && has(O_DIRECTORY) => Err(ENOTDIR),
        _ => {
            // The disk needs write access to create or truncate. The open file keeps the caller's access mode.
            let options =
                OpenOptions::new().read(flags & O_ACCMODE != O_WRONLY).write(writes || creates || has(O_TRUNC));
            let file = options.truncate(has(O_TRUNC)).create(creates).create_new(is_new).open(path).await?;
            Ok(Object::Regular(Regular { file }))
        }
    }
}
