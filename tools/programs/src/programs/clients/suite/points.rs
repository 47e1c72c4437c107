//! The points of a suite. A *point* is one fault at one [message](super::traffic) of the baseline, such as "the reply
//! to the `COMMIT` in the third request is lost". A *request* comes from the suite, and causes *calls* between the
//! services. Each call has a message in each direction.
//!
//! The seeds of a sweep go through the points in order, so the points that are likeliest to expose a bug come first.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use check::sort;
use protocols::Class;
use seedbed::NodeId;
use seedbed::attempt::Nodes;
use seedbed::fault::{self, MessageFault};
use serde::{Deserialize, Serialize};

use super::traffic::{Key, Message, Traffic};

/// The status with which a proxy reports that it has no reply.
const STATUS: u16 = 503;

/// How long a killed caller stays down.
const RESTART: Duration = Duration::from_millis(100);

/// Requests with one name tend to make the same calls. Such a call is *distinct* in this many of them, and *repeated*
/// in the rest. The second request counts because it often meets the data of the first.
const DISTINCT: usize = 2;

/// The faults at a message. [`Point::describe`] has a sentence for each.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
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
pub(super) struct Point {
    /// The index of the request that causes the message.
    pub request: usize,
    pub key: Key,
    /// The number of earlier messages with that key since the request began.
    pub skipped: usize,
    pub is_background: bool,
    pub fault: Fault,
    /// The name of the call.
    call: String,
}

/// The groups of points, in the order in which they are tried.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// A distinct write whose request or reply is lost. See [`DISTINCT`].
    LostWrite,
    /// Any other fault at a distinct write.
    OtherFaultAtWrite,
    /// A reset in place of the reply to a distinct call that is not a write.
    LostReplyToOther,
    /// A repeated write whose request or reply is lost.
    LostRepeatedWrite,
    /// The remaining faults at distinct calls.
    Distinct,
    /// The remaining faults at repeated calls.
    Repeated,
    /// Any fault at a handshake or a periodic poll.
    Routine,
}

/// Identifies the calls that count as occurrences of the same call.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct CallKind {
    caller: NodeId,
    callee: NodeId,
    name: String,
}

/// Returns the keys of periodic polls, which are the messages that still occur long after the suite has ended.
pub(super) fn polls(traffic: &Traffic, idle_from: Duration) -> BTreeSet<&Key> {
    traffic.messages.iter().filter(|message| message.at >= idle_from).map(|message| &message.key).collect()
}

/// Lists the points of a baseline. A handshake or a poll has them only at its first occurrence.
pub(super) fn list(traffic: &Traffic, nodes: &Nodes, polls: &BTreeSet<&Key>) -> Vec<Point> {
    let mut seen_routine = BTreeSet::new();
    // For example, `POST /orders` and its call `COMMIT` map to the indices of all such requests with such a call.
    let mut occurrences = BTreeMap::<(String, CallKind), BTreeSet<usize>>::new();
    let mut ranked = Vec::new();
    for (index, message) in traffic.messages.iter().enumerate() {
        let Message { key, is_background, .. } = message;
        let call = &traffic.calls[message.call];
        let class = if *is_background && polls.contains(key) { Class::Routine } else { call.decoded.class() };
        let kind = CallKind { caller: key.caller, callee: key.callee, name: call.name() };
        if class == Class::Routine {
            let is_reply = key.reply.is_some();
            let is_first = seen_routine.insert((kind.clone(), is_reply));
            if !is_first {
                continue;
            }
        }

        let request = cause(traffic, message);
        let similar_requests = occurrences.entry((traffic.name(request), kind)).or_default();
        similar_requests.insert(request);
        let is_distinct = similar_requests.len() <= DISTINCT;

        // An attempt finds the message again by counting the messages with its key from the start of the request.
        let earlier = &traffic.messages[traffic.requests[request].first_message..index];
        let skipped = earlier.iter().filter(|other| other.key == *key).count();
        let is_http = call.decoded.is_http1();
        for fault in faults(key, is_http, nodes) {
            let point =
                Point { request, key: key.clone(), skipped, is_background: *is_background, fault, call: call.name() };
            ranked.push((rank(class, is_distinct, fault, is_http), point));
        }
    }

    // Attempts share a snapshot of the suite. In this order, it only has to move forwards within a rank.
    sort::by_key(&mut ranked, |(rank, point)| (*rank, point.request));
    ranked.into_iter().map(|(_, point)| point).collect()
}

/// The request that has caused a message. A background job is attributed to the latest write, since the reads after
/// that write often only poll for the job's result.
fn cause(traffic: &Traffic, message: &Message) -> usize {
    let is_from_requested_server = message.key.caller == traffic.server(message.request);
    if !message.is_background || is_from_requested_server {
        return message.request;
    }

    (0..=message.request).rev().find(|request| traffic.is_write(*request)).unwrap_or(message.request)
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

fn rank(class: Class, is_distinct: bool, fault: Fault, is_http: bool) -> Rank {
    // An HTTP client mistakes an orderly close for the end of an idle connection, and often repeats its request.
    let is_loss = matches!(fault, Fault::LostRequest | Fault::ResetReply) || (is_http && fault == Fault::ClosedReply);
    match class {
        Class::Routine => Rank::Routine,
        Class::Write if is_distinct && is_loss => Rank::LostWrite,
        Class::Write if is_distinct => Rank::OtherFaultAtWrite,
        Class::Write if is_loss => Rank::LostRepeatedWrite,
        _ if is_distinct && fault == Fault::ResetReply => Rank::LostReplyToOther,
        _ if is_distinct => Rank::Distinct,
        _ => Rank::Repeated,
    }
}

impl Point {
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
