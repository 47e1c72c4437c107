//! A client of NATS, which uses a stream of JetStream with three replicas as a log of operations.
//!
//! A read publishes a message too, and then goes through the log before that. So the history is linearizable if the
//! stream keeps each acknowledged message in its place, even though any single read of JetStream may be stale.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::io;

use base64::prelude::{BASE64_STANDARD as BASE64, Engine};
use clients::{Connection, Session};
use serde_json::{Value, json};

fn main() {
    clients::run::<Nats>();
}

struct Nats {
    connection: Connection,
    inbox: String,
    requests: u64,
    /// The messages that this session has read, by their sequence numbers.
    known: BTreeMap<u64, String>,
}

impl Nats {
    /// Publishes a message, and waits for the reply of JetStream.
    fn request(&mut self, subject: &str, body: &str) -> io::Result<Value> {
        self.requests += 1;
        let reply_to = format!("{}.{}", self.inbox, self.requests);
        self.connection.send(format!("PUB {subject} {reply_to} {}\r\n{body}\r\n", body.len()))?;
        loop {
            match Vec::from_iter(self.connection.line()?.split(' '))[..] {
                ["PING"] => self.connection.send("PONG\r\n")?,
                ["MSG", to, .., len] => {
                    let len: usize = len.parse().map_err(io::Error::other)?;
                    let reply: Value = serde_json::from_slice(&self.connection.bytes(len + "\r\n".len())?)?;
                    match reply["error"]["description"].as_str() {
                        _ if to != reply_to => {}
                        Some(error) => return Err(io::Error::other(error)),
                        None => return Ok(reply),
                    }
                }
                _ => {}
            }
        }
    }

    /// Returns the sequence number of the message.
    fn publish(&mut self, operation: &str) -> io::Result<u64> {
        self.request("log", operation)?["seq"].as_u64().ok_or_else(|| io::Error::other("no sequence number"))
    }

    fn message(&mut self, number: u64) -> io::Result<&str> {
        if !self.known.contains_key(&number) {
            let reply = self.request("$JS.API.STREAM.MSG.GET.log", &json!({ "seq": number }).to_string())?;
            let bytes =
                BASE64.decode(reply["message"]["data"].as_str().unwrap_or_default()).map_err(io::Error::other)?;
            self.known.insert(number, String::from_utf8_lossy(&bytes).into_owned());
        }
        Ok(&self.known[&number])
    }
}

impl Session for Nats {
    fn open(mut connection: Connection) -> io::Result<Nats> {
        let inbox = format!("inbox.{:x}", RandomState::new().hash_one(()));
        connection.send(format!("CONNECT {{\"verbose\":false}}\r\nSUB {inbox}.* 1\r\n"))?;
        let mut nats = Nats { connection, inbox, requests: 0, known: BTreeMap::new() };
        if std::env::args().any(|argument| argument == "--create") {
            nats.request("$JS.API.STREAM.CREATE.log", &json!({ "name": "log", "num_replicas": 3 }).to_string())?;
        }
        Ok(nats)
    }

    fn get(&mut self, key: &str) -> io::Result<String> {
        let mut value = String::new();
        for number in (1..self.publish("get")?).rev() {
            match Vec::from_iter(self.message(number)?.split(' '))[..] {
                ["append", of, text] if of == key => value.insert_str(0, text),
                ["set", of, text] if of == key => return Ok(text.to_owned() + &value),
                _ => {}
            }
        }
        Ok(value)
    }

    fn set(&mut self, key: &str, value: &str) -> io::Result<()> {
        self.publish(&format!("set {key} {value}")).map(drop)
    }

    fn append(&mut self, key: &str, value: &str) -> io::Result<bool> {
        self.publish(&format!("append {key} {value}")).map(|_| true)
    }
}
