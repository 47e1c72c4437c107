//! The runtime monitor of one node: it checks each step against the calls that the step made, and their replies.
//!
//! Redundancy hides a wrong step. A write that is acknowledged too early reaches its owners a moment later, and
//! anti-entropy does what read repair has left out. So the monitor keeps its own records, states each rule a second
//! time, and fails the run at the step that breaks it. Rules about several nodes are in `testing::checks`.
//!
//! | file | rules |
//! |---|---|
//! | this file | the replies of a replica, also while it is behind; fencing; the partitions of anti-entropy |
//! | `quorums` | reads, read repair, writes, fallback nodes |
//! | `versions` | merges, and the dots of writes |
//! | `gossip` | probes, suspicion, the merge of membership tables |
//! | `rebalancing` | changes of status, and the transfers before them |

pub(crate) mod gossip;
pub(crate) mod quorums;
pub(crate) mod rebalancing;
pub(crate) mod versions;

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use seedbed::event::note;
use seedbed::{NodeId, always};

use crate::anti_entropy::Direction;
use crate::members::{Members, Status};
use crate::messages::{Reply, Request};
use crate::notes::{Agreed, ExchangeBegan, ExchangeEnded};
use crate::server::Node;
use crate::view::Rings;

/// The monitor of a node, as one task has it.
#[derive(Clone, Default)]
pub(crate) struct Monitor {
    records: Rc<Records>,
    step: Option<Rc<Step>>,
}

/// What the monitor has seen since the node's start.
#[derive(Default)]
struct Records {
    /// Whether a probe was answered, or there was no other member to probe.
    has_heard: Cell<bool>,
    /// Whether the disk has failed: steps are then cut short.
    has_failed: Cell<bool>,
    exchanges: Cell<u64>,
    /// The view in which the node has transferred all that it had to.
    transferred: RefCell<Option<Rc<Rings>>>,
    rounds: RefCell<gossip::Rounds>,
}

/// The answer to a request, or one round of a periodic task.
struct Step {
    /// The rings and the table at its start.
    rings: Rc<Rings>,
    members: Rc<Members>,
    calls: RefCell<Vec<Call>>,
    /// The partitions that were synchronized with each node.
    synchronized: RefCell<Vec<(NodeId, Vec<u32>)>>,
}

struct Call {
    to: NodeId,
    request: Request,
    reply: Option<Reply>,
    is_fenced: bool,
}

impl Call {
    fn is_ok(&self) -> bool {
        matches!(self.reply, Some(Reply::Ok))
    }
}

impl Step {
    fn status_of(&self, node: NodeId) -> Option<Status> {
        self.members.get(node).map(|member| member.status)
    }

    /// Whether the failure detector took a node for alive during the whole step.
    fn was_alive(&self, node: &Node, other: NodeId) -> bool {
        self.members.is_alive(other) && self.members.get(other) == node.view.members().get(other)
    }

    fn has_synchronized(&self, other: NodeId, partition: u32) -> bool {
        self.synchronized.borrow().iter().any(|(with, partitions)| *with == other && partitions.contains(&partition))
    }
}

impl Node {
    /// This node, for a step whose calls the monitor records.
    pub(crate) fn step(&self) -> Node {
        let rings = self.view.rings();
        let members = self.view.members();
        let step = Step { rings, members, calls: RefCell::default(), synchronized: RefCell::default() };
        Node { monitor: Monitor { step: Some(Rc::new(step)), ..self.monitor.clone() }, ..self.clone() }
    }
}

impl Monitor {
    fn step(&self) -> &Step {
        self.step.as_ref().expect("a step has begun")
    }

    pub(crate) fn called(&self, to: NodeId, request: &Request, reply: Option<&Reply>, is_fenced: bool) {
        if let Some(Reply::Up(_)) = reply {
            self.records.has_heard.set(true);
        }
        if let Some(step) = &self.step {
            step.calls.borrow_mut().push(Call { to, request: request.clone(), reply: reply.cloned(), is_fenced });
        }
    }

    pub(crate) fn disk_failed(&self) {
        self.records.has_failed.set(true);
    }

