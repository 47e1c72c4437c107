//! The checker against the definitions of the levels, word for word.
//!
//! Serializability: some sequence of the transactions returns what was read. Snapshot isolation: some order of all
//! starts and commits does. The weaker levels: Adya's phenomena, over a transitive closure that is computed without any
//! of the checker's shortcuts.
//!
//! The histories come from stores with little isolation, so that about half of them violate something. Each ends with a
//! transaction that reads all keys, since the order of values that nobody reads is not known.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};

use super::*;

const KEYS: std::ops::Range<Key> = 1..3;

/// The isolation mechanism of a store.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Store {
    /// Nothing: each access sees and changes the only state.
    Shared,
    /// Reads come from a snapshot, and writes are applied at the end without conflict detection.
    Snapshots,
    /// Reads come from the state, writes are applied at the end.
    Deferred,
}

type Lists = BTreeMap<Key, Vec<Value>>;

/// The accesses, the outcome and the process of a transaction.
type Plan = (Vec<(u8, Key)>, u8, u32);

/// A transaction that is being made.
struct Pending {
    plan: Vec<(u8, Key)>,
    status: u8,
    process: u32,
    snapshot: Option<Lists>,
    own: Vec<(Key, Value)>,
    made: Vec<Access>,
    times: (u64, u64),
}

fn is_register(registers: bool, access: u8) -> bool {
    registers && access != 3
}

/// A history of transactions whose accesses are interleaved as `turns` says.
fn history(store: Store, registers: bool, plans: Vec<Plan>, turns: Vec<usize>) -> Vec<Transaction> {
    let mut state: Lists = KEYS.map(|key| (key, Vec::new())).collect();
    let mut pending: Vec<Pending> = plans
        .into_iter()
        .map(|(plan, status, process)| Pending {
            plan,
            status,
            process,
            snapshot: None,
            own: Vec::new(),
            made: Vec::new(),
            times: (0, 0),
        })
        .collect();
    let mut value = 0;
    for (now, turn) in (1..).zip(turns.into_iter().chain(0..).take(200)) {
        let open: Vec<usize> = (0..pending.len()).filter(|i| pending[*i].times.1 == 0).collect();
        let Some(&at) = open.get(turn % open.len().max(1)) else { break };
        // A process executes one transaction after another.
        let at = open.iter().copied().find(|i| pending[*i].process == pending[at].process).unwrap_or(at);
        let txn = &mut pending[at];
        if txn.times.0 == 0 {
            txn.times.0 = now * 10;
            txn.snapshot = (store == Store::Snapshots).then(|| state.clone());
        }
        if txn.made.len() == txn.plan.len() {
            txn.times.1 = now * 10 + 5;
            if store != Store::Shared && txn.status != 1 {
                txn.own.iter().for_each(|(key, value)| state.get_mut(key).unwrap().push(*value));
            }
            continue;
        }
        let (access, key) = txn.plan[txn.made.len()];
        let seen = |key: Key| {
            let mut list = txn.snapshot.as_ref().unwrap_or(&state)[&key].clone();
            if store != Store::Shared {
                list.extend(txn.own.iter().filter(|(of, _)| *of == key).map(|(_, value)| value));
            }
            list
        };
        let made = match access {
            0 | 1 => {
                value += 1;
                txn.own.push((key, value));
                if store == Store::Shared {
                    state.get_mut(&key).unwrap().push(value);
                }
                if registers { Access::Write { key, value } } else { Access::Append { key, value } }
            }
            2 if is_register(registers, access) => Access::Read { key, found: Some(seen(key).last().copied()) },
            2 => Access::List { key, found: Some(seen(key)) },
            _ if registers => Access::Read { key, found: Some(seen(key).last().copied()) },
            _ => {
                let found = KEYS.map(|key| (key, seen(key))).filter(|(_, list)| !list.is_empty());
                Access::Scan { from: KEYS.start, to: KEYS.end, found: Some(found.collect()) }
            }
        };
        txn.made.push(made);
    }
    finish(pending, &state, registers)
}

/// Gives the transactions their outcomes, and appends a read of the final state.
fn finish(pending: Vec<Pending>, state: &Lists, registers: bool) -> Vec<Transaction> {
    let end = 10_000;
    let mut history: Vec<Transaction> = pending
        .into_iter()
        .map(|txn| {
            let status = match txn.status {
                1 => Status::Aborted,
                2 => Status::Unknown,
                _ => Status::Committed { at: txn.times.1 },
            };
            let mut accesses = txn.made;
            if !matches!(status, Status::Committed { .. }) {
                accesses.iter_mut().for_each(forget);
            }
            Transaction { process: txn.process, invoked: txn.times.0, accesses, status }
        })
        .collect();
    let last = KEYS.map(|key| match registers {
        true => Access::Read { key, found: Some(state[&key].last().copied()) },
        false => Access::List { key, found: Some(state[&key].clone()) },
    });
    history.push(Transaction {
        process: 99,
        invoked: end,
        accesses: last.collect(),
        status: Status::Committed { at: end + 1 },
    });
    history
}

