//! The server side of RPC.

use std::marker::PhantomData;

use serde::Serialize;

use super::Service;
use super::wire::{self, CallId, Frame};
use crate::api::net::{BindError, UdpSocket, send_from};
use crate::base::ports::REPLY_PORT;
use crate::base::{Addr, codec};

/// Receives the requests of a service at a port.
pub struct Server<S: Service> {
    socket: UdpSocket,
    service: PhantomData<S>,
}

/// A received request.
#[non_exhaustive]
pub struct Incoming<S: Service> {
    /// The caller's address. Replies go through the responder.
    pub from: Addr,
    /// The decoded request.
    pub request: S::Request,
    /// Sends the reply.
    pub responder: Responder<S>,
}

/// Answers one request. If it is dropped, no reply is sent, and the caller times out or retries.
pub struct Responder<S: Service> {
    from: Addr,
    port: u16,
    call: Option<CallId>,
    service: PhantomData<S>,
}

impl<S: Service> Server<S> {
    /// Binds the service to `port` of the calling node.
    pub fn bind(port: u16) -> Result<Self, BindError> {
        Ok(Server { socket: UdpSocket::bind(port)?, service: PhantomData })
    }

    /// Waits for the next request. This method is cancel-safe.
    pub async fn recv(&mut self) -> Incoming<S> {
        loop {
            let datagram = self.socket.recv_from().await;
            let from = datagram.from;
            let (call, body) = match wire::split(&datagram.payload) {
                Some((Frame::OneWay, body)) => (None, body),
                Some((Frame::Request(call), body)) => (Some(call), body),
                _ => continue,
            };
            let port = self.socket.local_addr().port;
            match codec::decode::<S::Request>(body) {
                Ok(request) => {
                    return Incoming { from, request, responder: Responder { from, port, call, service: PhantomData } };
                }
                Err(error) => {
                    tracing::warn!(%from, %error, "malformed request");
                    if let Some(call) = call {
                        reply(port, from, Frame::Malformed(call), &());
                    }
                }
            }
        }
    }
}

impl<S: Service> Responder<S> {
    /// Sends the reply.
    ///
    /// # Panics
    /// Panics if the encoded reply is larger than [`codec::LIMIT`].
    pub fn send(self, answer: &S::Reply) {
        if let Some(call) = self.call {
            reply(self.port, self.from, Frame::Reply(call), answer);
        }
    }
}

fn reply<T: Serialize>(port: u16, to: Addr, frame: Frame, body: &T) {
    let bytes = wire::encode(frame, body).expect("a reply within the codec's limit");
    send_from(port, to.node.port(REPLY_PORT), bytes);
}
