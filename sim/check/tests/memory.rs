//! What a check costs in memory. Alone in its process, whose memory is measured.

use std::collections::{BTreeSet, VecDeque};

use seedbed_check::linearizable::{Linearizability, Model, Operation, Outcome, check};
use seedbed_check::models::{
    Counter, CounterOp, CounterRet, List, ListOp, ListRet, Queue, QueueOp, QueueRet, Set, SetOp, SetRet,
};

/// How many operations the one client makes.
const OPERATIONS: u64 = 40_000;

/// The most values that a queue, a list or a set has.
const VALUES: u64 = 1_000;

/// What a search may keep whatever its length.
const FIXED: u64 = 20 << 20;

/// The most memory that this process ever had.
fn peak() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
    line.trim().trim_end_matches(" kB").parse::<u64>().unwrap() * 1024
}

/// Checks what one client does, one operation after the other.
fn costs_memory_by_length<M: Model>(operation: impl FnMut(u64) -> (M::Op, M::Ret)) {
    let at =
        |(n, (op, ret)): (u64, (M::Op, M::Ret))| Operation::new(0, 10 * n, op, Outcome::Ok { at: 10 * n + 5, ret });
    let history: Vec<_> = (0..).zip((0..OPERATIONS).map(operation)).map(at).collect();
    let before = peak();
    let verdict = check::<M>(&history, 10_000_000);
    assert!(matches!(verdict, Linearizability::Linearizable { .. }), "{}: {verdict:?}", M::NAME);
    let grown = peak() - before;
    println!("{}: {grown} bytes", M::NAME);
    // A million operations: less than 500 MB.
    assert!(grown < FIXED + 400 * OPERATIONS, "{}: {grown} bytes", M::NAME);
}

#[test]
fn a_history_without_concurrency_costs_memory_by_its_length() {
    costs_memory_by_length::<Counter>(|n| (CounterOp::FetchAdd { by: 1 }, CounterRet::Value(n as i64)));
    // Values are added, and then taken away again.
    let is_added = |n: u64| (n / VALUES).is_multiple_of(2);
    let mut queue = VecDeque::new();
    costs_memory_by_length::<Queue>(|n| match is_added(n) {
        true => {
            queue.push_back(n as i64);
            (QueueOp::Enqueue { value: n as i64 }, QueueRet::Done)
        }
        false => (QueueOp::Dequeue, QueueRet::Value(queue.pop_front())),
    });
    let mut list = Vec::new();
    costs_memory_by_length::<List>(|n| match is_added(n) {
        true => {
            list.push(n as i64);
            (ListOp::Append { value: n as i64 }, ListRet::Done)
        }
        false => (ListOp::Pop, ListRet::Popped(list.pop())),
    });
    let mut set = BTreeSet::new();
    costs_memory_by_length::<Set>(|n| {
        let value = (n % VALUES) as i64;
        match is_added(n) {
            // One read connects all values.
            _ if n + 1 == OPERATIONS => (SetOp::Read, SetRet::Values(set.clone())),
            true => (SetOp::Add { value }, SetRet::WasPresent(!set.insert(value))),
            false => (SetOp::Remove { value }, SetRet::WasPresent(set.remove(&value))),
        }
    });
}
