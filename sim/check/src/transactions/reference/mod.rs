//! The checker against the definitions of the levels, on random histories.

mod histories;
pub(crate) mod levels;

use std::collections::BTreeMap;
use std::ops::Range;

use histories::{Shape, Store};

use super::*;
use crate::mutation::Draws;

type Lists = BTreeMap<Key, Vec<Value>>;

/// Small enough to try all orders.
const SMALL: Shape = Shape { transactions: 4, processes: 3, keys: 2, has_registers: false };

/// Compares the verdicts on a history for each seed. Each level must hold in some of them, and be violated in some.
fn compare(seeds: Range<u64>, levels: &[Level], history: impl Fn(&mut Draws) -> Vec<Transaction>) {
    let mut seen = vec![[0; 2]; levels.len()];
    for seed in seeds.clone() {
        let history = history(&mut Draws(seed.rotate_left(32)));
        let report = check(&history, 100_000);
        if !history.iter().any(|transaction| matches!(transaction.status, Status::Committed { .. })) {
            assert!(levels.iter().all(|level| !report.holds(*level) && report.worst(*level).is_none()));
            continue;
        }
        let explained: String = report.anomalies.iter().map(|anomaly| anomaly.explanation.clone() + "\n").collect();
        let is_contradictory = report.anomalies.iter().any(|anomaly| anomaly.name() == "incompatible-order");
        for (level, seen) in levels.iter().zip(&mut seen) {
            let verdict = (report.holds(*level), report.worst(*level).is_some());
            if verdict == (false, false) && is_contradictory && level.isolation == Isolation::ReadUncommitted {
                continue;
            }
            let holds = levels::holds(&history, *level);
            assert_eq!(verdict, (holds, !holds), "{level}\n{history:?}\n{explained}");
            seen[usize::from(holds)] += 1;
        }
        assert!(!explained.contains(": \n"), "a dependency has no reason\n{explained}");
    }
    let least = if seeds::is_search() { seeds.count() / 50 } else { 0 };
    for (level, [violated, held]) in levels.iter().zip(seen) {
        assert!(violated > least && held > least, "{level}: {violated} violated, {held} held");
    }
}

fn compare_damaged(has_registers: bool) {
    compare(seeds::sample(300, 100_000), &Level::all().collect::<Vec<_>>(), |draws| {
        let stores = [Store::Shared, Store::Deferred, Store::Snapshots, Store::FirstCommitter, Store::Atomic];
        let shape = Shape { transactions: 1 + draws.below(SMALL.transactions), has_registers, ..SMALL };
        let mut history = histories::record(stores[draws.below(stores.len())], shape, draws);
        (0..draws.below(4)).for_each(|_| histories::damage(&mut history, draws));
        history
    });
}

#[test]
fn damaged_lists_are_judged_as_the_levels_are_defined() {
    compare_damaged(false);
}

#[test]
fn damaged_registers_are_judged_as_the_levels_are_defined() {
    compare_damaged(true);
}

#[test]
fn a_search_that_must_guess_is_exact() {
    let levels = [Isolation::SnapshotIsolation, Isolation::Serializable].map(|isolation| isolation.with(Order::Any));
    compare(seeds::sample(150, 100_000), &levels[1..], |draws| histories::blind(9, draws));
    compare(seeds::sample(40, 10_000), &levels, |draws| histories::blind(6, draws));
}

#[test]
fn long_histories_of_registers_are_decided() {
    let transactions = if seeds::is_search() { 3_000 } else { 500 };
    let shape = Shape { transactions, processes: 10, keys: 10, has_registers: true };
    for (store, isolation) in
        [(Store::Atomic, Isolation::Serializable), (Store::FirstCommitter, Isolation::SnapshotIsolation)]
    {
        let level = isolation.with(Order::RealTime);
        let mut history = histories::record(store, shape, &mut Draws(0));
        assert!(check(&history, crate::BUDGET).holds(level), "{level}");
        let undecided = check(&history, 0);
        assert!(!undecided.holds(level) && undecided.worst(level).is_none());

        // A late transaction only reads, and returns what an early one saw.
        let is_reader = |t: &&Transaction| matches!(t.accesses[..], [Access::Read { found: Some(Some(_)), .. }]);
        let stale = history.iter().find(is_reader).unwrap().accesses.clone();
        let late = history.iter().rposition(|t| is_reader(&t)).unwrap();
        history[late].accesses = stale;
        let report = check(&history, crate::BUDGET);
        assert!(report.worst(level).is_some_and(|anomaly| anomaly.transactions.contains(&late)), "{level}");
    }
}
