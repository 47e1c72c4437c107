//! The definitions of the levels, word for word, by trying all orders.
//!
//! Serializability: some sequence of the transactions returns what was read. Snapshot isolation: some order of all
//! starts and commits does. The weaker levels: some version order shows none of Adya's phenomena, over a transitive
//! closure that is computed without any of the checker's shortcuts.

use std::collections::BTreeSet;

use super::*;

/// Whether the history satisfies the level.
pub(crate) fn holds(history: &[Transaction], level: Level) -> bool {
    let adya = Adya::of(history, level);
    // Whatever the level, a value is not read before its writer begins.
    let has_begun = |read: &Observation, value: &Value| {
        let ended = history[read.reader].status.committed_at();
        adya.writer(read.key, *value).is_none_or(|by| ended.is_none_or(|at| history[by].invoked <= at))
    };
    let is_in_order = |access: &Access| match access {
        Access::Scan { from, to, found: Some(found) } => {
            found.is_sorted_by(|a, b| a.0 < b.0) && found.iter().all(|(key, _)| (from..to).contains(&key))
        }
        _ => true,
    };
    history.iter().flat_map(|transaction| &transaction.accesses).all(is_in_order)
        && adya.reads.iter().all(|read| read.found.iter().all(|value| has_begun(read, value)))
        && match level.isolation {
            Isolation::Serializable => is_serializable(history, level.order),
            Isolation::SnapshotIsolation => is_snapshot_isolated(history, level.order),
            _ => adya.holds_with(&Lists::new(), 0),
        }
}

/// Executes a transaction in `state`. Returns the next state if the reads match.
fn execute(state: &Lists, transaction: &Transaction) -> Option<Lists> {
    let mut state = state.clone();
    for access in &transaction.accesses {
        let list = |key: &Key| state.get(key).cloned().unwrap_or_default();
        let fits = match access {
            Access::Append { key, value } | Access::Write { key, value } => {
                state.entry(*key).or_default().push(*value);
                true
            }
            Access::List { key, found } => found.as_ref().is_none_or(|found| *found == list(key)),
            Access::Read { key, found } => found.is_none_or(|found| found == list(key).last().copied()),
            Access::Scan { from, to, found } => found.as_ref().is_none_or(|found| {
                let all = state.range(from..to).filter(|(_, list)| !list.is_empty());
                found.iter().map(|(key, list)| (key, list)).eq(all)
            }),
        };
        if !fits {
            return None;
        }
    }
    Some(state)
}

/// Whether `a` must come before `b`.
fn precedes(order: Order, a: &Transaction, b: &Transaction) -> bool {
    let is_before = matches!(a.status, Status::Committed { at } if at < b.invoked);
    is_before && (order == Order::RealTime || order == Order::Session && a.process == b.process)
}

/// All choices of transactions that may be committed.
fn choices(history: &[Transaction]) -> Vec<Vec<&Transaction>> {
    let mut choices = vec![Vec::new()];
    for transaction in history {
        let without = choices.clone();
        match transaction.status {
            Status::Committed { .. } => choices.iter_mut().for_each(|choice| choice.push(transaction)),
            Status::Aborted => {}
            Status::Unknown => {
                choices.iter_mut().for_each(|choice| choice.push(transaction));
                choices.extend(without);
            }
        }
    }
    choices
}

fn is_serializable(history: &[Transaction], order: Order) -> bool {
    fn extend(state: &Lists, rest: &[&Transaction], order: Order) -> bool {
        rest.is_empty()
            || (0..rest.len()).any(|next| {
                let others: Vec<&Transaction> = (0..rest.len()).filter(|i| *i != next).map(|i| rest[i]).collect();
                others.iter().all(|other| !precedes(order, other, rest[next]))
                    && execute(state, rest[next]).is_some_and(|state| extend(&state, &others, order))
            })
    }
    choices(history).iter().any(|choice| extend(&Lists::new(), choice, order))
}

