//! The metadata that stat(2) reports for a file, a directory or a symbolic link.

use std::cell::Cell;

/// A user id and a group id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Owner {
    /// The user id.
    pub user: u32,
    /// The group id.
    pub group: u32,
}

impl Owner {
    /// The superuser and its group.
    pub const ROOT: Owner = Owner { user: 0, group: 0 };
}

/// The mode, the owner and the times of an inode. A crash keeps them as they are.
///
/// Times are nanoseconds since 1970, by the node's wall clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Attributes {
    /// The file type and the permissions.
    pub mode: u32,
    /// A file without an owner belongs to whoever uses it.
    pub owner: Option<Owner>,
    /// Reads do not change it, as with the mount option `noatime`.
    pub atime: i64,
    /// The last change of the contents.
    pub mtime: i64,
    /// The last change of the contents or the attributes.
    pub ctime: i64,
    /// The creation.
    pub btime: i64,
}

impl Attributes {
    /// Those of a file without an owner that is created at the time `now`.
    pub fn new(mode: u32, now: i64) -> Attributes {
        Attributes { mode, owner: None, atime: now, mtime: now, ctime: now, btime: now }
    }

    /// The contents have changed.
    #[inline]
    pub(crate) fn modify(of: &Cell<Attributes>, now: i64) {
        of.update(|old| Attributes { mtime: now, ctime: now, ..old });
    }

    pub(crate) fn file_type(self) -> u32 {
        self.mode & S_IFMT
    }
}

// The C library's constants have another type on some platforms.
pub(super) const S_IFMT: u32 = 0o170_000;
pub(super) const S_IFDIR: u32 = 0o040_000;
pub(super) const S_IFREG: u32 = 0o100_000;
pub(super) const S_IFLNK: u32 = 0o120_000;

/// The metadata of a file, a directory or a symbolic link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Metadata {
    /// The inode number, which is unique on its disk.
    #[doc(hidden)]
    pub inode: u64,
    #[doc(hidden)]
    pub len: u64,
    /// The number of bytes allocated on the disk.
    #[doc(hidden)]
    pub allocated: u64,
    #[doc(hidden)]
    pub links: u32,
    #[doc(hidden)]
    pub attributes: Attributes,
}

impl Metadata {
    /// Returns the length in bytes, including unsynced writes. The length of a directory is 0, and the length of a
    /// symbolic link is the length of its target path.
    #[allow(clippy::len_without_is_empty, reason = "as std's")]
    pub fn len(&self) -> u64 {
        self.len
    }

    /// Returns whether this is a directory.
    pub fn is_dir(&self) -> bool {
        self.attributes.file_type() == S_IFDIR
    }

    /// Returns whether this is a regular file.
    pub fn is_file(&self) -> bool {
        self.attributes.file_type() == S_IFREG
    }

    /// Returns whether this is a symbolic link, which is possible only for the result of
    /// [`symlink_metadata`](crate::api::fs::symlink_metadata).
    pub fn is_symlink(&self) -> bool {
        self.attributes.file_type() == S_IFLNK
    }
}
