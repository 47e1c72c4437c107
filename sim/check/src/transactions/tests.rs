//! One history of each anomaly, with its explanation.

use super::*;

fn append(key: Key, value: Value) -> Access {
    Access::Append { key, value }
}

fn list(key: Key, found: &[Value]) -> Access {
    Access::List { key, found: Some(found.to_vec()) }
}

fn write(key: Key, value: Value) -> Access {
    Access::Write { key, value }
}

fn read(key: Key, found: Option<Value>) -> Access {
    Access::Read { key, found: Some(found) }
}

fn scan(from: Key, to: Key, found: &[(Key, &[Value])]) -> Access {
    let found = found.iter().map(|(key, list)| (*key, list.to_vec())).collect();
    Access::Scan { from, to, found: Some(found) }
}

/// A committed transaction of a process of its own, from a time to another in milliseconds.
fn committed((invoked, at): (u64, u64), accesses: impl Into<Vec<Access>>) -> Transaction {
    let ms = 1_000_000;
    Transaction {
        process: 0,
        invoked: invoked * ms,
        accesses: accesses.into(),
        status: Status::Committed { at: at * ms },
    }
}

/// The anomalies of a history by name, the levels that it violates, and the explanation of the first anomaly.
fn explained(mut history: Vec<Transaction>) -> String {
    for (process, transaction) in (1..).zip(&mut history) {
        if transaction.process == 0 {
            transaction.process = process;
        }
    }
    let report = check_named(&history, &|process| format!("client-{process}"), 10_000);
    let names: Vec<String> = report.anomalies.iter().map(Anomaly::name).collect();
    let violated: Vec<String> = Level::all()
        .filter(|level| report.worst(*level).is_some())
        .map(|level| format!("violates {level}\n"))
        .collect();
    let weakest = violated.first().map_or("", |level| level);
    let first = report.anomalies.first().map_or("", |anomaly| &anomaly.explanation);
    format!("{}\n{weakest}{first}", names.join(", "))
}

fn aborted(accesses: &[Access]) -> Transaction {
    Transaction { process: 0, invoked: 0, accesses: accesses.to_vec(), status: Status::Aborted }
}

fn after(accesses: &[Access]) -> Transaction {
    committed((100, 110), accesses)
}

/// A correct history, and the anomalies that read committed forbids.
fn read_committed_anomalies() -> Vec<(&'static str, Vec<Transaction>)> {
    vec![
        ("nothing wrong", vec![committed((0, 10), [append(1, 1)]), after(&[list(1, &[1])])]),
        ("duplicate", vec![committed((0, 10), [append(1, 1)]), after(&[list(1, &[1, 1])])]),
        ("unwritten", vec![committed((0, 10), [append(1, 1)]), after(&[list(1, &[1, 2])])]),
        (
            "stray",
            vec![
                committed((0, 10), [append(7, 1)]),
                after(&[Access::Scan { from: 1, to: 7, found: Some(vec![(7, vec![1])]) }]),
            ],
        ),
        (
            "incompatible order",
            vec![
                committed((0, 10), [append(1, 1)]),
                committed((0, 10), [append(1, 2)]),
                committed((0, 10), [list(1, &[2])]),
                after(&[list(1, &[1, 2])]),
            ],
        ),
        ("internal", vec![committed((0, 10), [append(1, 1), list(1, &[])]), after(&[list(1, &[1])])]),
        ("future read", vec![committed((0, 10), [list(1, &[5]), append(1, 5)])]),
        ("future read of a register", vec![committed((0, 10), [read(1, Some(5)), write(1, 5)])]),
        (
            "reordered appends",
            vec![
                committed((0, 10), [append(1, 1), append(1, 2)]),
                committed((20, 30), [append(1, 3)]),
                after(&[list(1, &[2, 1, 3])]),
            ],
        ),
        (
            "a retry after an abort",
            vec![aborted(&[append(1, 1)]), committed((0, 10), [append(1, 1)]), after(&[list(1, &[1])])],
        ),
        (
            "G0",
            vec![
                committed((0, 10), [append(1, 1), append(2, 2)]),
                committed((0, 10), [append(1, 3), append(2, 4)]),
                after(&[list(1, &[1, 3]), list(2, &[4, 2])]),
            ],
        ),
        ("G1a", vec![aborted(&[append(1, 1)]), after(&[list(1, &[1])])]),
        (
            "G1b",
            vec![
                committed((0, 10), [append(1, 1), append(1, 2)]),
                committed((0, 10), [list(1, &[1])]),
                after(&[list(1, &[1, 2])]),
            ],
        ),
        (
            "dirty update",
            vec![aborted(&[append(1, 1)]), committed((0, 10), [append(1, 2)]), after(&[list(1, &[1, 2])])],
        ),
        (
            "G1c",
            vec![committed((0, 10), [append(1, 1), list(2, &[2])]), committed((0, 10), [append(2, 2), list(1, &[1])])],
        ),
    ]
}

