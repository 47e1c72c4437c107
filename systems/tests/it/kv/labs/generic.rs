//! The generic test of the key-value lab, which `rows.rs` runs with various faults.
//!
//! The test has three rounds. In each, clients read and write for five seconds, while the servers may be partitioned.
//! All servers may then crash and restart, and the clients must finish their operations. After the last round, all
//! replicas must have the same state.

use std::cell::Cell;
use std::rc::Rc;

use seedbed::check::linearizable::Outcome;
use seedbed::{rand, time};

use super::handle::ClientHandle;
use super::lab::{ELECTION, Lab, Result, ensure, ms};

const ROUNDS: usize = 3;

/// The workload and the faults of one test.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Generic {
    pub clients: u64,
    /// Whether the servers are partitioned anew every 1 to 1.2 s, after the first second of a round.
    pub partitions: bool,
    /// Whether all servers crash at the end of a round, and restart a second later.
    pub restarts: bool,
    /// Whether the clients share all keys. Otherwise each client has a key of its own.
    pub any_key: bool,
}

/// Measurements of a run, by which a test confirms that its faults took effect and that the logs stayed small.
#[derive(Debug, Default)]
pub(crate) struct Statistics {
    /// The number of completed operations.
    pub ops: usize,
    /// The fewest writes that any client completed in any round.
    pub fewest_writes: u64,
    /// The number of partitions that left the leader in a minority.
    pub minorities: u64,
    /// The number of operations in progress when all servers crashed, summed over the rounds.
    pub in_flight: usize,
    /// The number of servers that had a snapshot when they crashed, summed over the rounds.
    pub with_snapshot: usize,
    /// The size in bytes of the largest log at the end of a round.
    pub log_at_end: usize,
    /// The size in bytes of the largest log at any time.
    pub largest_log: usize,
    /// The size in bytes of the largest snapshot at any time.
    pub largest_snapshot: usize,
    /// The highest term at the end of the run.
    pub term: u64,
    /// The number of messages that the network lost at random.
    pub lost: u64,
    /// The number of messages that a partition blocked.
    pub partitioned: u64,
}

/// Runs all rounds, and checks that the replicas agree afterwards.
pub(crate) fn run_generic(lab: &Lab, options: Generic) -> Result<Statistics> {
    let mut stats = Statistics { fewest_writes: u64::MAX, ..Statistics::default() };
    for _ in 0..ROUNDS {
        run_round(lab, options, &mut stats)?;
    }

    (stats.largest_log, stats.largest_snapshot) = lab.largest();
    stats.ops = lab.history.borrow().iter().filter(|op| matches!(op.outcome, Outcome::Ok { .. })).count();
    stats.term = lab.term();
    stats.lost = lab.sim.effect("net.lost");
    stats.partitioned = lab.sim.effect("net.partitioned");

    wait_for_agreement(lab)?;
    Ok(stats)
}

fn run_round(lab: &Lab, options: Generic, stats: &mut Statistics) -> Result {
    let done = Rc::new(Cell::new(false));
    let mut clients = Vec::new();
    for id in 0..options.clients {
        let done = done.clone();
        clients.push(lab.client(async move |handle| run_client(handle, id, options, done).await));
    }

    // The clients work for one second without partitions, and for four more in which there may be some.
    lab.sleep(ms(1_000))?;
    let end = lab.now() + ms(4_000);
    while options.partitions && lab.now() < end {
        let leader_is_in_minority = lab.partition_at_random();
        stats.minorities += u64::from(leader_is_in_minority);
        lab.sleep(ms(1_000 + lab.below(200)))?;
    }
    lab.sleep(end.saturating_sub(lab.now()))?;

    if options.partitions {
        lab.heal();
        lab.sleep(ELECTION)?;
    }
    if options.restarts {
        restart_all_servers(lab, stats)?;
    }

    // Each client finishes the operation that it has begun.
    done.set(true);
    for client in clients {
        let writes = lab.wait(client)??;
        stats.fewest_writes = stats.fewest_writes.min(writes);
    }

    // The followers need time to learn of the last commits before their logs are measured.
    lab.sleep(ms(200))?;
    for (log_bytes, _) in lab.sizes() {
        stats.log_at_end = stats.log_at_end.max(log_bytes);
    }
    Ok(())
}

/// Crashes all servers while some operation is in progress, and boots them a second later.
fn restart_all_servers(lab: &Lab, stats: &mut Statistics) -> Result {
    let in_flight = || lab.history.borrow().iter().filter(|op| op.outcome == Outcome::Unknown).count();
    lab.until(ELECTION, || in_flight() > 0)?;
    stats.in_flight += in_flight();
    stats.with_snapshot += lab.sizes().into_iter().filter(|(_, snapshot_bytes)| *snapshot_bytes > 0).count();

    lab.crash_all();
    lab.sleep(ELECTION)?;
    lab.boot_all();
    Ok(())
}

/// Reads and writes until `done` is set, and returns the number of writes.
pub(crate) async fn run_client(
    handle: &mut ClientHandle,
    id: u64,
    options: Generic,
    done: Rc<Cell<bool>>,
) -> Result<u64> {
    if options.any_key {
        use_shared_keys(handle, id, options, &done).await
    } else {
        use_own_key(handle, id, options, &done).await
    }
}

/// Appends to one key and reads it. No other client writes that key, so the result of each read is known.
async fn use_own_key(handle: &mut ClientHandle, id: u64, options: Generic, done: &Cell<bool>) -> Result<u64> {
    let key = id.to_string();
    handle.put(&key, "").await?;

    let mut expected = String::new();
    let mut writes = 0;
    while !done.get() {
        if rand::chance(0.5) {
            let value = format!("x {id} {writes} y");
            handle.append(&key, &value).await?;
            expected += &value;
            writes += 1;
        } else {
            handle.expect(&key, &expected).await?;
        }
        think(options).await;
    }

    handle.expect(&key, &expected).await?;
    Ok(writes)
}

/// Appends to, overwrites and reads random keys. The reads are left to the linearizability check of the whole history.
async fn use_shared_keys(handle: &mut ClientHandle, id: u64, options: Generic, done: &Cell<bool>) -> Result<u64> {
    let mut writes = 0;
    while !done.get() {
        let key = rand::below(options.clients).to_string();
        let value = format!("x {id} {writes} y");
        if rand::chance(0.5) {
            handle.append(&key, &value).await?;
            writes += 1;
        } else if rand::chance(0.1) {
            handle.put(&key, &value).await?;
            writes += 1;
        } else {
            handle.get(&key).await?;
        }
        think(options).await;
    }
    Ok(writes)
}

/// Pauses between two operations. The pause grows with the number of clients, which keeps the total load the same.
async fn think(options: Generic) {
    time::sleep(rand::duration(ms(0), ms(8 * options.clients))).await;
}

/// Waits until all replicas have applied the same entries and have the same state. All servers must be up.
pub(crate) fn wait_for_agreement(lab: &Lab) -> Result {
    let agree = || {
        let up = lab.up();
        let states: Vec<_> = up.iter().map(|(_, replica)| (replica.applied(), replica.peek(Clone::clone))).collect();
        states.windows(2).all(|pair| pair[0] == pair[1])
    };
    lab.until(5 * ELECTION, agree).map_err(|error| format!("servers do not agree: {error}"))?;
    ensure(lab.up().len() == lab.servers.len(), || "not all servers are up".to_owned())
}
