//! A client reads a majority of the servers, and then writes to a majority. Any two majorities share a server.

use std::rc::Rc;
use std::time::Duration;

use seedbed::key_value::{self, KeyValueClient};
use seedbed::models::{KvOp, KvRet};
use seedbed::sync::mpsc;
use seedbed::{NodeId, OpError, node, planted, rpc, task};

use super::Params;
use super::server::{Entry, PORT, Replica, Request};

pub(crate) struct Client {
    servers: Vec<NodeId>,
}

impl KeyValueClient for Client {
    type Params = Params;

    fn new(_: &Rc<Params>) -> Client {
        Client { servers: node::of_role("server") }
    }

    async fn attempt(&mut self, request: &key_value::Request) -> Result<KvRet, OpError> {
        let key = request.op.key().to_owned();
        let newest = self.ask_majority(Request::Read { key: key.clone() }).await.ok_or(OpError::Failed)?;
        match &request.op {
            KvOp::Get { .. } => {
                // This planted bug is off unless `--planted` enables it.
                if planted!("first_store.no-write-back") {
                    return Ok(KvRet::Value(newest.value));
                }
                // Only a minority may have the newest entry so far. Without this write, a later get could miss it.
                self.ask_majority(Request::Write { key, entry: newest.clone() }).await.ok_or(OpError::Failed)?;
                Ok(KvRet::Value(newest.value))
            }
            KvOp::Put { value, .. } => {
                let entry = Entry { version: newest.version + 1, value: value.clone() };
                // Without a majority, some servers may have stored the entry all the same.
                self.ask_majority(Request::Write { key, entry }).await.ok_or(OpError::Unknown)?;
                Ok(KvRet::Done)
            }
            // An atomic append needs consensus, which this protocol does not have.
            KvOp::Append { .. } => Err(OpError::Failed),
        }
    }
}

impl Client {
    /// Sends a request to all servers, and returns the newest entry of the first majority that replies.
    async fn ask_majority(&self, request: Request) -> Option<Entry> {
        let options = rpc::CallOptions::timeout(Duration::from_millis(500)).retry(Duration::from_millis(50));
        let (sender, mut replies) = mpsc::unbounded_channel();
        for server in &self.servers {
            let address = server.port(PORT);
            let request = request.clone();
            let sender = sender.clone();
            task::spawn(async move {
                if let Ok(entry) = rpc::call::<Replica>(address, &request, options).await {
                    _ = sender.send(entry);
                }
            });
        }
        drop(sender);

        let mut newest = Entry::default();
        for _ in 0..self.servers.len() / 2 + 1 {
            newest = newest.max(replies.recv().await?);
        }
        Some(newest)
    }
}
