//! Files in memory: those of memfd_create(2) and `/dev/shm`, and shared memory. Disk faults do not affect them.
//!
//! Each is backed by a file in the host's memory, which programs map directly.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::rc::Rc;

use libc::{F_SEAL_FUTURE_WRITE, F_SEAL_GROW, F_SEAL_SEAL, F_SEAL_SHRINK, F_SEAL_WRITE, S_IFMT, S_IFREG};
use loader::{LoadError, PAGE};
use seedbed_core::api::fs::Metadata;
use seedbed_core::base::Errno;
use seedbed_core::devices::disk::{Attributes, Caller, Rename, path_from_bytes};
use seedbed_core::world;
use seedbed_core::world::wall_clock;

use super::metadata::of_tmpfs_root;
use crate::abi::errno::*;
use crate::abi::stat::TMPFS_INODES;
use crate::abi::types::SegmentStatus;
use crate::abi::{Result, require};
use crate::host::files::memory_file;

/// The largest file. A larger one could not be mapped.
const MAX_LEN: u64 = 1 << 44;

/// The files of a node in `/dev/shm`. They outlive a kill, but not a power loss.
#[derive(Default)]
pub(crate) struct Tmpfs {
    /// The files, by their normalized paths relative to `/dev/shm`. There is no tree: the entries of a directory are
    /// the paths that begin with its own.
    names: RefCell<BTreeMap<String, Rc<MemoryFile>>>,
    pub segments: RefCell<Vec<Rc<Segment>>>,
    /// The number of files that have ever been created.
    created: Cell<u64>,
}

/// A segment of System V shared memory.
pub(crate) struct Segment {
    pub file: Rc<MemoryFile>,
    pub status: Cell<SegmentStatus>,
}

impl Segment {
    pub(crate) fn id(&self) -> i32 {
        (self.file.inode - TMPFS_INODES) as i32
    }
}

/// An inode of any type. `contents` holds the data of a regular file or the target of a symbolic link, and is empty for
/// other types.
pub(crate) struct MemoryFile {
    pub contents: File,
    /// What `/proc/self/fd` and `/proc/self/maps` show.
    pub path: String,
    pub inode: u64,
    pub attributes: Cell<Attributes>,
    /// The `F_SEAL_` flags.
    pub seals: Cell<i32>,
    len: Cell<u64>,
    links: Cell<u32>,
}

/// Ends the run with an error of the host. A program must not see that the host lacks memory or descriptors, since its
/// run would then depend on the host.
fn host_failure(error: io::Error) -> Errno {
    world::fail_host(LoadError::denied("memfd_create for each in-memory file", &error));
    EIO
}

impl Tmpfs {
    pub(crate) fn of_node() -> Rc<Tmpfs> {
        let create = || Rc::<Tmpfs>::default() as Rc<dyn Any>;
        let tmpfs = world::with(|world| world.node(world.kernel.here()).tmpfs.get_or_insert_with(create).clone());
        tmpfs.downcast().expect("only this module sets the field")
    }

    /// An empty file without a name. It is a regular one unless `mode` has another type.
    pub(crate) fn create(&self, path: String, mode: u32, seals: i32) -> Result<Rc<MemoryFile>> {
        let contents = memory_file().map_err(host_failure)?;
        let inode = TMPFS_INODES + self.created.get();
        self.created.update(|created| created + 1);
        let mode = if mode & S_IFMT == 0 { S_IFREG | mode } else { mode };
        Ok(Rc::new(MemoryFile {
            contents,
            path,
            inode,
            attributes: Cell::new(Attributes::new(mode, world::with(wall_clock))),
            seals: Cell::new(seals),
            len: Cell::new(0),
            links: Cell::new(0),
        }))
    }

    /// Creates the unnamed file that backs `len` bytes of shared memory. `/proc/self/maps` shows it as `shown_as`.
    pub(crate) fn zeros(&self, shown_as: &str, len: u64) -> Result<Rc<MemoryFile>> {
        require(len <= MAX_LEN, ENOMEM)?;
        let file = self.create(format!("{shown_as} (deleted)"), 0o600, F_SEAL_SEAL)?;
        file.set_len(len.next_multiple_of(PAGE as u64))?;
        Ok(file)
    }

