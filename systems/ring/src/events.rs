//! The events of nodes.

use sim::{NodeId, event};

use crate::members::Status;

event! {
    /// A node coordinates a client's write.
    "ring.written" => pub struct Written {
        /// The value, which no other write has; none for a delete.
        pub value: Option<u64>,
        /// The nodes that own the key.
        pub owners: Vec<NodeId>,
    }

    /// A node has a value durably.
    "ring.stored" => pub struct Stored {
        /// The value.
        pub value: u64,
    }

    /// A node takes a write for owners that do not answer.
    "ring.hinted" => pub struct Hinted {
        /// The partition of the key.
        pub partition: u32,
    }

    /// A node has handed over to the owners what it held for them.
    "ring.handed_over" => pub struct HandedOver {
        /// The partition of the keys.
        pub partition: u32,
        /// How many.
        pub keys: u64,
    }

    /// A read found an owner with old versions, and sent it the new ones.
    "ring.read_repaired" => pub struct ReadRepaired {
        /// The owner.
        pub owner: NodeId,
    }

    /// A comparison of two owners found keys that differ.
    "ring.synchronized" => pub struct Synchronized {
        /// How many.
        pub keys: u64,
    }

    /// The traces of deletes are gone.
    "ring.forgotten" => pub struct Forgotten {
        /// How many.
        pub keys: u64,
    }

    /// A node joins or leaves.
    "ring.status_changed" => pub struct StatusChanged {
        /// What it is now.
        pub status: Status,
    }

    /// A node that joins or leaves has exchanged keys with those that own them before or after.
    "ring.moved" => pub struct Moved {
        /// The number of partitions that it gains or loses.
        pub partitions: u64,
        /// The number of keys that were not the same.
        pub keys: u64,
    }

    /// A node does not answer.
    "ring.suspected" => pub struct Suspected {
        /// That node.
        pub node: NodeId,
    }

    /// A node has not answered for long.
    "ring.declared_dead" => pub struct DeclaredDead {
        /// That node.
        pub node: NodeId,
    }

    /// A node hears that others suspect it, and says that it is up.
    "ring.refuted" => pub struct Refuted {
        /// Its new incarnation.
        pub incarnation: u64,
    }
}
