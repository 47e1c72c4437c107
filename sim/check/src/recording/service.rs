//! Whether the servers serve again after the faults.
//!
//! Clients avoid a server that rejects them, and a history of failed operations fits any model. So the servers have
//! *duties*: each kind of operation that has worked before must work again, on every key and server that has served it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Cause, Failure, Function, Moment, Recording, Request, Step};
use crate::Findings;

/// What the clients require of the servers after the faults.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Recovery {
    /// When the clients have begun to check that.
    pub began: Moment,
    /// The servers that must serve. If the list is empty, it is enough that some server does.
    pub servers: Vec<String>,
    /// The servers that are lost for good, and so need not complete the steps of their start.
    pub lost: Vec<String>,
    /// The locks that may stay taken, because nobody can release them.
    pub stuck_locks: BTreeSet<String>,
}

/// Something that a server must do after the faults.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Duty {
    /// It must perform this operation on this key, as it has before. For a read, that must be its last attempt.
    Operation(String, Function),
    /// It must perform any operation.
    AnyOperation,
    /// A subscription there must deliver a change of this key. Without a key, a new subscription must deliver any.
    Watch(Option<String>),
}

impl Duty {
    /// Whether it is to read a key.
    pub fn is_read(&self) -> bool {
        matches!(self, Duty::Operation(_, Function::Read))
    }
}

/// Checks that no duty is left, and that no step is unfinished. A recording without a
/// [`Recovery`] passes.
///
/// The result is undecided if a server does not serve. That need not be a bug, since only a leader may be meant to.
pub fn check(recording: &Recording) -> Findings {
    let Some(recovery) = &recording.recovery else { return Findings::default() };
    let mut problems = BTreeMap::new();
    for (server, duties) in duties(recording, recovery) {
        problems.insert(server.unwrap_or("the cluster"), describe(recording, recovery, server, &duties));
    }
    for Step { name, server, setback, .. } in unfinished_steps(recording, recovery) {
        let why = setback.as_ref().map_or(String::new(), |(_, failure)| format!(": {}", failure.text));
        let problem = format!("{name} has not succeeded{why}");
        problems.insert(server.as_deref().unwrap_or("the cluster"), problem);
    }
    if problems.is_empty() {
        return Findings::default();
    }
    let names = Vec::from_iter(problems.keys().copied()).join(", ");
    let lines: String = problems.iter().map(|(server, problem)| format!("\n  {server}: {problem}")).collect();
    Findings { undecided: Some(format!("{names} did not serve after the heal{lines}")), ..Findings::default() }
}

/// The duties that are left, by server. `None` stands for the cluster, if no particular server must serve.
pub fn duties<'r>(recording: &Recording, recovery: &'r Recovery) -> BTreeMap<Option<&'r str>, BTreeSet<Duty>> {
    let servers = recovery.servers.iter().map(|server| Some(server.as_str()));
    let is_old_write = |it: &&Request| it.invoked < recovery.began && it.written().is_some() && it.success().is_some();
    let written = Vec::from_iter(BTreeSet::from_iter(recording.requests.iter().filter(is_old_write).map(|it| &it.key)));
    let mut all = BTreeMap::new();
    for server in servers.chain(recovery.servers.is_empty().then_some(None)) {
        let is_there = |at: Option<&str>| server.is_none() || at == server;
        let mut owed = BTreeSet::from([Duty::AnyOperation]);
        let mut met = BTreeSet::new();
        for request in recording.requests.iter().filter(|it| it.server.is_some() && is_there(it.server.as_deref())) {
            let accesses = request.accesses().into_iter().map(|(what, key)| Duty::Operation(key.to_owned(), what));
            if request.success().is_some() {
                let duties = if request.invoked < recovery.began { &mut owed } else { &mut met };
                duties.extend(accesses.chain([Duty::AnyOperation]));
            } else {
                // The reads come last, so they show a server that has stopped serving again.
                for read in accesses.filter(Duty::is_read) {
                    met.remove(&read);
                }
            }
        }
        for subscription in
            recording.subscriptions.iter().filter(|it| it.confirmed.is_some() && is_there(Some(&it.server)))
        {
            let keys = if subscription.key.is_some() { Vec::from_iter(&subscription.key) } else { written.clone() };
            owed.extend(keys.into_iter().cloned().map(Some).chain([None]).map(Duty::Watch));
            for notification in subscription.notifications.iter().filter(|it| it.at > recovery.began) {
                met.insert(Duty::Watch(Some(notification.key.clone())));
                met.extend((subscription.confirmed > Some(recovery.began)).then_some(Duty::Watch(None)));
            }
        }

        // With a stuck lock, a server can do no more than to refuse it.
        let is_stuck = |key: &String| recovery.stuck_locks.contains(key);
        let has_refused = |it: &Request| {
            let is_refusal = it.failure().is_some_and(|failure| failure.cause == Cause::Refusal);
            is_refusal && is_stuck(&it.key) && it.invoked > recovery.began && is_there(it.server.as_deref())
        };
        met.extend(recording.requests.iter().any(has_refused).then_some(Duty::AnyOperation));
        owed.retain(|duty| !met.contains(duty) && !matches!(duty, Duty::Operation(key, _) if is_stuck(key)));
        // Clients cannot choose which server delivers a message, and so gets its acknowledgement.
        owed.retain(|duty| !matches!(duty, Duty::Operation(_, Function::Ack)));
        if !owed.is_empty() {
            all.insert(server, owed);
        }
    }
    all
}

/// The steps that have not succeeded yet, but must: those of each server's last start, unless it is lost, and those
/// that a server still turns down.
pub fn unfinished_steps<'r>(recording: &'r Recording, recovery: &Recovery) -> Vec<&'r Step> {
    let last: BTreeMap<&String, &Step> =
        recording.steps.iter().filter_map(|step| Some((step.server.as_ref()?, step))).collect();
    let of_starts = last.into_iter().filter(|(server, _)| !recovery.lost.contains(server)).map(|(_, step)| step);
    let is_turned_down = |step: &&Step| {
        let is_recent = |(at, failure): &(Moment, Failure)| *at > recovery.began && failure.cause != Cause::Unreachable;
        step.server.is_none() && step.setback.as_ref().is_some_and(is_recent)
    };
    of_starts.chain(recording.steps.iter().filter(is_turned_down)).filter(|step| step.completion.is_none()).collect()
}

/// Says why a server has not done the first of its duties.
fn describe(recording: &Recording, recovery: &Recovery, server: Option<&str>, duties: &BTreeSet<Duty>) -> String {
    let is_there = |at: Option<&str>| server.is_none() || at == server;
    if let Some(Duty::Watch(key)) = duties.first() {
        let last = recording.subscriptions.iter().rfind(|it| it.end.is_some() && is_there(Some(&it.server)));
        let of_key = key.as_ref().map_or(String::new(), |key| format!(" of {key}"));
        let failure = last.and_then(|last| last.end.as_ref()?.result.as_ref().err());
        return format!("for `watch`{of_key}, {}", failure.map_or("nothing was delivered", |failure| &failure.text));
    }
    let is_attempt = |request: &&Request| request.invoked > recovery.began && is_there(request.server.as_deref());
    let mut attempts = recording.requests.iter().rev().filter(is_attempt);
    match attempts.find_map(|request| Some((request, request.failure()?))) {
        Some((Request { function, key, .. }, failure)) if key.is_empty() => {
            format!("for a {function}, {}", failure.text)
        }
        Some((Request { function, key, .. }, failure)) => format!("for `{function}` of {key}, {}", failure.text),
        None => "it has not replied".to_owned(),
    }
}