    pub(crate) fn get(&self, name: &str) -> Result<Rc<MemoryFile>> {
        self.directory_of(name)?;
        self.names.borrow().get(name).cloned().ok_or(ENOENT)
    }

    /// The attributes of the parent of a name, which must exist and be a directory.
    fn directory_of(&self, name: &str) -> Result<Attributes> {
        let Some((directory, _)) = name.rsplit_once('/') else { return Ok(of_tmpfs_root().attributes) };
        let parent = self.get(directory)?.metadata();
        require(parent.is_dir(), ENOTDIR).map(|()| parent.attributes)
    }

    fn may_change(&self, caller: &Caller, name: &str) -> Result<()> {
        Ok(caller.may_change_name(self.directory_of(name)?, self.get(name).ok().map(|file| file.attributes.get()))?)
    }

    /// The paths of everything below a directory, relative to that. The root is the empty path.
    fn descendants(&self, directory: &str) -> Vec<String> {
        let prefix = if directory.is_empty() { String::new() } else { format!("{directory}/") };
        let names = self.names.borrow();
        names.range(prefix.clone()..).map_while(|(name, _)| Some(name.strip_prefix(&prefix)?.to_owned())).collect()
    }

    /// The entries of a directory.
    pub(crate) fn names(&self, directory: &str) -> Vec<String> {
        self.descendants(directory).into_iter().filter(|name| !name.contains('/')).collect()
    }

    /// Creates an empty file, as [`Tmpfs::create`] does, with a name that is not in use.
    pub(crate) fn create_at(&self, caller: &Caller, name: &str, mode: u32) -> Result<Rc<MemoryFile>> {
        let file = self.create(format!("/dev/shm/{name}"), mode, F_SEAL_SEAL)?;
        file.attributes.set(caller.new_file(file.attributes.get().mode, self.directory_of(name)?));
        self.link(caller, name, file.clone())?;
        Ok(file)
    }

    /// Gives a file a name that is not in use.
    pub(crate) fn link(&self, caller: &Caller, name: &str, file: Rc<MemoryFile>) -> Result<()> {
        require(self.get(name).is_err(), EEXIST)?;
        self.may_change(caller, name)?;
        file.links.update(|links| links + 1);
        self.names.borrow_mut().insert(name.to_owned(), file);
        Ok(())
    }

    /// rmdir(2) if `is_directory` is set, and otherwise unlink(2).
    pub(crate) fn remove(&self, caller: &Caller, name: &str, is_directory: bool) -> Result<()> {
        let file = self.get(name)?;
        self.may_change(caller, name)?;
        require(file.metadata().is_dir() == is_directory, if is_directory { ENOTDIR } else { EISDIR })?;
        require(self.descendants(name).is_empty(), ENOTEMPTY)?;
        self.names.borrow_mut().remove(name);
        file.links.update(|links| links - 1);
        Ok(())
    }

    /// renameat2(2).
    pub(crate) fn rename(&self, caller: &Caller, from: &str, to: &str, how: Rename) -> Result<()> {
        let moved = self.get(from)?;
        self.may_change(caller, from)?;
        self.may_change(caller, to)?;
        let is_below = |inner: &str, outer: &str| inner.strip_prefix(outer).is_some_and(|rest| rest.starts_with('/'));
        // A directory cannot be moved into itself.
        require(!is_below(to, from), EINVAL)?;
        match (self.get(to), how) {
            (Ok(_), Rename::NoReplace) => return Err(EEXIST),
            // rename(2) does nothing if both names are links to the same file.
            (Ok(other), _) if Rc::ptr_eq(&other, &moved) => return Ok(()),
            (Ok(_), Rename::Replace) => self.remove(caller, to, moved.metadata().is_dir())?,
            (Ok(_), Rename::Exchange) => require(!is_below(from, to), EINVAL)?,
            (Err(error), Rename::Exchange) => return Err(error),
            (Err(_), _) => {}
        }

        // Only an exchange still has something at `to`. Otherwise the second subtree is empty.
        let subtrees = [(self.take_subtree(from), to), (self.take_subtree(to), from)];
        for (subtree, name) in subtrees {
            self.names.borrow_mut().extend(subtree.into_iter().map(|(rest, file)| (format!("{name}{rest}"), file)));
        }
        Ok(())
    }

