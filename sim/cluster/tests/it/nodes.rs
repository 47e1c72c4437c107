//! Tests that pass: the ways to start a node, waits for events, and histories.
//!
//! The test server's command `count` returns how often its process has received that command. `write`, `sync` and
//! `read` use a file on its disk.

use std::io;
use std::process::Command;
use std::thread::sleep;

use seedbed_test::{Cluster, History, Model, cluster, emit};

use crate::server::{SECOND, ask, serve};

#[cluster(seeds = 3)]
fn statics_die_with_a_node_and_synced_files_do_not(cluster: Cluster) -> io::Result<()> {
    let [a, b] = ["a", "b"].map(|name| cluster.node(name, serve));
    for command in ["count", "write kept", "sync"] {
        ask(a, command)?;
    }
    // `b` shares neither the counter nor the file of `a`.
    assert_eq!([ask(a, "count")?, ask(b, "count")?], ["2", "1"]);
    assert!(ask(b, "read").is_err());

    // After a power loss the counter begins again, and the file is still there.
    cluster.crash([a, b]);
    cluster.boot(a);
    assert_eq!([ask(a, "count")?, ask(a, "read")?], ["1", "kept"]);
    assert!(cluster.is_up(a) && !cluster.is_up(b));
    Ok(())
}

/// A node that emits its argument and the number of its runtime's workers, and then stays up.
async fn announce(version: String) {
    emit((version, tokio::runtime::Handle::current().metrics().num_workers()));
    tokio::time::sleep(600 * SECOND).await
}

#[cluster]
async fn an_async_node_has_its_argument_and_several_workers(cluster: Cluster) {
    let a = cluster.node_with("a", "old".to_owned(), announce);
    cluster.reconfigure(a, "new".to_owned(), announce);
    for expected in ["old", "new"] {
        let (_, (version, workers)) = cluster.wait_for(|node, _: &(String, usize)| node == a).await;
        assert!(version == expected && workers > 1);
    }
}

#[cluster]
fn a_node_can_be_a_command(cluster: Cluster) {
    let mut command = Command::new("sh");
    command.args(["-c", "sleep 5; exec python3 -m http.server $PORT"]).env("PORT", "80").env("PATH", "/usr/bin");
    let web = cluster.command("web", command.current_dir("/etc"));

    // `command` waits only one second for a port, and the shell sleeps for five.
    assert!(std::net::TcpStream::connect("web:80").is_err());
    cluster.wait_for_port(web, 80);
    assert!(std::net::TcpStream::connect("web:80").is_ok());
}

// The file is synced, but not its directory. Under the default model of a function, some of these seeds would lose it.
#[cluster(seeds = 6)]
fn a_command_has_ext4_even_if_its_node_was_declared(cluster: Cluster) {
    let script = "test -e /file && exec python3 -m http.server 80; echo x > /file; sync /file; exec sleep 99";
    let a = cluster.declare("a");
    cluster.command("a", Command::new("sh").args(["-c", script]).env("PATH", "/usr/bin"));
    cluster.crash_restart(a);
    cluster.wait_for_port(a, 80);
}

#[cluster]
fn a_supervised_node_restarts_after_a_panic(cluster: Cluster) {
    let a = cluster.node("a", serve);
    cluster.supervise(a);
    assert!(ask(a, "count").is_ok() && ask(a, "panic").is_err());
    // The restart comes after 100 ms, and resets the counter.
    sleep(SECOND);
    assert_eq!(ask(a, "count").unwrap(), "1");
}

#[cluster]
fn a_wait_leaves_the_events_that_it_does_not_want(cluster: Cluster) {
    let a = cluster.node("a", serve);
    cluster.invariant(|_, number: u64| assert!(number < 3));
    assert!(ask(a, "emit 1").is_ok() && ask(a, "emit 2").is_ok());
    assert_eq!(cluster.blocking_wait_for(|_, number: &u64| *number == 2), (a, 2));
    assert_eq!(cluster.blocking_wait_for(|_, _: &u64| true), (a, 1));
}

#[cluster]
fn an_unknown_write_may_take_effect_and_a_failed_one_does_not(_: Cluster) {
    let history = History::new(Model::Register);
    history.read("k").ok(None::<u64>);
    history.write("k", 1).ok(());

    // The write of 2 has failed, so the register still holds 1.
    history.write("k", 2).fail();
    history.cas("k", 2, 3).ok(false);
    history.cas("k", 1, 4).ok(true);

    // An error leaves the outcome unknown, so a read may return 5. The simulator checks the history after the test.
    history.write("k", 5).end(Err::<(), _>("timed out"));
    history.read("k").ok(Some(5));
}

#[cluster(seeds = 5)]
fn nodes_that_are_added_together_can_resolve_each_other_at_once(cluster: Cluster) {
    let nodes = cluster.nodes([("a", "b:1".to_owned()), ("b", "a:1".to_owned())], |peer| {
        std::net::ToSocketAddrs::to_socket_addrs(&peer)?;
        serve()
    });
    assert!(nodes.into_iter().all(|node| ask(node, "count").is_ok()));
}
