//! Bounds on the operations around a fault.

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

use std::thread::sleep;
use std::time::Instant;

use seedbed_test::{Cluster, Fault, History, Model, Node, Times, cluster, model};

use crate::reports::assert_fails;
use crate::server::{SECOND, ask, serve};

/// Writes for six seconds, of which the server is down for the third and the fourth.
fn outage_of_two_seconds(cluster: &Cluster) -> (History<model::Kv>, Fault) {
    let a = cluster.node("a", serve);
    let history = History::new(Model::Kv);
    let kill = cluster.delayed(2 * SECOND).lasting(2 * SECOND).kill(a);
    let start = Instant::now();
    while start.elapsed() < 6 * SECOND {
        history.put("k", "green").end(ask(a, "write green").map(drop));
        history.put("taken", "red").refuse();
        sleep(SECOND / 25);
    }
    (history, kill)
}

#[cluster]
fn bounds_that_hold_pass(cluster: Cluster) {
    let (history, kill) = outage_of_two_seconds(&cluster);
    history.so_far().assert_outage_at_most(3 * SECOND);
    history.before(kill).on(Node::CLIENT).assert_ok_at_least(1.0);
    let recovered = history.after(kill).skip(SECOND / 2).lasting(SECOND).of("put");
    recovered.assert_throughput_at_least(Times(0.5));
    recovered.assert_p50_at_most(SECOND);
    recovered.assert_p90_at_most(SECOND);
    recovered.assert_latency_at_most(SECOND);
}

#[cluster]
#[ignore = "it fails, and another test runs it"]
fn is_down_for_too_long(cluster: Cluster) {
    let (history, kill) = outage_of_two_seconds(&cluster);
    history.during(kill).assert_outage_at_most(SECOND);
}

#[cluster]
#[ignore = "it has no verdict, and another test runs it"]
fn has_too_few_operations(cluster: Cluster) {
    let (history, kill) = outage_of_two_seconds(&cluster);
    history.before(kill).lasting(SECOND).assert_p99_at_most(SECOND);
}

#[test]
fn a_bound_that_is_broken_or_undecided_does_not_pass() {
    assert_fails("windows::is_down_for_too_long", &["expected `outage` during fault-1 to be at most 1.00s"]);
    assert_fails("windows::has_too_few_operations", &["expected at least 100 operations"]);
}
