//! Requests and replies over datagrams.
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
//! A request that must not take effect twice needs a name by which the service knows it again, and the table of known
//! names belongs to the state that the service replicates or keeps on disk: a table in memory is lost in a crash.
//!
//! Replies go straight into the caller's slot of a call table that belongs to the incarnation: a reply to a call that
//! has timed out, or to an earlier incarnation, finds no slot and is dropped. A lost call leaves nothing behind.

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
