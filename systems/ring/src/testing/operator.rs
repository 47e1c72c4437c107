//! What operators do: nodes join and leave, and crashed nodes are removed. What the arguments leave open is drawn.
//!
//! An action that can never happen with the system's parameters is an error of the scenario. One that does not fit the
//! ring of that moment, such as a join of a member, is refused. With strict quorums, nodes also refuse a change while
//! they know of another one.

use std::cell::Cell;
use std::ops::ControlFlow;
use std::time::Duration;

use kit::retry::{Backoff, Pause};
use schemars::JsonSchema;
use seedbed::collections::Set;
use seedbed::scenario::Diagnostic;
use seedbed::{Client, NodeId, rand, time};
use serde::{Deserialize, Serialize};

use super::workload::{Settled, settled};
use crate::Params;
use crate::client::nodes;
use crate::members::{Health, Members, Status};
use crate::messages::{PORT, Reply, Request, Ring};

/// Arguments of `ring.join`, `ring.leave` and `ring.remove`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Which {
    /// The number of the node, from 0; drawn by default: one that can.
    pub node: Option<usize>,
}

/// What has become of an operator's request.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Done,
    Unknown,
    NotSent,
}

/// How long an operator tries.
const TIMEOUT: Duration = Duration::from_secs(3);

/// How long an operator waits for a node at first.
const ATTEMPT: Duration = Duration::from_millis(200);

/// The pause before an operator looks again.
const PAUSE: Duration = Duration::from_millis(50);

seedbed::node_local! {
    /// Whether a node is leaving or being removed.
    static SHRINKS: Cell<bool> = Cell::new(false);
}

/// The precondition of all actions: the node exists, and the ring can have more nodes than a key has owners or than it
/// has at first.
fn can_change(params: &Params, args: &Which, can_grow: bool) -> Result<(), Diagnostic> {
    let all = params.nodes + params.spares;
    let replicas = params.replicas;
    match args.node {
        Some(nth) if nth >= all => Err(Diagnostic::error(format!("there is no node {nth} to act on"))
            .label(format!("expected a `node` from 0 to {}", all - 1))
            .help("raise `nodes` or `spares`")),
        _ if all <= replicas && !can_grow => Err(Diagnostic::error(format!(
            "the members cannot change: all {all} nodes are needed for `replicas = {replicas}`"
        ))
        .help("raise `nodes` or `spares`")),
        _ => Ok(()),
    }
}

/// The precondition of `ring.join`.
pub(super) fn can_join(cx: &Client<Params>, args: Which) -> Result<(), Diagnostic> {
    can_change(&cx.params, &args, cx.params.spares > 0)
}

/// The precondition of `ring.leave`.
pub(super) fn can_leave(cx: &Client<Params>, args: Which) -> Result<(), Diagnostic> {
    can_change(&cx.params, &args, false)
}

/// The precondition of `ring.remove`: no quorum is the removed node alone.
pub(super) fn can_remove(cx: &Client<Params>, args: Which) -> Result<(), Diagnostic> {
    can_change(&cx.params, &args, false)?;
    let (quorum, harm) = match &cx.params {
        params if params.write_quorum() == 1 => ("write_quorum", "have the only copy of a write"),
        params if params.is_strict() && params.read_quorum() == 1 => ("read_quorum", "go on with stale reads"),
        _ => return Ok(()),
    };
    Err(Diagnostic::error(format!("a removed node could {harm}"))
        .label(format!("expected a `{quorum}` of 2 or more, found 1"))
        .help(format!("raise `{quorum}` and `replicas`, or use `ring.leave`")))
}

/// A node joins the ring.
pub async fn join(_: Client<Params>, args: Which) -> bool {
    let fits = |members: &Members, node| members.get(node).is_some_and(|member| member.status == Status::Left);
    act(&args, fits, |node| (Some(node), Request::Join)).await == Outcome::Done
}