/// The anomalies that only stronger levels forbid.
fn stronger_anomalies() -> Vec<(&'static str, Vec<Transaction>)> {
    vec![
        (
            "observed transaction vanishes",
            vec![committed((0, 10), [append(1, 1), append(2, 2)]), committed((0, 10), [list(1, &[1]), list(2, &[])])],
        ),
        (
            "lost update",
            vec![
                committed((0, 10), [list(1, &[]), append(1, 1)]),
                committed((0, 10), [list(1, &[]), append(1, 2)]),
                after(&[list(1, &[1, 2])]),
            ],
        ),
        (
            "G-single",
            vec![committed((0, 10), [append(1, 1), append(2, 2)]), committed((0, 10), [list(2, &[]), list(1, &[1])])],
        ),
        (
            "long fork",
            vec![
                committed((0, 10), [append(1, 1)]),
                committed((0, 10), [append(2, 2)]),
                committed((0, 10), [list(1, &[1]), list(2, &[])]),
                committed((0, 10), [list(1, &[]), list(2, &[2])]),
            ],
        ),
        (
            "write skew",
            vec![
                committed((0, 10), [list(1, &[]), append(2, 2)]),
                committed((0, 10), [list(2, &[]), append(1, 1)]),
                after(&[list(1, &[1]), list(2, &[2])]),
            ],
        ),
        (
            "phantom",
            vec![
                committed((0, 10), [scan(1, 9, &[]), append(2, 2)]),
                committed((0, 10), [scan(1, 9, &[]), append(1, 1)]),
                after(&[scan(1, 9, &[(1, &[1]), (2, &[2])])]),
            ],
        ),
        ("stale read", vec![committed((0, 10), [append(1, 1)]), committed((20, 30), [list(1, &[])])]),
        (
            "stale read of an own write",
            vec![
                Transaction { process: 7, ..committed((0, 10), [append(1, 1)]) },
                Transaction { process: 7, ..committed((10, 30), [list(1, &[])]) },
            ],
        ),
        (
            "registers",
            vec![
                committed((0, 10), [read(1, None), write(1, 1)]),
                committed((0, 10), [read(1, None), write(1, 2)]),
                after(&[read(1, Some(2))]),
            ],
        ),
    ]
}

/// The anomalies whose version order no read shows.
fn inferred_anomalies() -> Vec<(&'static str, Vec<Transaction>)> {
    let of_one_process = |history: [Transaction; 3]| history.map(|t| Transaction { process: 7, ..t }).to_vec();
    let both = |value| committed((0, 10), [write(1, value), write(2, value)]);
    let overwritten =
        || [committed((0, 10), [write(1, 1)]), committed((20, 30), [write(1, 2)]), after(&[read(1, Some(1))])];
    vec![
        ("stale register", overwritten().to_vec()),
        ("stale register in a session", of_one_process(overwritten())),
        ("fractured read", vec![both(1), both(2), after(&[read(1, Some(1)), read(2, Some(2))])]),
        ("non-monotonic reads", vec![both(1), both(2), after(&[read(1, Some(1)), read(2, Some(2)), read(1, Some(1))])]),
        (
            "a write conflict that nobody reads",
            vec![
                committed((0, 10), [list(1, &[]), append(2, 1), append(3, 1)]),
                committed((0, 10), [list(2, &[]), append(1, 2), append(3, 2)]),
            ],
        ),
    ]
}

#[test]
fn a_value_that_is_written_twice_leaves_all_levels_undecided() {
    let again = Transaction { status: Status::Unknown, ..aborted(&[append(1, 1)]) };
    let report = check(&[aborted(&[append(1, 1)]), again, after(&[append(1, 1), list(1, &[1, 1])])], 10_000);
    assert_eq!(report.ambiguous, Some([1, 2]));
    assert!(Level::all().all(|level| !report.holds(level) && report.worst(level).is_none()));
}

#[test]
fn the_results_of_a_transaction_with_an_unknown_outcome_do_not_count() {
    let unknown = Transaction { status: Status::Unknown, ..committed((20, 30), [list(1, &[]), append(2, 2)]) };
    let report = check(&[committed((0, 10), [append(1, 1)]), unknown, after(&[list(2, &[2])])], 10_000);
    assert!(Level::all().all(|level| report.holds(level)));
}

#[test]
fn each_anomaly_is_explained() {
    let cases = [read_committed_anomalies(), stronger_anomalies(), inferred_anomalies()].concat();
    let texts: Vec<String> =
        cases.into_iter().map(|(name, history)| format!("# {name}\n{}\n", explained(history))).collect();
    insta::assert_snapshot!(texts.join("\n"));
}

#[test]
fn a_read_skew_does_not_hide_a_write_skew_on_other_keys() {
    let append = |key| Access::Append { key, value: 1 };
    let list = |key, found: &[u64]| Access::List { key, found: Some(found.to_vec()) };
    let all = [
        vec![append(1), append(2)],
        vec![list(1, &[]), list(2, &[1])],
        vec![list(3, &[]), append(4)],
        vec![list(4, &[]), append(3)],
    ];
    let committed =
        |(process, accesses)| Transaction { process, invoked: 0, accesses, status: Status::Committed { at: 10 } };
    let history = Vec::from_iter((0..).zip(all).map(committed));
    let names = |history| Vec::from_iter(check(history, 1_000).anomalies.iter().map(|anomaly| anomaly.name()));
    assert_eq!(names(&history[..2]), ["G-single"]);
    assert_eq!(names(&history), ["G-single", "G2-item"]);
}
