//! The checker of transactions beside the crate `adya`, an independent implementation of Elle's approach, on the same
//! histories.
//!
//! First both judge many small histories for each isolation level; a verdict that differs ends the program. Then come
//! times, each the least of three, from the parsed history to the verdict. `cargo run --release -p seedbed-bench` does
//! both, with `-- --agree` only the first part; `-- --large` has a million transactions, which the other side is not
//! asked for.

use std::time::Instant;

use adya::{History, Opts, Valid, Workload, check as adya_check};
use check::transactions::{Access, Isolation, Level, Order, Status, Transaction, check};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{RngCore, SeedableRng};

const BUDGET: u64 = 10_000_000;

/// What a store does about isolation.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Store {
    /// A transaction happens at once, when it ends.
    Serial,
    /// Reads from a snapshot, and the first committer wins.
    Snapshot,
    /// Reads from the state, writes at the end.
    Deferred,
}

struct Draws(ChaCha8Rng);

impl Draws {
    fn below(&mut self, n: u64) -> u64 {
        self.0.next_u64() % n
    }
}

/// A transaction that is under way: when it began, how many were done then, what it wants (to read or write which key),
/// and what it has done.
type Open = (u64, usize, Vec<(bool, u64)>, Vec<Access>);

/// Transactions of ten processes, of which one makes a step at a time. A key is used for so many writes.
fn history(store: Store, transactions: usize, writes_per_key: u64, seed: u64) -> Vec<Transaction> {
    let mut draws = Draws(ChaCha8Rng::seed_from_u64(seed));
    let mut lists: Vec<Vec<u64>> = Vec::new();
    let mut newest: Vec<usize> = Vec::new();
    let mut open: Vec<Option<Open>> = vec![None; 10];
    let mut done = Vec::new();
    let mut writes = 0;
    let mut now = 0;
    while done.len() < transactions {
        now += 1;
        let process = draws.below(10) as usize;
        let Some((invoked, snapshot, plan, mut seen)) = open[process].take() else {
            let first = writes / writes_per_key;
            let plan: Vec<(bool, u64)> =
                (0..1 + draws.below(4)).map(|_| (draws.below(2) == 0, first + draws.below(5))).collect();
            lists.resize(lists.len().max(first as usize + 6), Vec::new());
            newest.resize(lists.len(), 0);
            open[process] = Some((now, done.len(), plan, Vec::new()));
            continue;
        };
        let is_last = seen.len() == plan.len();
        if !is_last && store != Store::Serial {
            let (is_read, key) = plan[seen.len()];
            let own = plan[..seen.len()].iter().zip(&seen).filter_map(|((_, of), access)| match access {
                Access::Append { value, .. } if *of == key => Some(*value),
                _ => None,
            });
            let list = &lists[key as usize];
            seen.push(match is_read {
                true => Access::List { key, found: Some(list.iter().copied().chain(own).collect()) },
                false => {
                    writes += 1;
                    Access::Append { key, value: writes }
                }
            });
            open[process] = Some((invoked, snapshot, plan, seen));
            continue;
        }
        let mut status = Status::Committed { at: now };
        if store == Store::Serial {
            for (is_read, key) in &plan {
                let list = &mut lists[*key as usize];
                seen.push(match is_read {
                    true => Access::List { key: *key, found: Some(list.clone()) },
                    false => {
                        writes += 1;
                        list.push(writes);
                        Access::Append { key: *key, value: writes }
                    }
                });
            }
        } else {
            let written = || plan.iter().filter(|(is_read, _)| !is_read).map(|(_, key)| *key as usize);
            if store == Store::Snapshot && written().any(|key| newest[key] > snapshot) {
                status = Status::Aborted;
            } else {
                written().for_each(|key| newest[key] = done.len() + 1);
                for access in &seen {
                    if let Access::Append { key, value } = access {
                        lists[*key as usize].push(*value);
                    }
                }
            }
        }
        done.push(Transaction::new(process as u32, invoked, seen, status));
    }
    done
}

