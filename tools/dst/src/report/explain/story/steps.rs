//! The rules for the steps of the nodes: what a check has observed, what led directly to the failure, and roles.

use std::cmp::Reverse;

use check::sort;
use seedbed::trace::{Kind, Record};

use super::facts::Facts;
use super::groups::{Group, group_by, interleave, singletons, varied};
use crate::report::explain::exchange;
use crate::report::explain::spans::{Span, SpanKind};

/// How many of the last steps of a node, or of a chain of causes, count as recent.
const RECENT: usize = 24;

/// Whether the violated invariant subscribes to the event of a record.
pub(super) fn is_observed(facts: &Facts<'_>, record: &Record) -> bool {
    record.event().is_some_and(|event| facts.failure.subscriptions.contains(&event.name))
}

/// Whether a record is a *step*: a message with data, or an event of a layer that the check observes. The layer is the
/// first part of the event's name. Events of lower layers, such as `raft.applied` below `txn.decided`, say little about
/// a failure above them.
pub(super) fn is_step(facts: &Facts<'_>, record: &Record) -> bool {
    let Some(event) = record.event() else {
        return record.kind != Kind::Drop && record.message().is_some_and(|message| !exchange::is_control(message));
    };
    let layer = event.name.split_inclusive('.').next().unwrap_or_default();
    let observed = &facts.failure.subscriptions;
    // The simulator's own events repeat the faults.
    layer != "sim." && (observed.is_empty() || observed.iter().any(|name| name.starts_with(layer)))
}

/// The last events of each kind that the violated invariant has observed, those with a subject first.
pub(super) fn observed(facts: &Facts<'_>) -> Vec<Group> {
    let mut events = Vec::from_iter(facts.events(|record| is_observed(facts, record) && is_step(facts, record)));
    // The latest event stays first, because it is the one that violated the invariant.
    if let [_, earlier @ ..] = &mut events[..] {
        earlier.sort_by_cached_key(|event| !facts.subjects.are_in(&facts.run.records[*event]));
    }
    varied(facts, events, 2)
}

/// The messages and events that led directly to the failure, from each to its latest cause.
pub(super) fn chain(facts: &Facts<'_>) -> Vec<Group> {
    let records = &facts.run.records;
    // A timer has no cause, so the chain goes on with the task that has waited for it.
    let latest_cause = |event: &usize| {
        records[*event].causes.iter().map(|cause| *cause as usize).rfind(|cause| records[*cause].kind != Kind::Timer)
    };
    let chain = std::iter::successors(Some(facts.at), latest_cause);
    let steps = chain.filter(|event| records[*event].kind != Kind::Send && is_step(facts, &records[*event]));
    varied(facts, steps.take(RECENT), 1)
}

/// The last event of each name since the first fault, those that are rarest in the run first. They show how the system
/// has reacted, even if the failure shows far from there.
pub(super) fn reactions(facts: &Facts<'_>) -> Vec<Group> {
    let events = facts.events(|record| record.kind == Kind::Event && is_step(facts, record));
    let mut by_name = group_by(events, |&event| facts.run.records[event].event().map(|it| &it.name));
    sort::by_key(&mut by_name, Vec::len);
    let is_later = |event: &usize| facts.faults().any(|fault| fault.event < *event);
    singletons(by_name.iter().map(|events| events[0]).filter(is_later))
}

/// The last steps of each kind on the failing node, and on the nodes that the failure names. A liveness failure has
/// no node, so it gets the last steps of the whole system, which show what the system keeps repeating.
pub(super) fn of_suspects(facts: &Facts<'_>) -> Vec<Group> {
    let Some(failing) = facts.node else {
        return varied(facts, facts.events(|record| record.kind != Kind::Send && is_step(facts, record)), 1);
    };
    let named = facts.run.nodes.iter().filter(|node| *node != failing && facts.failure.mentions.nodes.contains(node));
    // If a client has got a wrong result, the story has its operations already, and the suspect is the server that
    // answered.
    let nodes = match facts.cited.first() {
        Some(&op) if facts.failure.details.is_some() => Vec::from_iter(exchange::server(facts.run, &facts.history[op])),
        _ => [failing].into_iter().chain(named.map(String::as_str)).collect(),
    };
    // An old event may describe a state that still holds, such as a vote, but an old message has been dealt with.
    let steps = |node: &&str| {
        let steps = facts.events(|it| it.node.as_deref() == Some(node) && is_step(facts, it)).enumerate();
        let is_state = |event: usize| facts.run.records[event].kind == Kind::Event && facts.failure.details.is_none();
        let steps = steps.filter(|(age, event)| *age < RECENT || is_state(*event));
        varied(facts, steps.map(|(_, event)| event), 2)
    };
    interleave(&Vec::from_iter(nodes.iter().map(steps)), RECENT)
}

/// The roles of the nodes that the story mentions, those nearest to the damage first, and then those of the nodes that
/// it mentions most. A node that only repeats its role gets one sentence.
pub(super) fn roles(facts: &Facts<'_>, mentions: impl Fn(&str) -> usize) -> Vec<Group> {
    let mentions = |span: &Span| span.node.map_or(0, |node| mentions(&facts.run.nodes[node]));
    let mut roles = Vec::from_iter(facts.spans.iter().filter(|span| span.kind == SpanKind::Role && mentions(span) > 0));
    roles.dedup_by(|next, last| (next.node, &next.text) == (last.node, &last.text));
    roles.sort_by_cached_key(|role| (role.distance(facts.damaged_ns()), Reverse(mentions(role))));
    singletons(roles.iter().map(|role| role.event))
}
