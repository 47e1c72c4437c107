//! Foca, an implementation of SWIM, under the simulator.
//!
//! Membership has no log and no disk, so the adapter does without the kit. `checks` judges each step. After the faults
//! end, each member must come to know exactly the present identities of all others.

mod checks;
mod glue;

use std::collections::{BTreeSet, VecDeque};
use std::mem::take;
use std::process::ExitCode;
use std::rc::Rc;
use std::time::Duration;

use foca::{Codec, Header, Message, PostcardCodec, Timer};
use seedbed::net::UdpSocket;
use seedbed::system::Swarm;
use seedbed::{Client, Manifest, NoArgs, NodeId, Phase, System, Time, Topology, node, observe, rpc, select, time};
use serde::{Deserialize, Serialize};

use checks::{Change, Changed, Failed, Membership, Renewed, Sent, SuspicionExpired};

const GOSSIP: u16 = 1;
const CALLS: u16 = 2;
/// The number of identities that each incarnation of a member may use.
const GENERATIONS: u32 = 10_000;
/// The time between two probes of a member.
const PERIOD: Duration = Duration::from_millis(100);

#[derive(Clone, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct Params {
    /// The number of members.
    #[schemars(range(min = 2, max = 100), extend("one_of" = [2, 3, 3, 4, 5, 6, 7]))]
    members: u32,
    /// The probe periods after which a suspect is down.
    #[schemars(range(min = 1), extend("limits" = [2, 8]))]
    suspect_periods: u32,
    /// The size of the largest packet, in bytes. Small packets fill up in a small cluster as real packets do in a large
    /// cluster.
    #[schemars(range(min = 28), extend("limits" = [28, 100]))]
    packet: usize,
    /// The number of members that are asked to probe a member that does not answer.
    #[schemars(range(min = 1), extend("limits" = [1, 5]))]
    helpers: usize,
    /// Whether members gossip periodically. Otherwise updates travel only with other messages.
    #[schemars(extend("chance" = 0.7))]
    gossip: bool,
    /// The most bytes by which a custom broadcast is padded. No broadcast is longer than `packet`.
    #[schemars(extend("limits" = [4, 1400]))]
    padding: u64,
}

