//! An *interaction* is a request of a test, with all that happens until its next one.
//!
//! Interactions follow time and not causes, because these do not show which request a thread or a queued job serves.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::calls::Call;
use super::facts::Facts;
use super::groups::shape;

/// How long an interaction lasts after its reply, at most. This leaves time for the jobs that it has queued.
const AFTERMATH_NS: u64 = 5_000_000_000;

/// Calls are indices into the calls of the run.
pub(super) struct Interaction {
    /// The call of the test.
    pub root: usize,
    /// The calls of the services that end within `events`, apart from polls and logins.
    pub inner: Vec<usize>,
    pub events: Range<usize>,
}

/// Divides the calls into interactions.
pub(super) fn of(facts: &Facts<'_>, calls: &[Call]) -> Vec<Interaction> {
    let records = &facts.run.records[..facts.at];
    // This leaves out handshakes that succeed, and the closing messages of binary protocols.
    let has_content = |call: &Call| match call.reply {
        Some(_) => !call.request.bytes.is_empty() && (call.texts() != [""; 2] || call.has_failed()),
        None => !call.request.text.is_empty() || !call.request.has_arrived,
    };
    let (roots, mut inner): (Vec<usize>, Vec<usize>) = (0..calls.len())
        .filter(|it| has_content(&calls[*it]))
        .partition(|it| facts.clients.contains(facts.name(calls[*it].caller)));

    let is_idle = |call: &Call| {
        let begun = roots.partition_point(|root| calls[*root].request.event < call.request.event);
        roots[..begun].last().is_none_or(|root| calls[*root].end() < call.request.event)
    };
    let requests_before = |call: &Call| roots.partition_point(|root| calls[*root].request.event < call.end());
    let mut repetitions = BTreeMap::<_, usize>::new();
    let mut continued = BTreeSet::new();
    let mut earlier = BTreeSet::new();
    let mut later = BTreeSet::new();
    for (call, previous) in calls.iter().filter_map(|call| Some((call, &calls[call.previous?]))) {
        continued.insert(previous.end());
        if previous.request.bytes.is_empty() {
            continue;
        }
        if call.texts() == previous.texts() && is_idle(call) && requests_before(call) == requests_before(previous) {
            *repetitions.entry(call.texts()).or_default() += 1;
        }
        earlier.insert(shape(&previous.request.text));
        later.insert(shape(&call.request.text));
    }

    // A poll keeps repeating the previous call while the tests are idle. Any other repetition may be the very retry
    // that has done the damage. A login occurs only as the first of several requests.
    let polls = BTreeSet::from_iter(repetitions.into_iter().filter(|(_, count)| *count > 1).map(|(texts, _)| texts));
    let logins = &earlier - &later;
    let is_poll_or_login = |call: &Call| {
        let is_waiting = call.reply.is_none() && polls.iter().any(|poll| poll[0] == call.request.text);
        let is_login = logins.contains(&shape(&call.request.text)) && continued.contains(&call.end());
        is_waiting || polls.contains(&call.texts()) || is_login
    };
    inner.retain(|call| !is_poll_or_login(&calls[*call]));

    let interaction = |&root: &usize| {
        let call = &calls[root];
        let next = roots.iter().map(|it| calls[*it].request.event).find(|event| *event > call.end());
        let limit = records.partition_point(|it| it.at_ns <= records[call.end()].at_ns + AFTERMATH_NS);
        let events = call.request.event..next.unwrap_or(limit).min(limit);
        Interaction {
            root,
            inner: inner.iter().copied().filter(|it| events.contains(&calls[*it].end())).collect(),
            events,
        }
    };
    roots.iter().map(interaction).collect()
}