    /// Removes a name and everything below it. Returns each file with the suffix of its path after `name`.
    fn take_subtree(&self, name: &str) -> Vec<(String, Rc<MemoryFile>)> {
        let suffixes = self.descendants(name).into_iter().map(|below| format!("/{below}")).chain([String::new()]);
        let mut names = self.names.borrow_mut();
        let mut subtree = Vec::new();
        for suffix in suffixes {
            if let Some(file) = names.remove(&format!("{name}{suffix}")) {
                subtree.push((suffix, file));
            }
        }
        subtree
    }
}

impl MemoryFile {
    pub(crate) fn metadata(&self) -> Metadata {
        let len = self.len.get();
        Metadata { inode: self.inode, len, allocated: len, links: self.links.get(), attributes: self.attributes.get() }
    }

    /// What it points to, if it is a symbolic link.
    pub(crate) fn target(&self) -> Option<String> {
        if !self.metadata().is_symlink() {
            return None;
        }
        let mut bytes = Vec::new();
        self.read_at(0, usize::MAX, &mut bytes).ok()?;
        Some(path_from_bytes(&bytes))
    }

    /// Whether a seal forbids new writes and new writable mappings.
    pub(crate) fn is_sealed_for_writing(&self) -> bool {
        self.seals.get() & (F_SEAL_WRITE | F_SEAL_FUTURE_WRITE) != 0
    }

    /// `F_ADD_SEALS`.
    pub(crate) fn add_seals(&self, seals: i32) -> Result<()> {
        const ALL_SEALS: i32 = F_SEAL_SEAL | F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_WRITE | F_SEAL_FUTURE_WRITE;
        require(seals & !ALL_SEALS == 0, EINVAL)?;
        require(self.seals.get() & F_SEAL_SEAL == 0, EPERM)?;
        self.seals.update(|known| known | seals);
        Ok(())
    }

    /// Appends up to `limit` bytes.
    pub(crate) fn read_at(&self, offset: u64, limit: usize, into: &mut Vec<u8>) -> Result<()> {
        let start = into.len();
        let len = limit.min(self.len.get().saturating_sub(offset) as usize);
        into.resize(start + len, 0);
        self.contents.read_exact_at(&mut into[start..], offset).map_err(host_failure)
    }

    pub(crate) fn write_at(&self, bytes: &[u8], offset: u64) -> Result<()> {
        require(!self.is_sealed_for_writing(), EPERM)?;
        if !bytes.is_empty() {
            self.set_len(self.len.get().max(offset.saturating_add(bytes.len() as u64)))?;
        }
        self.contents.write_all_at(bytes, offset).map_err(host_failure)
    }

    /// `FALLOC_FL_PUNCH_HOLE`.
    pub(crate) fn punch(&self, range: Range<u64>) -> Result<()> {
        require(!self.is_sealed_for_writing(), EPERM)?;
        loader::punch_hole(&self.contents, range).map_err(host_failure)?;
        self.set_len(self.len.get())
    }

    /// Sets the length, and updates the modification time even if the length stays the same. Writes rely on that.
    pub(crate) fn set_len(&self, len: u64) -> Result<()> {
        require(len <= MAX_LEN, EFBIG)?;
        if len != self.len.get() {
            let forbidding_seal = if len < self.len.get() { F_SEAL_SHRINK } else { F_SEAL_GROW };
            require(self.seals.get() & forbidding_seal == 0, EPERM)?;
            self.contents.set_len(len).map_err(host_failure)?;
            self.len.set(len);
        }
        let now = world::with(wall_clock);
        self.attributes.update(|old| Attributes { mtime: now, ctime: now, ..old });
        Ok(())
    }
}
