//! The points of a suite: each is one fault at one message between services. Those that most often do damage come
//! first.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use check::sort;
use seedbed::attempt::Nodes;
use seedbed::fault::{self, MessageFault};
use serde::{Deserialize, Serialize};

use super::protocols::{self, Class};
use super::traffic::{Key, Message, Traffic};

/// The status with which a proxy reports that it has no reply.
const STATUS: u16 = 503;

/// How long a killed caller stays down.
const RESTART: Duration = Duration::from_millis(100);

/// A call counts as distinct in so many requests with one name. The second often meets the data of the first.
const DISTINCT: usize = 2;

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
    LostWrite,
    OtherFaultAtWrite,
    LostReplyToOther,
    LostRepeatedWrite,
    Distinct,
    Repeated,
    Routine,
}

/// The messages that still occur when the suite has long ended.
pub(super) fn polls(traffic: &Traffic, idle_from: Duration) -> BTreeSet<&Key> {
    traffic.messages.iter().filter(|it| it.at >= idle_from).map(|it| &it.key).collect()
}

/// Lists the points of a baseline. A handshake or a poll has them only at its first occurrence.
pub(super) fn list(traffic: &Traffic, nodes: &Nodes, polls: &BTreeSet<&Key>) -> Vec<Point> {
    let mut routine = BTreeSet::new();
    let mut requests_with = BTreeMap::<_, BTreeSet<usize>>::new();
    let mut ranked = Vec::new();
    for (index, message) in traffic.messages.iter().enumerate() {
        let Message { key, is_background, .. } = message;
        let call = &traffic.calls[message.call];
        let class = if *is_background && polls.contains(key) { Class::Routine } else { call.class() };
        if class == Class::Routine && !routine.insert((key.caller, key.callee, key.reply.is_some(), call.name())) {
            continue;
        }

        let request = cause(traffic, message);
        let alike = requests_with.entry((traffic.name(request), key.caller, key.callee, call.name())).or_default();
        alike.insert(request);
        let earlier = &traffic.messages[traffic.requests[request].first_message..index];
        let skipped = earlier.iter().filter(|it| it.key == *key).count();
        let is_http = protocols::http_name(&call.request).is_some();
        for fault in faults(key, is_http, nodes) {
            let point =
                Point { request, key: key.clone(), skipped, is_background: *is_background, fault, call: call.name() };
            ranked.push((rank(class, alike.len() <= DISTINCT, fault, is_http), point));
        }
    }
    // Within a rank, a snapshot only has to move forwards.
    sort::by_key(&mut ranked, |(rank, point)| (*rank, point.request));
    ranked.into_iter().map(|(_, point)| point).collect()
}

/// The request that has caused a message. A test often polls for the result of a job, and a poll queues none.
fn cause(traffic: &Traffic, message: &Message) -> usize {
    if !message.is_background || message.key.caller == traffic.server(message.request) {
        return message.request;
    }

    (0..=message.request).rev().find(|request| traffic.is_write(*request)).unwrap_or(message.request)
}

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
    // Clients of HTTP take a close for that of an idle connection, and often repeat the request only then.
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