fn forget(access: &mut Access) {
    match access {
        Access::List { found, .. } => *found = None,
        Access::Scan { found, .. } => *found = None,
        Access::Read { found, .. } => *found = None,
        Access::Append { .. } | Access::Write { .. } => {}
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
    let is_session = a.process == b.process && a.invoked < b.invoked;
    let is_before = matches!(a.status, Status::Committed { at } if at < b.invoked);
    order >= Order::Session && is_session || order >= Order::RealTime && is_before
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

/// The weaker levels, by Adya's phenomena. The last transaction has read the whole order of each key.
fn shows_no_phenomenon(history: &[Transaction], level: Level) -> bool {
    let Some(Transaction { accesses, .. }) = history.last() else { return true };
    let orders = final_lists(accesses);
    let writer = |key: Key, value: Value| {
        history.iter().position(|t| t.accesses.iter().any(|access| access.written() == Some((key, value))))
    };
    let committed: Vec<bool> = history.iter().map(|t| is_committed(t, &orders)).collect();
    let n = history.len();
    let mut depends = vec![vec![false; n]; n];
    let add = |depends: &mut Vec<Vec<bool>>, a: usize, b: usize| depends[a][b] |= a != b;
    for (key, order) in &orders {
        let writers: Vec<usize> = order.iter().filter_map(|value| writer(*key, *value)).collect();
        if level.isolation >= Isolation::ReadCommitted {
            // G1a, for the values that a later write was built on.
            let first = writers.iter().position(|by| !committed[*by]).unwrap_or(writers.len());
            if writers[first..].iter().any(|by| committed[*by]) {
                return false;
            }
        }
        for (at, a) in writers.iter().enumerate() {
            writers[at..].iter().filter(|b| committed[*a] && committed[**b]).for_each(|b| add(&mut depends, *a, *b));
        }
    }
    for (reader, transaction) in history.iter().enumerate() {
        let mut own: Lists = Lists::new();
        let mut observed: Vec<usize> = Vec::new();
        for access in &transaction.accesses {
            if let Access::Append { key, value } = access {
                own.entry(*key).or_default().push(*value);
            }
            for (key, list, is_missing) in reads(access) {
                let fits = orders[&key].starts_with(&list) || level.isolation == Isolation::ReadUncommitted;
                if !fits || !list.ends_with(own.get(&key).map_or(&[][..], |own| own)) {
                    return false;
                }
                let by = list.last().and_then(|value| writer(key, *value));
                if let Some(by) = by.filter(|by| *by != reader)
                    && level.isolation >= Isolation::ReadCommitted
                {
                    let is_final = history[by].accesses.iter().filter_map(Access::written).rfind(|(of, _)| *of == key);
                    // G1a and G1b.
                    if !committed[by] || is_final != Some((key, *list.last().unwrap())) {
                        return false;
                    }
                    add(&mut depends, by, reader);
                }
                if level.isolation >= Isolation::MonotonicAtomicView {
                    let vanishes = observed.iter().any(|by| {
                        let mut writes = history[*by].accesses.iter().filter_map(Access::written);
                        writes.any(|(of, value)| of == key && !list.contains(&value))
                    });
                    if vanishes && !(is_missing && level.isolation == Isolation::RepeatableRead) {
                        return false;
                    }
                    observed.extend(by.filter(|by| *by != reader));
                }
                if level.isolation >= Isolation::RepeatableRead && !is_missing {
                    for value in &orders[&key][list.len()..] {
                        let by = writer(key, *value).filter(|by| committed[*by]);
                        by.into_iter().for_each(|by| add(&mut depends, reader, by));
                    }
                }
            }
        }
    }
    is_acyclic(depends, history, &committed, level)
}

fn final_lists(accesses: &[Access]) -> Lists {
    accesses
        .iter()
        .filter_map(|access| match access {
            Access::List { key, found: Some(found) } => Some((*key, found.clone())),
            _ => None,
        })
        .collect()
}

fn is_committed(transaction: &Transaction, orders: &Lists) -> bool {
    let mut writes = transaction.accesses.iter().filter_map(Access::written);
    match transaction.status {
        Status::Committed { .. } => true,
        Status::Unknown => writes.any(|(key, value)| orders[&key].contains(&value)),
        Status::Aborted => false,
    }
}

/// The lists that an access has read, each with whether a scan did not find its key.
fn reads(access: &Access) -> Vec<(Key, Vec<Value>, bool)> {
    match access {
        Access::List { key, found: Some(found) } => vec![(*key, found.clone(), false)],
        Access::Scan { found: Some(found), .. } => KEYS
            .map(|key| {
                let list = found.iter().find(|(of, _)| *of == key).map(|(_, list)| list.clone());
                (key, list.clone().unwrap_or_default(), list.is_none())
            })
            .collect(),
        _ => vec![],
    }
}

/// Whether the dependencies, together with the order that `level` requires, have no cycle.
fn is_acyclic(mut depends: Vec<Vec<bool>>, history: &[Transaction], committed: &[bool], level: Level) -> bool {
    let n = history.len();
    for a in 0..n {
        for b in 0..n {
            if a != b && committed[a] && committed[b] && precedes(level.order, &history[a], &history[b]) {
                depends[a][b] = true;
            }
        }
    }
    for middle in 0..n {
        for a in 0..n {
            for b in 0..n {
                depends[a][b] |= depends[a][middle] && depends[middle][b];
            }
        }
    }
    (0..n).all(|i| !depends[i][i])
}

fn by_definition(history: &[Transaction], level: Level) -> bool {
    match level.isolation {
        Isolation::Serializable => is_serializable(history, level.order),
        Isolation::SnapshotIsolation => is_snapshot_isolated(history, level.order),
        _ => shows_no_phenomenon(history, level),
    }
}

fn histories(registers: bool, of: std::ops::Range<usize>) -> impl Strategy<Value = Vec<Transaction>> {
    let store = prop_oneof![Just(Store::Shared), Just(Store::Snapshots), Just(Store::Deferred)];
    let plan = prop::collection::vec((0..4_u8, KEYS), 1..4);
    let status = prop_oneof![6 => Just(0_u8), 1 => Just(1), 1 => Just(2)];
    let plans = prop::collection::vec((plan, status, 1..4_u32), of);
    (store, plans, prop::collection::vec(0..12_usize, 20))
        .prop_map(move |(store, plans, turns)| history(store, registers, plans, turns))
}

/// Calls `judge` with `cases` histories, and returns how often each level was violated and satisfied.
fn compare(cases: u32, histories: impl Strategy<Value = Vec<Transaction>>, is_exact: bool) {
    let config = Config { cases, failure_persistence: None, ..Config::default() };
    let rng = TestRng::from_seed(RngAlgorithm::ChaCha, &[7; 32]);
    let mut seen: BTreeMap<String, [u32; 2]> = BTreeMap::new();
    let tallied = std::cell::RefCell::new(&mut seen);
    TestRunner::new_with_rng(config, rng)
        .run(&histories, |history| {
            let report = check(&history, 10_000);
            for level in Level::all() {
                let (holds, expected) = (report.holds(level), by_definition(&history, level));
                tallied.borrow_mut().entry(level.to_string()).or_default()[usize::from(expected)] += 1;
                let agrees = if is_exact { holds == expected } else { holds || !expected };
                prop_assert!(agrees, "{level}: holds {holds}, expected {expected}\n{report:#?}");
            }
            Ok(())
        })
        .unwrap_or_else(|error| panic!("{error}"));
    for (level, [violated, held]) in seen {
        assert!(violated * 50 > cases && held * 50 > cases, "{level}: {violated} violated, {held} held");
    }
}

#[test]
fn lists_are_judged_as_the_levels_are_defined() {
    compare(6_000, histories(false, 2..4), true);
}

#[test]
fn what_is_reported_of_registers_is_a_violation() {
    let strong = |history: &Vec<Transaction>, level: Level| by_definition(history, level);
    let config = Config { cases: 6_000, failure_persistence: None, ..Config::default() };
    let rng = TestRng::from_seed(RngAlgorithm::ChaCha, &[8; 32]);
    let counts = std::cell::Cell::new((0, 0));
    TestRunner::new_with_rng(config, rng)
        .run(&histories(true, 2..4), |history| {
            let report = check(&history, 10_000);
            for level in Level::all().filter(|level| level.isolation >= Isolation::SnapshotIsolation) {
                let (holds, expected) = (report.holds(level), strong(&history, level));
                let (found, all) = counts.get();
                counts.set((found + u32::from(!holds), all + u32::from(!expected)));
                prop_assert!(holds || !expected, "{level}\n{report:#?}");
            }
            Ok(())
        })
        .unwrap_or_else(|error| panic!("{error}"));
    let (found, all) = counts.get();
    assert!(found * 2 > all, "{found} of {all} violations are found");
}
