//! Options for opening a file.

use std::io;
use std::path::Path;

use libc::{R_OK, W_OK};

use super::{File, names, on_disk, request};
use crate::devices::disk::{Attributes, Dentry, Follow, os_error};
use crate::trace::digest::hash_bytes;
use crate::world::{DataChange, World};

/// The mode of a file that native code creates.
const FILE_MODE: u32 = 0o644;

/// The access mode of a handle.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Access {
    read: bool,
    write: bool,
}

impl Access {
    pub(super) fn may_read(self) -> io::Result<()> {
        if self.read { Ok(()) } else { Err(os_error(libc::EBADF)) }
    }

    pub(super) fn may_write(self) -> io::Result<()> {
        if self.write { Ok(()) } else { Err(os_error(libc::EBADF)) }
    }

    /// ftruncate(2) fails with EINVAL instead of EBADF.
    pub(super) fn may_truncate(self) -> io::Result<()> {
        if self.write { Ok(()) } else { Err(os_error(libc::EINVAL)) }
    }
}

/// Options for opening a file, like [`std::fs::OpenOptions`].
#[derive(Clone, Copy, Debug, Default)]
pub struct OpenOptions {
    read: bool,
    write: bool,
    truncate: bool,
    create: bool,
    create_new: bool,
}

impl OpenOptions {
    /// Creates a set of options with all options turned off.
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
    /// Fails like open(2), with `NotFound`, `AlreadyExists`, `IsADirectory` or `NotADirectory`. Returns `InvalidInput`
    /// if the options contradict each other.
    pub async fn open(self, path: impl AsRef<Path>) -> io::Result<File> {
        if !self.write && (!self.read || self.truncate || self.create || self.create_new) {
            return Err(os_error(libc::EINVAL));
        }
        self.open_at(&names::find(path, self.follow(true)).await?, FILE_MODE).await
    }

    /// Which links at the end of a path these options follow, with `follows` unless there is `O_NOFOLLOW`.
    #[doc(hidden)]
    pub fn follow(self, follows: bool) -> Follow {
        match (self.create || self.create_new, follows && !self.create_new) {
            (false, true) => Follow::Always,
            (false, false) => Follow::BeforeSlash,
            (true, true) => Follow::UnlessSlash,
            (true, false) => Follow::Never,
        }
    }

    /// Opens a file as open(2) does, which takes any options. Without reading and writing it is `O_PATH`.
    #[doc(hidden)]
    pub async fn open_at(self, at: &Dentry, mode: u32) -> io::Result<File> {
        let creates = self.create || self.create_new;
        let changes = if names::is_free(at) { creates } else { self.truncate && !self.create_new };
        let at = &*names::after_stall(at, changes).await?;
        let open = |world: &mut World| {
            let disk = world.disk();
            disk.check_readable()?;
            if creates && at.is_name() && at.has_slash() {
                return Err(os_error(libc::EISDIR));
            }
            let (inode, is_new) = match at.entry()? {
                Some(_) if self.create_new => return Err(os_error(libc::EEXIST)),
                None if creates => (disk.create(at, mode)?, true),
                _ => (at.file()?.clone(), false),
            };
            let wanted = if self.read { R_OK } else { 0 } | if self.write || self.truncate { W_OK } else { 0 };
            if inode.target.is_some() && wanted != 0 {
                return Err(os_error(libc::ELOOP));
            }
            if !is_new {
                let stamp = if wanted & W_OK != 0 { Some(disk.begin_change()?) } else { None };
                at.caller.may(wanted, inode.attributes.get())?;
                if self.truncate
                    && let Some(stamp) = stamp
                {
                    inode.content.borrow_mut().set_len(0, stamp)?;
                    Attributes::modify(&inode.attributes, at.caller.now);
                }
            }
            if is_new || self.truncate {
                let change = if is_new { DataChange::None } else { DataChange::Discarded { inode: inode.number } };
                let which = hash_bytes(at.path.as_bytes());
                world.record_disk_op_with("create", which, inode.number, change, || at.path.to_string());
            }
            Ok(File::new(inode, Access { read: self.read, write: self.write }, at.path.clone(), world))
        };
        on_disk(|world| open(world).inspect_err(|error| world.record_refusal("open", &at.path, error))).await
    }

    /// Creates a file without a name in a directory, as `O_TMPFILE` does.
    #[doc(hidden)]
    pub async fn open_unnamed(self, within: &Dentry, mode: u32, is_linkable: bool) -> io::Result<File> {
        request::journal(&within.path).await;
        on_disk(|world| {
            let created = world.disk().create_unnamed(within, mode, is_linkable);
            let inode = created.inspect_err(|error| world.record_refusal("open", &within.path, error))?;
            // As Linux shows it.
            let path = format!("{}/#{}", within.path, inode.number);
            world.record_disk_op("create", 0, inode.number, || path.clone());
            Ok(File::new(inode, Access { read: self.read, write: self.write }, path.into(), world))
        })
        .await
    }
}
