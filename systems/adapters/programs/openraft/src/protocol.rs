//! What a server is asked.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
pub enum Request<Rpc> {
    Raft(Rpc),
    Client(Call),
}

#[derive(Clone, Serialize, Deserialize)]
pub enum Call {
    /// `KEY=VALUE` puts, and `KEY+VALUE` appends.
    Write(String),
    Get(String, Read),
    /// The index that a follower must apply before it reads.
    ReadIndex,
    Members,
    SetVoters {
        voters: BTreeSet<u64>,
        retain: bool,
    },
    AddLearner(u64),
    RemoveLearner(u64),
    Elect,
    Heartbeat,
    Snapshot,
    Purge,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub enum Read {
    Index,
    Follower,
    /// Without any barrier, and so not linearizable.
    Local,
}

/// Both may name the leader.
#[derive(Serialize, Deserialize)]
pub enum Failure {
    /// The call has no effect.
    Refused(Option<u64>),
    Unknown(Option<u64>),
}

pub type Reply = Result<String, Failure>;
