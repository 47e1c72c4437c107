//! The parts into which the bytes of a connection are split.

use std::sync::Arc;

use crate::http1;
use crate::status::{ErrorCode, Status};

/// An end of a connection. As a number, it is an index into a pair.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// The end that opened the connection.
    Caller,
    /// The end that accepted it.
    Callee,
}

/// A piece of a request or a reply, or a message about the connection as a whole.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Part {
    /// The number of its call on the connection, if it belongs to one.
    pub call: Option<u64>,
    /// The sender.
    pub side: Side,
    /// What was called, if the call is an HTTP/2 stream.
    pub endpoint: Option<Arc<Endpoint>>,
    /// What was sent.
    pub content: Content,
}

/// What an HTTP/2 stream calls.
#[derive(Debug, PartialEq, Eq)]
pub enum Endpoint {
    /// A resource of plain HTTP.
    Http {
        /// A method such as `GET`.
        method: String,
        /// The path and the query.
        target: String,
    },
    /// A gRPC method with its package and service, such as `etcdserverpb.KV/Put`.
    Grpc(String),
}

impl Endpoint {
    /// The gRPC method, or the [route](crate::route) of an HTTP request.
    pub fn name(&self) -> String {
        match self {
            Endpoint::Http { method, target } => http1::route(method, target),
            Endpoint::Grpc(method) => method.clone(),
        }
    }
}

/// The content of a [`Part`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Content {
    /// A piece of a plain HTTP/2 body, or the data of any other protocol.
    Bytes(Vec<u8>),
    /// The headers that open a stream.
    Request,
    /// A whole gRPC message, as text.
    Message(String),
    /// The caller has no more to send on a stream.
    End,
    /// The outcome of a stream.
    Status(Status),
    /// The sender accepts no more streams.
    GoAway {
        /// `NO_ERROR` in a graceful shutdown.
        code: ErrorCode,
        /// The debug data, such as `too_many_pings`.
        reason: String,
    },
    /// The name of something that an application does not act on, such as a `PING` frame or an incomplete message.
    Routine(&'static str),
}

impl Part {
    pub(crate) fn without_call(side: Side, content: Content) -> Part {
        Part { call: None, side, endpoint: None, content }
    }

    /// Whether its content is [`Content::Routine`].
    pub fn is_routine(&self) -> bool {
        matches!(self.content, Content::Routine(_))
    }
}

/// Numbers the calls of a connection.
#[derive(Default)]
pub(crate) struct CallCounter(u64);

/// The current call of a connection or a stream on which both ends take turns. A call lasts until the caller sends
/// again after a reply.
pub(crate) struct Turn {
    pub call: u64,
    has_reply: bool,
}

impl Turn {
    pub(crate) fn begin(counter: &mut CallCounter) -> Turn {
        counter.0 += 1;
        Turn { call: counter.0, has_reply: false }
    }

    /// Notes that a side sends data.
    pub(crate) fn advance(&mut self, side: Side, counter: &mut CallCounter) {
        match side {
            Side::Callee => self.has_reply = true,
            Side::Caller if self.has_reply => *self = Turn::begin(counter),
            Side::Caller => {}
        }
    }
}
