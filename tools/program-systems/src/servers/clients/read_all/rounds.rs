//! Chooses the operations that the final workload repeats.
//!
//! A server may recover only in part, so each kind of write is repeated on each key on which the clients have tried it.

use std::collections::{BTreeMap, BTreeSet};

use check::jepsen::Model;
use check::recording::service::Duty;
use check::recording::{Cause, Function, Moment, Purpose, Request, replies};

use super::{Access, Examination, extend_quiet_on_success, within_quiet};
use crate::servers::base::template::CLIENT;
use crate::servers::base::{Backoff, record};
use crate::servers::clients::values::Length;
use crate::servers::config::operations::Kind;
use crate::servers::server;

/// How often an operation is repeated if some of its replies have matched no pattern. [`replies::check_understood`]
/// objects only to such replies that keep coming back, and needs three recurrences. If a third of the replies are
/// unrecognized, this many repetitions show them in most runs.
const REPETITIONS: usize = 20;

impl Examination<'_> {
    /// The keys on which clients have tried each kind of write, with success or not.
    pub(super) fn tried_writes(&self) -> BTreeSet<Access> {
        let is_earlier = |request: &&Request| request.invoked < self.recovery.began;
        let mut tried = record::with(|recording| accesses(recording.requests.iter().filter(is_earlier)));
        tried.retain(|access| is_independent_write(access.function));

        // A short run may not have drawn each kind, so the first key gets all of them.
        let Some(first) = tried.first() else { return tried };
        let key = first.key.clone();
        for function in self.client.writes() {
            tried.insert(Access::new(function, &key));
        }
        if self.client.has(Kind::Cas) {
            tried.insert(Access::new(Function::Cas, &key));
        }
        if self.client.has(Kind::Delete) {
            tried.insert(Access::new(Function::Delete, &key));
        }
        tried
    }

    /// Performs one kind of write on each server that owes it, and on each of these keys until it has succeeded.
    pub(super) async fn repeat_on_keys(&mut self, function: Function, keys: impl Iterator<Item = &str>) {
        let is_wanted = |duty: &Duty| matches!(duty, Duty::Operation(_, owed) if *owed == function);
        let began = record::now();
        // A duty is a write that a particular server must repeat. The duties cover most keys, so trying them first
        // avoids writing those keys twice.
        within_quiet(self.attempt_duties(&is_wanted)).await;

        // Any server may write the remaining keys. A transaction can cover several of them.
        let mut done = successes_since(began);
        for key in keys {
            let began = record::now();
            if !done.contains(&Access::new(function, key)) {
                self.exercise_until_success(function, key).await;
            }
            done.extend(successes_since(began));
        }

        // Retry the duties whose first attempt has failed.
        self.await_duties(is_wanted).await;
    }

    /// Repeats the forms of operation that the other stages do not use, until each succeeds: the shortest values, and
    /// transactions of several steps.
    pub(super) async fn repeat_variants(&mut self, key: &str) {
        if !matches!(self.client.model, Model::Lock | Model::Counter) {
            self.client.length = Length::Least;
            for function in self.client.writes() {
                self.exercise_until_success(function, key).await;
            }
            self.client.length = Length::Greatest;
        }
        if self.client.model == Model::ListAppend {
            self.repeat_transactions(key).await;
        }
    }

    /// Repeats transactions on several keys with up to two appends, if such have succeeded before, and one that reads
    /// `key` and appends to it. A transaction that runs alone has no reason to abort.
    async fn repeat_transactions(&mut self, key: &str) {
        let mut transactions = Vec::new();
        for appends in 0..=2 {
            let worked = self.shortest_transaction(|steps| has_several_keys(steps) && count_appends(steps) == appends);
            transactions.extend(worked);
        }
        transactions.push(vec![Access::new(Function::Read, key), Access::new(Function::Append, key)]);

        for steps in transactions {
            let backoff = Backoff::begin();
            while extend_quiet_on_success(self.transact(&steps)).await.is_err() {
                backoff.wait().await;
            }
        }
    }

    /// Tries each custom operation on each server, and repeats it until it has succeeded on one.
    pub(super) async fn repeat_custom(&mut self) {
        let params = self.client.params;
        for name in &params.roles[CLIENT].custom {
            let mut has_succeeded = false;
            let backoff = Backoff::begin();
            for server in server::surviving(params) {
                self.client.driver.session.return_to(server);
                has_succeeded |= extend_quiet_on_success(self.client.custom(name, None)).await.is_ok();
            }
            while !has_succeeded && extend_quiet_on_success(self.client.custom(name, None)).await.is_err() {
                backoff.wait().await;
            }
        }
    }

    /// Repeats each kind of operation that has had an unrecognized reply, to see whether that reply also occurs
    /// without faults. It stops as soon as the check of the replies has enough evidence.
    pub(super) async fn repeat_unrecognized(&mut self) {
        let unrecognized =
            record::with(|recording| accesses(recording.requests.iter().filter(|request| is_unrecognized(request))));
        // One key is enough for each kind of operation.
        let keys: BTreeMap<Function, String> =
            unrecognized.into_iter().map(|access| (access.function, access.key)).collect();
        for (function, key) in keys {
            for _ in 0..REPETITIONS {
                if record::with(|recording| replies::check_understood(recording).undecided.is_some()) {
                    return;
                }
                _ = extend_quiet_on_success(self.exercise(function, &key)).await;
            }
        }
    }
}

/// Whether an operation is a write that the workload can repeat by itself. An enqueue, for example, brings its own
/// dequeue and acknowledgement.
fn is_independent_write(function: Function) -> bool {
    !matches!(function, Function::Read | Function::Dequeue | Function::Ack | Function::Drain | Function::Release)
}

fn is_unrecognized(request: &Request) -> bool {
    request.purpose != Purpose::SmokeTest
        && request.failure().is_some_and(|failure| failure.cause == Cause::Unrecognized)
}

fn has_several_keys(steps: &[(Function, &str)]) -> bool {
    let keys: BTreeSet<&str> = steps.iter().map(|(_, key)| *key).collect();
    keys.len() > 1
}

fn count_appends(steps: &[(Function, &str)]) -> usize {
    steps.iter().filter(|(function, _)| *function == Function::Append).count()
}

/// The keys and the functions of some requests.
fn accesses<'r>(requests: impl Iterator<Item = &'r Request>) -> BTreeSet<Access> {
    requests.flat_map(Request::accesses).map(|(function, key)| Access::new(function, key)).collect()
}

/// The accesses of the successful requests that have begun after a moment.
pub(super) fn successes_since(began: Moment) -> BTreeSet<Access> {
    record::with(|recording| {
        let recent = recording.requests.iter().rev().take_while(|request| request.invoked > began);
        accesses(recent.filter(|request| request.success().is_some()))
    })
}
