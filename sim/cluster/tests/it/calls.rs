//! Calls of functions on nodes, and client nodes.

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

use std::io;
use std::sync::{Arc, Mutex, mpsc};
use std::thread::{self, sleep};
use std::time::Instant;

use seedbed_test::{CallError, Cluster, Node, cluster, expose};

use crate::reports::assert_fails;
use crate::server::{SECOND, call, serve};

type Store = Arc<Mutex<Vec<String>>>;

/// A node that exposes its store only after a slow start.
async fn keep_store() {
    tokio::time::sleep(2 * SECOND).await;
    expose(Store::default());
    std::future::pending().await
}

fn push(store: Store, item: String) -> usize {
    let mut items = store.lock().unwrap();
    items.push(item);
    items.len()
}

#[cluster(seeds = 3)]
async fn a_call_reaches_the_state_of_its_node_through_any_partition(cluster: Cluster) -> io::Result<()> {
    let a = cluster.node("a", keep_store);
    cluster.isolate(a);
    assert_eq!(cluster.call(a, "apple".to_owned(), push).await?, 1);
    let items = cluster.call(a, (), |store: Store, ()| store.lock().unwrap().clone()).await?;
    assert_eq!(items, ["apple"]);

    // The next incarnation exposes a new store.
    cluster.crash_restart(a);
    assert_eq!(cluster.call(a, "pear".to_owned(), push).await?, 1);
    Ok(())
}

#[cluster]
async fn an_async_call_uses_the_runtime_of_its_node_and_blocks_no_other(cluster: Cluster) -> io::Result<()> {
    let a = cluster.node("a", || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        runtime.block_on(keep_store())
    });
    // It takes longer than the test waits for a handle.
    let slow = cluster.call(a, (), |store: Store, ()| async move {
        tokio::spawn(tokio::time::sleep(100 * SECOND)).await.unwrap();
        (store.lock().unwrap().len(), tokio::runtime::Handle::current().metrics().num_workers())
    });
    cluster.call(a, "apple".to_owned(), push).await?;
    assert_eq!(slow.await?, (1, 1));
    Ok(())
}

#[cluster]
fn a_node_may_wait_only_for_calls_and_expose_several_handles(cluster: Cluster) -> io::Result<()> {
    let a = cluster.node("a", || {
        let (commands, received) = mpsc::channel::<String>();
        let store = Store::default();
        expose(commands);
        expose(store.clone());
        received.iter().for_each(|item| _ = push(store.clone(), item));
    });
    let send = |commands: mpsc::Sender<String>, item| commands.send(item).is_ok();
    assert!(cluster.call(a, "apple".to_owned(), send).blocking_wait()?);
    sleep(SECOND);
    assert_eq!(cluster.call(a, "pear".to_owned(), push).blocking_wait()?, 2);
    Ok(())
}

#[cluster]
fn a_call_fails_if_its_node_is_down_or_dies_and_waits_for_a_pause(cluster: Cluster) {
    let a = cluster.node("a", keep_store);
    let nap = || cluster.call(a, (), |_: Store, ()| sleep(10 * SECOND));
    let kill_process = |cluster: &Cluster, node: Node| cluster.kill_process(node, "--exact");
    for stop in [Cluster::crash, Cluster::kill, Cluster::crash_restart, kill_process] {
        let napping = nap();
        sleep(5 * SECOND);
        stop(&cluster, a).heal();
        assert_eq!(napping.blocking_wait(), Err(CallError::NodeDown(a)));
    }

    let outage = cluster.crash(a);
    assert!(nap().blocking_wait().is_err());
    outage.heal();

    let began = Instant::now();
    cluster.lasting(20 * SECOND).pause(a);
    assert!(nap().blocking_wait().is_ok() && began.elapsed() >= 30 * SECOND);
}

async fn ask_a(command: String) -> Result<String, String> {
    call("a", &command, 3 * SECOND).map_err(|error| error.to_string())
}

