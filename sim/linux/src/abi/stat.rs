//! `struct stat`, `struct statx` and `struct statfs`, and their conversion from the simulator's [`Metadata`].
//!
//! The device of a file is derived from its inode number.

use seedbed_core::api::fs::Metadata;
use seedbed_core::devices::disk::{Attributes, Caller, Owner};
use zerocopy::FromZeros;

use super::structures;
use super::time::Timespec;

/// The size of a block of the file system in bytes.
pub(crate) const BLOCK: u64 = 4096;

/// The unit of `O_DIRECT`, for offsets, lengths and addresses.
pub(crate) const SECTOR: u64 = 512;

// The inodes of the disk are numbered from 0. Each other kind of file has a range of its own, which begins at one of
// these numbers. All ranges stay below 2⁶³.
pub(crate) const ANONYMOUS_INODES: u64 = 1 << 40;
pub(crate) const DEVICE_INODES: u64 = 1 << 41;
pub(crate) const TMPFS_INODES: u64 = 1 << 42;
pub(crate) const PROC_INODES: u64 = 1 << 43;
pub(crate) const SYSFS_INODES: u64 = 1 << 44;
pub(crate) const CGROUP_INODES: u64 = 1 << 45;
pub(crate) const HASHED_INODES: u64 = 1 << 62;

/// One second in nanoseconds, the unit of the disk's timestamps.
pub(crate) const SECOND: i64 = 1_000_000_000;

structures! {
    struct Stat {
        device: u64,
        inode: u64,
        links: u64,
        pub mode: u32,
        user: u32,
        group: u32,
        padding: u32,
        special_device: u64,
        pub len: u64,
        block_size: u64,
        sectors: u64,
        atime: Timespec,
        mtime: Timespec,
        ctime: Timespec,
        unused: [u64; 3],
    }

    struct Statx {
        mask: u32,
        block_size: u32,
        attributes: u64,
        links: u32,
        user: u32,
        group: u32,
        /// `stx_mode` has 16 bits, and is followed by 16 bits of padding.
        pub mode: u32,
        inode: u64,
        pub len: u64,
        sectors: u64,
        attributes_mask: u64,
        /// A `struct statx_timestamp` has the bytes of a `struct timespec`.
        atime: Timespec,
        btime: Timespec,
        ctime: Timespec,
        mtime: Timespec,
        /// This field and the next each hold a major and a minor number.
        special_device: [u32; 2],
        device: [u32; 2],
        mount: u64,
        direct_memory_alignment: u32,
        direct_offset_alignment: u32,
        unused: [u64; 12],
    }

    #[derive(Default)]
    struct Statfs {
        pub magic: u64,
        pub block_size: u64,
        pub blocks: u64,
        pub free_blocks: u64,
        pub available_blocks: u64,
        pub inodes: u64,
        pub free_inodes: u64,
        pub id: u64,
        pub longest_name: u64,
        pub fragment_size: u64,
        pub flags: u64,
        pub unused: [u64; 4],
    }
}

/// The inode number that a program sees. It is never 0, because programs take that to mean no file.
pub(crate) fn inode_number(metadata: &Metadata) -> u64 {
    metadata.inode.wrapping_add(1)
}

/// The minor device number of a file's file system. Files that overlay the disk, such as mounts, get the disk's number.
///
/// `/dev/shm` must have a number of its own: InnoDB (MariaDB 10.11) assumes that a log on the same device as `/dev/shm`
/// is in persistent memory, and never syncs it.
pub(crate) fn device(inode: u64) -> u32 {
    match inode {
        ..ANONYMOUS_INODES | HASHED_INODES.. => 1,
        ANONYMOUS_INODES..DEVICE_INODES => 2,
        DEVICE_INODES..TMPFS_INODES => 3,
        TMPFS_INODES..PROC_INODES => 4,
        PROC_INODES..SYSFS_INODES => 5,
        SYSFS_INODES..CGROUP_INODES => 6,
        CGROUP_INODES..HASHED_INODES => 7,
    }
}

/// The major and the minor number of a character device, which are the two low bytes of its inode.
fn special_device(metadata: &Metadata) -> [u32; 2] {
    let [minor, major, ..] = metadata.inode.to_le_bytes();
    if metadata.attributes.mode & libc::S_IFMT == libc::S_IFCHR { [major.into(), minor.into()] } else { [0, 0] }
}

/// Converts a timestamp of the disk to seconds and nanoseconds. The nanoseconds are never negative, even before 1970.
fn split(time: i64) -> Timespec {
    Timespec { seconds: time.div_euclid(SECOND), nanos: time.rem_euclid(SECOND) }
}

impl Stat {
    pub(crate) fn new(metadata: &Metadata, caller: &Caller) -> Stat {
        let Owner { user, group } = caller.owner_of(metadata.attributes);
        let Attributes { mode, atime, mtime, ctime, .. } = metadata.attributes;
        let [major, minor] = special_device(metadata);
        Stat {
            device: libc::makedev(0, device(metadata.inode)),
            inode: inode_number(metadata),
            links: metadata.links.into(),
            mode,
            user,
            group,
            special_device: libc::makedev(major, minor),
            len: metadata.len,
            block_size: BLOCK,
            sectors: metadata.allocated.div_ceil(SECTOR),
            atime: split(atime),
            mtime: split(mtime),
            ctime: split(ctime),
            ..Stat::new_zeroed()
        }
    }
}

impl Statx {
    pub(crate) fn new(metadata: &Metadata, caller: &Caller) -> Statx {
        let Owner { user, group } = caller.owner_of(metadata.attributes);
        let Attributes { mode, atime, mtime, ctime, btime, .. } = metadata.attributes;
        Statx {
            mask: libc::STATX_BASIC_STATS | libc::STATX_BTIME | libc::STATX_DIOALIGN,
            block_size: BLOCK as u32,
            links: metadata.links,
            user,
            group,
            mode,
            inode: inode_number(metadata),
            len: metadata.len,
            sectors: metadata.allocated.div_ceil(SECTOR),
            atime: split(atime),
            btime: split(btime),
            ctime: split(ctime),
            mtime: split(mtime),
            special_device: special_device(metadata),
            device: [0, device(metadata.inode)],
            direct_memory_alignment: SECTOR as u32,
            direct_offset_alignment: SECTOR as u32,
            ..Statx::new_zeroed()
        }
    }
}

const _: () = assert!(size_of::<Stat>() == 144 && size_of::<Statx>() == 256 && size_of::<Statfs>() == 120);
