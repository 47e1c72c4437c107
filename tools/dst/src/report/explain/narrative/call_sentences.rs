//! The wording for the calls of an application, for example:
//!
//! ```text
//! teller-0 asks ledger-0 `CREDIT to account-7`; the reply `booked` is lost
//! ```

use super::application::Application;
use super::calls::{Call, Delivery};
use super::interactions::Interaction;

/// The length limit, in bytes, of a request and of its reply if they share a line.
const MAX_SHARED_BYTES: usize = 110;
/// The length limit of a request or a reply that has a line to itself.
const MAX_ALONE_BYTES: usize = 165;
/// The maximum number of missing calls that are listed.
const MAX_MISSING_CALLS: usize = 5;

/// Describes the requests or replies that begin at `event`, if any. One HTTP/2 segment may have several.
pub(super) fn describe_event(application: &Application<'_>, event: usize) -> Option<String> {
    let calls = application.calls.iter().filter(|call| call.request.event == event || call.end() == event);
    let sentences = Vec::from_iter(calls.map(|call| describe_transfer(application, call, event)));
    if sentences.is_empty() { None } else { Some(sentences.join("; ")) }
}

/// Describes the request or the reply of a call, whichever is sent at `event`.
fn describe_transfer(application: &Application<'_>, call: &Call, event: usize) -> String {
    let facts = application.facts;
    let caller = facts.node_name(call.caller);
    let callee = facts.node_name(call.callee);
    let is_from_test = facts.clients.contains(caller);
    if !is_from_test || call.reply.is_none() {
        return describe_whole_call(application, call);
    }

    // The call of a test gets two sentences, since the calls of the services lie between its request and its reply.
    let [request, reply] = call.texts().map(|text| application.clues.excerpt(text, MAX_ALONE_BYTES));
    if event == call.request.event {
        format!("{caller} asks {callee} `{request}`")
    } else if call.has_failed() {
        format!("{callee} answers {caller} `{reply}`, which is lost")
    } else {
        format!("{callee} answers {caller} `{reply}`")
    }
}

/// Lists the calls that an interaction would have made without faults. Returns no lines if it has made them all.
pub(super) fn list_missing_calls(application: &Application<'_>, interaction: &Interaction) -> Vec<String> {
    let missing = application.missing_calls(interaction);
    if missing.is_empty() {
        return Vec::new();
    }

    let request = application.clues.excerpt(&application.root_call(interaction).request.text, MAX_SHARED_BYTES);
    let mut lines = vec![format!("without faults, a request like `{request}` also led to:")];
    for call in missing.into_iter().take(MAX_MISSING_CALLS) {
        lines.push(format!("  {}", describe_whole_call(application, call)));
    }
    lines
}

/// Describes a request and its outcome in one sentence.
fn describe_whole_call(application: &Application<'_>, call: &Call) -> String {
    let caller = application.facts.node_name(call.caller);
    let callee = application.facts.node_name(call.callee);
    // Successful handshakes are never selected.
    if call.is_handshake() {
        return format!("{caller} cannot connect to {}", call.address);
    }

    let [request, reply] = call.texts().map(|text| application.clues.excerpt(text, MAX_SHARED_BYTES));
    let outcome = match &call.reply {
        Some(transfer) if transfer.delivery != Delivery::Accepted => format!("; the reply `{reply}` is lost"),
        Some(_) if reply.is_empty() => String::new(),
        Some(_) => format!(" and gets `{reply}`"),
        None => match call.request.delivery {
            Delivery::Accepted => " and gets no reply".to_owned(),
            Delivery::Refused => ", but the connection is closed".to_owned(),
            Delivery::Lost => ", but the request is lost".to_owned(),
        },
    };
    format!("{caller} asks {callee} `{request}`{outcome}")
}
