//! The requests to the coordinator. Its leader answers them.

use seedbed::rpc::Service;
use serde::{Deserialize, Serialize};

use crate::{ShardId, Ts, TxnId};

/// The service of the coordinator.
pub struct Coordination;

impl Service for Coordination {
    type Request = Request;
    type Reply = Reply;
}

/// A request to the coordinator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// A client begins a transaction: [`Reply::Begun`]. It may name one that it has abandoned, with its participants.
    Begin(Option<(TxnId, Vec<ShardId>)>),
    /// A client begins a read-only transaction: [`Reply::Snapshot`].
    Snapshot,
    /// A client asks to commit, at these participants. Idempotent: [`Reply::Outcome`].
    Commit(TxnId, Vec<ShardId>),
    /// A participant in doubt asks for the decision: [`Reply::Outcome`].
    Outcome(TxnId),
}

/// The reply to a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The transaction has this id, and may read the snapshot with this timestamp.
    Begun(TxnId, Ts),
    /// A timestamp that no later commit has.
    Snapshot(Ts),
    /// What is known of the transaction.
    Outcome(Outcome),
    /// This server is not the leader. Names the leader, if it is known.
    NotLeader(Option<u64>),
}

/// What the coordinator knows of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// It is committed, with this timestamp.
    Committed(Ts),
    /// It is aborted.
    Aborted,
    /// It is not decided yet.
    Undecided,
    /// There is no record. The participants know the decision, or will never have one to commit.
    Forgotten,
}
