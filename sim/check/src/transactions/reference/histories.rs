//! Random histories: what stores of different isolation return, and damage to that.

use super::*;

/// The isolation mechanism of a store.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Store {
    /// Nothing: each access sees and changes the only state.
    Shared,
    /// Reads come from the state, and writes are applied at the end.
    Deferred,
    /// Reads come from a snapshot, and writes are applied at the end without conflict detection.
    Snapshots,
    /// The same, and the first committer wins: strong snapshot isolation.
    FirstCommitter,
    /// A transaction happens at once, at some time while it is open: strict serializability.
    Atomic,
}

/// The dimensions of a history.
#[derive(Clone, Copy)]
pub(super) struct Shape {
    pub transactions: usize,
    pub processes: usize,
    pub keys: Key,
    pub has_registers: bool,
}

/// A transaction that is under way.
struct Open {
    transaction: Transaction,
    snapshot: Lists,
    /// The number of accesses that it will make.
    len: usize,
    has_ended: bool,
}

/// A store with its clients.
struct Run<'a> {
    store: Store,
    shape: Shape,
    draws: &'a mut Draws,
    state: Lists,
    last_value: Value,
}

impl Run<'_> {
    /// Makes the next access of a transaction, or ends it.
    fn advance(&mut self, open: &mut Open) {
        let Transaction { accesses, status, .. } = &mut open.transaction;
        let writes: Vec<(Key, Value)> = accesses.iter().filter_map(Access::written).collect();
        if accesses.len() == open.len {
            let is_stale = |(key, _): &(Key, Value)| self.state[key].last() != open.snapshot[key].last();
            if self.store == Store::FirstCommitter && writes.iter().any(is_stale) {
                *status = Status::Aborted;
            }
            if self.store != Store::Shared && *status != Status::Aborted {
                writes.into_iter().for_each(|(key, value)| self.state.entry(key).or_default().push(value));
            }
            open.has_ended = true;
            return;
        }
        let is_from_snapshot = matches!(self.store, Store::Snapshots | Store::FirstCommitter);
        let seen = |key: Key| {
            let own = writes.iter().filter(|(of, _)| *of == key && self.store != Store::Shared);
            let committed = &(if is_from_snapshot { &open.snapshot } else { &self.state })[&key];
            committed.iter().chain(own.map(|(_, value)| value)).copied().collect::<Vec<_>>()
        };
        let key = self.draws.below(self.shape.keys as usize) as Key;
        let value = self.last_value + 1;
        let access = match (self.draws.below(4), self.shape.has_registers) {
            (0 | 1, true) => Access::Write { key, value },
            (0 | 1, false) => Access::Append { key, value },
            (_, true) => Access::Read { key, found: Some(seen(key).last().copied()) },
            (2, false) => Access::List { key, found: Some(seen(key)) },
            (_, false) => {
                let found = (0..self.shape.keys).map(|key| (key, seen(key))).filter(|(_, list)| !list.is_empty());
                Access::Scan { from: 0, to: self.shape.keys, found: Some(found.collect()) }
            }
        };
        self.last_value += u64::from(access.written().is_some());
        if self.store == Store::Shared && access.written().is_some() {
            self.state.entry(key).or_default().push(value);
        }
        accesses.push(access);
    }

    fn begin(&mut self, process: usize, now: u64) -> Open {
        let status = [Status::Aborted, Status::Unknown].get(self.draws.below(8)).copied();
        let status = status.unwrap_or(Status::Committed { at: 0 });
        let transaction = Transaction { process: process as u32, invoked: now, accesses: Vec::new(), status };
        Open { transaction, snapshot: self.state.clone(), len: 1 + self.draws.below(3), has_ended: false }
    }
}

/// What a store returns to processes that take turns at random. Half of the histories end with a read of all keys.
pub(super) fn record(store: Store, shape: Shape, draws: &mut Draws) -> Vec<Transaction> {
    let state = (0..shape.keys).map(|key| (key, Vec::new())).collect();
    let mut run = Run { store, shape, draws, state, last_value: 0 };
    let mut processes: Vec<Option<Open>> = (0..shape.processes).map(|_| None).collect();
    let mut history = Vec::new();
    let mut begun = 0;
    let mut now = 0;
    while history.len() < shape.transactions {
        now += 10;
        let process = run.draws.below(shape.processes);
        match processes[process].take() {
            None if begun == shape.transactions => {}
            None => {
                begun += 1;
                processes[process] = Some(run.begin(process, now));
            }
            Some(Open { mut transaction, has_ended: true, .. }) => {
                match &mut transaction.status {
                    Status::Committed { at } => *at = now,
                    _ => transaction.accesses = transaction.accesses.iter().map(Access::as_invoked).collect(),
                }
                history.push(transaction);
            }
            Some(mut open) => {
                run.advance(&mut open);
                while store == Store::Atomic && !open.has_ended {
                    run.advance(&mut open);
                }
                processes[process] = Some(open);
            }
        }
    }
    let read = |(key, list): (Key, Vec<Value>)| match shape.has_registers {
        true => Access::Read { key, found: Some(list.last().copied()) },
        false => Access::List { key, found: Some(list) },
    };
    let accesses = run.state.into_iter().map(read).collect();
    let status = Status::Committed { at: now + 20 };
    history.extend((run.draws.below(2) == 0).then_some(Transaction {
        process: 0,
        invoked: now + 10,
        accesses,
        status,
    }));
    history
}

