//! A test fails if its recorded operations are tried for long enough without a fault, and never succeed again.

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

use std::fs::File;
use std::io;
use std::thread::sleep;

use seedbed_test::{Cluster, History, Model, Node, cluster};

use crate::reports::assert_fails;
use crate::server::{SECOND, ask, serve};

/// A server whose restarts take this many seconds.
fn restart_slowly(seconds: u32) -> io::Result<()> {
    if File::create_new("lock").is_err() {
        sleep(seconds * SECOND);
    }
    serve()
}

/// Records one write and one read in each second.
fn work(node: Node, seconds: u32) {
    let history = History::new(Model::Kv);
    for _ in 0..seconds {
        history.put("k", "green").end(ask(node, "write green").map(drop));
        history.get("k").end(ask(node, "read"));
        sleep(SECOND);
    }
}

/// Returns a server that has worked, and has just begun a restart of this many seconds.
fn restarting(cluster: &Cluster, seconds: u32) -> Node {
    let a = cluster.node_with("a", seconds, restart_slowly);
    work(a, 1);
    cluster.kill(a).heal();
    a
}

#[cluster]
#[ignore = "it fails, and another test runs it"]
fn hangs(cluster: Cluster) {
    let a = restarting(&cluster, 1000);
    work(a, 40);
    // A fault after the last operation excuses nothing.
    cluster.kill(a);
}

#[cluster]
#[ignore = "it fails, and another test runs it"]
fn exits_at_each_restart(cluster: Cluster) {
    let a = cluster.node("a", || File::create_new("lock").and_then(|_| serve()));
    cluster.supervise(a);
    cluster.recovery_timeout(2 * SECOND);
    work(a, 1);
    cluster.lasting(SECOND).kill(a);
    work(a, 6);
}

#[cluster]
#[ignore = "it fails, and another test runs it"]
fn refuses_writes(cluster: Cluster) {
    work(cluster.node("a", serve), 1);
    let history = History::new(Model::Kv);
    for _ in 0..40 {
        history.put("k", "red").fail();
        history.get("k").ok("green".to_owned());
        sleep(SECOND);
    }
}

#[test]
fn a_server_that_never_recovers_fails() {
    assert_fails("liveness::hangs", &["no operation succeeded", "40 get", "refused"]);
    assert_fails("liveness::exits_at_each_restart", &["no operation succeeded"]);
    assert_fails("liveness::refuses_writes", &["no write succeeded"]);
}

#[cluster]
fn a_late_recovery_passes(cluster: Cluster) {
    work(restarting(&cluster, 50), 60);
}

#[cluster]
fn a_test_may_end_during_a_recovery(cluster: Cluster) {
    let a = restarting(&cluster, 1000);
    work(a, 10);
    sleep(100 * SECOND);
}

#[cluster]
fn a_test_can_allow_a_longer_recovery(cluster: Cluster) {
    cluster.recovery_timeout(std::time::Duration::MAX);
    work(restarting(&cluster, 1000), 40);
}

#[cluster]
fn a_node_may_be_left_down(cluster: Cluster) {
    let a = restarting(&cluster, 0);
    cluster.kill(a);
    work(a, 40);
}

#[cluster]
fn a_fault_may_be_healed_after_the_last_operation(cluster: Cluster) {
    let a = restarting(&cluster, 0);
    let cut = cluster.isolate(a);
    work(a, 10);
    cut.heal();
}

#[cluster]
fn a_lock_may_stay_taken(cluster: Cluster) {
    let a = cluster.node("a", serve);
    let history = History::new(Model::Lock);
    history.acquire("k", ()).ok(());
    cluster.kill(a).heal();
    history.acquire("k", ()).fail();
    for _ in 0..4 {
        let waiting = history.acquire("k", ());
        sleep(20 * SECOND);
        drop(waiting);
    }
}
