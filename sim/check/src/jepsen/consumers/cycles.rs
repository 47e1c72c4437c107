//! Finds transactions that poll messages which cannot have been committed yet: Adya's G1c.
//!
//! A transaction commits after all those whose messages it has polled. No order of commits satisfies that if these
//! dependencies form a cycle, or if a transaction has ended before one on which it depends began.

use std::collections::BTreeMap;

use super::Op;
use super::rules::MessageId;
use crate::Violation;

/// A transaction that depends on one which cannot have committed before it.
pub(super) enum Dependency {
    /// The transaction that ends at this position depends on itself.
    Circular(u64),
    /// One transaction ends before the other is invoked.
    Backwards { ended: u64, invoked: u64 },
}

impl Dependency {
    pub(super) fn violation(&self, moment: &dyn Fn(u64) -> String) -> Violation {
        let (name, at, cause) = match *self {
            Dependency::Circular(at) => ("G1c", at, "its own messages".to_owned()),
            Dependency::Backwards { ended, invoked } => {
                ("G1c-realtime", ended, format!("a transaction that only began at {}", moment(invoked)))
            }
        };
        let text = format!("{name}: the transaction at {} polled from transactions that depend on {cause}", moment(at));
        Violation::about(name, text).at(at)
    }
}

/// `senders` has the index of the operation that has sent each message.
pub(super) fn find(ops: &[Op], senders: &BTreeMap<MessageId<'_>, usize>) -> Option<Dependency> {
    // A poll of a transaction's own message, or of one that was sent later, is an anomaly with another name.
    let sources = |reader: usize| {
        let op = &ops[reader];
        let polled = if op.is_ok() { op.polled() } else { &[] };
        let all = polled.iter().filter_map(|message| senders.get(&message.id()).copied());
        all.filter(move |sender| *sender != reader && ops[*sender].invoked < op.at)
    };
    let mut readers = vec![Vec::new(); ops.len()];
    let mut waits_for = vec![0_usize; ops.len()];
    for (reader, count) in waits_for.iter_mut().enumerate() {
        for sender in sources(reader) {
            readers[sender].push(reader);
            *count += 1;
        }
    }

    // Visit senders before their readers, and pass on the position before which they cannot have committed.
    let mut earliest = Vec::from_iter(ops.iter().map(|op| op.invoked));
    let mut ready = Vec::from_iter((0..ops.len()).filter(|index| waits_for[*index] == 0));
    while let Some(sender) = ready.pop() {
        if earliest[sender] > ops[sender].at {
            return Some(Dependency::Backwards { ended: ops[sender].at, invoked: earliest[sender] });
        }
        for &reader in &readers[sender] {
            earliest[reader] = earliest[reader].max(earliest[sender]);
            waits_for[reader] -= 1;
            if waits_for[reader] == 0 {
                ready.push(reader);
            }
        }
    }

    // Each operation that is left waits for another such operation, so following them leads into a cycle.
    let mut current = waits_for.iter().position(|count| *count > 0)?;
    let mut is_visited = vec![false; ops.len()];
    while !is_visited[current] {
        is_visited[current] = true;
        current = sources(current).find(|sender| waits_for[*sender] > 0)?;
    }
    Some(Dependency::Circular(ops[current].at))
}
