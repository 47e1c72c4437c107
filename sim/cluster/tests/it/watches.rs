//! Triggers for which the test waits, and triggers that precede the first boot of a node.

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

use std::{fs, io};

use seedbed_test::{Cluster, Node, Trigger, cluster};

use crate::reports::assert_fails;
use crate::server::{ask, serve, three_servers};

#[cluster(seeds = 3)]
async fn a_watch_returns_the_next_message_with_its_ports(cluster: Cluster) -> io::Result<()> {
    let [a, b, _] = three_servers(&cluster);
    ask(a, "relay c")?;
    let relayed = cluster.watch(Trigger::sent("^count").on(a));
    let second_reply = cluster.watch(Trigger::delivered("^OK").nth(2));
    ask(a, "relay b")?;

    let request = relayed.await;
    assert_eq!((request.from, request.to, request.to_port), (a, b, 7000));
    assert_eq!(request.bytes, b"count\n");
    let reply = second_reply.await;
    assert_eq!((reply.from, reply.from_port, reply.to), (a, 7000, Node::CLIENT));
    Ok(())
}

#[cluster]
fn a_watch_returns_a_system_call_or_an_event(cluster: Cluster) -> io::Result<()> {
    let [a, b, _] = three_servers(&cluster);
    let synced = cluster.watch(Trigger::syscall_exit("fsync"));
    let emitted = cluster.watch(Trigger::event::<u64>().on(b));
    for (node, command) in [(a, "write x"), (a, "sync"), (a, "emit 1"), (b, "emit 2"), (b, "emit 3")] {
        ask(node, command)?;
    }

    let sync = synced.blocking_wait();
    assert_eq!((sync.node, &*sync.name), (a, "fsync"));
    assert!(sync.path.unwrap().ends_with("value"));
    assert_eq!(emitted.blocking_wait(), (b, 2));
    Ok(())
}

/// Serves the error, if any, with which its first write has failed.
fn write_at_boot() -> io::Result<()> {
    if let Err(error) = fs::write("first", "x") {
        fs::write("value", error.to_string())?;
    }
    serve()
}

#[cluster]
fn a_trigger_can_precede_the_first_node(cluster: Cluster) -> io::Result<()> {
    cluster.when(Trigger::syscall_entry("write").path("*/first")).errno("ENOSPC");
    let a = cluster.node("a", write_at_boot);
    assert!(ask(a, "read")?.contains("No space"));
    Ok(())
}

#[cluster]
fn a_trigger_can_name_a_declared_node(cluster: Cluster) -> io::Result<()> {
    let b = cluster.declare("b");
    cluster.when(Trigger::syscall_entry("write").path("*/first").on(b)).errno("ENOSPC");
    let a = cluster.node("a", write_at_boot);
    assert!(!cluster.is_up(b));
    assert_eq!(cluster.node("b", write_at_boot), b);
    assert!(ask(a, "read").is_err() && ask(b, "read")?.contains("No space"));
    Ok(())
}

ignored! {
    fn watches_the_wrong_node(cluster: Cluster) {
        let [a, b, _] = three_servers(&cluster);
        let reply = cluster.watch(Trigger::sent("^OK").on(b));
        _ = ask(a, "count");
        reply.blocking_wait();
    }
    fn watches_each_time(cluster: Cluster) {
        _ = cluster.watch(Trigger::sent("^OK").each_time());
    }
    fn boots_a_declared_node(cluster: Cluster) {
        cluster.boot(cluster.declare("a"));
    }
}

#[test]
fn a_watch_without_a_match_describes_the_nearest_miss() {
    assert_fails("watches::watches_the_wrong_node", &["expected a match within 60s", "on a to test-0"]);
    assert_fails("watches::boots_a_declared_node", &["only declared"]);
}

#[test]
fn a_watch_refuses_a_trigger_that_repeats() {
    assert_fails("watches::watches_each_time", &["each_time", "it/watches.rs"]);
}
