//! Checks that the servers serve again after the faults.
//!
//! Clients avoid a server that rejects them, and a history of failed operations fits any model. So the servers have
//! *duties*: each kind of operation that has worked before must work again, on every key and server that has served it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Cause, Function, Moment, Recording, Request, Step, Subscription};
use crate::Conclusion;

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
pub fn check(recording: &Recording) -> Conclusion {
    let Some(recovery) = &recording.recovery else { return Conclusion::default() };

    let mut problems = BTreeMap::new();
    for (server, duties) in duties(recording, recovery) {
        let audit = Audit { recording, recovery, server };
        problems.insert(server.unwrap_or("the cluster"), audit.describe(&duties));
    }
    for Step { name, server, setback, .. } in unfinished_steps(recording, recovery) {
        let why = setback.as_ref().map_or(String::new(), |(_, failure)| format!(": {}", failure.text));
        let problem = format!("{name} has not succeeded{why}");
        problems.insert(server.as_deref().unwrap_or("the cluster"), problem);
    }
    if problems.is_empty() {
        return Conclusion::default();
    }

    let names = Vec::from_iter(problems.keys().copied()).join(", ");
    let lines: String = problems.iter().map(|(server, problem)| format!("\n  {server}: {problem}")).collect();
    Conclusion { undecided: Some(format!("{names} did not serve after the heal{lines}")), ..Conclusion::default() }
}

/// The duties that are left, by server. `None` stands for the cluster, if no particular server must serve.
pub fn duties<'r>(recording: &Recording, recovery: &'r Recovery) -> BTreeMap<Option<&'r str>, BTreeSet<Duty>> {
    let mut servers: Vec<Option<&str>> = recovery.servers.iter().map(|server| Some(server.as_str())).collect();
    if servers.is_empty() {
        servers.push(None);
    }
    let written_keys = keys_written_before(recording, recovery.began);

    let mut duties_by_server = BTreeMap::new();
    for server in servers {
        let duties = Audit { recording, recovery, server }.remaining_duties(&written_keys);
        if !duties.is_empty() {
            duties_by_server.insert(server, duties);
        }
    }
    duties_by_server
}

fn keys_written_before(recording: &Recording, moment: Moment) -> BTreeSet<String> {
    let mut keys = BTreeSet::new();
    for request in &recording.requests {
        if request.invoked < moment && request.written().is_some() && request.success().is_some() {
            keys.insert(&request.key);
        }
    }
    keys.into_iter().cloned().collect()
}

/// The steps that must still succeed. These are the steps of each server's last start, unless the server is lost, and
/// the other steps that a server has rejected since the recovery began.
pub fn unfinished_steps<'r>(recording: &'r Recording, recovery: &Recovery) -> Vec<&'r Step> {
    let mut last_starts = BTreeMap::new();
    let mut rejected = Vec::new();
    for step in &recording.steps {
        if let Some(server) = &step.server {
            last_starts.insert(server, step);
        } else if let Some((at, failure)) = &step.setback
            && *at > recovery.began
            && failure.cause != Cause::Unreachable
        {
            rejected.push(step);
        }
    }
    last_starts.retain(|server, _| !recovery.lost.contains(*server));

    last_starts.into_values().chain(rejected).filter(|step| step.completion.is_none()).collect()
}

/// The duties of one server, and which of them it has performed since the recovery began.
#[derive(Default)]
struct Duties {
    required: BTreeSet<Duty>,
    performed: BTreeSet<Duty>,
}

/// Examines the part of a recording that concerns one server.
struct Audit<'r> {
    recording: &'r Recording,
    recovery: &'r Recovery,
    /// The server, or `None` for the cluster as a whole.
    server: Option<&'r str>,
}

