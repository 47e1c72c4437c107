//! TCP connections to servers, over which text is sent and received.

use std::pin::pin;
use std::time::Duration;

use encoding_rs::mem::{decode_latin1, encode_latin1_lossy, str_latin1_up_to};
use seedbed::net::TcpStream;
use seedbed::{NodeId, net, time};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// The most bytes that one read returns.
const READ_BYTES: usize = 1 << 16;

/// A connection that carries text, with one character for each byte.
pub(crate) struct Stream(pub TcpStream);

/// The result of [`Stream::receive_rest`].
pub(crate) struct Rest {
    pub text: String,
    pub is_open: bool,
}

/// Opens a TCP connection, or says why that has failed.
pub(crate) async fn connect(node: NodeId, port: u16, timeout: Duration) -> Result<TcpStream, String> {
    match time::timeout(timeout, TcpStream::connect(node.port(port))).await {
        Ok(connected) => connected.map_err(|error| format!("cannot connect to {}:{port}: {error}", node.name())),
        Err(_) => Err(format!("cannot connect to {}:{port}: timed out", node.name())),
    }
}

/// Opens a connection, and waits until the server accepts one. The TCP handshake alone shows only that a socket
/// listens, because the kernel completes it before the server calls `accept`.
pub(crate) async fn get_accepted(node: NodeId, port: u16, timeout: Duration) -> Result<(), String> {
    let before = net::accepted(node.port(port));
    let mut stream = connect(node, port, timeout).await?;
    let accepted = async {
        let mut pause = Duration::from_millis(1);
        while net::accepted(node.port(port)) == before {
            time::sleep(pause).await;
            pause *= 2;
        }
    };
    let mut accepted = pin!(accepted);
    if time::timeout(timeout / 2, &mut accepted).await.is_ok() {
        return Ok(());
    }

    // With `TCP_DEFER_ACCEPT`, the server sees a connection only when data or a FIN arrives. Unlike data, a FIN is
    // valid in every protocol. It is not sent at once, since some servers log it as an error.
    let _ = stream.shutdown().await;
    let unaccepted = |_| format!("{} listens on port {port}, but does not call accept", node.name());
    time::timeout(timeout / 2, accepted).await.map_err(unaccepted)
}

/// The bytes of a request. A character up to U+00FF is one byte, so that a template can spell a binary protocol.
pub(crate) fn encode(text: &str) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text;
    while !rest.is_empty() {
        let (narrow, tail) = rest.split_at(str_latin1_up_to(rest));
        let (wide, tail) = tail.split_at(tail.ceil_char_boundary(1));
        bytes.extend_from_slice(&encode_latin1_lossy(narrow));
        bytes.extend_from_slice(wide.as_bytes());
        rest = tail;
    }
    bytes
}

impl Stream {
    /// Writes a request.
    pub(crate) async fn send(&mut self, text: &str) -> Result<(), String> {
        self.0.write_all(&encode(text)).await.map_err(|error| error.to_string())
    }

    /// The next part of the reply, with one character for each byte. An error says how the stream has ended.
    /// Cancel-safe.
    pub(crate) async fn receive(&mut self) -> Result<String, String> {
        let mut bytes = Vec::with_capacity(READ_BYTES);
        match self.0.read_buf(&mut bytes).await {
            Ok(0) => Err("the server closed the connection".to_owned()),
            Ok(_) => Ok(decode_latin1(&bytes).into_owned()),
            Err(error) => Err(error.to_string()),
        }
    }

    /// Receives until nothing has arrived for the time `silence`, or until the stream ends.
    pub(crate) async fn receive_rest(&mut self, silence: Duration) -> Rest {
        let mut text = String::new();
        loop {
            match time::timeout(silence, self.receive()).await {
                Ok(Ok(more)) => text += &more,
                Ok(Err(_closed)) => return Rest { text, is_open: false },
                Err(_timed_out) => return Rest { text, is_open: true },
            }
        }
    }
}

#[test]
fn only_a_character_above_one_byte_is_sent_as_utf_8() {
    assert_eq!(encode("€a\u{0}\u{ff}Ā€é"), b"\xe2\x82\xaca\0\xff\xc4\x80\xe2\x82\xac\xe9");
    assert_eq!(encode(""), b"");
}
