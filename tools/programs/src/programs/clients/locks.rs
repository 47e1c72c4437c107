//! The operations `acquire` and `release` of the model `mutex`.
//!
//! A lock can remain taken after its client has crashed or lost a reply. This module keeps track of such locks, so that
//! the history accounts for them, and so that the final workload can release them.

use std::rc::Rc;

use check::recording::{Cause, Failure, Function, Reply};
use seedbed::{OpError, time};

use super::drivers::{Answer, Operation, Unsuccessful};
use super::invoker::Invoker;
use super::log::Log;
use super::values::text;
use crate::programs::base::PAUSE;
use crate::programs::base::template::{CLIENT, Values};
use crate::programs::config::operations::Kind;
use crate::programs::wire::Problem;

/// How often a release is sent at most.
const ATTEMPTS: usize = 5;

/// A lock that this client holds, or may hold.
pub(super) struct Hold {
    key: String,
    owner: String,
    /// Whether the history needs no further release by this owner.
    is_released: bool,
    /// Whether the acquire is known to have succeeded.
    is_held: bool,
    /// Whether the lock is known not to be held: the acquire has failed, or the servers have answered its release.
    is_settled: bool,
    /// The arguments and the groups of the acquire.
    values: Values,
    log: Rc<Log>,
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

/// A client that crashes never releases its lock, and the servers may then rightly give it to another.
impl Drop for Hold {
    fn drop(&mut self) {
        let key = self.key.clone();
        let owner = self.owner.clone();
        let values = std::mem::take(&mut self.values);
        if !self.is_released {
            self.log.abandoned.borrow_mut().push((key.clone(), owner.clone()));
        }
        if !self.is_settled {
            let leftover = Leftover { key, owner, values, may_be_late: !self.is_held };
            self.log.leftovers.borrow_mut().push(leftover);
        }
    }
}

impl Invoker<'_> {
    /// Tries to take a lock. Besides the result, it returns a [`Hold`] for [`Invoker::release`], unless the acquire has
    /// certainly failed.
    pub(super) async fn acquire(&mut self, key: &str) -> (Option<Hold>, Result<(), Unsuccessful>) {
        let owner = self.new_value();
        let pending = self.invoke(Function::Acquire, key, text(&owner));
        let values = Values::new();
        let log = self.log.clone();
        let mut hold =
            Hold { key: key.to_owned(), owner, is_released: false, is_held: false, is_settled: false, values, log };
        let result = self.send(Function::Acquire, key, &hold.owner, &mut hold.values).await;
        self.record_abandoned();
        self.complete(pending, result.as_ref());

        let result = result.map(drop);
        if result.as_ref().is_err_and(|unsuccessful| unsuccessful.outcome == OpError::Failed) {
            // There is nothing to release, so dropping the hold must leave nothing behind.
            hold.is_settled = true;
            hold.is_released = true;
            return (None, result);
        }
        hold.is_held = result.is_ok();
        (Some(hold), result)
    }

    async fn send(
        &mut self,
        function: Function,
        key: &str,
        owner: &str,
        values: &mut Values,
    ) -> Result<Answer, Unsuccessful> {
        self.driver.perform(Operation { function, key, value: &text(owner), old: None }, values).await
    }

    /// Records a release with an unknown outcome for each lock that a client has abandoned. This lets the checker
    /// accept an acquire to which the servers have since given that lock.
    fn record_abandoned(&mut self) {
        // The client's own process has a pending acquire, and so cannot invoke anything else.
        let own = self.process;
        for (key, owner) in self.log.abandoned.take() {
            self.process = self.log.begin_session();
            self.invoke(Function::Release, &key, text(&owner)).end(None, Err(doubt("its client abandoned the lock")));
        }
        self.process = own;
    }

    /// Whether a release can be sent with the groups of an acquire, and then frees only the lock of that acquire.
    fn can_name_owner(&self, values: &Values) -> bool {
        let Some(release) = self.driver.operations.get(Kind::Release) else { return true };
        values.keys().any(|word| word != "key" && release.uses(word)) && self.driver.session.can_send(release, values)
    }

