//! Faults end the connections and reorder the datagrams between nodes.

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

use std::io::{self, ErrorKind, Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::thread::sleep;

use seedbed_test::{Cluster, Link, Node, Swarm, cluster};

use crate::reports::assert_fails;
use crate::server::{SECOND, ask, serve};
use crate::verdicts::{command, pass, result_of};

/// Starts a swarm that stops no node, so that nothing but a fault of the network can end a connection.
fn disturb_links(cluster: &Cluster) {
    cluster.swarm(Swarm::new().crashes(false).kills(false).pauses(false).partitions(false));
}

fn expect_no_error(cluster: &Cluster, kind: ErrorKind) {
    let a = cluster.node("a", serve);
    disturb_links(cluster);
    for _ in 0..20 {
        assert!(!ask(a, "count").is_err_and(|error| error.kind() == kind), "as planned");
        sleep(SECOND / 4);
    }
}

#[cluster(seeds = 30)]
#[ignore = "it fails, and another test runs it"]
fn meets_a_reset(cluster: Cluster) {
    expect_no_error(&cluster, ErrorKind::ConnectionReset);
}

#[cluster(seeds = 30)]
#[ignore = "it fails, and another test runs it"]
fn meets_a_close(cluster: Cluster) {
    // This is how `ask` reports an empty reply.
    expect_no_error(&cluster, ErrorKind::Other);
}

fn expect_ascending_datagrams() -> io::Result<()> {
    let socket = UdpSocket::bind("0.0.0.0:7000")?;
    let mut newest = [0];
    loop {
        let previous = newest;
        socket.recv(&mut newest)?;
        assert!(newest >= previous, "as planned");
    }
}

fn send_ascending_datagrams() -> io::Result<()> {
    let socket = UdpSocket::bind("0.0.0.0:0")?;
    for number in 0..50 {
        socket.send_to(&[number], "a:7000")?;
        sleep(SECOND / 20);
    }
    Ok(())
}

#[cluster]
#[ignore = "it fails, and another test runs it"]
fn is_reordered_by_a_link(cluster: Cluster) -> io::Result<()> {
    let a = cluster.node("a", expect_ascending_datagrams);
    cluster.link(Node::CLIENT, a, Link::new().reorder(0.5).reorder_by(SECOND));
    send_ascending_datagrams()
}

#[cluster(seeds = 30)]
#[ignore = "it fails, and another test runs it"]
fn is_reordered_by_a_swarm(cluster: Cluster) -> io::Result<()> {
    cluster.node("a", expect_ascending_datagrams);
    disturb_links(&cluster);
    send_ascending_datagrams()
}

#[test]
fn code_that_trusts_the_network_fails() {
    for name in ["meets_a_reset", "meets_a_close", "is_reordered_by_a_link", "is_reordered_by_a_swarm"] {
        assert_fails(&format!("transports::{name}"), &["as planned"]);
    }
}

ignored! {
    fn sends_a_burst(cluster: Cluster) {
        cluster.node("a", expect_ascending_datagrams);
        let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
        socket.connect("a:7000").unwrap();
        for number in 0..100 {
            socket.send(&[number]).unwrap();
        }
        sleep(SECOND);
    }
}

#[test]
fn a_quiet_link_keeps_the_order_with_seed_0_and_half_of_the_others() {
    pass("transports::sends_a_burst");
    let result = result_of(command("transports::sends_a_burst").env("DST_SEEDS", "40"));
    let shuffled = result["failures"][0]["count"].as_u64().unwrap_or(0);
    assert!((10..=30).contains(&shuffled), "{result:#}");
}

#[cluster(seeds = 30)]
fn a_swarm_ends_no_connection_over_loopback(cluster: Cluster) -> io::Result<()> {
    cluster.node("a", serve);
    disturb_links(&cluster);
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let mut sender = TcpStream::connect(listener.local_addr()?)?;
    let (mut receiver, _) = listener.accept()?;
    for _ in 0..20 {
        sender.write_all(b"x")?;
        receiver.read_exact(&mut [0])?;
        sleep(SECOND / 4);
    }
    Ok(())
}
