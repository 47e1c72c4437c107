//! Calls over TCP. A connection carries one call at a time, so replies need no identifier.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tracing::debug;

use crate::bugs::bug;
use crate::codec::{Codec, HEADER, frame, unframe};
use crate::message::{Reply, Request};

/// The longest body of a frame, so that a damaged length cannot exhaust the memory.
const MAX_BODY: usize = 64 << 20;

type Connection = BufReader<TcpStream>;

async fn receive<T: Codec>(connection: &mut Connection) -> io::Result<T> {
    let mut bytes = vec![0; HEADER];
    connection.read_exact(&mut bytes).await?;
    let length = u32::decode(&mut &bytes[..]).map(|length| length as usize).filter(|&length| length <= MAX_BODY);
    bytes.resize(HEADER + length.ok_or(io::ErrorKind::InvalidData)?, 0);
    connection.read_exact(&mut bytes[HEADER..]).await?;
    Ok(unframe(&mut &bytes[..]).ok_or(io::ErrorKind::InvalidData)?)
}

/// Answers the requests of each connection in a task of its own.
pub async fn listen<F>(address: &str, handle: impl Fn(Request) -> F + Clone + Send + 'static) -> io::Result<()>
where
    F: Future<Output = Reply> + Send + 'static,
{
    let listener = TcpListener::bind(address).await?;
    loop {
        let (stream, peer) = listener.accept().await?;
        let handle = handle.clone();
        tokio::spawn(async move {
            let mut connection = BufReader::new(stream);
            while let Ok(request) = receive(&mut connection).await {
                let reply = handle(request).await;
                if connection.write_all(&frame(&reply)).await.is_err() {
                    break;
                }
            }
            debug!(%peer, "connection closed");
        });
    }
}

/// A server, with a connection that is opened on demand.
pub struct Peer {
    pub address: String,
    connection: Option<Connection>,
}

impl Peer {
    pub fn new(address: &str) -> Peer {
        Peer { address: address.to_owned(), connection: None }
    }

    pub async fn call(&mut self, request: &Request, limit: Duration) -> io::Result<Reply> {
        let outcome = timeout(limit, self.exchange(request)).await;
        match outcome {
            Ok(Ok(_)) => {}
            Err(_) if bug("kept-connection") && matches!(request, Request::Get { .. }) => {}
            // The reply may still arrive, and would be taken for that of the next call.
            _ => self.connection = None,
        }
        outcome?
    }

    async fn exchange(&mut self, request: &Request) -> io::Result<Reply> {
        let connection = match &mut self.connection {
            Some(connection) => connection,
            closed => closed.insert(BufReader::new(TcpStream::connect(&self.address).await?)),
        };
        connection.write_all(&frame(request)).await?;
        receive(connection).await
    }
}

/// The error for a reply other than the one that the caller needs.
pub fn unexpected(reply: Reply) -> io::Error {
    io::Error::other(if matches!(reply, Reply::Refused) { "refused" } else { "unexpected reply" })
}
