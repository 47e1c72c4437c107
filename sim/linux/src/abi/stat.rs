//! `struct stat` and `struct statx`. The process owns all files, and all files are on one device.

use platform::loader::Plain;
use seedbed_core::api::fs::Metadata;
use seedbed_core::devices::disk::Attributes;

use super::USER;

/// The size of a block of the file system in bytes.
pub(crate) const BLOCK: u64 = 4096;

/// The unit of `O_DIRECT`, for offsets, lengths and addresses.
pub(crate) const SECTOR: u64 = 512;

/// The minor device number of all files.
const DEVICE: u32 = 1;

/// The times of the disk are in nanoseconds.
pub(crate) const SECOND: i64 = 1_000_000_000;

/// The inode number that a program sees. Programs take the number 0 for no file.
pub(crate) fn inode_number(metadata: &Metadata) -> u64 {
    metadata.inode.wrapping_add(1)
}

pub(crate) fn stat(metadata: &Metadata) -> libc::stat {
    let Attributes { mode, atime, mtime, ctime, .. } = metadata.attributes;
    let mut stat = libc::stat::zeroed();
    stat.st_dev = libc::makedev(0, DEVICE);
    stat.st_ino = inode_number(metadata);
    stat.st_mode = mode;
    stat.st_nlink = metadata.links as _;
    stat.st_uid = USER;
    stat.st_gid = USER;
    stat.st_size = metadata.len as i64;
    stat.st_blksize = BLOCK as _;
    stat.st_blocks = metadata.allocated.div_ceil(SECTOR) as i64;
    (stat.st_atime, stat.st_atime_nsec) = split(atime);
    (stat.st_mtime, stat.st_mtime_nsec) = split(mtime);
    (stat.st_ctime, stat.st_ctime_nsec) = split(ctime);
    stat
}

pub(crate) fn statx(metadata: &Metadata) -> libc::statx {
    let Attributes { mode, atime, mtime, ctime, btime } = metadata.attributes;
    let mut stat = libc::statx::zeroed();
    stat.stx_mask = libc::STATX_BASIC_STATS | libc::STATX_BTIME | libc::STATX_DIOALIGN;
    stat.stx_dev_minor = DEVICE;
    stat.stx_ino = inode_number(metadata);
    stat.stx_mode = mode as u16;
    stat.stx_nlink = metadata.links;
    stat.stx_uid = USER;
    stat.stx_gid = USER;
    stat.stx_size = metadata.len;
    stat.stx_blksize = BLOCK as u32;
    stat.stx_blocks = metadata.allocated.div_ceil(SECTOR);
    stat.stx_dio_mem_align = SECTOR as u32;
    stat.stx_dio_offset_align = SECTOR as u32;
    set_timestamp(&mut stat.stx_atime, atime);
    set_timestamp(&mut stat.stx_mtime, mtime);
    set_timestamp(&mut stat.stx_ctime, ctime);
    set_timestamp(&mut stat.stx_btime, btime);
    stat
}

fn set_timestamp(field: &mut libc::statx_timestamp, time: i64) {
    let (seconds, nanos) = split(time);
    field.tv_sec = seconds;
    field.tv_nsec = nanos as u32;
}

/// A time of the disk in seconds and nanoseconds.
fn split(time: i64) -> (i64, i64) {
    (time.div_euclid(SECOND), time.rem_euclid(SECOND))
}