/// A node leaves the ring, if more nodes stay than a key has owners. One after another: the next one must know that
/// this one has left.
pub async fn leave(cx: Client<Params>, args: Which) -> bool {
    let owners = cx.params.replicas;
    let fits = |members: &Members, node| {
        let up = members.with(&[Status::Up]);
        let are_alive = up.iter().all(|node| members.is_alive(*node));
        are_alive && up.len() > owners && up.contains(&node)
    };
    one_at_a_time(&cx, async || act(&args, fits, |node| (Some(node), Request::Leave)).await).await
}

/// A crashed node is removed, and its disk counts as lost. Only if all others are up, and have copies of what it had.
pub async fn remove(cx: Client<Params>, args: Which) -> bool {
    let owners = cx.params.replicas;
    let fits = |members: &Members, node| {
        let others: Vec<NodeId> = members.with(&[Status::Up]).into_iter().filter(|other| *other != node).collect();
        let is_dead = members.get(node).is_some_and(|of| of.status == Status::Up && of.health == Health::Dead);
        let are_up = members.is_settled() && others.iter().all(|other| members.is_alive(*other));
        is_dead && are_up && others.len() >= owners
    };
    one_at_a_time(&cx, async || act(&args, fits, |node| (None, Request::Remove(node))).await).await
}

/// Shrinks the ring, and waits until the remaining nodes have all that they own. Does nothing while another node is
/// leaving.
async fn one_at_a_time(cx: &Client<Params>, act: impl AsyncFn() -> Outcome) -> bool {
    if SHRINKS.with(|shrinks| shrinks.replace(true)) {
        return false;
    }
    let outcome = act().await;
    if outcome != Outcome::NotSent {
        while !is_whole(&cx.params).await {
            time::sleep(PAUSE).await;
        }
    }
    SHRINKS.with(|shrinks| shrinks.set(false));
    outcome == Outcome::Done
}

/// Whether all nodes agree on the ring, no hints are left, and each owner of a key has a version of it.
async fn is_whole(params: &Params) -> bool {
    let Some(Settled { ring, keys, .. }) = settled(params).await else { return false };
    let is_on = |key: &String, owner: &NodeId| keys.get(owner).is_some_and(|has: &Set<String>| has.contains(key));
    keys.values().flatten().all(|key| ring.owners(params.layout().partition_of(key)).iter().all(|of| is_on(key, of)))
}

/// Looks at what a node knows of the members, and sends a request to a node that fits, or to any node, until one has
/// done it.
async fn act(
    args: &Which,
    fits: impl Fn(&Members, NodeId) -> bool,
    request: impl Fn(NodeId) -> (Option<NodeId>, Request),
) -> Outcome {
    let all = nodes().nodes();
    // Once a request is sent, no other node is chosen: the request may take effect although its reply is lost.
    let named = args.node.map(|nth| all[nth]);
    let chosen = Cell::new(None);
    let any = |of: &[NodeId]| of[rand::below(of.len() as u64) as usize];
    let is_named = |node: &NodeId| chosen.get().or(named).is_none_or(|named| named == *node);
    let backoff = Backoff::new(ATTEMPT, all.len());
    let done = backoff.retry(time::now() + TIMEOUT, Pause::Fixed(PAUSE), async |attempt| {
        let ask = async |node: NodeId, request: &Request| attempt.call::<Ring>(node.port(PORT), request).await;
        if let Some(Reply::Status { members, .. }) = ask(any(&all), &Request::Status).await {
            let fitting: Vec<NodeId> =
                all.iter().copied().filter(|node| is_named(node) && fits(&members, *node)).collect();
            if !fitting.is_empty() {
                let node = any(&fitting);
                chosen.set(Some(node));
                let (to, request) = request(node);
                if let Some(Reply::Ok) = ask(to.unwrap_or_else(|| any(&all)), &request).await {
                    return ControlFlow::Break(Ok::<(), ()>(()));
                }
            }
        }
        ControlFlow::Continue(())
    });
    match (done.await, chosen.get()) {
        (Some(_), _) => Outcome::Done,
        (None, Some(_)) => Outcome::Unknown,
        (None, None) => Outcome::NotSent,
    }
}
