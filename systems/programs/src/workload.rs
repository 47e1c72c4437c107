//! What all examples share: the operations of their clients, and the check.

use std::time::Duration;

use sim::check::Linearizable;
use sim::models::{Kv, KvOp, KvRet};
use sim::{Client, Manifest, NoArgs, OpError, Phase, System, rand, time};

const KEYS: u64 = 3;

/// A client's way to the server.
pub(crate) trait Connection: 'static {
    /// Sends a request and returns the reply, each a line without its end: see `apps/store`.
    async fn ask(&mut self, request: &str) -> String;
}

/// Declares clients that each use a connection from `open`, and the check of their history.
pub(crate) fn describe<S: System, C: Connection>(m: &mut Manifest<S>, open: fn() -> C) {
    m.client_role("client").ops::<KvOp>().check::<Linearizable<Kv>>();
    m.workload("mixed", move |cx, args| mixed(cx, args, open));
    m.workload("read-all", move |cx, _: NoArgs| read_all(cx, open)).suggest_on(Phase::Final, "read-all", "client-0");
}

kit::args! {
    /// Arguments of `mixed`.
    pub struct Mixed {
        /// How many of the keys it uses.
        #[schemars(range(min = 1, max = KEYS))]
        keys: u64 = KEYS,
        /// Share of reads, 0 to 1. Of the writes, four in five are appends.
        #[schemars(range(min = 0, max = 1))]
        reads: f64 = 0.4,
        /// The longest think time between operations.
        think: sim::Time = sim::Time::from_nanos(100_000_000),
    }
}

/// Gets, sets and appends. No two values are the same.
async fn mixed<P, C: Connection>(cx: Client<P>, args: Mixed, open: fn() -> C) {
    let mut connection = open();
    for number in (0..).take_while(|_| cx.running()) {
        let key = format!("k{}", rand::below(args.keys));
        let value = format!("{}.{}.{number};", cx.index, sim::node::incarnation());
        let op = if rand::chance(args.reads) {
            KvOp::Get { key }
        } else if rand::chance(0.8) {
            KvOp::Append { key, value }
        } else {
            KvOp::Put { key, value }
        };
        let _ = cx.record(op.clone(), execute(&mut connection, &op)).await;
        time::sleep(rand::duration(Duration::ZERO, args.think.duration())).await;
    }
}

/// Reads each key, until that succeeds.
async fn read_all<P, C: Connection>(cx: Client<P>, open: fn() -> C) {
    let mut connection = open();
    for key in 0..KEYS {
        let op = KvOp::Get { key: format!("k{key}") };
        while cx.record(op.clone(), execute(&mut connection, &op)).await.is_err() {
            time::sleep(Duration::from_millis(100)).await;
        }
    }
}

async fn execute(connection: &mut impl Connection, op: &KvOp) -> Result<KvRet, OpError> {
    let request = match op {
        KvOp::Get { key } => format!("get {key}"),
        KvOp::Put { key, value } => format!("set {key} {value}"),
        KvOp::Append { key, value } => format!("append {key} {value}"),
    };
    let reply = connection.ask(&request).await;
    match reply.split_once(' ').unwrap_or((&reply, "")) {
        ("value", text) => Ok(KvRet::Value(text.to_owned())),
        ("done", "") => Ok(KvRet::Done),
        ("failed", _) => Err(OpError::Failed),
        ("unknown", _) => Err(OpError::Unknown),
        _ => panic!("expected a reply to `{request}`, found {reply:?}"),
    }
}
