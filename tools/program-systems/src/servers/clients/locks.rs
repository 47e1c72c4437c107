//! The operations `acquire` and `release` of the model `mutex`.
//!
//! A lock can remain taken after its client has crashed or lost a reply. This module keeps track of such locks, so that
//! the history accounts for them, and so that the final workload can release them. Dropping a [`Hold`] adds it
//! to up to two lists in the [`SharedState`]:
//!
//! - It is *abandoned* if the history lacks its release. The next acquire records one with an unknown outcome.
//! - It is a *leftover* if the servers may still consider it held. The final workload sends a real release for it.
//!
//! If a lease has a duration, the servers may free the lock from its end on. The history then gets a release with an
//! unknown outcome too, even while the holder is paused.
//!
//! The *groups* of an acquire are the texts that its pattern has captured from the reply, such as a token.

use std::rc::Rc;

use check::recording::{Cause, Failure, Function, Reply, Request};
use seedbed::{NodeId, OpError, history, node, time};

use super::drivers::{Answer, Operation, Unsuccessful};
use super::invoker::Invoker;
use super::shared::{Pending, SharedState};
use super::values::text;
use crate::servers::base::template::{CLIENT, Values};
use crate::servers::base::{PAUSE, record};
use crate::servers::config::operations::Kind;
use crate::servers::config::role::Leases;
use crate::servers::wire::Problem;

/// How often a release is sent at most.
const ATTEMPTS: usize = 5;

/// A lock that this client holds, or may hold.
pub(super) struct Hold {
    key: String,
    owner: String,
    /// Whether the history needs no further release by this owner.
    is_release_recorded: bool,
    ownership: Ownership,
    /// The arguments and the groups of the acquire.
    values: Values,
    shared: Rc<SharedState>,
}

/// What a client knows about its ownership of a lock.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Ownership {
    /// The acquire is in progress, or its outcome is unknown.
    Unknown,
    Held,
    /// The acquire has failed, or the servers have answered the release.
    NotHeld,
}

/// The lease of a [`Hold`], until the history has its end.
pub(super) struct Lease {
    holder: NodeId,
    key: String,
    owner: String,
    /// The earliest virtual time at which the servers may end it, in nanoseconds.
    ends_ns: u64,
}

/// An acquire whose lock may still be held, although its client has moved on.
#[derive(Clone)]
pub(super) struct Leftover {
    key: String,
    owner: String,
    /// The arguments and the groups of the acquire.
    values: Values,
    /// Whether the outcome of the acquire is unknown. It may then take effect even after a release.
    may_be_late: bool,
}

/// The result of [`Invoker::release_leftovers`].
pub(super) enum Leftovers {
    /// A release has been sent for each leftover, or the lock has a lease. So the lock must become free.
    Released,
    /// The release of some leftover needs a group of a reply that was lost, so the lock may rightly stay taken.
    Unreleasable,
}

impl Hold {
    /// Whether the end of its lease is still to come.
    fn has_running_lease(&self) -> bool {
        self.shared.leases.borrow().iter().any(|lease| lease.owner == self.owner && history::now_ns() < lease.ends_ns)
    }
}

/// A client that crashes never releases its lock, and the servers may then rightly give it to another.
impl Drop for Hold {
    fn drop(&mut self) {
        let key = self.key.clone();
        let owner = self.owner.clone();
        let values = std::mem::take(&mut self.values);
        self.shared.leases.borrow_mut().retain(|lease| lease.owner != owner);
        if !self.is_release_recorded {
            self.shared.abandoned.borrow_mut().push((key.clone(), owner.clone()));
        }
        if self.ownership != Ownership::NotHeld {
            let leftover = Leftover { key, owner, values, may_be_late: self.ownership == Ownership::Unknown };
            self.shared.leftovers.borrow_mut().push(leftover);
        }
    }
}

