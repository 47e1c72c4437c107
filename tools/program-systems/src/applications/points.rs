//! The points of a suite. A *point* is one fault at one [message](super::traffic) of the baseline, such as "the reply
//! to the `COMMIT` in the third request is lost". A *request* comes from the suite, and causes *calls* between the
//! services. Each call has a message in each direction.
//!
//! Most points repeat an endpoint, a statement and a fault. The *first tier* has one of each kind that is likely to
//! expose a bug, and a sweep ends after it by default. The seeds go through the points in order, so that tier comes
//! first.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use check::sort;
use protocols::Class;
use seedbed::NodeId;
use seedbed::attempt::Nodes;
use seedbed::fault::{self, MessageFault};
use serde::{Deserialize, Serialize};

use super::status::Status;
use super::traffic::{Key, Message, Traffic};
use crate::servers::config::suite::Suite;

/// The status with which a proxy reports that it has no reply.
const STATUS: u16 = 503;

/// How long a killed caller stays down.
const RESTART: Duration = Duration::from_millis(100);

/// The faults at a message. [`FaultPoint::describe`] has a sentence for each.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Fault {
    LostRequest,
    StatusBefore,
    ResetReply,
    ClosedReply,
    StatusAfter,
    LateReply,
    KilledCaller,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct FaultPoint {
    /// The index of the request that causes the message.
    pub request: usize,
    pub key: Key,
    /// The number of earlier messages with that key since the request began.
    pub skipped: usize,
    pub is_background: bool,
    pub fault: Fault,
    pub is_in_first_tier: bool,
    /// The name of the call.
    call: String,
}

/// The groups of points, in the order in which they are tried.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// The first tier begins with the cheap and [essential](is_essential) faults at distinct writes.
    DistinctWrite,
    /// It goes on with the other essential faults at distinct calls, and the rest once for each link and class.
    RestOfFirstTier,
    /// The essential faults at writes that are not distinct.
    RepeatedWrite,
    /// The remaining faults at distinct calls.
    Distinct,
    /// The remaining faults at other calls, and at handshakes and polls.
    Repeated,
}

/// A message is *distinct* if no earlier one has the same kind.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct MessageKind {
    /// The name and the status of its request.
    endpoint: (String, Status),
    caller: NodeId,
    callee: NodeId,
    call: String,
    is_reply: bool,
    /// Whether the request has made a call with this name before, so that a fault now interrupts a loop.
    is_later_call: bool,
    /// Whether it is a write that changes nothing, such as the deletion of a key that is not cached yet.
    is_idle_write: bool,
}

/// Lists the points of a baseline. A handshake or a poll has them only at its first occurrence.
pub(super) fn list(traffic: &Traffic, suite: &Suite, nodes: &Nodes, polls: &BTreeSet<Key>) -> Vec<FaultPoint> {
    // For each request, link and name, the first such call.
    let mut first_calls = BTreeMap::new();
    let mut seen_kinds = BTreeSet::new();
    let mut seen_routine = BTreeSet::new();
    let mut seen_on_links = BTreeSet::new();
    let mut ranked = Vec::new();
    for (index, message) in traffic.messages.iter().enumerate() {
        let &Message { ref key, is_background, .. } = message;
        let Key { caller, callee, .. } = *key;
        let call = &traffic.calls[message.call];
        let is_reply = key.reply.is_some();
        let class = match call.decoded.class() {
            _ if is_background && polls.contains(key) => Class::Routine,
            Class::Write if suite.is_read(&call.decoded.name()) => Class::Other,
            class => class,
        };
        // The name of a handshake may be a random nonce, so only its place on the connection tells it from others.
        let name = if call.decoded.class() == Class::Routine { format!("{}", call.number) } else { call.name() };
        let is_repeated_routine = class == Class::Routine && !seen_routine.insert((caller, callee, name, is_reply));
        // Holding the suite stops an application in its process, which could then never repeat a background call.
        if is_repeated_routine || (is_background && traffic.is_client(caller)) {
            continue;
        }

        let request = traffic.cause(message);
        let first_call = *first_calls.entry((request, caller, callee, call.name())).or_insert(message.call);
        let is_distinct = seen_kinds.insert(MessageKind {
            endpoint: (traffic.name(request), traffic.status(request)),
            caller,
            callee,
            call: call.name(),
            is_reply,
            is_later_call: first_call != message.call,
            is_idle_write: class == Class::Write && call.decoded.has_zero_result(),
        });

        // An attempt finds the message again by counting the messages with its key from the start of the request.
        let earlier = &traffic.messages[traffic.requests[request].first_message..index];
        let skipped = earlier.iter().filter(|other| other.key == *key).count();
        for fault in faults(key, call.decoded.is_http1(), nodes) {
            let is_essential = is_essential(fault, class, is_background, call.decoded.is_http());
            let is_first_on_link = seen_on_links.insert((caller, callee, class, fault));
            let rank = match class {
                Class::Write if is_essential && is_distinct && !fault.is_lasting() => Rank::DistinctWrite,
                _ if is_first_on_link || (is_essential && is_distinct) => Rank::RestOfFirstTier,
                Class::Write if is_essential => Rank::RepeatedWrite,
                Class::Write | Class::Other if is_distinct => Rank::Distinct,
                _ => Rank::Repeated,
            };
            let is_in_first_tier = rank <= Rank::RestOfFirstTier;
            let call = call.name();
            ranked.push((
                rank,
                FaultPoint { request, key: key.clone(), skipped, is_background, fault, is_in_first_tier, call },
            ));
        }
    }

    // Attempts share a snapshot of the suite. In this order, it only has to move forwards within a rank.
    sort::by_key(&mut ranked, |(rank, point)| (*rank, point.request));
    ranked.into_iter().map(|(_, point)| point).collect()
}