/// Whether some order of all starts and commits explains the history.
fn is_snapshot_isolated(history: &[Transaction], order: Order) -> bool {
    struct Search<'a> {
        all: &'a [&'a Transaction],
        order: Order,
    }
    impl Search<'_> {
        fn writes(&self, i: usize) -> BTreeSet<Key> {
            self.all[i].accesses.iter().filter_map(Access::written).map(|(key, _)| key).collect()
        }

        /// `started` has the transactions that are under way, `ended` those that are committed.
        fn extend(&self, state: &Lists, started: &[usize], ended: &[usize]) -> bool {
            if ended.len() == self.all.len() {
                return true;
            }
            let may_start = |i: &usize| {
                !started.contains(i)
                    && !ended.contains(i)
                    && (0..self.all.len())
                        .all(|other| ended.contains(&other) || !precedes(self.order, self.all[other], self.all[*i]))
                    && execute(state, self.all[*i]).is_some()
            };
            let starts = (0..self.all.len()).filter(may_start).any(|i| {
                let started: Vec<usize> = started.iter().copied().chain([i]).collect();
                self.extend(state, &started, ended)
            });
            starts
                || started.iter().any(|i| {
                    let others: Vec<usize> = started.iter().copied().filter(|other| other != i).collect();
                    // The first committer wins: none that is under way may have written the same.
                    if others.iter().any(|other| !self.writes(*other).is_disjoint(&self.writes(*i))) {
                        return false;
                    }
                    let mut state = state.clone();
                    for (key, value) in self.all[*i].accesses.iter().filter_map(Access::written) {
                        state.entry(key).or_default().push(value);
                    }
                    let ended: Vec<usize> = ended.iter().copied().chain([*i]).collect();
                    self.extend(&state, &others, &ended)
                })
        }
    }
    choices(history).iter().any(|all| Search { all, order }.extend(&Lists::new(), &[], &[]))
}

/// A read of one key.
struct Observation {
    reader: usize,
    key: Key,
    /// The list, or the value of the register.
    found: Vec<Value>,
    is_register: bool,
    /// Whether a scan did not find the key.
    is_missing: bool,
    /// What the reader had written to the key.
    own: Vec<Value>,
}

struct Adya<'a> {
    history: &'a [Transaction],
    level: Level,
    /// In the order of each transaction.
    reads: Vec<Observation>,
    committed: Vec<bool>,
}

fn written(accesses: &[Access], key: Key) -> Vec<Value> {
    accesses.iter().filter_map(Access::written).filter(|(of, _)| *of == key).map(|(_, value)| value).collect()
}

