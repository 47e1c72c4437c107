//! The reads that follow a write in the baseline. A test ends when its request fails, so an attempt sends them itself.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use protocols::KEPT_BYTES;
use seedbed::attempt::{Attempt, RunOver};
use seedbed::net::TcpStream;
use seedbed::{Addr, time};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

use super::experiment::on_client;
use super::status::Status;
use super::traffic::Traffic;
use crate::programs::config::params::Params;

/// The most reads that are kept for one write.
const MAX_READS: usize = 3;

const TIMEOUT: Duration = Duration::from_secs(30);

/// An HTTP/1 request to another node, as the suite has sent it.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Read {
    pub name: String,
    server: Addr,
    bytes: Vec<u8>,
}

/// The indices of the successful reads between a write and the next one, in the same test.
pub(super) fn after(traffic: &Traffic, write: usize) -> Vec<usize> {
    if !traffic.is_write(write) {
        return Vec::new();
    }
    let test = &traffic.requests[write].test;
    let follows = |index: &usize| !traffic.is_write(*index) && traffic.requests[*index].test == *test;
    let mut reads = Vec::from_iter((write + 1..traffic.requests.len()).take_while(follows));

    // A test that polls sends the same read many times.
    let mut seen = BTreeSet::new();
    reads.retain(|index| Read::of(traffic, *index).is_some() && seen.insert(traffic.fingerprint(*index)));
    reads.truncate(MAX_READS);
    reads
}

impl Read {
    /// The request with this index, if it has succeeded and can be sent again.
    pub(super) fn of(traffic: &Traffic, index: usize) -> Option<Read> {
        let call = traffic.call_of(index).filter(|call| call.decoded.is_http1() && !call.is_loopback())?;
        let bytes = call.decoded.request();
        let is_usable = bytes.len() < KEPT_BYTES && !traffic.status(index).is_error();
        is_usable.then(|| Read { name: traffic.name(index), server: call.callee, bytes: bytes.to_vec() })
    }

    /// Sends the read from the client on a new connection.
    pub(super) fn send(&self, run: &Attempt<'_, '_>, params: &Params) -> Result<Status, RunOver> {
        let read = self.clone();
        let line = on_client(run, params, async move { time::timeout(TIMEOUT, read.status_line()).await })?;
        let line = line.ok().and_then(Result::ok).unwrap_or_default();
        let code = line.split(' ').nth(1).and_then(|code| code.trim().parse().ok());
        Ok(code.map_or_else(Status::no_reply, Status::from_code))
    }

    async fn status_line(&self) -> io::Result<String> {
        let mut stream = TcpStream::connect(self.server).await?;
        AsyncWriteExt::write_all(&mut stream, &self.bytes).await?;
        let mut stream = BufReader::new(stream);
        let mut line = String::new();
        stream.read_line(&mut line).await?;

        // Closing a socket with unread data would reset the connection, which is a fault that no point has asked for.
        _ = time::timeout(Duration::from_secs(1), tokio::io::copy(&mut stream, &mut tokio::io::sink())).await;
        Ok(line)
    }
}