    /// Releases a lock, with a few attempts.
    pub(super) async fn release(&mut self, mut hold: Hold) -> Result<(), Unsuccessful> {
        // A release that does not name its owner frees the lock whoever holds it. So it is sent only if this client
        // certainly holds the lock, and is repeated only if it has certainly had no effect.
        let names_owner = self.can_name_owner(&hold.values);
        if !hold.is_held && !names_owner {
            return Ok(());
        }

        // Without a lease, nobody but this client can free the lock. So a refusal is recorded as it is.
        let is_exclusive = hold.is_held && !self.params.roles[CLIENT].leases;
        let is_refusal = |it: &Unsuccessful| it.outcome == OpError::Failed && it.problem.is_an_answer();
        let mut attempts = 0;
        let (pending, mut result) = loop {
            attempts += 1;
            hold.is_released = true;
            let pending = self.invoke(Function::Release, &hold.key, text(&hold.owner));
            let result = self.send(Function::Release, &hold.key, &hold.owner, &mut hold.values).await;
            if !is_exclusive || is_answered(&result) || !result.as_ref().is_err_and(is_refusal) {
                break (pending, result);
            }
            hold.is_released = false;
            self.complete(pending, result.as_ref());
            if attempts == ATTEMPTS {
                return result.map(drop);
            }
            time::sleep(PAUSE).await;
        };
        let is_denied = is_exclusive && matches!(result, Err(Unsuccessful { problem: Problem::Mismatch, .. }));

        // The remaining attempts form one operation, since it is unknown which of them has freed the lock.
        let is_repeatable = |it: &Unsuccessful| {
            !matches!(it.problem, Problem::Failed(_) | Problem::Mismatch)
                && (names_owner || it.outcome == OpError::Failed)
        };
        while attempts < ATTEMPTS && result.as_ref().is_err_and(is_repeatable) {
            attempts += 1;
            time::sleep(PAUSE).await;
            result = self.send(Function::Release, &hold.key, &hold.owner, &mut hold.values).await;
        }

        hold.is_settled = hold.is_held && is_answered(&result);
        // Once the holder has let go, the servers may free the lock at any time, for example when its lease expires.
        let recorded = match &result {
            Ok(_) if hold.is_held => Ok(Reply::default()),
            Ok(_) => Err(doubt("the lock may not have been held")),
            Err(unsuccessful) if is_denied => Err(unsuccessful.failure()),
            Err(unsuccessful) => Err(unsuccessful.problem.failure(OpError::Unknown)),
        };
        pending.end(self.driver.session.entry(), recorded);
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
        if self.params.roles[CLIENT].leases {
            return result;
        }
        let leftovers: Vec<Leftover> = self.log.leftovers.borrow().iter().filter(|it| it.key == key).cloned().collect();
        for Leftover { owner, mut values, .. } in leftovers {
            let release = self.driver.operations.get(Kind::Release);
            if release.is_some_and(|release| !self.driver.session.can_send(release, &values)) {
                result = Leftovers::Unreleasable;
            } else if is_answered(&self.send(Function::Release, key, &owner, &mut values).await) {
                self.log.leftovers.borrow_mut().retain(|it| it.owner != owner || it.may_be_late);
            }
        }
        result
    }
}

/// The outcome of a release that may or may not have freed a lock.
fn doubt(why: &str) -> Failure {
    Failure { cause: Cause::Refusal, may_take_effect: true, text: why.to_owned() }
}

/// Whether the servers have said that a release has succeeded, or that its owner does not hold the lock. A match of
/// `fail` says neither.
fn is_answered(release: &Result<Answer, Unsuccessful>) -> bool {
    matches!(release, Ok(_) | Err(Unsuccessful { problem: Problem::Mismatch, .. }))
}
