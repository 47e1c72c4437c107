//! What clients do.

use std::time::Duration;

use kit::workload::{Pace, Registers};
use sim::collections::{Map, Set};
use sim::{NodeId, OpError, rand, rpc, time};

use super::checks::RingOp;
use super::metrics;
use crate::Params;
use crate::client::{Client, nodes};
use crate::members::{Health, Members, Status};
use crate::messages::{PORT, Reply, Request, Ring};
use crate::version::Conflicts;
use crate::view::View;

/// Gets and puts. A put replaces what its client has last seen of the key.
pub async fn registers(cx: sim::Client<Params>, args: Registers) {
    run(cx, args.pace(), args.keys, args.reads, 0.0).await;
}

kit::args! {
    /// Arguments of `mixed`.
    pub struct Mixed {
        /// How many keys there are.
        keys: u64 = 6,
        /// Share of gets among the operations, 0 to 1.
        reads: f64 = 0.5,
        /// Share of deletes among the others, 0 to 1. Every other key is never deleted.
        deletes: f64 = 0.3,
    } paced { think_ms: (5, 100), deadline_ms: 2_000 }
}

/// Gets, puts and deletes.
pub async fn mixed(cx: sim::Client<Params>, args: Mixed) {
    run(cx, args.pace(), args.keys, args.reads, args.deletes).await;
}

async fn run(cx: sim::Client<Params>, pace: Pace, keys: u64, reads: f64, deletes: f64) {
    let (mut client, is_strict) = (Client::new(&cx.params), cx.params.is_strict());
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
            let op = RingOp::Delete { key: key.clone(), replaces };
            let _ = cx.record(op, client.put(&key, None, pace.deadline())).await;
            return;
        }
        let value = number * 100 + cx.index as u64;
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
        /// The pause before a node is asked again, in milliseconds.
        poll_ms: u64 = 50,
    }
}

/// Waits for convergence: all nodes agree on the members, no hints are left, no member is considered dead, and the
/// owners of each key have equal versions. The last read returns those. A ring that never converges fails the run.
pub async fn settle(cx: sim::Client<Params>, args: Settle) {
    if cx.index > 0 {
        return;
    }
    // On a lossy network nodes suspect each other again and again, so each only has to be alive at some time.
    let mut alive: Set<NodeId> = Set::new();
    let values = loop {
        let (known, keys) = statuses(&cx.params).await;
        if let Some(members) = agreed(&known, &mut alive)
            && let Some(values) = agreed_values(&cx.params, members, keys.into_values().flatten().collect()).await
        {
            break values;
        }
        time::sleep(Duration::from_millis(args.poll_ms)).await;
    };
    let _ = cx.record(RingOp::Last, async { Ok::<_, OpError>(values) }).await;
}

async fn ask(params: &Params, node: NodeId, request: Request) -> Option<Reply> {
    let attempt = Duration::from_millis(params.client_ms);
    rpc::call::<Ring>(node.port(PORT), &request, rpc::CallOptions::timeout(4 * attempt).retry(attempt / 4)).await.ok()
}

/// The membership table and the keys of each node, if all answer and none holds hints.
pub(super) async fn statuses(params: &Params) -> (Vec<Members>, Map<NodeId, Set<String>>) {
    let (mut known, mut all): (Vec<Members>, Map<_, _>) = Default::default();
    for node in nodes().nodes() {
        match ask(params, node, Request::Status).await {
            Some(Reply::Status { members, keys, has_hints: false }) => {
                known.push(members);
                all.insert(node, keys.into_iter().collect());
            }
            _ => return Default::default(),
        }
    }
    (known, all)
}

/// The members, if all nodes know the same, and each member was taken for alive by all at some time.
fn agreed<'k>(known: &'k [Members], alive: &mut Set<NodeId>) -> Option<&'k Members> {
    let members = known.first()?;
    if known.iter().any(|other| other.statuses() != members.statuses()) {
        return None;
    }
    let is_dead = |node: NodeId| known.iter().any(|all| all.get(node).is_none_or(|of| of.health == Health::Dead));
    let up = members.with(&[Status::Up]);
    alive.extend(up.iter().filter(|node| !is_dead(**node)));
    (!up.is_empty() && up.iter().all(|node| alive.contains(node)) && members.is_settled()).then_some(members)
}

/// The values of all keys, if the owners of each have the same.
async fn agreed_values(params: &Params, members: &Members, keys: Set<String>) -> Option<Vec<u64>> {
    let rings = View::new(members.clone(), params.layout()).rings();
    let mut values = Vec::new();
    for key in keys {
        let mut found = Vec::new();
        for owner in rings.now.owners(rings.layout.partition_of(&key)) {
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