#[cluster(seeds = 3)]
async fn a_client_runs_once_on_a_node_of_its_own(cluster: Cluster) -> io::Result<()> {
    let a = cluster.node("a", serve);
    cluster.partition(Node::CLIENT, a);
    let counter = cluster.client_with("counter", "count".to_owned(), ask_a);
    let node = counter.node();
    assert_eq!(counter.await?, Ok("1".to_owned()));

    cluster.crash_restart(node);
    assert_eq!(cluster.client_with("second", "count".to_owned(), ask_a).await?, Ok("2".to_owned()));

    let sleeper = cluster.client("sleeper", || sleep(9 * SECOND));
    cluster.kill(sleeper.node());
    assert!(sleeper.await.is_err());
    Ok(())
}

/// Returns whether a thread has panicked, and the node has lived on.
fn survive_a_panic(_: Store, (): ()) -> bool {
    thread::spawn(|| panic!("an actor dies")).join().is_err()
}

#[cluster]
fn a_running_node_can_be_allowed_to_panic(cluster: Cluster) {
    let a = cluster.node("a", keep_store);
    cluster.allow_panics_on(a);
    assert_eq!(cluster.call(a, (), survive_a_panic).blocking_wait(), Ok(true));
    let removed = cluster.call(a, (), |store: Store, ()| store.lock().unwrap().remove(0));
    assert_eq!(removed.blocking_wait(), Err(CallError::Panicked(a)));
}

#[cluster(seeds = 10)]
fn the_last_handle_of_a_type_counts_and_values_arrive_unchanged(cluster: Cluster) {
    let a = cluster.node("a", || {
        expose(1_u8);
        expose(2_u8);
        serve()
    });
    // The default parser of serde_json changes the last digit of this number.
    let sent = (0.451_753_951_452_625_65_f64, u128::MAX, Some(Some(1)), Ok::<(), ()>(()));
    assert_eq!(cluster.call(a, sent, |handle: u8, sent| (handle, sent)).blocking_wait(), Ok((2, sent)));
}

ignored! {
    fn allows_only_another_node_to_panic(cluster: Cluster) {
        let [a, b] = ["a", "b"].map(|name| cluster.node(name, keep_store));
        cluster.allow_panics_on(b);
        _ = cluster.call(a, (), survive_a_panic).blocking_wait();
    }
    fn returns_some_unit(cluster: Cluster) {
        _ = cluster.client("b", || vec![(1, Some(()))]).blocking_wait();
    }
    fn passes_infinity(cluster: Cluster) {
        _ = cluster.client_with("b", Some(f64::INFINITY), drop).blocking_wait();
    }
    async fn wants_another_handle(cluster: Cluster) {
        let a = cluster.node("a", keep_store);
        _ = cluster.call(a, (), |number: u32, ()| number).await;
    }
    fn has_a_client_that_asserts(cluster: Cluster) {
        _ = cluster.client("b", || assert_eq!(1 + 1, 3, "as planned")).blocking_wait();
    }
    fn has_a_deadlocked_node(cluster: Cluster) {
        cluster.node("a", || {
            let lock = Mutex::new(());
            _ = (lock.lock(), lock.lock());
        });
    }
}

#[test]
fn a_panic_a_missing_handle_and_a_deadlock_fail_the_test() {
    assert_fails("calls::allows_only_another_node_to_panic", &["on a panicked", "an actor dies"]);
    assert_fails("calls::wants_another_handle", &["tests/it/calls.rs:", "`a` to expose a handle of the type `u32`"]);
    assert_fails("calls::has_a_client_that_asserts", &["on b panicked", "as planned"]);
    assert_fails("calls::has_a_deadlocked_node", &["all threads are waiting for each other"]);
}

#[test]
fn a_value_that_json_would_change_is_refused() {
    assert_fails("calls::returns_some_unit", &["the result of a function on b", "cannot tell `Some(())`"]);
    assert_fails("calls::passes_infinity", &["tests/it/calls.rs:", "JSON has no number inf"]);
}
