//! The calls before which a request can be held: its writes and its commits, including those of its jobs.

use std::collections::BTreeSet;
use std::time::Duration;

use protocols::Class;
use serde::{Deserialize, Serialize};

use crate::applications::traffic::{Call, Key, Message, Traffic};
use crate::servers::config::suite::Suite;

/// A call before which a request can be held.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Write {
    pub key: Key,
    /// The number of earlier messages of the request with that key.
    pub skipped: usize,
    /// The number of earlier writes of the request, and of those with the same name.
    pub position: usize,
    pub namesakes: usize,
    /// Its virtual time.
    pub at: Duration,
    pub is_background: bool,
    /// Whether it names a key of Redis that the scenario exempts, such as a private one of a job queue.
    pub is_bookkeeping: bool,
    /// The name of the call, and that of its caller's statement before it.
    pub name: String,
    pub previous: Option<String>,
}

/// Whether a message begins a call that is neither a handshake nor a poll.
pub(super) fn is_work(traffic: &Traffic, message: &Message, polls: &BTreeSet<Key>) -> bool {
    let call = &traffic.calls[message.call].decoded;
    let is_routine = call.class() == Class::Routine || call.awaits_work() || polls.contains(&message.key);
    message.key.reply.is_none() && !is_routine
}

/// Lists the writes among the [work](is_work) of one request.
pub(super) fn among(traffic: &Traffic, work: &[&Message], suite: &Suite) -> Vec<Write> {
    let calls = Vec::from_iter(work.iter().map(|message| &traffic.calls[message.call]));
    let is_change = |call: &Call| call.decoded.changes_data() && !suite.is_read(&call.decoded.name());

    let mut uncommitted = BTreeSet::new();
    let mut writes: Vec<Write> = Vec::new();
    for (index, (message, call)) in work.iter().zip(&calls).enumerate() {
        let is_held = if call.decoded.is_commit() {
            // Many frameworks also commit a transaction that has only read.
            uncommitted.remove(&call.ends())
        } else if is_change(call) {
            uncommitted.insert(call.ends());
            true
        } else {
            // A Redis client may use one connection for all requests, so that the rival cannot overtake a held write.
            // If the read before that write is held instead, the rival's read joins it.
            let next = calls[index + 1..].iter().find(|next| next.ends() == call.ends());
            call.decoded.is_redis() && next.is_some_and(|next| is_change(next))
        };
        if is_held {
            let name = call.name();
            writes.push(Write {
                key: message.key.clone(),
                skipped: work[..index].iter().filter(|earlier| earlier.key == message.key).count(),
                position: writes.len(),
                namesakes: writes.iter().filter(|earlier| earlier.name == name).count(),
                at: message.at,
                is_background: message.is_background,
                is_bookkeeping: names_exempt_key(call, suite),
                name,
                previous: previous_statement(call, &calls[..index]),
            });
        }
    }
    writes
}

fn names_exempt_key(call: &Call, suite: &Suite) -> bool {
    let [request, _] = call.decoded.texts();
    call.decoded.is_redis() && request.split_whitespace().any(|word| suite.is_exempt(word))
}

/// The name of the latest statement that the caller has made before a call.
fn previous_statement(call: &Call, earlier: &[&Call]) -> Option<String> {
    let has_text = |earlier: &&&Call| earlier.caller.node == call.caller.node && !earlier.decoded.is_execution();
    let mut names = earlier.iter().rev().filter(has_text).map(|earlier| earlier.name());
    // A driver may prepare the held statement in a call of its own.
    let is_preparation = |name: &String| call.decoded.is_execution() && *name == call.name();
    let is_beginning = |name: &String| ["`BEGIN", "`START"].iter().any(|word| name.to_uppercase().starts_with(word));
    names.find(|name| !is_beginning(name) && !is_preparation(name))
}
