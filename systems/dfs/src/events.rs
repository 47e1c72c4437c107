//! The events of the master and of chunkservers. Each replica of the master reports those that have an index.

use rsm::At;
use seedbed::{NodeId, event, observe};

use crate::chunk::Chunk;
use crate::{Handle, Version};

event! {
    /// The master has granted a lease.
    "dfs.leased" => pub struct Leased {
        /// The entry of the master's log.
        pub index: u64,
        /// The chunk.
        pub handle: Handle,
        /// The version of the lease.
        pub version: Version,
        /// The primary.
        pub holder: NodeId,
        /// The members, which must apply each mutation.
        pub members: Vec<NodeId>,
    }

    /// The members of a chunk have changed.
    "dfs.members" => pub struct Members {
        /// The entry of the master's log.
        pub index: u64,
        /// The chunk.
        pub handle: Handle,
        /// The servers.
        pub members: Vec<NodeId>,
    }

    /// The number of live, intact replicas of a chunk has changed.
    "dfs.replicas" => pub struct Replicas {
        /// The entry of the master's log.
        pub index: u64,
        /// The chunk.
        pub handle: Handle,
        /// How many there are.
        pub good: u32,
        /// How many there should be.
        pub goal: u32,
    }

    /// The master stops granting and extending leases of a chunk, and waits until the last one is given up or expires.
    "dfs.freezing" => pub struct Freezing {
        /// The entry of the master's log.
        pub index: u64,
        /// The chunk.
        pub handle: Handle,
        /// Whether a primary still holds a lease.
        pub is_leased: bool,
    }

    /// The master has excluded a member. The next lease waits until that server has dropped its replica, or until its
    /// heartbeats time out.
    "dfs.excluded" => pub struct Excluded {
        /// The entry of the master's log.
        pub index: u64,
        /// The chunk.
        pub handle: Handle,
        /// The server.
        pub server: NodeId,
    }

    /// A file or a directory is deleted. Garbage collection waits for `trash_retention`.
    "dfs.trashed" => pub struct Trashed {
        /// The entry of the master's log.
        pub index: u64,
    }

    /// A clone has failed. The master waits for three times `freeze_time` from its start before another server may try.
    "dfs.clone_failed" => pub struct CloneFailed {
        /// The chunk.
        pub handle: Handle,
    }

    /// A server begins to clone a chunk, for re-replication, repair or rebalancing.
    "dfs.cloning" => pub struct Cloning {
        /// The chunk.
        pub handle: Handle,
    }

    /// A server has cloned a chunk, and is a member with an intact replica.
    "dfs.joined" => pub struct Joined {
        /// The entry of the master's log.
        pub index: u64,
        /// The chunk.
        pub handle: Handle,
        /// The server.
        pub server: NodeId,
    }

    /// A snapshot shares chunks.
    "dfs.shared" => pub struct Shared {
        /// The entry of the master's log.
        pub index: u64,
        /// How many chunks.
        pub chunks: u32,
    }

    /// The master has garbage-collected a chunk that no file refers to.
    "dfs.garbage_collected" => pub struct GarbageCollected {
        /// The entry of the master's log.
        pub index: u64,
        /// The chunk.
        pub handle: Handle,
    }

    /// A server holds a lease as the primary, or no longer does.
    "dfs.holds_lease" => pub struct HoldsLease {
        /// The chunk.
        pub handle: Handle,
        /// For how long at most, by the server's own clock; 0 if it does not.
        pub left_ns: u64,
    }

    /// The master has confirmed replicas of a server, which may serve them.
    "dfs.confirmed" => pub struct Confirmed {
        /// The chunks.
        pub handles: Vec<Handle>,
        /// For how long at most, by the server's own clock.
        pub left_ns: u64,
    }

    /// A server has a mutation on its disk.
    "dfs.applied" => pub struct Applied {
        /// The chunk.
        pub handle: Handle,
        /// The version of the lease.
        pub version: Version,
        /// The serial number of the mutation.
        pub serial: u64,
        /// Where it begins in the chunk.
        pub offset: u32,
        /// A hash of the bytes.
        pub hash: u64,
    }

    /// The primary acknowledges a mutation.
    "dfs.acked" => pub struct Acked {
        /// The chunk.
        pub handle: Handle,
        /// The version of the lease.
        pub version: Version,
        /// The serial number of the mutation.
        pub serial: u64,
    }

    /// A server has found a corrupt block.
    "dfs.damaged" => pub struct Damaged {
        /// The chunk.
        pub handle: Handle,
        /// Whether the corruption is persistent: each read returns the same wrong bytes.
        pub lasts: bool,
    }

    /// A client has waited until all chunks are fully replicated, and all replicas were scrubbed.
    "dfs.verified" => pub struct Verified {}

    /// A server has dropped a replica.
    "dfs.dropped" => pub struct Dropped {
        /// The chunk.
        pub handle: Handle,
    }
}

impl Members {
    /// Reports the members of a chunk.
    pub(super) fn observe(at: &At, handle: Handle, chunk: &Chunk) {
        observe!(Members { index: at.index, handle, members: chunk.members.keys().copied().collect() });
    }
}

/// A chunkserver serves a read. This is a [note](seedbed::event::note), so it is in no trace.
pub(crate) struct ReadServed;
