//! The messages between clients, servers and the view service.

use std::time::Duration;

use seedbed::models::KvRet;
use seedbed::{NodeId, rpc};
use serde::{Deserialize, Serialize};

use crate::store::{Request, Store};
use crate::view::{Server, View};

/// The port of the servers.
pub const PORT: u16 = 1;

/// A request to a server.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Call {
    /// A client's request.
    Execute(Request),
    /// The primary's next operation, for the backup.
    Forward {
        /// The primary's view.
        view: u64,
        /// The index of the operation in the order of all operations, from 1.
        index: u64,
        /// The operation.
        request: Request,
    },
    /// The primary's whole state, for a new backup.
    Transfer {
        /// The primary's view.
        view: u64,
        /// The state.
        store: Store,
    },
}

/// The answer of a server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// The result of a client's request.
    Done(KvRet),
    /// This server is not the primary.
    NotPrimary,
    /// The backup has the operation or the state.
    Accepted,
    /// The receiver is not the backup of the sender's view.
    Refused,
}

/// The servers as an RPC service.
pub struct Service;

impl rpc::Service for Service {
    type Request = Call;
    type Reply = Answer;
}

/// The port of the view service.
pub const VIEW_PORT: u16 = 1;

/// A time stamp of one incarnation of the view service. Servers echo the latest stamp that they received.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamp {
    pub(super) incarnation: u32,
    pub(super) at: Duration,
}

/// A request to the view service.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum ViewRequest {
    /// A server has booted, and asks for its incarnation: [`ViewReply::last_incarnation`].
    Register {
        /// The sender.
        node: NodeId,
        /// The sender's boot id, by which a retransmission is recognised.
        boot: u64,
    },
    /// A server's heartbeat.
    Ping {
        /// The sender.
        server: Server,
        /// The number of the sender's view; 0 after a start. The primary acknowledges a view by sending its number.
        number: u64,
        /// From the primary: whether the backup has the whole state.
        ready: bool,
        /// The stamp of the last reply that the sender received.
        echo: Option<Stamp>,
    },
    /// A client asks for the present view.
    Get,
}

/// The reply to all requests.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct ViewReply {
    /// The present view.
    pub view: View,
    /// Whether the backup of the view has the whole state.
    pub ready: bool,
    /// The highest incarnation that any server has been given.
    pub last_incarnation: u32,
    /// The stamp to echo in the next ping.
    pub stamp: Stamp,
}

/// The view service as an RPC service.
pub struct ViewService;

impl rpc::Service for ViewService {
    type Request = ViewRequest;
    type Reply = ViewReply;
}
