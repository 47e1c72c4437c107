//! The register of Attiya, Bar-Noy and Dolev, for any simulator.

use std::cell::Cell;
use std::time::Duration;

use check::models::{RegisterOp, RegisterRet};
use seedbed::codec;
use serde::{Deserialize, Serialize};

pub(crate) const SERVERS: usize = 3;
pub(crate) const CLIENTS: usize = 3;
pub(crate) const PORT: u16 = 1;

/// A request is sent again after this time, at most `SENDS` times in all.
const RETRY: Duration = Duration::from_millis(50);
const SENDS: usize = 10;

/// What the protocol needs from a simulator.
pub(crate) trait Socket {
    type Address: Copy + PartialEq;

    async fn send(&self, bytes: Vec<u8>, to: Self::Address);
    async fn receive(&self) -> (Vec<u8>, Self::Address);
    async fn timeout<T>(limit: Duration, future: impl Future<Output = T>) -> Option<T>;
}

/// A value, ordered by its version and then by its writer.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Entry {
    version: u64,
    writer: usize,
    value: Option<i64>,
}

/// A request or its reply. A read offers the oldest possible entry, and a reply has the newest one of its server.
#[derive(Serialize, Deserialize)]
struct Message {
    round: u64,
    entry: Entry,
}

thread_local! {
    /// The entries outlast crashes here, since madsim's disk has no faults to compare. Each run has its own thread.
    static STORED: [Cell<Entry>; SERVERS] = Default::default();
}

pub(crate) async fn serve(socket: impl Socket, server: usize) {
    loop {
        let (bytes, client) = socket.receive().await;
        let Message { round, entry } = decode(&bytes);
        let entry = STORED.with(|stored| {
            stored[server].update(|old| old.max(entry));
            stored[server].get()
        });
        socket.send(encode(&Message { round, entry }), client).await;
    }
}

pub(crate) struct Client<S: Socket> {
    socket: S,
    servers: Vec<S::Address>,
    index: usize,
    operations: usize,
    round: u64,
}

impl<S: Socket> Client<S> {
    pub(crate) fn new(socket: S, servers: Vec<S::Address>, index: usize) -> Self {
        Client { socket, servers, index, operations: 0, round: 0 }
    }

    /// Reads and writes alternate, and no value is written twice.
    pub(crate) fn next_operation(&mut self) -> RegisterOp {
        self.operations += 1;
        let value = (self.operations * CLIENTS + self.index) as i64;
        if self.operations.is_multiple_of(2) { RegisterOp::Read } else { RegisterOp::Write { value } }
    }

    /// Returns `None` if no majority has answered in time.
    pub(crate) async fn perform(&mut self, operation: &RegisterOp) -> Option<RegisterRet> {
        let newest = self.ask_majority(Entry::default()).await?;
        if let RegisterOp::Write { value } = *operation {
            // The round tells this write from an earlier one of this client that has reached only a minority.
            let writer = self.round as usize * CLIENTS + self.index;
            self.ask_majority(Entry { version: newest.version + 1, writer, value: Some(value) }).await?;
            return Some(RegisterRet::Done);
        }
        self.ask_majority(newest).await?;
        Some(RegisterRet::Value(newest.value))
    }

    /// Offers an entry to all servers, and returns the newest entry of the first majority that replies.
    async fn ask_majority(&mut self, entry: Entry) -> Option<Entry> {
        self.round += 1;
        let mut answered = Vec::new();
        let mut newest = entry;
        for _ in 0..SENDS {
            for server in self.servers.iter().filter(|server| !answered.contains(*server)) {
                self.socket.send(encode(&Message { round: self.round, entry }), *server).await;
            }
            let majority = async {
                while answered.len() <= SERVERS / 2 {
                    let (bytes, server) = self.socket.receive().await;
                    let reply = decode(&bytes);
                    if reply.round == self.round && !answered.contains(&server) {
                        answered.push(server);
                        newest = newest.max(reply.entry);
                    }
                }
            };
            if S::timeout(RETRY, majority).await.is_some() {
                return Some(newest);
            }
        }
        None
    }
}

fn encode(message: &Message) -> Vec<u8> {
    codec::encode(message).expect("a message is small")
}

fn decode(bytes: &[u8]) -> Message {
    codec::decode(bytes).expect("neither network damages messages")
}
