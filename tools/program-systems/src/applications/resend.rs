//! Sends a request of the suite again, on a connection of its own, while the suite is held.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::time::Duration;

use protocols::{Class, Connection, Side};
use seedbed::net::TcpStream;
use seedbed::{Addr, time};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::content::Response;
use super::http;
use super::status::Status;
use super::traffic::{self, Call, Traffic};
use crate::codecs::Libraries;

/// How long a reply may take to begin, and then to end. An event stream never ends.
const REPLY_TIMEOUT: Duration = Duration::from_secs(30);
const BODY_TIMEOUT: Duration = Duration::from_secs(1);

/// A reply has ended if nothing follows it for this long. That exceeds Linux's delay of an acknowledgement, for which a
/// server may wait between its headers and its body.
const SILENCE: Duration = Duration::from_millis(60);

/// An HTTP/1 request or a Redis command, as the suite has sent it.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Recorded {
    pub name: String,
    pub server: Addr,
    /// The earlier commands on its connection that it needs, such as `AUTH`.
    handshake: Vec<Vec<u8>>,
    bytes: Vec<u8>,
}

impl Recorded {
    /// The request with this index, if it can be sent again. With HTTP/2 or TLS, its bytes depend on its connection.
    pub(super) fn of(traffic: &Traffic, index: usize) -> Option<Recorded> {
        let call = traffic.call_of(index).filter(|call| call.decoded.is_http1() || call.decoded.is_redis())?;
        let is_handshake = |earlier: &&Call| {
            let is_needed = || earlier.decoded.class() == Class::Routine || earlier.decoded.name() == "SELECT";
            earlier.ends() == call.ends() && earlier.number < call.number && is_needed()
        };
        let handshake = traffic.calls_from(0).filter(is_handshake).map(|earlier| earlier.sent.clone()).collect();
        Some(Recorded { name: traffic.name(index), server: call.callee, handshake, bytes: call.sent.clone() })
    }

    /// Sends the request from the calling node, and returns its response. It does not become part of the [`Traffic`].
    pub(super) async fn send(self) -> Response {
        self.try_send().await.unwrap_or_else(|| Response::without_content(Status::no_reply()))
    }

    async fn try_send(&self) -> Option<Response> {
        let mut stream = time::timeout(REPLY_TIMEOUT, self.connect()).await.ok()?.ok()?;
        let ends = (stream.local_addr(), self.server);
        traffic::with(|traffic| traffic.unrecorded.insert(ends));

        for command in &self.handshake {
            _ = exchange(&mut stream, command).await;
        }
        exchange(&mut stream, &self.bytes).await
    }

    async fn connect(&self) -> io::Result<TcpStream> {
        if !traffic::with(|traffic| traffic.is_client(self.server.node)) {
            return TcpStream::connect(self.server).await;
        }
        match TcpStream::connect_to_ip((Ipv4Addr::LOCALHOST, self.server.port).into()).await {
            Ok(stream) => Ok(stream),
            Err(_) => TcpStream::connect_to_ip((Ipv6Addr::LOCALHOST, self.server.port).into()).await,
        }
    }
}

/// Makes one call, or returns `None` if it gets no reply.
async fn exchange(stream: &mut TcpStream, request: &[u8]) -> Option<Response> {
    let mut connection = Connection::new(Some(&Libraries));
    let mut call = protocols::Call::new(&Libraries);
    let mut received = Vec::new();
    let mut add = |call: &mut protocols::Call, side, bytes: &[u8]| {
        for part in connection.read(side, bytes) {
            call.add(&part);
            http::keep_reply(&mut received, &part);
        }
    };
    add(&mut call, Side::Caller, request);
    time::timeout(REPLY_TIMEOUT, stream.write_all(request)).await.ok()?.ok()?;
    while call.is_pending() {
        add(&mut call, Side::Callee, &read_within(stream, REPLY_TIMEOUT).await?);
    }

    // Closing a socket with unread data would reset the connection, which is a fault that no point has asked for.
    let began = time::now();
    while began.elapsed() < BODY_TIMEOUT
        && let Some(bytes) = read_within(stream, SILENCE).await
    {
        add(&mut call, Side::Callee, &bytes);
    }
    Some(Response::of(&call, &received))
}

/// Returns `None` at the end of the stream, after an error, or if nothing arrives in time.
async fn read_within(stream: &mut TcpStream, limit: Duration) -> Option<Vec<u8>> {
    let mut bytes = Vec::with_capacity(protocols::KEPT_BYTES);
    let length = time::timeout(limit, stream.read_buf(&mut bytes)).await.ok()?.ok()?;
    (length > 0).then_some(bytes)
}
