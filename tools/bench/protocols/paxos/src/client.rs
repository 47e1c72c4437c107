//! A client that tries one server after another until it finds the leader.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::BufReader;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use crate::server::send;
use crate::wire::{Command, Id, Reply, Request, Slot, frame, read_frame};

const ATTEMPTS: usize = 12;
const RETRY_DELAY: Duration = Duration::from_millis(30);

pub struct Client {
    id: u64,
    sequence: u64,
    servers: Vec<SocketAddr>,
    patience: Duration,
    current: Id,
    connection: Option<TcpStream>,
}

impl Client {
    /// No other client may ever have the same `id`. The client waits for each reply for as long as `patience`.
    pub fn new(id: u64, servers: Vec<SocketAddr>, patience: Duration) -> Client {
        Client { id, sequence: 0, servers, patience, current: 0, connection: None }
    }

    /// Lets the next request begin at this server, on a new connection.
    pub fn turn_to(&mut self, server: Id) {
        (self.current, self.connection) = (server, None);
    }

    pub async fn get(&mut self, key: &str) -> io::Result<String> {
        let Reply::Text(text) = self.call(&Request::Read(key.into())).await? else { return Err(wrong_reply()) };
        Ok(text)
    }

    /// After an error, the write may or may not take effect. The same holds for `append`.
    pub async fn put(&mut self, key: &str, text: &str) -> io::Result<()> {
        self.write(key, text, false).await
    }

    pub async fn append(&mut self, key: &str, text: &str) -> io::Result<()> {
        self.write(key, text, true).await
    }

    /// Returns the number of slots that one server has executed, and its copy of the store.
    pub async fn dump(&mut self, server: Id) -> io::Result<(Slot, BTreeMap<String, String>)> {
        self.turn_to(server);
        let Reply::Dump(slots, texts) = self.exchange(&Request::Dump).await? else { return Err(wrong_reply()) };
        Ok((slots, texts))
    }

    async fn write(&mut self, key: &str, text: &str, is_append: bool) -> io::Result<()> {
        self.sequence += 1;
        let command =
            Command { client: self.id, sequence: self.sequence, key: key.into(), text: text.into(), is_append };
        self.call(&Request::Write(command)).await.map(drop)
    }

    async fn call(&mut self, request: &Request) -> io::Result<Reply> {
        for _ in 0..ATTEMPTS {
            match self.exchange(request).await {
                Ok(Reply::NotLeader) | Err(_) => sleep(RETRY_DELAY).await,
                reply => return reply,
            }
            self.turn_to((self.current + 1) % self.servers.len());
        }
        Err(io::Error::other("no leader has answered"))
    }

    /// Only a complete exchange keeps the connection, so that a late reply is never taken for that of the next request.
    async fn exchange(&mut self, request: &Request) -> io::Result<Reply> {
        timeout(self.patience, async {
            let mut stream = send(self.connection.take(), self.servers[self.current], frame(request)).await?;
            let reply = read_frame(&mut BufReader::new(&mut stream)).await?;
            self.connection = Some(stream);
            Ok(reply)
        })
        .await?
    }
}

fn wrong_reply() -> io::Error {
    io::Error::other("the reply does not fit the request")
}