impl Adya<'_> {
    fn of(history: &[Transaction], level: Level) -> Adya<'_> {
        let mut reads = Vec::new();
        for (reader, Transaction { accesses, .. }) in history.iter().enumerate() {
            for (nth, access) in accesses.iter().enumerate() {
                let mut add = |key, found: &[Value], is_register, is_missing| {
                    let own = written(&accesses[..nth], key);
                    reads.push(Observation { reader, key, found: found.to_vec(), is_register, is_missing, own });
                };
                match access {
                    Access::List { key, found: Some(found) } => add(*key, found, false, false),
                    Access::Read { key, found: Some(found) } => add(*key, found.as_slice(), true, false),
                    Access::Scan { from, to, found: Some(found) } => (*from..*to).for_each(|key| {
                        let list = found.iter().find(|(of, _)| *of == key).map(|(_, list)| &list[..]);
                        add(key, list.unwrap_or_default(), false, list.is_none());
                    }),
                    _ => {}
                }
            }
        }
        let is_read = |(key, value)| reads.iter().any(|read| read.key == key && read.found.contains(&value));
        let is_committed = |transaction: &Transaction| match transaction.status {
            Status::Committed { .. } => true,
            Status::Unknown => transaction.accesses.iter().filter_map(Access::written).any(is_read),
            Status::Aborted => false,
        };
        Adya { history, level, committed: history.iter().map(is_committed).collect(), reads }
    }

    fn writer(&self, key: Key, value: Value) -> Option<usize> {
        self.history.iter().position(|t| t.accesses.iter().any(|access| access.written() == Some((key, value))))
    }

    /// Whether the version orders of the keys below `key` can be completed. A transaction's writes of one key are
    /// consecutive, or there is a G0.
    fn holds_with(&self, orders: &Lists, key: Key) -> bool {
        if key == SMALL.keys {
            return self.has_no_cycle(orders);
        }
        let so_far = orders.get(&key).cloned().unwrap_or_default();
        let committed = self.history.iter().zip(&self.committed).filter(|(_, is_committed)| **is_committed);
        let writes = committed.map(|(transaction, _)| written(&transaction.accesses, key));
        let left: Vec<_> = writes.filter(|writes| writes.iter().any(|value| !so_far.contains(value))).collect();
        let with = |order: Vec<Value>| orders.clone().into_iter().chain([(key, order)]).collect();
        if left.is_empty() {
            let mut reads = self.reads.iter().filter(|read| read.key == key);
            return reads.all(|read| self.is_possible(read, &so_far)) && self.holds_with(&with(so_far), key + 1);
        }
        left.iter().any(|next| self.holds_with(&with([&so_far[..], next].concat()), key))
    }

    /// Whether a read alone is allowed with this version order.
    fn is_possible(&self, read: &Observation, order: &[Value]) -> bool {
        let Observation { reader, key, found, own, is_register, .. } = read;
        let writers: Option<Vec<usize>> = found.iter().map(|value| self.writer(*key, *value)).collect();
        let Some(writers) = writers else { return false };
        let is_from_the_future = found.iter().zip(&writers).any(|(value, by)| by == reader && !own.contains(value));
        let has_own = found.ends_with(if *is_register { &own[own.len().saturating_sub(1)..] } else { own });
        let committed: Vec<Value> = found.iter().copied().filter(|value| order.contains(value)).collect();
        let is_unique = found.iter().collect::<BTreeSet<_>>().len() == found.len();
        // G1a and G1b.
        let is_clean = committed == *found
            && writers
                .last()
                .is_none_or(|by| by == reader || written(&self.history[*by].accesses, *key).last() == found.last());
        !is_from_the_future
            && has_own
            && is_unique
            && (*is_register || order.starts_with(&committed))
            && (is_clean || self.level.isolation == Isolation::ReadUncommitted)
    }

    fn has_no_cycle(&self, orders: &Lists) -> bool {
        let n = self.history.len();
        let isolation = self.level.isolation;
        let writers = |key, values: &[Value]| values.iter().filter_map(|value| self.writer(key, *value)).collect();
        let mut depends = vec![vec![false; n]; n];
        for (key, order) in orders {
            let writers: Vec<usize> = writers(*key, order);
            writers.windows(2).for_each(|pair| depends[pair[0]][pair[1]] |= pair[0] != pair[1]);
        }
        let mut observed = BTreeSet::new();
        for read in self.reads.iter().filter(|_| isolation >= Isolation::ReadCommitted) {
            let reader = read.reader;
            let order = &orders[&read.key];
            let seen = order.iter().position(|value| Some(value) == read.found.last()).map_or(0, |at| at + 1);
            let is_protected = !(read.is_missing && isolation == Isolation::RepeatableRead);
            for missed in writers(read.key, &order[seen..]).into_iter().filter(|by| *by != reader && is_protected) {
                if isolation >= Isolation::MonotonicAtomicView && observed.contains(&(reader, missed)) {
                    return false;
                }
                depends[reader][missed] |= isolation == Isolation::RepeatableRead;
            }
            if let Some(&by) = writers(read.key, &read.found).last().filter(|by| **by != reader) {
                depends[by][reader] = true;
                observed.insert((reader, by));
            }
        }
        for (a, b) in (0..n).flat_map(|a| (0..n).map(move |b| (a, b))) {
            depends[a][b] |= self.committed[b] && precedes(self.level.order, &self.history[a], &self.history[b]);
        }
        for middle in 0..n {
            for (a, b) in (0..n).flat_map(|a| (0..n).map(move |b| (a, b))) {
                depends[a][b] |= depends[a][middle] && depends[middle][b];
            }
        }
        (0..n).all(|i| !depends[i][i])
    }
}