impl Default for Params {
    fn default() -> Self {
        Params { members: 3, suspect_periods: 4, packet: 1400, helpers: 3, gossip: true, padding: 0 }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
struct Id {
    node: NodeId,
    /// Rises with each restart and each renewal.
    generation: u32,
}

impl Id {
    fn next(self) -> Id {
        Id { generation: self.generation + 1, ..self }
    }
}

/// What Foca has asked of its runtime.
#[derive(Default)]
struct Outbox {
    packets: Vec<(Id, Vec<u8>)>,
    timers: VecDeque<(time::Instant, Timer<Id>)>,
    changes: Vec<Change>,
}

#[derive(Serialize, Deserialize)]
enum Request {
    View,
    Publish,
    Spread,
    Rename,
}

struct Swim;

impl rpc::Service for Swim {
    type Request = Request;
    /// The member's identity and its active members.
    type Reply = (Id, BTreeSet<Id>);
}

fn random(nodes: &[NodeId]) -> NodeId {
    nodes[seedbed::rand::below(nodes.len() as u64) as usize]
}

fn kind(packet: &[u8]) -> &'static str {
    let header: Header<Id> = PostcardCodec.decode_header(packet).expect("Foca has encoded it");
    match header.message {
        Message::Ping(_) => "Ping",
        Message::Ack(_) => "Ack",
        Message::PingReq { .. } => "PingReq",
        Message::IndirectPing { .. } => "IndirectPing",
        Message::IndirectAck { .. } => "IndirectAck",
        Message::ForwardedAck { .. } => "ForwardedAck",
        Message::Announce => "Announce",
        Message::Feed => "Feed",
        Message::Gossip => "Gossip",
        Message::Broadcast => "Broadcast",
        Message::TurnUndead => "TurnUndead",
    }
}

async fn member(params: Rc<Params>) {
    let first = Id { node: node::this(), generation: node::incarnation() * GENERATIONS };
    let others: Vec<_> = node::of_role("member").into_iter().filter(|node| *node != first.node).collect();
    let mut foca = glue::start(first, &params);
    let mut out = Outbox::default();
    let mut active = BTreeSet::new();
    let socket = UdpSocket::bind(GOSSIP).expect("the port is free");
    let mut calls = rpc::Server::<Swim>::bind(CALLS).expect("the port is free");
    let mut announcements = time::interval(PERIOD * 5);
    let mut identity = Id { generation: GENERATIONS, ..first };
    loop {
        if std::mem::replace(&mut identity, *foca.identity()) != identity {
            observe!(Renewed {});
        }
        let due = out.timers.front().map_or(time::now() + PERIOD * 10, |(due, _)| *due);
        let (result, cause, hops) = select! {
            () = time::sleep_until(due) => {
                let Some((_, timer)) = out.timers.pop_front() else { continue };
                if matches!(timer, Timer::ChangeSuspectToDown { .. }) {
                    observe!(SuspicionExpired {});
                }
                (foca.handle_timer(timer, &mut out), "timer", 0)
            }
            // The application knows all addresses, and keeps announcing itself: Foca never repeats a first
            // announcement.
            _ = announcements.tick() => (foca.announce(Id { node: random(&others), generation: 0 }, &mut out), "call", 0),
            datagram = socket.recv_from() => {
                let (hops, packet) = datagram.payload.split_last().expect("the sender adds the hops");
                (foca.handle_data(packet, &mut out), kind(packet), hops + 1)
            }
            call = calls.recv() => {
                call.responder.send(&(*foca.identity(), active.clone()));
                let result = match call.request {
                    Request::View => Ok(()),
                    Request::Publish => glue::publish(&mut foca, &params),
                    Request::Spread => foca.broadcast(&mut out).and_then(|()| foca.gossip(&mut out)),
                    Request::Rename => foca.change_identity(foca.identity().next(), &mut out),
                };
                (result, "call", 0)
            }
        };
        if let Err(error) = result {
            observe!(Failed {
                error: format!("{error:?}").chars().take_while(char::is_ascii_alphabetic).collect(),
                cause
            });
        }
        let members = || foca.iter_members().map(|member| *member.id());
        if !out.changes.is_empty() || foca.num_members() != active.len() || members().any(|id| !active.contains(&id)) {
            active = members().collect();
            observe!(Changed { changes: take(&mut out.changes), active: active.clone() });
        }
        for (to, mut packet) in out.packets.drain(..) {
            observe!(Sent { to, kind: kind(&packet), hops, cause });
            packet.push(hops);
            socket.send_to(packet, to.node.port(GOSSIP));
        }
    }
}

/// Whether each member knows exactly all others.
async fn agree() -> Result<bool, rpc::RpcError> {
    let mut views = Vec::new();
    for node in node::of_role("member") {
        views.push(rpc::call::<Swim>(node.port(CALLS), &Request::View, PERIOD).await?);
    }
    tracing::debug!("{views:?}");
    let others = |own: Id| views.iter().map(|(id, _)| id).filter(move |id| **id != own);
    Ok(views.iter().all(|(own, active)| others(*own).eq(active)))
}

/// The only operation: a wait until all members agree.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Converge;

impl seedbed::history::Op for Converge {
    type Ret = ();
    const KINDS: &'static [&'static str] = &["converge"];

    fn kind(&self) -> &'static str {
        "converge"
    }
}

async fn converge(cx: Client<Params>, _: NoArgs) {
    let call = cx.invoke(Converge);
    while !agree().await.unwrap_or(false) {
        time::sleep(PERIOD * 2).await;
    }
    call.ok(());
}

/// Sends a request to a random member.
async fn admin(_: NoArgs, request: Request) -> bool {
    rpc::send::<Swim>(random(&node::of_role("member")).port(CALLS), &request).is_ok()
}

impl System for Swim {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("foca", "Foca: membership by gossip, after SWIM").role("member", member).client_role("client");
        m.ops::<Converge>()
            .workload("converge", converge)
            .suggest(Phase::Main, "converge")
            .suggest(Phase::Final, "converge");
        m.action("publish", |_, args| admin(args, Request::Publish));
        m.action("spread", |_, args| admin(args, Request::Spread));
        m.action("rename", |_, args| admin(args, Request::Rename));
        m.events_in_module_of::<Changed>().invariant::<Membership>();
    }

    fn build(&self, params: &Params, cluster: &mut Topology) {
        cluster.nodes("member", params.members as usize).nodes("client", 1);
    }

    fn swarm(&self, _: &Params) -> Swarm {
        Swarm {
            timeout: Time::new(PERIOD * 5),
            drift_ppm: 100_000,
            // Members have no disks.
            slow_disks: false.into(),
            disk_errors: false.into(),
            crash_states: false,
            ..Swarm::default()
        }
    }
}

fn main() -> ExitCode {
    tools::main(vec![Box::new(Swim)])
}
