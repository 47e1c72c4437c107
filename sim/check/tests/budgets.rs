//! Histories with many unknown outcomes, and the number of steps within which they must be decided.
//!
//! These searches take millions of steps, so they are not unit tests, which are compiled without optimisation.

use seedbed_check::linearizable::{Linearizability, Model, Operation, Outcome, check};
use seedbed_check::models::{Counter, CounterOp, CounterRet, Register, RegisterOp, RegisterRet};

fn operation<O, R>(op: O, invoked: u64, outcome: Outcome<R>) -> Operation<O, R> {
    Operation::new(0, invoked, op, outcome)
}

fn ok<R>(at: u64, ret: R) -> Outcome<R> {
    Outcome::Ok { at, ret }
}

#[track_caller]
fn is_violation<M: Model>(history: &[Operation<M::Op, M::Ret>], budget: u64) {
    let verdict = check::<M>(history, budget);
    assert!(matches!(verdict, Linearizability::Violation(_)), "{verdict:?}");
}

#[test]
fn a_counter_that_goes_back_is_wrong_however_many_increments_are_unknown() {
    for unknown in [20, 200] {
        let add = |n| operation(CounterOp::Add { by: 1 }, n, Outcome::Unknown);
        let read = |value, from| operation(CounterOp::Read, from, ok(from + 5, CounterRet::Value(value)));
        let history: Vec<_> = (0..unknown).map(add).chain([read(5, 1_000), read(3, 1_010)]).collect();
        is_violation::<Counter>(&history, 1_000);
        let forth: Vec<_> = (0..unknown).map(add).chain([read(3, 1_000), read(5, 1_010)]).collect();
        assert!(matches!(check::<Counter>(&forth, 1_000), Linearizability::Linearizable { .. }));
    }
}

#[test]
fn a_value_that_nobody_wrote_is_wrong_however_much_is_concurrent() {
    for outcome in [ok(1_000, RegisterRet::Done), Outcome::Unknown] {
        let write = |value| operation(RegisterOp::Write { value }, value as u64, outcome.clone());
        let read = |value| operation(RegisterOp::Read, 5, ok(900, RegisterRet::Value(Some(value))));
        let history: Vec<_> = (0..30).map(write).chain([read(7), read(99)]).collect();
        is_violation::<Register>(&history, 1_000);
    }
}

/// Compare-and-sets whose outcomes are unknown, and then reads of all values, one after the other.
fn pending_swaps(count: i64) -> Vec<Operation<RegisterOp, RegisterRet>> {
    let swap =
        |n: i64| operation(RegisterOp::Cas { expected: n % 5, new: (n * 7 + 1) % 6 }, n as u64, Outcome::Unknown);
    let read = |n: i64| {
        let from = 1_000 + 10 * n as u64;
        operation(RegisterOp::Read, from, ok(from + 5, RegisterRet::Value(Some(n % 6))))
    };
    let write = operation(RegisterOp::Write { value: 0 }, 0, ok(1, RegisterRet::Done));
    [write].into_iter().chain((1..=count).map(swap)).chain((0..12).map(read)).collect()
}

#[test]
fn compare_and_sets_of_unknown_outcome_are_decided() {
    is_violation::<Register>(&pending_swaps(28), 300_000);
}

#[test]
fn comparing_with_what_is_remembered_counts_against_the_budget() {
    let Linearizability::Exhausted { steps, .. } = check::<Register>(&pending_swaps(300), 2_000_000) else {
        panic!("decided")
    };
    assert!(steps < 1_900_000, "{steps}");
}
