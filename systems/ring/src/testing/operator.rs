//! What operators do: nodes join and leave, and crashed nodes are removed. What the arguments leave open is drawn.
//!
//! A ring with strict quorums keeps its nodes, and these actions do nothing: a node that has not heard of a change yet
//! would read from the wrong owners.
//!
//! # Panics
//!
//! An action that names a node that does not exist fails its run. One that does not fit the ring of that moment, such
//! as a join of a member, is refused.

use std::cell::Cell;
use std::ops::ControlFlow;
use std::time::Duration;

use kit::retry::{Pause, retry};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sim::collections::Set;
use sim::{Client, NodeId, rand, rpc, time};

use super::workload;
use crate::Params;
use crate::client::nodes;
use crate::members::{Health, Members, Status};
use crate::messages::{PORT, Reply, Request, Ring};
use crate::view::View;

/// Arguments of `ring.join`, `ring.leave` and `ring.remove`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Which {
    /// The number of the node, from 0; drawn by default: one that can.
    pub node: Option<usize>,
}

/// How long an operator tries.
const TIMEOUT: Duration = Duration::from_secs(3);

/// How long an operator waits for a node.
const ATTEMPT: Duration = Duration::from_millis(200);

/// The pause before an operator looks again.
const PAUSE: Duration = Duration::from_millis(50);

sim::node_local! {
    /// Whether a node is leaving or being removed.
    static SHRINKS: Cell<bool> = Cell::new(false);
}

/// A node joins the ring.
pub async fn join(cx: Client<Params>, args: Which) {
    let fits = |members: &Members, node| members.get(node).is_some_and(|member| member.status == Status::Left);
    act(&cx, &args, fits, |node| (Some(node), Request::Join)).await;
}

/// A node leaves the ring, if more nodes stay than a key has owners. One after another: the next one must know that
/// this one has left.
pub async fn leave(cx: Client<Params>, args: Which) {
    let owners = cx.params.replicas;
    let fits = |members: &Members, node| {
        let up = members.with(&[Status::Up]);
        let are_alive = up.iter().all(|node| members.is_alive(*node));
        are_alive && up.len() > owners && up.contains(&node)
    };
    one_at_a_time(&cx, async || act(&cx, &args, fits, |node| (Some(node), Request::Leave)).await).await;
}

/// A crashed node is removed, and its disk counts as lost. Only if all others are up, and have copies of what it had.
pub async fn remove(cx: Client<Params>, args: Which) {
    let owners = cx.params.replicas;
    let has_copies = owners.min(cx.params.write_quorum) > 1;
    let fits = |members: &Members, node| {
        let others: Vec<NodeId> = members.with(&[Status::Up]).into_iter().filter(|other| *other != node).collect();
        let is_dead = members.get(node).is_some_and(|of| of.status == Status::Up && of.health == Health::Dead);
        let are_up = members.is_settled() && others.iter().all(|other| members.is_alive(*other));
        has_copies && is_dead && are_up && others.len() >= owners
    };
    one_at_a_time(&cx, async || act(&cx, &args, fits, |node| (None, Request::Remove(node))).await).await;
}

/// Shrinks the ring, and waits until the remaining nodes have all that they own. Does nothing while another node is
/// leaving.
async fn one_at_a_time(cx: &Client<Params>, act: impl AsyncFn() -> bool) {
    if SHRINKS.with(|shrinks| shrinks.replace(true)) {
        return;
    }
    if act().await {
        while !is_whole(&cx.params).await {
            time::sleep(PAUSE).await;
        }
    }
    SHRINKS.with(|shrinks| shrinks.set(false));
}

/// Whether all nodes agree on the ring, no hints are left, and each owner of a key has a version of it.
async fn is_whole(params: &Params) -> bool {
    let (known, keys) = workload::statuses(params).await;
    let Some(members) = known.first().filter(|members| members.is_settled()) else { return false };
    let rings = View::new(members.clone(), params.layout()).rings();
    let has_its_own = |(node, has): (NodeId, &Set<String>)| {
        let owns = |key: &&String| rings.now.owners(rings.layout.partition_of(key)).contains(&node);
        keys.values().flatten().filter(owns).all(|key| has.contains(key))
    };
    known.iter().all(|other| other.statuses() == members.statuses())
        && keys.iter().all(|(node, has)| has_its_own((*node, has)))
}

/// Looks at what a node knows of the members, and sends a request to a node that fits, or to any node, until one has
/// done it. Says whether one has.
async fn act(
    cx: &Client<Params>,
    args: &Which,
    fits: impl Fn(&Members, NodeId) -> bool,
    request: impl Fn(NodeId) -> (Option<NodeId>, Request),
) -> bool {
    let all = nodes().nodes();
    let named = args.node.map(|nth| *all.get(nth).unwrap_or_else(|| panic!("there is no node {nth} to act on")));
    if cx.params.is_strict() {
        return false;
    }
    let any = |of: &[NodeId]| of[rand::below(of.len() as u64) as usize];
    let ask = async |node: NodeId, request: &Request| rpc::call::<Ring>(node.port(PORT), request, ATTEMPT).await.ok();
    let is_named = |node: &NodeId| named.is_none_or(|named| named == *node);
    let done = retry(time::now() + TIMEOUT, Pause::Fixed(PAUSE), async || {
        if let Some(Reply::Status { members, .. }) = ask(any(&all), &Request::Status).await {
            let fitting: Vec<NodeId> =
                all.iter().copied().filter(|node| is_named(node) && fits(&members, *node)).collect();
            if !fitting.is_empty() {
                let (to, request) = request(any(&fitting));
                if let Some(Reply::Ok) = ask(to.unwrap_or_else(|| any(&all)), &request).await {
                    return ControlFlow::Break(());
                }
            }
        }
        ControlFlow::Continue(())
    });
    done.await.is_some()
}
