//! RPC: requests and replies over datagrams.
//!
//! A service is a pair of types. [`call`] sends a request and awaits the reply; [`Server`] receives requests and sends
//! replies. [`CallOptions`] chooses the semantics of a call:
//!
//! | semantics | sent | executed |
//! |---|---|---|
//! | one-way ([`send`]) | once | at most once, unless the network duplicates it |
//! | plain (the default) | once | the same; after a timeout the outcome is unknown |
//! | at-least-once ([`CallOptions::retry`]) | until answered | once or more |
//!
//! Exactly-once semantics are up to the service: it needs request ids and a deduplication table. The table must be part
//! of the replicated or durable state, because a crash loses memory.
//!
//! Each incarnation has a table of pending calls. A reply to a call that has timed out, or to an earlier incarnation,
//! matches no entry and is dropped. A cancelled call leaks nothing.

mod calls;
mod client;
mod server;
mod wire;

pub use client::{CallOptions, RpcError, call, send};
pub use server::{Incoming, Responder, Server};

use serde::Serialize;
use serde::de::DeserializeOwned;

/// The two message types of a service.
pub trait Service: 'static {
    /// The request: usually an enum of all operations.
    type Request: Serialize + DeserializeOwned;
    /// The server's reply.
    type Reply: Serialize + DeserializeOwned;
}
