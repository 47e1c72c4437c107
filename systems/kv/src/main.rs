//! Runs the store as real processes, with a client for the command line. See `cargo real kv help`.

use std::process::ExitCode;
use std::rc::Rc;
use std::time::Duration;

use kv::{Kv, Params};
use seedbed::OpError;
use seedbed::key_value::{self, KeyValueClient, Request};
use seedbed::models::{KvOp, KvRet, StoreOp, StoreRet};
use seedbed::real::Executable;

/// The defaults are tiny, so that short tests reach snapshots and limits.
const SETTINGS: &str = "\
[system]
servers = 3
clients = 100
max_value = 524_288
max_bytes = 268_435_456
snapshot_bytes = 16_777_216
raft = { segment = 16_777_216, snapshot_chunk = 1_048_576, election_ticks = 15 }
";

/// The client library makes its own retries within a session, so one attempt lasts until the caller gives up.
const TIMEOUT: Duration = Duration::from_secs(60);

struct Client(kv::client::Client);

impl KeyValueClient for Client {
    type Params = Params;

    fn new(params: &Rc<Params>) -> Client {
        Client(kv::client::Client::new(params))
    }

    async fn attempt(&mut self, request: &Request) -> Result<KvRet, OpError> {
        let op = match request.op.clone() {
            KvOp::Get { key } => StoreOp::Get { key },
            KvOp::Put { key, value } => StoreOp::Put { key, value },
            KvOp::Append { key, value } => StoreOp::Append { key, value },
        };
        Ok(match self.0.perform(op, false, TIMEOUT).await? {
            StoreRet::Value(value) => KvRet::Value(value.unwrap_or_default()),
            _ => KvRet::Done,
        })
    }
}

fn main() -> ExitCode {
    Executable::new(Kv).settings(SETTINGS).main_with_client(key_value::run_command::<Client>)
}
