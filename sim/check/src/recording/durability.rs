//! Checks that committed transactions are not lost.
//!
//! An isolation level without real-time order lets a read miss any transaction, so it cannot tell a lost one from a
//! stale snapshot. But a read that follows a long pause must show all that were committed before.

use std::collections::BTreeMap;

use super::changes::describe;
use super::{Function, Moment, Numbers, Recording, Request};
use crate::jepsen::Value;
use crate::{Violation, Violations};

/// An append of a committed transaction.
struct Append<'r> {
    value: &'r Value,
    transaction: &'r Request,
    committed: Moment,
}

/// Checks that each of the transactions for which `is_final` holds has read all appends that were committed before it
/// began. The violation is `lost`.
pub fn check(recording: &Recording, is_final: impl Fn(&Request) -> bool) -> Violations {
    let mut appends_by_key: BTreeMap<&str, Vec<Append<'_>>> = BTreeMap::new();
    let mut violations = Violations::default();
    for transaction in recording.requests.iter().filter(|request| request.function == Function::Transaction) {
        let Some((committed, reply)) = transaction.success() else { continue };
        // The value of an append is its element, and the value of a read is the list that it has returned.
        for ((function, key), value) in transaction.accesses().into_iter().zip(step_values(&reply.value)) {
            let appends = appends_by_key.entry(key).or_default();
            if function == Function::Append {
                appends.push(Append { value, transaction, committed });
            } else if is_final(transaction)
                && let Some(lost) = first_missing(appends, value, transaction.invoked)
            {
                violations.add(loss_violation(key, lost, committed));
            }
        }
    }
    violations
}

/// The last item of each step in the result of a transaction. For `[[:append :x 2] [:r :x [1 2]]]`, these are `2` and
/// `[1 2]`.
fn step_values(result: &Value) -> impl Iterator<Item = &Value> {
    let steps = result.items().unwrap_or_default();
    steps.iter().filter_map(|step| step.items()?.get(2))
}

/// The first append that was committed before a read began, but is not in the list that the read has returned.
fn first_missing<'a, 'r>(appends: &'a [Append<'r>], list: &Value, read_began: Moment) -> Option<&'a Append<'r>> {
    let found = list.items().unwrap_or_default();
    appends.iter().find(|append| append.committed < read_began && !found.contains(append.value))
}

fn loss_violation(key: &str, lost: &Append<'_>, read_ended: Moment) -> Violation {
    let append = describe(key, Some(lost.value), Numbers::default());
    let text = format!("the final read at {read_ended} lacks {append}, from {}", lost.transaction);
    Violation::about("lost", text).at(read_ended.ns).citing(lost.committed.ns).with("key", key)
}
