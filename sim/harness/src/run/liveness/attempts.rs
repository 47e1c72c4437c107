//! Decides what each operation of a history says about liveness, and on which keys.
//!
//! A refusal is the hard case. "The lock is taken" comes from a healthy system, but a row that answers every write with
//! "conflict" is stuck. So a refusal counts as an answer only if the history explains it.

use std::cell::OnceCell;
use std::ops::Range;

use seedbed_core::api::history::{Ended, Entry, OpClass};
use serde_json::Value;

use crate::metric::samples::{Sample, Status};

/// What an operation that has ended says about the system.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    /// It has succeeded, or the model allows its refusal in that state.
    Answered,
    /// It was refused while a conflicting write succeeded. That says nothing about each single key of a transaction.
    LostConflict,
    /// It was refused, and nothing explains that.
    Refused,
    /// It has failed otherwise, or its outcome is unknown.
    Failed,
}

/// An operation that has ended.
pub(super) struct Attempt<'h> {
    pub entry: &'h Entry,
    pub ended: u64,
    pub outcome: Outcome,
    /// The keys on which it acts, each with what it does to that key.
    pub keys: Vec<(OpClass, String)>,
    /// Filled on demand, since only refusals need it.
    argument: OnceCell<Value>,
}

/// The attempts of a history, in the order of their beginnings. An operation that has timed out while it waited for a
/// held lock or an empty queue is left out, and so is one that is still in progress.
pub(super) fn collect<'h>(samples: &[Sample<'h>]) -> Vec<Attempt<'h>> {
    let mut attempts = Vec::new();
    for sample in samples {
        let Some(entry) = sample.entry else { continue };
        let outcome = match sample.status {
            Status::Succeeded => Outcome::Answered,
            Status::Refused | Status::Failed if entry.is_failure_expected => Outcome::Answered,
            // The wait of a dequeue is cut short if its queue may be empty.
            Status::Refused if !sample.waits_to_its_end() => Outcome::Answered,
            Status::Refused => Outcome::Refused,
            Status::Failed if sample.has_failed_unexcused() => Outcome::Failed,
            Status::Failed | Status::Pending => continue,
        };
        attempts.push(Attempt { entry, ended: sample.ended, outcome, keys: keys_of(entry), argument: OnceCell::new() });
    }

    let longest = attempts.iter().map(|attempt| attempt.ended - attempt.entry.began()).max().unwrap_or(0);
    for index in 0..attempts.len() {
        if attempts[index].outcome == Outcome::Refused {
            attempts[index].outcome = explain_refusal(&attempts, index, longest);
        }
    }
    attempts
}

impl Attempt<'_> {
    fn time(&self) -> Range<u64> {
        self.entry.invoked..self.ended
    }

    fn argument(&self) -> &Value {
        self.argument.get_or_init(|| argument(self.entry))
    }

    /// Whether two operations may touch the same data. One without keys may touch any.
    fn shares_key_with(&self, other: &Attempt<'_>) -> bool {
        let is_shared = |(_, key): &(OpClass, String)| other.keys.iter().any(|(_, other)| other == key);
        self.keys.is_empty() || other.keys.is_empty() || self.keys.iter().any(is_shared)
    }

    fn has_succeeded_before(&self, other: &Attempt<'_>) -> bool {
        self.entry.is_ok() && self.ended <= other.entry.invoked
    }

    fn may_have_written(&self) -> bool {
        self.entry.class() == OpClass::Write && !matches!(self.entry.ended, Some((_, Ended::Failed)))
    }
}

/// The argument of an operation, in the form that Jepsen's models read.
fn argument(entry: &Entry) -> Value {
    entry.line(String::new()).argument
}

fn keys_of(entry: &Entry) -> Vec<(OpClass, String)> {
    // A step of a transaction is a list such as `["r", "x", null]`.
    let of_step = |step: &Value| {
        let class = if step.get(0)? == "r" { OpClass::Read } else { OpClass::Write };
        Some((class, step.get(1).filter(|key| !key.is_array())?.to_string()))
    };
    let mut keys = match entry.kind {
        "txn" => Vec::from_iter(argument(entry).as_array().into_iter().flatten().filter_map(of_step)),
        "transfer" => {
            let transfer = argument(entry);
            let accounts = ["from", "to"].into_iter().filter_map(|field| transfer.get(field));
            accounts.map(|account| (OpClass::Write, account.to_string())).collect()
        }
        _ => Vec::from_iter(entry.object().map(|key| (entry.class(), key))),
    };
    check::sort::ascending(&mut keys);
    keys.dedup();
    keys
}

