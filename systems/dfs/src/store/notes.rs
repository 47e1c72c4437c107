//! What a store tells the checks. These details would crowd a trace.

use std::ops::Range;

use seedbed::collections::Map;

use super::blocks::checksum;
use super::{Replica, path_of};
use crate::{Handle, Version};
use rsm::digest_of;

/// The metadata of a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Metadata {
    pub version: Version,
    pub serial: u64,
    pub len: u32,
    /// A hash of the checksums.
    pub sums: u64,
    pub file: u64,
}

impl Metadata {
    pub(super) fn of(Replica { version, serial, len, sums, file, .. }: &Replica) -> Metadata {
        Metadata { version: *version, serial: *serial, len: *len, sums: digest_of(sums), file: *file }
    }

    /// The path of the replica's file.
    pub(crate) fn path(&self) -> String {
        path_of(self.file)
    }

    /// Whether a file with these bytes has the length and the checksums.
    pub(crate) fn describes(&self, bytes: &[u8], block: u32) -> bool {
        let blocks = bytes.chunks(block as usize).enumerate();
        let sums: Vec<u32> = blocks.map(|(at, block)| checksum(self.file, at, block)).collect();
        bytes.len() == self.len as usize && digest_of(&sums) == self.sums
    }
}

/// The master may leave a chunk with as few as this many replicas, and delete the others.
pub(crate) struct LeastReplicas(pub usize);

/// A replica is about to get this state, or to be dropped. A crash leaves the old state or the new one.
pub(crate) struct Storing(pub Handle, pub Option<Metadata>);

/// A replica has this state, or is dropped. The server may say so to others from now on.
pub(crate) struct Stored(pub Handle, pub Option<Metadata>);

/// A read of a replica has failed.
pub(crate) struct Unreadable {
    pub handle: Handle,
    pub metadata: Metadata,
    /// The checksum of each block.
    pub sums: Vec<u32>,
    /// The bytes of a block.
    pub block: u32,
}

impl Unreadable {
    /// The blocks that do not match their checksums, if the file has these bytes.
    pub(crate) fn mismatches<'a>(&'a self, bytes: &'a [u8]) -> impl Iterator<Item = Range<u32>> + 'a {
        self.sums.iter().enumerate().filter_map(|(at, sum)| {
            let from = at as u32 * self.block;
            let to = (from + self.block).min(self.metadata.len);
            let found = bytes.get(from as usize..to as usize).map(|block| checksum(self.metadata.file, at, block));
            (found != Some(*sum)).then_some(from..to)
        })
    }
}

/// Recovery reads the disk, or is about to discard what it cannot read.
pub(crate) struct Recovering;

/// Recovery has found these replicas.
pub(crate) struct Recovered {
    pub replicas: Map<Handle, Metadata>,
    /// The bytes of a block.
    pub block: u32,
}
