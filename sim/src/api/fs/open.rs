//! Options for opening a file.

use std::io;
use std::path::Path;

use super::{File, on_disk};
use crate::devices::disk::{Entry, error, path};
use crate::trace::digest::hash_bytes;
use crate::world::World;

/// The access mode of a handle.
#[derive(Clone, Copy, Debug)]
pub(super) struct Access {
    read: bool,
    write: bool,
}

impl Access {
    pub(super) fn may_read(self) -> io::Result<()> {
        if self.read { Ok(()) } else { Err(error::bad_handle()) }
    }

    pub(super) fn may_write(self) -> io::Result<()> {
        if self.write { Ok(()) } else { Err(error::bad_handle()) }
    }

    /// ftruncate(2) fails with EINVAL instead of EBADF.
    pub(super) fn may_truncate(self) -> io::Result<()> {
        if self.write { Ok(()) } else { Err(error::invalid()) }
    }
}

/// Options for opening a file, as [`std::fs::OpenOptions`].
#[derive(Clone, Copy, Debug, Default)]
pub struct OpenOptions {
    read: bool,
    write: bool,
    truncate: bool,
    create: bool,
    create_new: bool,
}

impl OpenOptions {
    /// All options are off.
    pub fn new() -> OpenOptions {
        OpenOptions::default()
    }

    /// Opens for reading.
    pub fn read(mut self, read: bool) -> Self {
        self.read = read;
        self
    }

    /// Opens for writing.
    pub fn write(mut self, write: bool) -> Self {
        self.write = write;
        self
    }

    /// Truncates the file (`O_TRUNC`).
    pub fn truncate(mut self, truncate: bool) -> Self {
        self.truncate = truncate;
        self
    }

    /// Creates the file if it does not exist (`O_CREAT`).
    pub fn create(mut self, create: bool) -> Self {
        self.create = create;
        self
    }

    /// Creates the file, and fails if it exists (`O_CREAT | O_EXCL`).
    pub fn create_new(mut self, create_new: bool) -> Self {
        self.create_new = create_new;
        self
    }

    /// Opens the file.
    ///
    /// # Errors
    ///
    /// Those of open(2): `NotFound`, `AlreadyExists`, `IsADirectory`, `NotADirectory`; `InvalidInput` for options that
    /// contradict each other.
    pub async fn open(self, path: impl AsRef<Path>) -> io::Result<File> {
        let path = path::text(&path)?;
        let creates = self.create || self.create_new;
        if !self.write && (!self.read || self.truncate || creates) {
            return Err(error::invalid());
        }
        let open = |world: &mut World| {
            let disk = world.disk();
            disk.check_readable()?;
            if creates && path::names_dir(path) {
                disk.namespace().resolve_parent(path)?;
                return Err(error::is_a_directory());
            }
            let (inode, is_new) = match disk.namespace().find(path) {
                Ok(_) if self.create_new => return Err(error::already_exists()),
                Ok(Entry::Dir(_)) => return Err(error::is_a_directory()),
                Ok(Entry::File(inode)) => (inode, false),
                Err(error) if error.kind() == io::ErrorKind::NotFound && creates => (disk.create(path)?, true),
                Err(error) => return Err(error),
            };
            if self.write && !is_new {
                let stamp = disk.begin_change()?;
                if self.truncate {
                    inode.content.borrow_mut().set_len(0, stamp)?;
                }
            }
            let owner = (world.kernel.current.node, world.kernel.current.incarnation);
            if is_new || self.truncate {
                world.record_disk_op("create", hash_bytes(path.as_bytes()), inode.number, || path.to_owned());
            }
            Ok(File::new(inode, Access { read: self.read, write: self.write }, path, owner))
        };
        on_disk(|world| open(world).inspect_err(|error| world.record_refusal("open", path, error))).await
    }
}
