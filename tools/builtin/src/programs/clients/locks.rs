//! The operations `acquire` and `release` of the model `mutex`.
//!
//! A lock can remain taken after its client has crashed or lost a reply. This module keeps track of such locks, so that
//! the history accounts for them, and so that the final workload can release them.

use std::rc::Rc;

use seedbed::{OpError, time};

use super::invoker::{Invoker, Unsuccessful, text};
use super::log::{Log, Process};
use crate::programs::base::PAUSE;
use crate::programs::base::template::Values;
use crate::programs::config::operations::Kind;
use crate::programs::session::Position;
use crate::programs::wire::{Problem, Reply};

/// How often a release is sent at most.
const ATTEMPTS: usize = 5;

/// A lock that this client holds, or may hold.
pub(super) struct Hold {
    key: String,
    /// Its owner, until a release is invoked.
    owner: Option<String>,
    /// Whether the acquire is known to have succeeded.
    is_held: bool,
    /// Whether the lock is known not to be held: the acquire has failed, or the servers have answered its release.
    is_settled: bool,
    /// The arguments and the groups of the acquire.
    values: Values,
    log: Rc<Log>,
}

/// An acquire whose lock may still be held, although its client has moved on.
pub(super) struct Leftover {
    key: String,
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

/// A client that crashes never releases its lock, and the servers may then rightly give it to another.
impl Drop for Hold {
    fn drop(&mut self) {
        let key = std::mem::take(&mut self.key);
        let values = std::mem::take(&mut self.values);
        if let Some(owner) = self.owner.take() {
            self.log.abandoned.borrow_mut().push((key.clone(), owner));
        }
        if !self.is_settled {
            let leftover = Leftover { key, values, may_be_late: !self.is_held };
            self.log.leftovers.borrow_mut().push(leftover);
        }
    }
}

impl Invoker<'_> {
    /// Tries to take a lock. Besides the result, it returns a [`Hold`] for [`Invoker::release`], unless the acquire has
    /// certainly failed.
    pub(super) async fn acquire(&mut self, key: &str) -> (Option<Hold>, Result<(), Unsuccessful>) {
        let owner = self.new_value();
        let pending = self.invoke(Kind::Acquire, Some(key), text(&owner));
        let values = self.arguments(&[("key", key), ("value", &self.padded(&owner))]);
        let log = self.log.clone();
        let mut hold = Hold { key: key.to_owned(), owner: Some(owner), is_held: false, is_settled: false, values, log };
        let result = self.send(Kind::Acquire, &mut hold.values, Position::First).await.map(drop);
        self.record_abandoned();
        pending.end(result.as_ref().map(|()| None).map_err(Unsuccessful::cause));

        if result.as_ref().is_err_and(|unsuccessful| unsuccessful.outcome == OpError::Failed) {
            // There is nothing to release, so dropping the hold must leave nothing behind.
            hold.is_settled = true;
            hold.owner = None;
            return (None, result);
        }
        hold.is_held = result.is_ok();
        (Some(hold), result)
    }

    /// Records a release with an unknown outcome for each lock that a client has abandoned. This lets the checker
    /// accept an acquire to which the servers have since given that lock.
    fn record_abandoned(&self) {
        // The client's own process has a pending acquire, and so cannot invoke anything else.
        let other_process = Process { number: 1, ..self.process };
        let is_final = false;
        for (key, owner) in self.log.abandoned.take() {
            let release = self.log.invoke(other_process, Kind::Release, Some(&key), text(&owner), is_final);
            release.end(Err((OpError::Unknown, "its client abandoned the lock".to_owned())));
        }
    }

    /// Releases a lock, with a few attempts.
    pub(super) async fn release(&mut self, mut hold: Hold) -> Result<(), Unsuccessful> {
        let release = self.operations.get(Kind::Release).expect("the model needs it");
        // A release that does not name its owner frees the lock whoever holds it. So it is sent only if this client
        // certainly holds the lock, and is repeated only if it has certainly had no effect.
        let names_owner = hold.values.keys().any(|word| word != "key" && release.uses(word));
        let should_send = hold.is_held || (names_owner && self.session.can_send(release, &hold.values));
        if !should_send {
            return Ok(());
        }

        let owner = hold.owner.take().expect("a hold is released once");
        let pending = self.invoke(Kind::Release, Some(&hold.key), text(&owner));
        let is_repeatable = |it: &Unsuccessful| {
            !matches!(it.problem, Problem::Failed(_)) && (names_owner || it.outcome == OpError::Failed)
        };
        let mut result = self.send(Kind::Release, &mut hold.values, Position::First).await;
        for _ in 1..ATTEMPTS {
            if !result.as_ref().is_err_and(is_repeatable) {
                break;
            }
            time::sleep(PAUSE).await;
            result = self.send(Kind::Release, &mut hold.values, Position::First).await;
        }

        hold.is_settled = hold.is_held && is_answered(&result);
        // A release is never recorded as failed. Once the holder lets go, the servers may free the lock at any time,
        // for example when its lease expires.
        pending.end(match &result {
            Ok(_) if hold.is_held => Ok(None),
            Ok(_) => Err((OpError::Unknown, "the lock may not have been held".to_owned())),
            Err(unsuccessful) => Err((OpError::Unknown, unsuccessful.problem.to_string())),
        });
        result.map(drop)
    }

    /// Acquires a lock, and releases it at once.
    pub(super) async fn take_and_release(&mut self, key: &str) -> Result<(), Unsuccessful> {
        let (hold, acquired) = self.acquire(key).await;
        let Some(hold) = hold else { return acquired };
        let released = self.release(hold).await;
        acquired.and(released)
    }

    /// Releases a lock for the owners that may have left it taken, unless the servers are to do that. No other client
    /// may be running. The history already has a release with an unknown outcome for each of these owners.
    pub(super) async fn release_leftovers(&mut self, key: &str) -> Leftovers {
        let mut result = Leftovers::Released;
        if self.has_leases {
            return result;
        }
        let release = self.operations.get(Kind::Release).expect("the model needs it");
        let leftovers: Vec<Values> = {
            let all = self.log.leftovers.borrow();
            all.iter().filter(|it| it.key == key).map(|it| it.values.clone()).collect()
        };
        for values in leftovers {
            if !self.session.can_send(release, &values) {
                result = Leftovers::Unreleasable;
                continue;
            }
            let released = self.send(Kind::Release, &mut values.clone(), Position::First).await;
            if is_answered(&released) {
                self.log.leftovers.borrow_mut().retain(|it| it.values != values || it.may_be_late);
            }
        }
        result
    }
}

/// Whether the servers have said that a release has succeeded, or that its owner does not hold the lock.
fn is_answered(release: &Result<Reply, Unsuccessful>) -> bool {
    matches!(release, Ok(_) | Err(Unsuccessful { problem: Problem::Failed(_), .. }))
}
