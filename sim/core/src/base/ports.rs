//! The types of the network API that the simulator and the real back end share.

use std::any::Any;
use std::task::Waker;
use std::time::Duration;

use super::Addr;

/// The port on which replies to this node's calls arrive; never bound by a socket.
pub(crate) const REPLY_PORT: u16 = 0;

/// A socket could not be bound.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum BindError {
    /// Another socket on the node is already bound to the port.
    #[error("port {0} is in use on this node")]
    InUse(u16),
    /// Port 0 is reserved for RPC replies.
    #[error("port 0 is reserved")]
    Reserved,
}

/// A received datagram.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Datagram {
    /// The sender's address.
    pub from: Addr,
    /// The payload.
    pub payload: Vec<u8>,
}

/// A receiver in place of a mailbox, such as a table of open calls.
pub(crate) trait Port: Any {
    /// Takes a datagram. Returns the waker of the task that awaits it.
    fn receive(&mut self, payload: Vec<u8>) -> Option<Waker>;

    /// Closes the port after a crash. Returns the wakers of the waiting tasks, in order.
    fn close(&mut self) -> Vec<Waker>;
}

/// The keep-alive settings of a connection: `TCP_KEEPIDLE`, `TCP_KEEPINTVL` and `TCP_KEEPCNT`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeepAlive {
    /// The idle time before the first probe, in whole seconds from 1 to 32,767.
    pub idle: Duration,
    /// The time between probes, in whole seconds from 1 to 32,767.
    pub interval: Duration,
    /// The number of unanswered probes after which the connection is aborted, from 1 to 127.
    pub probes: u32,
}