/// Whether the first tier has a fault at each distinct call of a class.
fn is_essential(fault: Fault, class: Class, is_background: bool, is_http: bool) -> bool {
    match (class, fault) {
        (Class::Routine, _) => false,
        (_, Fault::ResetReply) | (Class::Write, Fault::LostRequest) => true,
        // A job must survive its worker, and an HTTP client treats each kind of failure in its own way.
        (Class::Write, Fault::KilledCaller) => is_background || is_http,
        (Class::Write, _) => is_http,
        (Class::Other, _) => false,
    }
}

/// The faults that suit a message, and that the scenario allows on its nodes.
fn faults(key: &Key, is_http: bool, nodes: &Nodes) -> impl Iterator<Item = Fault> {
    use Fault::*;
    let all: &[Fault] = match key.reply {
        None => &[LostRequest, StatusBefore],
        Some(_) => &[ResetReply, ClosedReply, StatusAfter, LateReply, KilledCaller],
    };
    let has_bad_link = nodes.bad_links.contains(&key.caller) && nodes.bad_links.contains(&key.callee);
    all.iter().copied().filter(move |fault| match fault {
        KilledCaller => nodes.kills.contains(&key.caller),
        StatusBefore | StatusAfter => has_bad_link && is_http,
        _ => has_bad_link,
    })
}

impl Fault {
    /// Whether the fault stops a node or a call for some time, which makes an attempt expensive.
    pub(super) fn is_lasting(self) -> bool {
        matches!(self, Fault::KilledCaller | Fault::LateReply)
    }
}

impl FaultPoint {
    /// The fault as a scenario would have it.
    pub(super) fn injected(&self) -> fault::Fault<Vec<String>> {
        fault::Fault::Message(match self.fault {
            Fault::LostRequest | Fault::ResetReply => MessageFault::Reset,
            Fault::StatusBefore | Fault::StatusAfter => MessageFault::Status(STATUS),
            Fault::ClosedReply => MessageFault::Close,
            Fault::LateReply => MessageFault::Delay,
            Fault::KilledCaller => return fault::Fault::Kill(vec![self.key.caller.name()]),
        })
    }

    /// How long the fault lasts. The default `recovery` exceeds the usual timeouts.
    pub(super) fn lasts(&self, recovery: Duration) -> Duration {
        if self.fault == Fault::LateReply { recovery } else { RESTART }
    }

    /// The fault as a clause.
    pub(super) fn describe(&self) -> String {
        let caller = self.key.caller.name();
        let callee = self.key.callee.name();
        let call = &self.call;
        match self.fault {
            Fault::LostRequest => format!("{caller}'s {call} to {callee} is lost"),
            Fault::StatusBefore => format!("{caller}'s {call} gets {STATUS} before it reaches {callee}"),
            Fault::ResetReply => format!("{callee}'s reply to {caller}'s {call} is lost in a reset"),
            Fault::ClosedReply => format!("{callee}'s reply to {caller}'s {call} is lost in an orderly close"),
            Fault::StatusAfter => format!("{caller}'s {call} gets {STATUS} after it has reached {callee}"),
            Fault::LateReply => format!("{callee}'s reply to {caller}'s {call} is late"),
            Fault::KilledCaller => format!("{caller} is killed after its {call} to {callee}"),
        }
    }
}
