//! The client and its workloads. It keeps the database busy, so nearly every fault hits inside the engine.

use std::cell::Cell;
use std::time::Duration;

use schemars::JsonSchema;
use seedbed::history::{Op, OpClass};
use seedbed::net::UdpSocket;
use seedbed::system::boot_count;
use seedbed::{Client, NoArgs, NodeId, Time, node, rand, rpc};
use serde::{Deserialize, Serialize};
use shell::transaction::{COUNTER, STRIDE, Transaction};

const PORT: u16 = 1;
/// A database that boots sends a datagram here, like the reset of a connection. The client need not wait for a timeout
/// then.
const RESET_PORT: u16 = 2;
/// Shorter than the quiet phase of a swarm, because the first request is lost if it arrives before the database boots.
const TIMEOUT: Duration = Duration::from_millis(500);

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Request {
    Commit(Transaction),
    Read,
    Maintain,
    Reopen,
    /// Reads everything, and then reopens the database, which must still have the same contents.
    Compare,
    /// Reads the keys of all writers. It holds the snapshot for so many microseconds.
    Snapshot(u64),
}

impl Op for Request {
    type Ret = ();
    const KINDS: &'static [&'static str] = &["commit", "read", "maintain", "reopen", "compare", "snapshot"];

    fn kind(&self) -> &'static str {
        match self {
            Request::Commit(_) => "commit",
            Request::Read => "read",
            Request::Maintain => "maintain",
            Request::Reopen => "reopen",
            Request::Compare => "compare",
            Request::Snapshot(_) => "snapshot",
        }
    }

    fn class(&self) -> OpClass {
        match self {
            Request::Commit(_) => OpClass::Write,
            Request::Read | Request::Compare | Request::Snapshot(_) => OpClass::Read,
            Request::Maintain | Request::Reopen => OpClass::Other,
        }
    }
}

pub struct Calls;

impl rpc::Service for Calls {
    type Request = Request;
    /// Whether the engine has succeeded.
    type Reply = bool;
}

seedbed::node_local! {
    static TRANSACTIONS: Cell<u64> = Cell::new(0);
    static RESETS: std::rc::Rc<UdpSocket> = UdpSocket::bind(RESET_PORT).expect("the port is free").into();
}

/// Binds the service of the database, and resets the clients after a restart.
pub fn listen() -> rpc::Server<Calls> {
    let calls = rpc::Server::bind(PORT).expect("the port is free");
    if boot_count() > 1 {
        let socket = UdpSocket::bind(RESET_PORT).expect("the port is free");
        node::of_role("client").into_iter().for_each(|client| socket.send_to([], client.port(RESET_PORT)));
    }
    calls
}

/// Each client is a writer.
pub fn writer(client: NodeId) -> u64 {
    node::of_role("client").iter().position(|known| *known == client).expect("only clients call") as u64
}

/// The reply of the database, if it gives one.
async fn send<P>(cx: &Client<P>, request: Request) -> Option<bool> {
    let database = node::lookup("database-0").expect("the cluster has a database").port(PORT);
    let resets = RESETS.with(Clone::clone);
    let call = cx.invoke(request.clone());
    let reply = seedbed::select! {
        reply = rpc::call::<Calls>(database, &request, TIMEOUT) => reply.ok(),
        _ = resets.recv_from() => None,
    };
    match reply {
        Some(true) => call.ok(()),
        _ => call.unknown(),
    }
    reply
}