/// Changes one thing: the result of a read, the order of two accesses, the times of two transactions, or an outcome.
pub(super) fn damage(history: &mut [Transaction], draws: &mut Draws) {
    let writes: Vec<(Key, Value)> = history.iter().flat_map(|t| &t.accesses).filter_map(Access::written).collect();
    let [one, other] = [(); 2].map(|()| draws.below(history.len()));
    let [first, second] = [(); 2].map(|()| draws.below(history[one].accesses.len()));
    match draws.below(8) {
        0 => history[one].accesses.swap(first, second),
        1 => {
            let accesses = history[one].accesses.clone();
            history[one].accesses = std::mem::replace(&mut history[other].accesses, accesses);
        }
        2 => history[one].status = [Status::Aborted, Status::Unknown][draws.below(2)],
        _ => {
            let mut reads: Vec<&mut Access> = history.iter_mut().flat_map(|t| &mut t.accesses).collect();
            reads.retain(|access| **access != access.as_invoked());
            if !reads.is_empty() {
                let nth = draws.below(reads.len());
                damage_read(reads[nth], &writes, draws);
            }
        }
    }
    for transaction in history.iter_mut().filter(|t| !matches!(t.status, Status::Committed { .. })) {
        transaction.accesses = transaction.accesses.iter().map(Access::as_invoked).collect();
    }
}

/// Makes a read return something else, mostly of values that were written to its key.
fn damage_read(access: &mut Access, writes: &[(Key, Value)], draws: &mut Draws) {
    let change = |key: Key, list: &mut Vec<Value>, draws: &mut Draws| {
        let mut values: Vec<Value> = writes.iter().filter(|(of, _)| *of == key).map(|(_, value)| *value).collect();
        if values.is_empty() || draws.below(30) == 0 {
            values = vec![999];
        }
        let value = values[draws.below(values.len())];
        let at = draws.below(list.len() + 1);
        match draws.below(6) {
            0 => list.truncate(at),
            1 if at < list.len() => drop(list.remove(at)),
            2 if at + 1 < list.len() => list.swap(at, at + 1),
            3 => list.insert(at, value),
            _ => list.push(value),
        }
    };
    match access {
        Access::List { key, found: Some(list) } => change(*key, list, draws),
        Access::Read { key, found: Some(found) } => {
            let mut list = found.as_slice().to_vec();
            change(*key, &mut list, draws);
            *found = list.last().copied();
        }
        Access::Scan { to, found: Some(found), .. } => {
            let mut lists: Lists = found.drain(..).collect();
            let key = draws.below(*to as usize) as Key;
            change(key, lists.entry(key).or_default(), draws);
            found.extend(lists.into_iter().filter(|(_, list)| !list.is_empty()));
        }
        _ => {}
    }
}

/// Concurrent transactions that write two registers or read two, at random: little is known of the version order, and
/// the search must guess.
pub(super) fn blind(transactions: usize, draws: &mut Draws) -> Vec<Transaction> {
    let writers = 3 + draws.below(2);
    let mut versions = vec![Vec::new(); 3];
    let mut transaction = |nth: usize| {
        let first = if nth < 3 { nth } else { draws.below(3) };
        let mut accesses = Vec::new();
        for key in [first, (first + 1) % 3].into_iter().take(if nth < writers { 1 + draws.below(2) } else { 2 }) {
            if nth < writers {
                versions[key].push(nth as Value);
                accesses.push(Access::Write { key: key as Key, value: nth as Value });
            } else {
                let found = versions[key][draws.below(versions[key].len())];
                accesses.push(Access::Read { key: key as Key, found: Some(Some(found)) });
            }
        }
        let invoked = draws.below(10) as u64;
        Transaction { process: nth as u32, invoked, accesses, status: Status::Committed { at: 20 - invoked } }
    };
    (0..transactions).map(&mut transaction).collect()
}