impl Audit<'_> {
    fn covers(&self, server: Option<&str>) -> bool {
        self.server.is_none() || self.server == server
    }

    /// The requests to the server since the recovery began.
    fn recent_requests(&self) -> impl DoubleEndedIterator<Item = &Request> {
        let requests = self.recording.requests.iter();
        requests.filter(|request| request.invoked > self.recovery.began && self.covers(request.server.as_deref()))
    }

    /// `written_keys` are the keys whose changes a subscription to all keys must deliver.
    fn remaining_duties(&self, written_keys: &BTreeSet<String>) -> BTreeSet<Duty> {
        let mut duties = Duties::default();
        duties.required.insert(Duty::AnyOperation);
        for request in &self.recording.requests {
            if request.server.is_some() && self.covers(request.server.as_deref()) {
                self.add_request(request, &mut duties);
            }
        }
        for subscription in &self.recording.subscriptions {
            if self.covers(Some(&subscription.server)) {
                self.add_subscription(subscription, written_keys, &mut duties);
            }
        }

        // If a lock is stuck, a refusal is the best answer that a server can give.
        if self.recent_requests().any(|request| self.is_refusal_of_stuck_lock(request)) {
            duties.performed.insert(Duty::AnyOperation);
        }

        duties.required.difference(&duties.performed).filter(|duty| !self.is_waived(duty)).cloned().collect()
    }

    /// A success before the recovery creates duties, and a success during it performs them. Requests must be added in
    /// the order of their invocations.
    fn add_request(&self, request: &Request, duties: &mut Duties) {
        let accesses = request.accesses();
        let operations = accesses.into_iter().map(|(function, key)| Duty::Operation(key.to_owned(), function));
        if request.success().is_none() {
            // The clients end the recovery with reads. A failed read therefore cancels an earlier success, since it
            // shows that the server has stopped serving again.
            for read in operations.filter(Duty::is_read) {
                duties.performed.remove(&read);
            }
        } else if request.invoked < self.recovery.began {
            duties.required.extend(operations);
        } else {
            duties.performed.extend(operations);
            duties.performed.insert(Duty::AnyOperation);
        }
    }

    /// A server that has ever confirmed a subscription has two kinds of duty. It must deliver a change of each watched
    /// key during the recovery, and some subscription that it confirms during the recovery must work.
    fn add_subscription(&self, subscription: &Subscription, written_keys: &BTreeSet<String>, duties: &mut Duties) {
        let Some(confirmed) = subscription.confirmed else { return };

        duties.required.insert(Duty::Watch(None));
        if let Some(key) = &subscription.key {
            duties.required.insert(Duty::Watch(Some(key.clone())));
        } else {
            duties.required.extend(written_keys.iter().map(|key| Duty::Watch(Some(key.clone()))));
        }

        let began = self.recovery.began;
        for notification in subscription.notifications.iter().filter(|notification| notification.at > began) {
            duties.performed.insert(Duty::Watch(Some(notification.key.clone())));
            if confirmed > began {
                duties.performed.insert(Duty::Watch(None));
            }
        }
    }

    fn is_refusal_of_stuck_lock(&self, request: &Request) -> bool {
        let is_refusal = request.failure().is_some_and(|failure| failure.cause == Cause::Refusal);
        is_refusal && self.recovery.stuck_locks.contains(&request.key)
    }

    /// Whether even a healthy server may have no chance to perform a duty.
    fn is_waived(&self, duty: &Duty) -> bool {
        match duty {
            // Clients cannot choose which server delivers a message, and so gets its acknowledgement.
            Duty::Operation(_, Function::Ack) => true,
            Duty::Operation(key, _) => self.recovery.stuck_locks.contains(key),
            Duty::AnyOperation | Duty::Watch(_) => false,
        }
    }

    /// Says why the server has not performed the first of its remaining duties.
    fn describe(&self, duties: &BTreeSet<Duty>) -> String {
        match duties.first() {
            Some(Duty::Watch(Some(key))) => format!("for `watch` of {key}, {}", self.describe_last_watch()),
            Some(Duty::Watch(None)) => format!("for `watch`, {}", self.describe_last_watch()),
            Some(Duty::Operation(..) | Duty::AnyOperation) | None => self.describe_last_failure(),
        }
    }

    fn describe_last_watch(&self) -> &str {
        let watches = self.recording.subscriptions.iter().filter(|watch| self.covers(Some(&watch.server)));
        let last_end = watches.rev().find_map(|watch| watch.end.as_ref());
        match last_end.and_then(|end| end.failure()) {
            Some(failure) => &failure.text,
            None => "nothing was delivered",
        }
    }

    fn describe_last_failure(&self) -> String {
        for request in self.recent_requests().rev() {
            let Some(failure) = request.failure() else { continue };
            let Request { function, key, .. } = request;
            let operation = if key.is_empty() { format!("a {function}") } else { format!("`{function}` of {key}") };
            return format!("for {operation}, {}", failure.text);
        }
        "it has not replied".to_owned()
    }
}