/// The mix of operations. The rest are commits.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
// Many keys make a tree deep, and long values fill its pages. Both at once would make a run too slow.
#[schemars(extend("one_of" = [
    { "keys": { "limits": [1, 40] }, "changes": { "limits": [1, 6] }, "bytes": { "limits": [8, 600] } },
    { "keys": { "limits": [3, 40] }, "changes": { "limits": [1, 6] }, "bytes": { "limits": [600, 10_000] } },
    { "keys": { "limits": [3, 40] }, "changes": { "limits": [2, 12] }, "bytes": { "limits": [100, 3000] } },
    { "keys": { "limits": [100, 3000] }, "changes": { "limits": [10, 100] }, "bytes": { "limits": [8, 300] } },
]))]
pub struct Mix {
    /// The number of keys of each writer.
    #[schemars(range(min = 1, max = 1_000_000))]
    keys: u64,
    /// The maximum number of values that a transaction writes or removes.
    changes: u64,
    /// The longest ordinary value, in bytes.
    bytes: u64,
    /// The share of commits in which one value is an outlier. Its length is near a power of two, where engines change
    /// to overflow pages, blobs or further segments, and each order of magnitude is equally likely.
    #[schemars(range(min = 0, max = 1), extend("one_of" = [0.0, 0.0, 0.05, 0.3]))]
    outliers: f64,
    /// The longest outlier, in bytes.
    #[schemars(range(min = 1), extend("one_of" = [20_000, 150_000, 150_000, 2_200_000]))]
    outlier_bytes: u64,
    /// The share of commits that need not be durable.
    #[schemars(range(min = 0, max = 1), extend("one_of" = [0.0, 0.0, 0.4, 0.9]))]
    unsynced: f64,
    /// The share of commits that also increment a counter of all writers. Only for engines with transactions.
    #[schemars(range(min = 0, max = 1), extend("one_of" = [0.0, 0.5]))]
    counted: f64,
    /// The probability of a read of the keys of all writers, while they go on. Only for engines with snapshots.
    #[schemars(range(min = 0, max = 1), extend("one_of" = [0.0, 0.03, 0.15]))]
    snapshot: f64,
    /// Half of these snapshots are held before and between their reads, for up to this long.
    #[schemars(extend("limits" = ["100us", "5ms"]))]
    hold: Time,
    /// The probability of a read of all keys of the writer.
    #[schemars(range(min = 0, max = 1), extend("one_of" = [0.0, 0.05, 0.05, 0.2]))]
    read: f64,
    /// The probability of maintenance.
    #[schemars(range(min = 0, max = 1), extend("one_of" = [0.0, 0.05, 0.2, 0.4]))]
    maintain: f64,
    /// The probability of a clean close and an open.
    #[schemars(range(min = 0, max = 1), extend("one_of" = [0.0, 0.0, 0.02, 0.1]))]
    reopen: f64,
    /// The probability of a read of everything, followed by a clean close and an open.
    #[schemars(range(min = 0, max = 1), extend("one_of" = [0.0, 0.0, 0.02, 0.1]))]
    compare: f64,
    /// The probability that the client continues after an error. Otherwise it reopens the database.
    #[schemars(range(min = 0, max = 1), extend("one_of" = [0.0, 0.7]))]
    continue_after_error: f64,
}

impl Default for Mix {
    fn default() -> Self {
        Mix {
            keys: 30,
            changes: 4,
            bytes: 1000,
            outliers: 0.0,
            outlier_bytes: 150_000,
            unsynced: 0.0,
            counted: 0.0,
            snapshot: 0.0,
            hold: Time::new(Duration::from_millis(3)),
            read: 0.05,
            maintain: 0.0,
            reopen: 0.05,
            compare: 0.0,
            continue_after_error: 0.0,
        }
    }
}

/// Draws nothing for a feature that is off, so that a new feature does not change the runs that do not use it.
fn happens(chance: f64) -> bool {
    chance > 0.0 && rand::chance(chance)
}

impl Mix {
    fn commit(&self) -> Request {
        let first = writer(node::this()) * STRIDE;
        let number = first + TRANSACTIONS.with(|count| count.replace(count.get() + 1)) + 1;
        let change = |_| (first + rand::below(self.keys), rand::chance(0.8).then(|| rand::between(0, self.bytes)));
        let mut changes: Vec<_> = (0..rand::between(0, self.changes)).map(change).collect();
        changes.extend(happens(self.outliers).then(|| (first + rand::below(self.keys), Some(self.outlier()))));
        changes.extend(happens(self.counted).then_some((first + COUNTER, None)));
        Request::Commit(Transaction { number, changes, sync: !rand::chance(self.unsynced) })
    }

    /// Half of the lengths leave just about the room for a header below a power of two.
    fn outlier(&self) -> u64 {
        let power = 1 << rand::between(self.outlier_bytes.ilog2().min(7).into(), self.outlier_bytes.ilog2().into());
        let length = match rand::chance(0.5) {
            true => (power + 1u64).saturating_sub(rand::below(64)),
            false => rand::between(power, 2 * power),
        };
        length.min(self.outlier_bytes)
    }

    fn draw(&self) -> Request {
        if happens(self.compare) {
            return Request::Compare;
        }
        if happens(self.snapshot) {
            let hold_us = self.hold.duration().as_micros() as u64;
            return Request::Snapshot(rand::below(2) * rand::between(0, hold_us));
        }
        let others = [(self.read, Request::Read), (self.maintain, Request::Maintain), (self.reopen, Request::Reopen)];
        others.into_iter().find(|(chance, _)| rand::chance(*chance)).map_or_else(|| self.commit(), |(_, other)| other)
    }
}

pub async fn mixed<P>(cx: Client<P>, mix: Mix) {
    let mut has_failed = false;
    while cx.running() {
        let request = if has_failed && !rand::chance(mix.continue_after_error) { Request::Reopen } else { mix.draw() };
        has_failed = send(&cx, request).await == Some(false);
    }
}

/// Creates the database before the faults begin. Without this workload they also hit the creation.
pub async fn create<P>(cx: Client<P>, _: NoArgs) {
    while send(&cx, Request::Read).await.is_none() {}
}

/// After the faults the database must open, commit and read. The invariant judges an error.
///
/// It is read before anything is written, because a commit or a close could repair what the faults have left.
pub async fn finish<P>(cx: Client<P>, _: NoArgs) {
    while send(&cx, Request::Compare).await.is_none() {}
    while send(&cx, Mix::default().commit()).await.is_none() {}
    while send(&cx, Request::Compare).await.is_none() {}
}
