//! The requests to a node.

use kit::session::RequestId;
use serde::{Deserialize, Serialize};
use sim::NodeId;
use sim::rpc::Service;

use crate::hash_tree::Span;
use crate::members::Members;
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
    /// A client reads a key: [`Reply::Found`].
    Get(String),
    /// Who owns a key? [`Reply::Owners`].
    Owners(String),
    /// A client writes a key: [`Reply::Written`], or [`Reply::Owners`] if this is none of them.
    Put {
        /// The key.
        key: String,
        /// The name of the request.
        id: RequestId,
        /// The write.
        write: Write,
        /// No owner answers: this node should take the write for them.
        stand_in: bool,
    },
    /// What does this node have of a key? [`Reply::Versions`].
    Read(String),
    /// Take these versions into account: [`Reply::Ok`].
    Merge(Entries),
    /// The sender has these hashes of spans: [`Reply::Differ`].
    Compare(Vec<(Span, u64)>),
    /// Are these all that this node has of them, and for long enough? Or has it nothing of them? [`Reply::Keys`] has
    /// those. With the members that the sender knows: a removed node may have older versions.
    MayForget(Entries, Members),
    /// Forget these: [`Reply::Ok`].
    Forget(Entries),
    /// Is this node up? The sender's table of members has this hash: [`Reply::Up`].
    Ping(u64),
    /// Does this other node answer? [`Reply::Ok`].
    PingFor(NodeId),
    /// The sender's table of members: [`Reply::Ok`].
    Gossip(Members),
    /// This node should join the ring: [`Reply::Ok`].
    Join,
    /// This node should leave the ring, and take its data to the others: [`Reply::Ok`].
    Leave,
    /// A dead node does not come back: [`Reply::Ok`].
    Remove(NodeId),
    /// How is this node? [`Reply::Status`].
    Status,
}

/// The reply to a request.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Reply {
    /// What is known of a key, those of its owners that are up, and whether all of them were asked and have answered.
    Found(Versions, Vec<NodeId>, bool),
    /// What this node has of a key.
    Versions(Versions),
    /// What is known of a key after a write, and whether enough nodes have it.
    Written(Versions, bool),
    /// The owners of a key that are up.
    Owners(Vec<NodeId>),
    /// Done.
    Ok,
    /// It could not be done.
    Failed,
    /// Some keys.
    Keys(Vec<String>),
    /// The spans that differ.
    Differ(Vec<Difference>),
    /// The node is up. Its table of members, if that is another one.
    Up(Option<Members>),
    /// The members that the node knows, its keys, and whether it holds some for others.
    Status {
        /// The members.
        members: Members,
        /// The keys.
        keys: Vec<String>,
        /// Whether it has keys that it does not own.
        holds_others: bool,
    },
}

/// A span that two nodes have otherwise.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Difference {
    /// It is to be compared by its parts.
    Parts(Span),
    /// All that the other node has there.
    Keys(Span, Entries),
}
