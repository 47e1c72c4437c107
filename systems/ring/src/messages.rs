//! The requests to a node.

use std::time::Duration;

use kit::session::RequestId;
use seedbed::NodeId;
use seedbed::rpc::Service;
use serde::{Deserialize, Serialize};

use crate::members::Members;
use crate::merkle::Span;
use crate::store::Entries;
use crate::version::{Versions, Write};

/// The port of all nodes.
pub const PORT: u16 = 1;

/// The service of a node.
pub struct Ring;

impl Service for Ring {
    type Request = Request;
    type Reply = Reply;
}

/// A request of a client, of another node, or of an operator. A node that cannot do what is asked replies
/// [`Reply::Failed`]; then nothing was done.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Request {
    /// A client reads a key: [`Reply::Found`], or [`Reply::Overloaded`].
    Get {
        /// The key.
        key: String,
        /// If a quorum has nothing of the key, the coordinator should wait for the other owners too.
        confirm_absence: bool,
    },
    /// Who owns a key? [`Reply::Owners`].
    Owners(String),
    /// A client writes a key: [`Reply::Written`], [`Reply::Owners`] if this is none of them, or [`Reply::OtherEpoch`].
    Put(Put),
    /// What does this node have of a key? [`Reply::Versions`].
    Read(String),
    /// Merge these versions: [`Reply::Ok`].
    Merge(Entries),
    /// Anti-entropy: the sender's Merkle tree has these hashes. [`Reply::Differ`].
    Compare(Vec<(Span, u64)>),
    /// Which of these tombstones may be purged? [`Reply::Keys`]. Carries the sender's membership table, since a removed
    /// node may have older versions.
    MayPurge(Entries, Members),
    /// Purge these tombstones: [`Reply::Ok`].
    Purge(Entries),
    /// A probe, with the hash of the sender's membership table: [`Reply::Up`].
    Ping(u64),
    /// An indirect probe of that node (SWIM's ping-req): [`Reply::Ok`].
    PingReq(NodeId),
    /// The sender's membership table: [`Reply::Ok`].
    Gossip(Members),
    /// This node should join the ring: [`Reply::Ok`].
    Join,
    /// This node should leave the ring, and take its data to the others: [`Reply::Ok`].
    Leave,
    /// Remove a dead node permanently: [`Reply::Ok`].
    Remove(NodeId),
    /// Has this node transferred its partitions to their next owners, in its present view? [`Reply::Ok`].
    Transferred,
    /// A request that holds only in the view of this table: its reply, or [`Reply::OtherView`].
    Fenced(Members, Box<Request>),
    /// How is this node? [`Reply::Status`].
    Status,
}

/// A client's write.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Put {
    /// The key.
    pub key: String,
    /// The name of the request.
    pub id: RequestId,
    /// The node's [epoch](crate::store::Store::epoch), as far as the client knows.
    pub epoch: u64,
    /// The write.
    pub write: Write,
    /// No owner answers: this node should take the write as a hint.
    pub as_hint: bool,
}

/// The reply to a request.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Reply {
    /// The result of a read.
    Found {
        /// What is known of the key.
        versions: Versions,
        /// Those of its owners that are up.
        owners: Vec<NodeId>,
        /// Whether all owners were asked and have answered.
        is_complete: bool,
    },
    /// What this node has of a key.
    Versions(Versions),
    /// The versions of a key after a write, and whether the write quorum was reached.
    Written(Versions, bool),
    /// The owners of a key that are up.
    Owners(Vec<NodeId>),
    /// Done.
    Ok,
    /// It could not be done.
    Failed,
    /// The node has no time for a read, and the client should back off.
    Overloaded,
    /// Some keys.
    Keys(Vec<String>),
    /// The spans that differ.
    Differ(Vec<Difference>),
    /// The node is up. Has its membership table, if that differs.
    Up(Option<Members>),
    /// The node has a later view than the request, which may have been executed all the same.
    OtherView(Members),
    /// The node has lost data, and does not execute the write. It may have done so before its last start.
    OtherEpoch {
        /// Its present epoch.
        epoch: u64,
        /// The time since that start.
        uptime: Duration,
    },
    /// The node's membership table and its keys.
    Status {
        /// The members.
        members: Members,
        /// The keys.
        keys: Vec<String>,
    },
}

/// A span in which two Merkle trees differ.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Difference {
    /// Its children are to be compared.
    Children(Span),
    /// All that the other node has there.
    Keys(Span, Entries),
}