impl Invoker<'_> {
    /// Tries to take a lock. Besides the result, it returns a [`Hold`] for [`Invoker::release`], unless the acquire has
    /// certainly failed.
    pub(super) async fn acquire(&mut self, key: &str) -> (Option<Hold>, Result<(), Unsuccessful>) {
        let owner = self.new_value();
        let pending = self.invoke(Function::Acquire, key, text(&owner));

        // The servers may grant the lock at once, however late their reply arrives.
        if let Some(duration) = self.leases().duration() {
            let ends_ns = history::now_ns().saturating_add(duration.nanos());
            self.shared.leases.borrow_mut().push(Lease {
                holder: node::this(),
                key: key.to_owned(),
                owner: owner.clone(),
                ends_ns,
            });
        }

        // The hold exists before the request is sent, so that its `drop` also covers a crash during the acquire.
        let mut hold = Hold {
            key: key.to_owned(),
            owner,
            is_release_recorded: false,
            ownership: Ownership::Unknown,
            values: Values::new(),
            shared: self.shared.clone(),
        };
        let result = self.send(Function::Acquire, key, &hold.owner, &mut hold.values).await;
        self.record_lost_locks();
        let index = pending.index;
        self.complete(pending, result.as_ref());
        if let Err(Unsuccessful { problem: Problem::Failed(reply), .. }) = &result
            && !self.may_be_stuck(key)
        {
            record::with(|recording| self.shared.refusals.borrow_mut().note(&mut recording.requests, index, reply));
        }

        let result = result.map(drop);
        if result.as_ref().is_err_and(|unsuccessful| unsuccessful.outcome == OpError::Failed) {
            // There is nothing to release, so dropping the hold must leave nothing behind.
            hold.ownership = Ownership::NotHeld;
            hold.is_release_recorded = true;
            return (None, result);
        }
        if result.is_ok() {
            hold.ownership = Ownership::Held;
        }
        (Some(hold), result)
    }

    fn leases(&self) -> Leases {
        self.params.roles[CLIENT].leases
    }

    /// Whether the lease of a lock has a duration, and may have ended.
    pub(super) fn has_outlasted_lease(&self, hold: &Hold) -> bool {
        self.leases().duration().is_some() && !hold.has_running_lease()
    }

    /// Whether this client has a lock, and nothing but its release can have freed it so far.
    fn is_exclusive(&self, hold: &Hold) -> bool {
        hold.ownership == Ownership::Held && (self.leases().is_never() || hold.has_running_lease())
    }

    /// Whether a former owner may keep a lock until the final workload releases it.
    fn may_be_stuck(&self, key: &str) -> bool {
        self.leases().is_never() && self.shared.leftovers.borrow().iter().any(|leftover| leftover.key == key)
    }

    /// Performs an acquire or a release without recording it.
    async fn send(
        &mut self,
        function: Function,
        key: &str,
        owner: &str,
        values: &mut Values,
    ) -> Result<Answer, Unsuccessful> {
        self.driver.perform(Operation { function, key, value: &text(owner), old: None }, values).await
    }

    /// Records a release with an unknown outcome for each lock that a client has abandoned, or whose lease may have
    /// ended. This lets the checker accept an acquire to which the servers have since given that lock.
    fn record_lost_locks(&self) {
        for (key, owner) in self.shared.abandoned.take() {
            self.record_possible_release(node::this(), &key, &owner, "its client abandoned the lock");
        }
        let has_ended = |lease: &mut Lease| lease.ends_ns <= history::now_ns();
        let expired = Vec::from_iter(self.shared.leases.borrow_mut().extract_if(.., has_ended));
        for Lease { holder, key, owner, .. } in expired {
            self.record_possible_release(holder, &key, &owner, "its lease may have ended");
        }
    }

    fn record_possible_release(&self, client: NodeId, key: &str, owner: &str, why: &str) {
        let request = Request::new(&client.name(), Function::Release, key, text(owner), record::now());
        // The client's own process may have a pending acquire, and so cannot invoke anything else.
        let request = Request { process: self.shared.begin_session(), purpose: self.purpose, ..request };
        let pending = self.shared.invoke(request);
        // No server was asked.
        pending.expect_failure();
        pending.end(None, Err(unknown_outcome(why)));
    }

    /// Whether a release can be sent with the groups of an acquire, and then frees only the lock of that acquire.
    fn can_name_owner(&self, values: &Values) -> bool {
        // A client program has no template, and is always told the owner.
        let Some(release) = self.driver.operations.get(Kind::Release) else { return true };
        // Any placeholder from the acquire other than `{key}`, such as `{value}` or a token, identifies the owner.
        let mentions_owner = values.keys().any(|word| word != "key" && release.uses(word));
        mentions_owner && self.driver.session.can_send(release, values)
    }

    /// Releases a lock, with at most [`ATTEMPTS`] requests in two stages.
    ///
    /// As long as this client certainly keeps the lock, each refused request is recorded as a failed operation. All
    /// later requests are recorded as one operation. For example, the replies "refused, timeout, ok" become one failed
    /// release and one successful release.
    pub(super) async fn release(&mut self, mut hold: Hold) -> Result<(), Unsuccessful> {
        // A release that does not name its owner frees the lock whoever holds it. So it is sent only if this client
        // certainly holds the lock, and is repeated only if it has certainly had no effect.
        let names_owner = self.can_name_owner(&hold.values);
        let is_held = hold.ownership == Ownership::Held;
        if !is_held && !names_owner {
            return Ok(());
        }

        let mut attempts = 1;
        let mut pending = self.invoke_release(&mut hold);
        let mut result = self.send_release(&mut hold).await;

        // Stage 1. As long as nobody else can free the lock, this client still holds it after a refusal.
        while self.is_exclusive(&hold) && is_refused(&result) {
            hold.is_release_recorded = false;
            self.complete(pending, result.as_ref());
            if attempts == ATTEMPTS {
                return result.map(drop);
            }
            attempts += 1;
            time::sleep(PAUSE).await;
            pending = self.invoke_release(&mut hold);
            result = self.send_release(&mut hold).await;
        }

        // If the servers deny that the only possible holder has the lock, the checker must see a definite failure.
        let is_denied =
            self.is_exclusive(&hold) && matches!(result, Err(Unsuccessful { problem: Problem::Mismatch, .. }));

        // Stage 2. The remaining attempts form one operation, since it is unknown which of them has freed the lock.
        while attempts < ATTEMPTS && should_repeat(&result, names_owner) {
            attempts += 1;
            time::sleep(PAUSE).await;
            result = self.send_release(&mut hold).await;
        }
        if is_held && is_answered(&result) {
            hold.ownership = Ownership::NotHeld;
        }

        if is_answered(&result) && !is_denied {
            pending.expect_failure();
        }
        // Any other error is recorded as an unknown outcome, because the servers may now free the lock at any time, for
        // example when its lease expires.
        let recorded = match &result {
            Ok(_) if is_held && !self.has_outlasted_lease(&hold) => Ok(Reply::default()),
            Ok(_) => Err(unknown_outcome("the lock may not have been held")),
            Err(unsuccessful) if is_denied => Err(unsuccessful.failure()),
            Err(unsuccessful) => Err(unsuccessful.problem.failure(OpError::Unknown)),
        };
        pending.end(self.driver.session.entry(), recorded);
        result.map(drop)
    }

    fn invoke_release(&self, hold: &mut Hold) -> Pending {
        hold.is_release_recorded = true;
        self.invoke(Function::Release, &hold.key, text(&hold.owner))
    }

    async fn send_release(&mut self, hold: &mut Hold) -> Result<Answer, Unsuccessful> {
        self.send(Function::Release, &hold.key, &hold.owner, &mut hold.values).await
    }

    /// Acquires a lock, and releases it at once.
    pub(super) async fn take_and_release(&mut self, key: &str) -> Result<(), Unsuccessful> {
        let (hold, acquired) = self.acquire(key).await;
        let Some(hold) = hold else { return acquired };
        let released = self.release(hold).await;
        acquired.and(released)
    }

    /// Releases a lock for the owners that may have left it taken, unless their leases will expire anyway. No other
    /// client may be running. The history already has a release with an unknown outcome for each of these owners.
    pub(super) async fn release_leftovers(&mut self, key: &str) -> Leftovers {
        let mut result = Leftovers::Released;
        if !self.leases().is_never() {
            return result;
        }

        let mut leftovers = self.shared.leftovers.borrow().clone();
        leftovers.retain(|leftover| leftover.key == key);
        for Leftover { owner, mut values, .. } in leftovers {
            let release = self.driver.operations.get(Kind::Release);
            if release.is_some_and(|release| !self.driver.session.can_send(release, &values)) {
                result = Leftovers::Unreleasable;
                continue;
            }
            let reply = self.send(Function::Release, key, &owner, &mut values).await;
            if is_answered(&reply) {
                // Forget this leftover, unless its acquire could still arrive and take the lock again.
                self.shared.leftovers.borrow_mut().retain(|leftover| leftover.owner != owner || leftover.may_be_late);
            }
        }
        result
    }
}

/// The outcome of a release that may or may not have freed a lock.
fn unknown_outcome(why: &str) -> Failure {
    Failure { cause: Cause::Refusal, may_take_effect: true, text: why.to_owned() }
}

/// Whether the servers have said that a release has succeeded, or that its owner does not hold the lock. A match of
/// `fail` says neither.
fn is_answered(release: &Result<Answer, Unsuccessful>) -> bool {
    matches!(release, Ok(_) | Err(Unsuccessful { problem: Problem::Mismatch, .. }))
}

/// Whether a server has replied that a release has had no effect, without saying who holds the lock.
fn is_refused(release: &Result<Answer, Unsuccessful>) -> bool {
    let Err(Unsuccessful { problem, outcome, .. }) = release else { return false };
    *outcome == OpError::Failed && problem.is_an_answer() && !is_answered(release)
}

/// Whether another attempt at a release may help, and cannot free the lock of another owner.
fn should_repeat(release: &Result<Answer, Unsuccessful>, names_owner: bool) -> bool {
    let Err(Unsuccessful { problem, outcome, .. }) = release else { return false };
    let is_final = matches!(problem, Problem::Failed(_) | Problem::Mismatch);
    !is_final && (names_owner || *outcome == OpError::Failed)
}