    /// Runs an exchange of anti-entropy, and reports it to the checks.
    pub(crate) async fn exchange<T>(
        &self,
        other: NodeId,
        partitions: &[u32],
        direction: Direction,
        exchange: impl Future<Output = Option<T>>,
    ) -> Option<T> {
        let id = self.records.exchanges.replace(self.records.exchanges.get() + 1);
        note(ExchangeBegan { id, other, partitions: partitions.to_vec(), direction });
        let result = exchange.await;
        note(ExchangeEnded { id, is_complete: result.is_some() });
        self.step().synchronized.borrow_mut().extend(result.is_some().then(|| (other, partitions.to_vec())));
        result
    }
}

/// A round of anti-entropy covers exactly the partitions that both nodes own.
pub(crate) fn synchronized(node: &Node) {
    let step = node.monitor.step();
    for (other, partitions) in step.synchronized.borrow().iter() {
        let both_own =
            |partition: &u32| [node.me, *other].iter().all(|of| step.rings.now.owners(*partition).contains(of));
        let are_common = (0..node.params.partitions).filter(both_own).eq(partitions.iter().copied());
        always!(
            are_common,
            "ring.anti-entropy-covers-common-partitions",
            "synchronizes the partitions {partitions:?} with {}, which are not those that both own",
            other.name()
        );
    }
}

/// Answers a request, and checks the reply.
pub(crate) async fn answer(node: &Node, from: NodeId, request: &Request) -> Reply {
    let node = &node.step();
    let step = node.monitor.step();
    let reply = node.reply(from, request).await;
    let owns = |key: &str| step.rings.owners(step.rings.layout.partition_of(key)).concat().contains(&node.me);
    let counts =
        matches!((request, &reply), (_, Reply::Versions(_)) | (Request::Merge(_) | Request::Transferred, Reply::Ok));
    always!(
        !counts || !node.is_behind(),
        "ring.no-quorum-before-catch-up",
        "answers {request:?} before it has caught up"
    );
    match (request, &reply) {
        (Request::Read(key), Reply::Versions(versions)) => {
            always!(
                owns(key) && *versions == node.store.get(key),
                "ring.owners-serve-their-copies",
                key,
                "serves {key}, but is no owner or has other versions"
            );
        }
        (Request::Merge(entries), Reply::Ok) => {
            let lacks = entries.iter().find(|(key, theirs)| !versions::has_seen(&node.store.get(key), theirs));
            always!(
                lacks.is_none(),
                "ring.acknowledged-versions-are-stored",
                key = lacks.unwrap().0,
                "acknowledges versions of {} that it has not stored",
                lacks.unwrap().0
            );
            let mine = step.status_of(node.me);
            let theirs = step.status_of(from);
            let are_members = mine < Some(Status::Draining) && theirs < Some(Status::Left);
            always!(
                are_members,
                "ring.only-members-exchange-versions",
                "has the status {mine:?}, and takes versions from {}, which has {theirs:?}",
                from.name()
            );
        }
        (Request::MayPurge(entries, theirs), Reply::Keys(keys)) => {
            gossip::has_merged(node, theirs);
            let agreed = entries.iter().filter(|(key, _)| keys.contains(key));
            note(Agreed(agreed.map(|(key, versions)| (key.clone(), versions.clone())).collect()));
        }
        (Request::Transferred, Reply::Ok) => rebalancing::reports_transfer(node),
        _ => gossip::answered(node, request, &reply),
    }
    reply
}

/// A fenced request is answered only in its sender's view.
pub(crate) fn fenced(node: &Node, theirs: &Members, reply: &Reply) {
    let view = |members: &Members| members.iter().map(|(_, of)| (of.generation, of.status)).collect::<Vec<_>>();
    let mine = node.view.members();
    let is_refused = matches!(reply, Reply::OtherView(_));
    always!(
        is_refused != (view(&mine) == view(theirs)),
        "ring.other-views-are-refused",
        "{} a request from the view {theirs:?} in the view {mine:?}",
        if is_refused { "refuses" } else { "accepts" }
    );
}
