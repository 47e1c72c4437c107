//! The status of files that are not on the node's disk. Their times are all 1970.

use libc::{S_IFDIR, S_IFREG};
use seedbed_core::api::fs::Metadata;
use seedbed_core::devices::disk::Attributes;
use seedbed_core::trace::digest::hash_bytes;

use super::regular::ReadOnly;
use super::stream::Stream;

// No inode of the disk has these numbers.
const STREAM_INODE: u64 = u64::MAX - 1;
const MOUNTED_DIRECTORY_INODE: u64 = u64::MAX - 2;

fn metadata(mode: u32, len: u64, inode: u64) -> Metadata {
    Metadata { inode, len, allocated: len, links: 1, attributes: Attributes::new(mode, 0) }
}

pub(crate) fn of_read_only(file: &ReadOnly) -> Metadata {
    let (len, inode) = match file {
        ReadOnly::Machine { file, inode } => (file.len, *inode),
        ReadOnly::Generated(text) => (text.len() as u64, hash_bytes(text.as_bytes())),
    };
    metadata(S_IFREG | 0o555, len, inode)
}

pub(crate) fn of_stream(stream: &dyn Stream) -> Metadata {
    metadata(stream.file_type() | 0o600, 0, STREAM_INODE)
}

pub(crate) fn of_mounted_directory() -> Metadata {
    metadata(S_IFDIR | 0o555, 0, MOUNTED_DIRECTORY_INODE)
}
