//! What clients do.

use std::time::Duration;

use kit::workload::{Pace, Registers};
use seedbed::collections::{Map, Set};
use seedbed::{NodeId, Time, rand, rpc, time};

use super::checks::{LAST_KEY, RingOp};
use super::metrics;
use crate::Params;
use crate::client::{Client, nodes};
use crate::hashing::HashRing;
use crate::members::{Health, Members, Status};
use crate::messages::{PORT, Reply, Request, Ring};
use crate::version::Conflicts;

/// Gets and puts. A put replaces what its client has last seen of the key.
pub async fn registers(cx: seedbed::Client<Params>, args: Registers) {
    run(cx, args.pace(), args.keys, args.reads, 0.0).await;
}

kit::args! {
    /// Arguments of `mixed`.
    pub struct Mixed {
        /// How many keys there are.
        #[schemars(range(min = 1))]
        #[schemars(extend("limits" = [1, 60]))]
        keys: u64 = 6,
        /// Share of gets among the operations, 0 to 1.
        #[schemars(range(min = 0, max = 1))]
        #[schemars(extend("limits" = [0.0, 0.9]))]
        reads: f64 = 0.5,
        /// Share of deletes among the others, 0 to 1. Every other key is never deleted.
        #[schemars(range(min = 0, max = 1))]
        #[schemars(extend("limits" = [0.0, 0.9]))]
        deletes: f64 = 0.3,
    } paced { think: (Time::from_millis(5), Time::from_millis(100)), deadline: Time::from_secs(2) }
}

/// Gets, puts and deletes.
pub async fn mixed(cx: seedbed::Client<Params>, args: Mixed) {
    run(cx, args.pace(), args.keys, args.reads, args.deletes).await;
}

async fn run(cx: seedbed::Client<Params>, pace: Pace, keys: u64, reads: f64, deletes: f64) {
    let mut client = Client::new(&cx.params);
    let is_strict = cx.params.is_strict();
    let by_time = cx.params.conflicts == Conflicts::LastWriterWins;
    let once = async |number: u64| {
        let nth = rand::below(keys);
        let key = format!("k{nth}");
        if rand::chance(reads) {
            let _ = cx.record(RingOp::Get { key: key.clone(), is_strict }, client.get(&key, pace.deadline())).await;
            return;
        }
        let replaces = client.seen(&key);
        // Half of the keys are never deleted: reads of them say more.
        if deletes > 0.0 && nth.is_multiple_of(2) && !replaces.is_empty() && rand::chance(deletes) {
            let op = RingOp::Delete { key: key.clone(), replaces, by_time };
            let _ = cx.record(op, client.put(&key, None, pace.deadline())).await;
            return;
        }
        let value = number * 1_000 + cx.index as u64;
        let op = RingOp::Put { key: key.clone(), value, replaces, by_time };
        let put = async {
            metrics::begun(value);
            client.put(&key, Some(value), pace.deadline()).await
        };
        let _ = cx.record(op, put).await;
    };
    pace.run(&cx, once).await;
}

kit::args! {
    /// Arguments of `settle`.
    pub struct Settle {
        /// The pause before a node is asked again.
        poll_interval: Time = Time::from_millis(50),
    }
}

/// Waits for convergence: all nodes agree on the members, none has a key that it does not own, no member is considered
/// dead, and the owners of each key have equal versions. The last read returns those. After the heal, a write follows.
/// A ring that never converges, or takes no write, fails the run.
pub async fn settle(cx: seedbed::Client<Params>, args: Settle) {
    if cx.index > 0 {
        return;
    }
    let last = cx.invoke(RingOp::Last);
    // On a lossy network nodes suspect each other again and again, so each only has to be alive at some time.
    let mut alive: Set<NodeId> = Set::new();
    let values = loop {
        if let Some(Settled { tables, ring, keys }) = settled(&cx.params).await
            && were_alive(&tables, &mut alive)
            && let Some(values) = agreed_values(&cx.params, &ring, keys.into_values().flatten().collect()).await
        {
            break values;
        }
        time::sleep(args.poll_interval.duration()).await;
    };
    last.ok(values);
    if seedbed::system::quiet_time_left().is_some() {
        let mut client = Client::new(&cx.params);
        let by_time = cx.params.conflicts == Conflicts::LastWriterWins;
        let op = RingOp::Put { key: LAST_KEY.to_owned(), value: u64::MAX, replaces: Vec::new(), by_time };
        while cx.record(op.clone(), client.put(LAST_KEY, Some(u64::MAX), Duration::from_secs(2))).await.is_err() {}
    }
}

async fn ask(params: &Params, node: NodeId, request: Request) -> Option<Reply> {
    let attempt = params.client_timeout.duration();
    rpc::call::<Ring>(node.port(PORT), &request, rpc::CallOptions::timeout(4 * attempt).retry(attempt / 4)).await.ok()
}

/// A ring in which nothing is left to move.
pub(super) struct Settled {
    /// The membership table of each node.
    tables: Vec<Members>,
    pub ring: HashRing,
    /// The keys of each node.
    pub keys: Map<NodeId, Set<String>>,
}

/// The ring, if all nodes answer and have one view, none joins or leaves, and each owns all keys that it has.
pub(super) async fn settled(params: &Params) -> Option<Settled> {
    let mut tables: Vec<Members> = Default::default();
    let mut all: Map<NodeId, Set<String>> = Default::default();
    for node in nodes().nodes() {
        let Reply::Status { members, keys } = ask(params, node, Request::Status).await? else { return None };
        if !members.is_settled() || tables.first().is_some_and(|first| !members.has_view_of(first)) {
            return None;
        }
        tables.push(members);
        all.insert(node, keys.into_iter().collect());
    }
    let layout = params.layout();
    let up = tables.first()?.with(&[Status::Up]);
    let ring = HashRing::new(&up, layout);
    let owns_all =
        |(node, keys): (_, &Set<String>)| keys.iter().all(|key| ring.owners(layout.partition_of(key)).contains(node));
    (!up.is_empty() && all.iter().all(owns_all)).then_some(Settled { tables, ring, keys: all })
}

/// Whether each member was taken for alive by all at some time.
fn were_alive(tables: &[Members], alive: &mut Set<NodeId>) -> bool {
    let is_dead = |node: NodeId| tables.iter().any(|all| all.get(node).is_none_or(|of| of.health == Health::Dead));
    let up = tables[0].with(&[Status::Up]);
    alive.extend(up.iter().filter(|node| !is_dead(**node)));
    up.iter().all(|node| alive.contains(node))
}

/// The values of all keys, if the owners of each have the same.
async fn agreed_values(params: &Params, ring: &HashRing, keys: Set<String>) -> Option<Vec<u64>> {
    let mut values = Vec::new();
    for key in keys {
        let mut found = Vec::new();
        for owner in ring.owners(params.layout().partition_of(&key)) {
            match ask(params, *owner, Request::Read(key.clone())).await? {
                Reply::Versions(versions) => found.push(versions),
                // It knows a newer ring.
                _ => return None,
            }
        }
        if found.windows(2).any(|pair| pair[0] != pair[1]) {
            return None;
        }
        values.extend(found[0].values());
    }
    Some(values)
}
