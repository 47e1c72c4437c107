//! An *interaction* is a request of a test, with all that happens until its next one.
//!
//! Calls are assigned to interactions by their time, because the recorded causes do not show which request a thread or
//! a queued job serves. Polls and logins of the services are left out, since they would fill the narrative.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::calls::{Call, Delivery};
use super::facts::Facts;
use super::groups::shape;

/// How long an interaction lasts after its reply, at most. This leaves time for the jobs that it has queued.
const AFTERMATH_NS: u64 = 5_000_000_000;

/// One request of a test with its consequences. Calls are given as indices into the calls of the run.
pub(super) struct Interaction {
    /// The call of the test.
    pub root: usize,
    /// The calls of the services that end within `events`, apart from polls and logins.
    pub inner: Vec<usize>,
    /// The events from the request to the end of the interaction.
    pub events: Range<usize>,
}

/// Divides the calls into interactions.
pub(super) fn divide(facts: &Facts<'_>, calls: &[Call]) -> Vec<Interaction> {
    let mut roots = Vec::new();
    let mut service_calls = Vec::new();
    for (index, call) in calls.iter().enumerate().filter(|(_, call)| is_informative(call)) {
        if facts.clients.contains(facts.node_name(call.caller)) {
            roots.push(index);
        } else {
            service_calls.push(index);
        }
    }

    let test_calls: Vec<&Call> = roots.iter().map(|&root| &calls[root]).collect();
    let polls = find_polls(calls, &test_calls);
    let logins = find_logins(calls);
    service_calls.retain(|index| !is_poll(&calls[*index], &polls) && !logins.contains(index));

    let mut interactions = Vec::new();
    for root in roots {
        let events = calls[root].request.event..end_of_interaction(facts, &calls[root], &test_calls);
        let inner = service_calls.iter().copied().filter(|&index| events.contains(&calls[index].end())).collect();
        interactions.push(Interaction { root, inner, events });
    }
    interactions
}

/// Whether a call is worth showing. Successful handshakes and the closing messages of binary protocols are not.
fn is_informative(call: &Call) -> bool {
    let has_text = call.texts().iter().any(|text| !text.is_empty());
    match call.reply {
        Some(_) => !call.is_handshake() && (has_text || call.has_failed()),
        // A request without text that arrives and gets no reply is taken for a closing message.
        None => has_text || call.request.delivery != Delivery::Accepted,
    }
}

/// The event at which the interaction of `root` ends: the next request of a test, or the end of the aftermath.
fn end_of_interaction(facts: &Facts<'_>, root: &Call, test_calls: &[&Call]) -> usize {
    let records = &facts.run.records[..facts.failure_event];
    let deadline_ns = records[root.end()].at_ns + AFTERMATH_NS;
    let end_of_aftermath = records.partition_point(|record| record.at_ns <= deadline_ns);
    match test_calls.iter().find(|next| next.request.event > root.end()) {
        Some(next) => next.request.event.min(end_of_aftermath),
        None => end_of_aftermath,
    }
}

/// Finds the polls, and returns the texts of their requests and replies.
///
/// A *poll* is a call that a service keeps making on its own, such as asking an empty queue for a job. It is recognized
/// because it repeats the previous call on its connection more than once while the tests are idle. Any other repetition
/// is kept, since it may be the retry that has caused the failure.
fn find_polls<'c>(calls: &'c [Call], test_calls: &[&Call]) -> BTreeSet<[&'c str; 2]> {
    let mut repetitions = BTreeMap::<_, usize>::new();
    for call in calls {
        let Some(previous) = previous_request(calls, call) else { continue };
        if call.texts() == previous.texts() && are_tests_idle(test_calls, previous, call) {
            *repetitions.entry(call.texts()).or_default() += 1;
        }
    }
    repetitions.retain(|_, count| *count > 1);
    repetitions.into_keys().collect()
}

/// Whether no test waits for a reply when `call` begins, and no test sends a request between the ends of both calls.
fn are_tests_idle(test_calls: &[&Call], previous: &Call, call: &Call) -> bool {
    let requests_before = |event: usize| test_calls.partition_point(|test_call| test_call.request.event < event);

    let latest_test_call = test_calls[..requests_before(call.request.event)].last();
    let is_test_waiting = latest_test_call.is_some_and(|test_call| test_call.end() >= call.request.event);
    let has_new_request = requests_before(previous.end()) != requests_before(call.end());
    !is_test_waiting && !has_new_request
}

/// Whether a call is one of the polls. A call that is still waiting for its reply is judged by its request alone.
fn is_poll<'c>(call: &'c Call, polls: &BTreeSet<[&'c str; 2]>) -> bool {
    match call.reply {
        Some(_) => polls.contains(&call.texts()),
        None => polls.iter().any(|[request, _]| *request == call.request.text),
    }
}

/// Finds the indices of the logins, which are the requests that only ever occur at the beginning of a connection.
///
/// Requests are compared by their [`shape`], which omits their values. On a connection with `AUTH`, `GET 1`, `GET 2`,
/// both `AUTH` and `GET` lead another request, but only `GET` also follows one. So `AUTH` is a login.
fn find_logins(calls: &[Call]) -> BTreeSet<usize> {
    let mut leading_shapes = BTreeSet::new();
    let mut following_shapes = BTreeSet::new();
    for call in calls {
        let Some(previous) = previous_request(calls, call) else { continue };
        leading_shapes.insert(shape(&previous.request.text));
        following_shapes.insert(shape(&call.request.text));
    }

    let login_shapes = &leading_shapes - &following_shapes;
    // HTTP/2 has no login. The first call on a new connection is often the retry that explains the failure.
    let calls_with_successor = calls.iter().filter(|call| !call.is_stream()).filter_map(|call| call.previous);
    calls_with_successor.filter(|&index| login_shapes.contains(&shape(&calls[index].request.text))).collect()
}

/// The previous call on the same connection, unless that is the handshake.
fn previous_request<'c>(calls: &'c [Call], call: &Call) -> Option<&'c Call> {
    let index = call.previous?;
    let previous = &calls[index];
    if previous.is_handshake() { None } else { Some(previous) }
}
