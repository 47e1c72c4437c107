//! The metadata that stat(2) reports for files that are not on the node's disk, and their inode numbers.

use std::cell::Cell;

use libc::{S_IFCHR, S_IFIFO};
use seedbed_core::api::fs::Metadata;
use seedbed_core::devices::disk::Attributes;
use seedbed_core::trace::digest::hash_bytes;

use super::file_systems::FileSystem;
use super::stream::StreamKind;
use crate::abi::stat::{ANONYMOUS_INODES, DEVICE_INODES, HASHED_INODES, TMPFS_INODES};

seedbed_core::node_local! {
    static LAST_ANONYMOUS_INODE: Cell<u64> = Cell::new(ANONYMOUS_INODES);
}

/// The inode of a new pipe, socket or other file without a name.
pub(super) fn new_anonymous_inode() -> u64 {
    LAST_ANONYMOUS_INODE.with(|last| {
        last.update(|inode| inode + 1);
        last.get()
    })
}

/// The inode of a file that is known by a hash, such as that of its path.
pub(crate) fn hashed_inode(hash: u64) -> u64 {
    HASHED_INODES | hash >> 3
}

/// The status of a file whose times are all `time`, in nanoseconds since 1970.
pub(crate) fn new(mode: u32, len: u64, inode: u64, time: i64) -> Metadata {
    Metadata { inode, len, allocated: len, links: 1, attributes: Attributes::new(mode, time) }
}

/// As [`new`], for a file that is known by its path.
pub(crate) fn at_path(path: &str, mode: u32, len: u64, time: i64) -> Metadata {
    let hash = hash_bytes(path.as_bytes());
    let inode = match FileSystem::of_kernel_at(path) {
        // Each of their ranges has room for 40 bits.
        Some(mounted) => mounted.first_inode | hash >> 24,
        None => hashed_inode(hash),
    };
    new(mode, len, inode, time)
}

/// As [`at_path`], for an entry of the host, which may have an owner.
pub(crate) fn of_host(path: &str, len: u64, attributes: Attributes) -> Metadata {
    Metadata { attributes, ..at_path(path, 0, len, 0) }
}

/// The status of `/dev/shm`. Its inode is the last of that file system.
pub(crate) fn of_tmpfs_root() -> Metadata {
    new(libc::S_IFDIR | 0o1777, 0, 2 * TMPFS_INODES - 1, 0)
}

/// The status of a stream. `inode` is that of its open file. A device ignores it, and derives its inode from its major
/// and minor number, so that it has the same status wherever it is open.
pub(crate) fn of_stream(kind: StreamKind, inode: u64) -> Metadata {
    const FIRST_PSEUDOTERMINAL: StreamKind = StreamKind::Device(136, 0);
    match kind {
        StreamKind::Pipe => new(S_IFIFO | 0o600, 0, inode, 0),
        StreamKind::Terminal => of_stream(FIRST_PSEUDOTERMINAL, inode),
        StreamKind::Device(major, minor) => {
            new(S_IFCHR | 0o666, 0, DEVICE_INODES | u64::from(u16::from_le_bytes([minor, major])), 0)
        }
        // As on Linux, the mode of an anonymous inode has no file type.
        StreamKind::Anonymous(_) => new(0o600, 0, inode, 0),
    }
}