/// The outcome of the refused attempt with this index. No attempt takes more than `longest` nanoseconds.
fn explain_refusal(attempts: &[Attempt<'_>], index: usize, longest: u64) -> Outcome {
    let refused = &attempts[index];
    let begun = &attempts[..attempts.partition_point(|other| other.entry.began() <= refused.ended)];
    let related = || begun.iter().rev().filter(|other| other.shares_key_with(refused));

    let is_allowed = match refused.entry.kind {
        "acquire" | "try-acquire" | "try_acquire" => may_be_held(refused, related()),
        "cas" => last_shown(related()).is_none_or(|value| Some(&value) != refused.argument().get(0)),
        "transfer" => !is_covered(refused, related()),
        "remove" => !is_member(refused, related()),
        "pop" => least_length(refused, related()) == 0,
        "insert" => refused.argument()[0].as_u64().is_none_or(|index| index > least_length(refused, related())),
        // The lease of its owner may have expired.
        "release" => true,
        _ => false,
    };
    if is_allowed {
        return Outcome::Answered;
    }

    let recent = begun.iter().rev().take_while(|other| other.entry.began() + longest >= refused.time().start);
    let mut overlapping = recent.filter(|other| other.ended >= refused.time().start && other.shares_key_with(refused));
    let has_rival = overlapping.any(|other| other.entry.is_ok() && other.may_have_written());
    if has_rival { Outcome::LostConflict } else { Outcome::Refused }
}

/// Whether a lock may be held during an attempt. `earlier` has the operations on that lock, the latest first.
fn may_be_held<'a>(refused: &Attempt<'_>, earlier: impl Iterator<Item = &'a Attempt<'a>> + Clone) -> bool {
    let is_release = |other: &&Attempt<'_>| other.entry.kind == "release" && other.entry.is_ok();
    let release = earlier.clone().filter(is_release).find(|release| release.ended <= refused.time().start);
    let freed = release.map_or(0, |release| release.time().start);
    earlier.filter(|other| other.entry.kind != "release").any(|other| other.may_have_written() && other.ended > freed)
}

/// The value of a key according to its latest operation, unless that leaves it open.
fn last_shown<'a>(mut earlier: impl Iterator<Item = &'a Attempt<'a>>) -> Option<Value> {
    let last = earlier.find(|other| other.entry.is_ok() || other.may_have_written())?;
    let line = last.entry.is_ok().then(|| last.entry.line(String::new()))?;
    match last.entry.kind {
        "read" | "get" => Some(line.result),
        "write" | "put" => Some(line.argument),
        "cas" if line.result != false => line.argument.get(1).cloned(),
        _ => None,
    }
}

/// Whether the element of a `remove` was added before, and no other `remove` may have taken it since.
fn is_member<'a>(refused: &Attempt<'_>, earlier: impl Iterator<Item = &'a Attempt<'a>> + Clone) -> bool {
    let mut changes = earlier.filter(|other| other.may_have_written() && other.argument() == refused.argument());
    let is_add = |other: &&Attempt<'_>| other.entry.kind == "add" && other.has_succeeded_before(refused);
    let Some(add) = changes.clone().find(is_add) else { return false };
    !changes.any(|other| other.entry.kind == "remove" && !other.has_succeeded_before(add))
}

/// The least number of elements that a list has during an attempt.
fn least_length<'a>(refused: &Attempt<'_>, earlier: impl Iterator<Item = &'a Attempt<'a>> + Clone) -> u64 {
    let writes = earlier.filter(|other| other.may_have_written());
    let added = writes.clone().filter(|other| other.entry.kind != "pop" && other.has_succeeded_before(refused));
    let taken = writes.filter(|other| other.entry.kind == "pop");
    added.count().saturating_sub(taken.count()) as u64
}

/// Whether the latest read has shown enough money for a transfer, and no later transfer may have taken it.
fn is_covered<'a>(refused: &Attempt<'_>, mut earlier: impl Iterator<Item = &'a Attempt<'a>>) -> bool {
    let transfer = refused.argument();
    let takes_money = |other: &Attempt<'_>| other.may_have_written() && other.argument()["from"] == transfer["from"];
    let last = earlier.find(|other| takes_money(other) || (other.entry.kind == "read" && other.entry.is_ok()));
    let Some(read) = last.filter(|last| last.entry.kind == "read") else { return false };

    let account = transfer["from"].as_str().map_or_else(|| transfer["from"].to_string(), str::to_owned);
    let balance = read.entry.line(String::new()).result[account].as_i64();
    balance.zip(transfer["amount"].as_i64()).is_some_and(|(balance, amount)| balance >= amount)
}