/// The same history, as the other side has it.
fn for_adya(history: &[Transaction]) -> History {
    let mut events: Vec<(u64, bool, usize)> = Vec::new();
    for (nth, transaction) in history.iter().enumerate() {
        events.push((transaction.invoked, false, nth));
        let Status::Committed { at } = transaction.status else { continue };
        events.push((at, true, nth));
    }
    events.sort_unstable();
    let mut text = String::new();
    for (at, is_end, nth) in events {
        let Transaction { process, accesses, status, .. } = &history[nth];
        let access = |access: &Access| match access {
            Access::Append { key, value } => format!("[\"append\",{key},{value}]"),
            Access::List { key, found: Some(found) } if is_end => format!("[\"r\",{key},{found:?}]"),
            Access::List { key, .. } => format!("[\"r\",{key},null]"),
            other => panic!("{other} is not for lists"),
        };
        let accesses: Vec<String> = accesses.iter().map(access).collect();
        let value = accesses.join(",");
        let what = if is_end { "ok" } else { "invoke" };
        text += &format!("{{\"type\":\"{what}\",\"process\":{process},\"time\":{at},\"value\":[{value}]}}\n");
        if !is_end && *status == Status::Aborted {
            text += &format!("{{\"type\":\"fail\",\"process\":{process},\"time\":{at},\"value\":[{value}]}}\n");
        }
    }
    History::from_json(&text).expect("the text is a history")
}

/// What the other side calls a level; none if it does not know it. The two differ in what read uncommitted says of
/// reads: here a read that fits no order of writes does not count against it, and there it does if a transaction
/// contradicts its own earlier read.
fn name(level: Level) -> Option<String> {
    let isolation = match level.isolation {
        Isolation::ReadCommitted => "read-committed",
        Isolation::SnapshotIsolation => "snapshot-isolation",
        Isolation::Serializable => "serializable",
        Isolation::RepeatableRead if level.order == Order::Any => "repeatable-read",
        _ => return None,
    };
    Some(match (level.order, level.isolation) {
        (Order::Any, _) => isolation.to_owned(),
        (Order::Session, _) => format!("strong-session-{isolation}"),
        (Order::RealTime, Isolation::Serializable) => "strict-serializable".to_owned(),
        (Order::RealTime, _) => format!("strong-{isolation}"),
        _ => return None,
    })
}

fn holds(history: &History, level: String) -> bool {
    let opts = Opts { models: vec![level], ..Opts::default() };
    adya_check(history, Workload::ListAppend, &opts).valid != Valid::False
}

/// Both give the same verdict for every level, if ours has no budget to search for the order of unread appends. The
/// other side has no such search, so it misses the violations that need one.
fn agree(histories: u64) {
    let mut compared = 0;
    let mut violated = 0;
    let mut searched = 0;
    for seed in 0..histories {
        for store in [Store::Serial, Store::Snapshot, Store::Deferred] {
            let history = history(store, 5 + seed as usize % 60, 8, seed);
            let report = check(&history, 0);
            let whole = check(&history, BUDGET);
            let other = for_adya(&history);
            for level in Level::all() {
                let Some(name) = name(level) else { continue };
                let ours = report.worst(level).is_none();
                let theirs = holds(&other, name);
                compared += 1;
                violated += u32::from(!ours);
                searched += u32::from(ours && whole.worst(level).is_some());
                assert_eq!(ours, theirs, "{store:?}, seed {seed}, {level}: {report:#?}\n{history:?}");
            }
        }
    }
    println!("{compared} verdicts are the same, {violated} of them violations; the search finds {searched} more");
}

/// The least of three times, in milliseconds.
fn time(mut run: impl FnMut()) -> f64 {
    let once = |()| {
        let begun = Instant::now();
        run();
        begun.elapsed().as_secs_f64() * 1e3
    };
    [(); 3].map(once).into_iter().fold(f64::INFINITY, f64::min)
}

/// The most memory that this process has had, in MiB.
fn peak() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    line.and_then(|line| line.trim().trim_end_matches(" kB").parse::<u64>().ok()).unwrap_or_default() / 1024
}

fn main() {
    let asked = |flag: &str| std::env::args().any(|argument| argument == flag);
    if asked("--large") {
        for transactions in [10_000, 100_000, 1_000_000] {
            let history = history(Store::Serial, transactions, 50, 1);
            let before = peak();
            let ms = time(|| assert!(check(&history, BUDGET).anomalies.is_empty()));
            println!("{transactions:9} transactions: {ms:10.1} ms, {before} MiB before and {} MiB at most", peak());
        }
        return;
    }
    agree(if asked("--agree") { 100 } else { 400 });
    if asked("--agree") {
        return;
    }
    println!("{:10} {:>12} {:>10} {:>10} {:>6}", "store", "transactions", "ours ms", "adya ms", "ratio");
    for store in [Store::Serial, Store::Snapshot, Store::Deferred] {
        for transactions in [1_000, 10_000, 100_000] {
            let history = history(store, transactions, 50, 1);
            let other = for_adya(&history);
            let ours = time(|| drop(check(&history, BUDGET)));
            let theirs = time(|| {
                holds(&other, "strict-serializable".to_owned());
            });
            println!("{:10} {transactions:12} {ours:10.2} {theirs:10.2} {:6.1}", format!("{store:?}"), theirs / ours);
        }
    }
}
