//! The messages between clients and the journal.

use seedbed::rpc;
use serde::{Deserialize, Serialize};

use crate::state::{Lost, Record};

/// Where the journal listens.
pub const PORT: u16 = 1;

/// A request to the journal.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Call {
    /// Append a record.
    Append(Record),
    /// Return everything.
    Read,
}

/// The journal's reply.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// The record is durable and has this number.
    Appended(u64),
    /// Everything that is durable, with numbers, and what is lost.
    Contents(Vec<(u64, Record)>, Vec<Lost>),
    /// This copy of the request had no effect.
    Refused,
    /// The disk failed in the middle of it: the record may be there or not.
    Uncertain,
    /// The record is longer than the log allows, so no copy of the request has an effect.
    TooLarge,
}

/// The journal as an RPC service.
pub struct Service;

impl rpc::Service for Service {
    type Request = Call;
    type Reply = Answer;
}
