//! The events of nodes.

use seedbed::{NodeId, event};

use crate::members::Status;

event! {
    /// A node has read its disk. It coordinates nothing until it has gossiped with another one.
    "ring.started" => pub struct Started {
        /// The number of its keys.
        pub keys: u64,
    }

    /// A node has lost data, and counts towards no strict quorum until it has caught up.
    "ring.catching_up" => pub struct CatchingUp {
        /// The number of keys that it has left.
        pub keys: u64,
    }

    /// A node that had lost data has fetched its partitions again.
    "ring.caught_up" => pub struct CaughtUp {
        /// The number of its keys.
        pub keys: u64,
    }

    /// A node coordinates a client's write.
    "ring.written" => pub struct Written {
        /// The key.
        pub key: String,
        /// The value, which no other write has; none for a delete.
        pub value: Option<u64>,
        /// The nodes that own the key.
        pub owners: Vec<NodeId>,
    }

    /// A node has a value durably.
    "ring.stored" => pub struct Stored {
        /// The key.
        pub key: String,
        /// The value.
        pub value: u64,
    }

    /// A fallback node stores a write as a hint, for owners that do not answer.
    "ring.hinted" => pub struct Hinted {
        /// The partition of the key.
        pub partition: u32,
    }

    /// Hinted handoff: a node has delivered its hints to the owners.
    "ring.handed_off" => pub struct HandedOff {
        /// The partition of the keys.
        pub partition: u32,
        /// How many.
        pub keys: u64,
    }

    /// Read repair: a read found an owner with stale versions, and sent it the new ones.
    "ring.read_repaired" => pub struct ReadRepaired {
        /// The key.
        pub key: String,
        /// The owner.
        pub owner: NodeId,
    }

    /// Anti-entropy between two owners found keys that differ.
    "ring.synchronized" => pub struct Synchronized {
        /// How many.
        pub keys: u64,
    }

    /// A node has stored a tombstone, whose grace period begins.
    "ring.tombstone_stored" => pub struct TombstoneStored {
        /// The key.
        pub key: String,
    }

    /// A node waits for all others to agree to the purge of expired tombstones.
    "ring.purge_proposed" => pub struct PurgeProposed {
        /// How many.
        pub keys: u64,
    }

    /// Tombstones were purged.
    "ring.tombstones_purged" => pub struct TombstonesPurged {
        /// How many.
        pub keys: u64,
    }

    /// A node joins, leaves or is removed. Unless it is up or has left, it now waits for a transfer.
    "ring.status_changed" => pub struct StatusChanged {
        /// That node.
        pub node: NodeId,
        /// What it is now.
        pub status: Status,
    }

    /// For a change of members, a node has transferred keys from their old owners, or to their new ones.
    "ring.moved" => pub struct Moved {
        /// The number of partitions that it transfers.
        pub partitions: u64,
        /// The number of keys that differed.
        pub keys: u64,
    }

    /// An overloaded node drops a write, or refuses a read.
    "ring.shed" => pub struct Shed {
        /// Whether the request is a write.
        pub is_write: bool,
    }

    /// The failure detector suspects a node.
    "ring.suspected" => pub struct Suspected {
        /// That node.
        pub node: NodeId,
    }

    /// A suspected node has not refuted the suspicion in time.
    "ring.declared_dead" => pub struct DeclaredDead {
        /// That node.
        pub node: NodeId,
    }

    /// A node learns that it is suspected, and refutes that.
    "ring.refuted" => pub struct Refuted {
        /// Its new incarnation.
        pub incarnation: u64,
    }
}
