//! A client of etcd, through its gateway for JSON. With `--serializable`, a member answers reads from its own state.

use std::io;

use base64::prelude::{BASE64_STANDARD as BASE64, Engine};
use clients::{Connection, Session};
use serde_json::{Value, json};

fn main() {
    clients::run::<Etcd>();
}

struct Etcd(Connection);

impl Etcd {
    fn post(&mut self, method: &str, request: Value) -> io::Result<Value> {
        let body = request.to_string();
        self.0.send(format!(
            "POST /v3/kv/{method} HTTP/1.1\r\nHost: etcd\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        ))?;
        let status = self.0.line()?;
        let mut len = None;
        while let Some((name, value)) = self.0.line()?.split_once(": ") {
            len = len.or(value.parse().ok().filter(|_| name == "Content-Length"));
        }
        let len = len.filter(|_| status.ends_with("200 OK")).ok_or_else(|| io::Error::other(status))?;
        Ok(serde_json::from_slice(&self.0.bytes(len)?)?)
    }

    /// The value of a key, and the revision of its last change.
    fn range(&mut self, key: &str) -> io::Result<(String, String)> {
        let is_serializable = std::env::args().any(|argument| argument == "--serializable");
        let reply = self.post("range", json!({ "key": BASE64.encode(key), "serializable": is_serializable }))?;
        let field = |name| reply["kvs"][0][name].as_str();
        let value = BASE64.decode(field("value").unwrap_or_default()).map_err(io::Error::other)?;
        Ok((String::from_utf8_lossy(&value).into_owned(), field("mod_revision").unwrap_or("0").to_owned()))
    }
}

fn put(key: &str, value: &str) -> Value {
    json!({ "key": BASE64.encode(key), "value": BASE64.encode(value) })
}

impl Session for Etcd {
    fn open(connection: Connection) -> io::Result<Etcd> {
        Ok(Etcd(connection))
    }

    fn get(&mut self, key: &str) -> io::Result<String> {
        Ok(self.range(key)?.0)
    }

    fn set(&mut self, key: &str, value: &str) -> io::Result<()> {
        self.post("put", put(key, value)).map(drop)
    }

    fn append(&mut self, key: &str, value: &str) -> io::Result<bool> {
        let (old, revision) = self.range(key)?;
        let is_unchanged = json!({ "key": BASE64.encode(key), "target": "MOD", "mod_revision": revision });
        let request = json!({ "compare": [is_unchanged], "success": [{ "request_put": put(key, &(old + value)) }] });
        Ok(self.post("txn", request)?["succeeded"] == true)
    }
}
