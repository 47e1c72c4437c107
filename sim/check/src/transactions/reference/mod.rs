//! The checker against the definitions of the levels, on random histories.

mod histories;
mod levels;

use std::collections::BTreeMap;

use histories::{Draws, Shape, Store};

use super::*;

type Lists = BTreeMap<Key, Vec<Value>>;

/// Small enough to try all orders.
const SMALL: Shape = Shape { transactions: 4, processes: 3, keys: 2, has_registers: false };

/// Compares the verdicts on `cases` histories. Each level must hold in some of them, and be violated in some.
fn compare(cases: u32, levels: &[Level], mut history: impl FnMut() -> Vec<Transaction>) {
    let mut seen = vec![[0; 2]; levels.len()];
    for _ in 0..cases {
        let history = history();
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
    for (level, [violated, held]) in levels.iter().zip(seen) {
        assert!(violated * 50 > cases && held * 50 > cases, "{level}: {violated} violated, {held} held");
    }
}

fn compare_damaged(cases: u32, has_registers: bool) {
    let mut draws = Draws(u64::from(cases) << 32);
    compare(cases, &Level::all().collect::<Vec<_>>(), || {
        let stores = [Store::Shared, Store::Deferred, Store::Snapshots, Store::FirstCommitter, Store::Atomic];
        let shape = Shape { transactions: 1 + draws.below(SMALL.transactions), has_registers, ..SMALL };
        let mut history = histories::record(stores[draws.below(stores.len())], shape, &mut draws);
        (0..draws.below(4)).for_each(|_| histories::damage(&mut history, &mut draws));
        history
    });
}

fn compare_blind(cases: u32) {
    let levels = [Isolation::SnapshotIsolation, Isolation::Serializable].map(|isolation| isolation.with(Order::Any));
    let mut draws = Draws(u64::from(cases) << 32);
    compare(cases, &levels[1..], || histories::blind(9, &mut draws));
    compare(cases / 10, &levels, || histories::blind(6, &mut draws));
}

#[test]
fn damaged_lists_are_judged_as_the_levels_are_defined() {
    compare_damaged(3_000, false);
}

#[test]
fn damaged_registers_are_judged_as_the_levels_are_defined() {
    compare_damaged(3_000, true);
}

#[test]
fn a_search_that_must_guess_is_exact() {
    compare_blind(2_000);
}

#[test]
#[ignore = "takes minutes"]
fn no_verdict_is_wrong_in_a_hundred_thousand() {
    compare_damaged(100_000, false);
    compare_damaged(100_000, true);
    compare_blind(100_000);
}

#[test]
fn long_histories_of_registers_are_decided() {
    let shape = Shape { transactions: 3_000, processes: 10, keys: 10, has_registers: true };
    for (store, isolation) in
        [(Store::Atomic, Isolation::Serializable), (Store::FirstCommitter, Isolation::SnapshotIsolation)]
    {
        let (level, mut history) = (isolation.with(Order::RealTime), histories::record(store, shape, &mut Draws(0)));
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
