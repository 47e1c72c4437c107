//! The messages, and their encoding as a length of four bytes followed by bincode with short integers.

use std::collections::BTreeMap;
use std::io;

use bincode::Options;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncReadExt};

/// The position of a server in the list of all servers.
pub type Id = usize;

/// The number of an instance of the consensus algorithm, which is a position in the sequence of commands.
pub type Slot = usize;

/// The paper's proposal number. It includes the proposer, so that no two proposers use the same one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Ballot {
    pub round: u64,
    pub proposer: Id,
}

/// A change of the store. The client and its sequence number identify it across retries.
#[derive(Clone, Serialize, Deserialize)]
pub struct Command {
    pub client: u64,
    pub sequence: u64,
    pub key: String,
    pub text: String,
    pub is_append: bool,
}

/// What is chosen in a slot. `None` is the paper's no-op.
pub type Value = Option<Command>;

/// The highest-numbered proposal that an acceptor has accepted in each slot.
pub type Votes = BTreeMap<Slot, (Ballot, Value)>;

#[derive(Clone, Serialize, Deserialize)]
pub enum Message {
    /// Phase 1a, for all slots from `first` on.
    Prepare { ballot: Ballot, first: Slot },
    /// Phase 1b.
    Promise { ballot: Ballot, votes: Votes },
    /// Phase 2a.
    Accept { ballot: Ballot, values: Vec<(Slot, Value)> },
    /// Phase 2b.
    Accepted { ballot: Ballot, slots: Vec<Slot> },
    /// The leader is alive, and knows the values of all slots below `chosen`.
    Heartbeat { ballot: Ballot, counter: u64, chosen: Slot },
    /// The sender had promised no higher ballot when it got the heartbeat with this counter.
    Echo { ballot: Ballot, counter: u64 },
    /// The sender has ignored a message because of this promise.
    Reject { promised: Ballot },
    /// A learner asks for the chosen values from `first` on.
    Fetch { first: Slot },
    /// The answer to `Fetch`.
    Chosen { first: Slot, values: Vec<Value> },
}

/// Anything that a server can receive. `Dump` asks for its own copy of the store, however old that is.
#[derive(Serialize, Deserialize)]
pub enum Request {
    Peer(Id, Message),
    Write(Command),
    Read(String),
    Dump,
}

#[derive(Serialize, Deserialize)]
pub enum Reply {
    Written,
    Text(String),
    NotLeader,
    Dump(Slot, BTreeMap<String, String>),
}

pub fn encode(item: &impl Serialize) -> Vec<u8> {
    bincode::options().serialize(item).expect("these types always have an encoding")
}

pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> io::Result<T> {
    bincode::options().deserialize(bytes).map_err(io::Error::other)
}

pub fn frame(item: &impl Serialize) -> Vec<u8> {
    let body = encode(item);
    [&(body.len() as u32).to_be_bytes()[..], &body].concat()
}

pub async fn read_frame<T: DeserializeOwned>(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<T> {
    let mut body = vec![0; stream.read_u32().await? as usize];
    stream.read_exact(&mut body).await?;
    decode(&body)
}
