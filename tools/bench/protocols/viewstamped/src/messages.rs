//! The messages of the protocol, named as in the paper. All are one-way, and may be lost, repeated or reordered.

use seedbed::models::{KvOp, KvRet};
use seedbed::{NodeId, rpc};
use serde::{Deserialize, Serialize};

pub const PORT: u16 = 1;

/// A client's request, which is also an entry of the log. Each client numbers its requests from 1.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Request {
    pub client: usize,
    pub number: u64,
    pub op: KvOp,
}

/// What a replica knows about the log. The op-number is the length of the log, so it is not sent separately.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct State {
    pub log: Vec<Request>,
    pub commit: usize,
}

/// The field `replica` is always the index of the sender. Op-numbers count from 1.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Message {
    // These are the messages of normal operation (section 4.1).
    Request(Request),
    Prepare { view: u64, op: usize, commit: usize, request: Request },
    PrepareOk { view: u64, op: usize, replica: usize },
    Commit { view: u64, commit: usize },
    Reply { view: u64, number: u64, result: KvRet },

    // These are the messages of a view change (section 4.2).
    StartViewChange { view: u64, replica: usize },
    DoViewChange { view: u64, last_normal: u64, replica: usize, state: State },
    StartView { view: u64, state: State },

    // These are the messages of a recovery (section 4.3). Only a primary includes its state.
    Recovery { view: u64, nonce: u64, replica: usize },
    RecoveryResponse { view: u64, nonce: u64, replica: usize, state: Option<State> },

    // These are the messages of a state transfer (section 5.2), which carries the entries after the op-number `after`.
    GetState { view: u64, after: usize, replica: usize },
    NewState { view: u64, after: usize, commit: usize, entries: Vec<Request> },
}

pub struct Protocol;

impl rpc::Service for Protocol {
    type Request = Message;
    type Reply = ();
}

pub fn send(to: NodeId, message: &Message) {
    rpc::send::<Protocol>(to.port(PORT), message).expect("every message can be encoded");
}
