//! The file systems that are mounted on a node. stat(2), statfs(2), openat2(2) and `/proc` all describe these.

use seedbed_core::devices::disk;
use seedbed_core::world;

use crate::abi::MEMORY;
use crate::abi::stat::{self, CGROUP_INODES, DEVICE_INODES, PROC_INODES, SYSFS_INODES, TMPFS_INODES};

/// A mounted file system.
#[derive(Clone, Copy)]
pub(crate) struct FileSystem {
    /// The normalized path of its mount point.
    pub point: &'static str,
    /// The name of its type.
    pub kind: &'static str,
    /// The number of its type in statfs(2).
    pub magic: i64,
    /// The beginning of its range of inodes.
    pub first_inode: u64,
    /// Its total bytes.
    pub size: u64,
    /// Its free bytes.
    pub free: u64,
}

/// The file systems of the kernel. Each follows the one on which it is mounted.
const OF_KERNEL: [FileSystem; 5] = [
    FileSystem::empty("dev", "devtmpfs", libc::TMPFS_MAGIC, DEVICE_INODES),
    // By default, a tmpfs may use half of the memory.
    FileSystem {
        size: MEMORY / 2,
        free: MEMORY / 2,
        ..FileSystem::empty("dev/shm", "tmpfs", libc::TMPFS_MAGIC, TMPFS_INODES)
    },
    FileSystem::empty("proc", "proc", libc::PROC_SUPER_MAGIC, PROC_INODES),
    FileSystem::empty("sys", "sysfs", libc::SYSFS_MAGIC, SYSFS_INODES),
    FileSystem::empty("sys/fs/cgroup", "cgroup2", libc::CGROUP2_SUPER_MAGIC, CGROUP_INODES),
];

impl FileSystem {
    const fn empty(point: &'static str, kind: &'static str, magic: i64, first_inode: u64) -> FileSystem {
        FileSystem { point, kind, magic, first_inode, size: 0, free: 0 }
    }

    /// That of the node's disk. The files that overlay the disk, such as those of the host, count as a part of it.
    pub(crate) fn root() -> FileSystem {
        let (kind, magic) = match world::with(|world| world.disk().file_system()) {
            // No real file system has this number, so a program cannot assume the guarantees of any of them.
            disk::FileSystem::Posix => ("seedbed", 0x05EE_DBED),
            disk::FileSystem::Ext4 => ("ext4", libc::EXT4_SUPER_MAGIC),
            disk::FileSystem::Xfs => ("xfs", libc::XFS_SUPER_MAGIC),
            disk::FileSystem::Btrfs => ("btrfs", libc::BTRFS_SUPER_MAGIC),
            other => unreachable!("{other:?} has no magic number"),
        };
        let (size, free) = world::with(|world| world.disk().usage());
        FileSystem { point: "", kind, magic, first_inode: 0, size, free }
    }

    /// All of them, in the order of their mounting.
    pub(crate) fn all() -> impl Iterator<Item = FileSystem> {
        [FileSystem::root()].into_iter().chain(OF_KERNEL)
    }

    /// The one that has a normalized path.
    pub(crate) fn at(path: &str) -> FileSystem {
        FileSystem::of_kernel_at(path).copied().unwrap_or_else(FileSystem::root)
    }

    /// As [`FileSystem::at`], but `None` for the root, so that no node is needed.
    pub(crate) fn of_kernel_at(path: &str) -> Option<&'static FileSystem> {
        let is_within = |point| path.strip_prefix(point).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'));
        OF_KERNEL.iter().rfind(|mounted| is_within(mounted.point))
    }

    /// Its minor device number, which is also the id of its mount.
    pub(crate) fn device(&self) -> u32 {
        stat::device(self.first_inode)
    }
}
