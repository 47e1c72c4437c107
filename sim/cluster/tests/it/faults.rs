//! Each fault has a visible effect, which ends when the fault is healed.
//!
//! `ask` sends a command to the test server, and fails after three seconds without a reply. `count` returns how often
//! the server's process has received that command; `write`, `sync` and `read` use its file `value`; `emit` emits a
//! `u64`. `reaches(a, b)` lets `a` call `b`, with a timeout of one second. All times are virtual.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream, ToSocketAddrs};
use std::thread::{sleep, spawn};
use std::time::Instant;

use seedbed_test::{
    Bytes, BytesPerSecond, Clock, Cluster, Disk, DnsAnswer, Fault, Link, MessageFault, Node, Sectors, Swarm, Trigger,
    cluster,
};

use crate::server::{SECOND, ask, reaches, serve, three_servers};

/// Checks that something works exactly while no fault is active.
#[track_caller]
fn assert_breaks(fault: Fault, works: impl Fn() -> bool) {
    assert!(!works(), "the fault has no effect");
    fault.heal();
    assert!(works(), "the fault is not healed");
}

#[cluster]
fn each_node_fault_stops_the_server_until_it_is_healed(cluster: Cluster) {
    let a = cluster.node("a", serve);
    let works = || ask(a, "count").is_ok();
    let address = || ("a", 1).to_socket_addrs().unwrap().next();
    let first_address = address();

    for fault in [
        Cluster::crash,
        Cluster::kill,
        Cluster::terminate,
        Cluster::readdress,
        Cluster::pause,
        Cluster::preempt,
        Cluster::isolate,
        Cluster::wipe,
    ] {
        assert_breaks(fault(&cluster, a), works);
    }
    assert_ne!(address(), first_address, "`readdress` has kept the address");

    // The node is up for one second, and then down for longer than a request waits.
    assert_breaks(cluster.crash_loop(a, SECOND, 9 * SECOND), works);

    // Steps that were scheduled during the fault stay slow after it, so each check first lets them finish.
    assert_breaks(cluster.slow_cpu(a, 2 * SECOND), || {
        sleep(60 * SECOND);
        works()
    });

    // These two faults restart the server by themselves, so its count begins again.
    cluster.crash_restart(a);
    assert_eq!(ask(a, "count").unwrap(), "1");
    // `--exact` is a flag of libtest in the command line of each node. The sleep covers the restart.
    cluster.kill_process(a, "--exact");
    sleep(SECOND);
    assert_eq!(ask(a, "count").unwrap(), "1");
}

#[cluster]
fn a_restored_disk_has_the_data_of_its_snapshot(cluster: Cluster) {
    let a = cluster.node("a", serve);
    ask(a, "write old").unwrap();
    ask(a, "sync").unwrap();
    cluster.snapshot_disk(a);
    ask(a, "write new").unwrap();
    ask(a, "sync").unwrap();

    assert_breaks(cluster.restore_disk(a), || ask(a, "count").is_ok());
    assert_eq!(ask(a, "read").unwrap(), "old");
}

#[cluster]
fn a_low_mtu_stops_only_large_requests(cluster: Cluster) {
    let a = cluster.node("a", serve);
    let fault = cluster.link(Node::CLIENT, a, Link::new().mtu(Bytes(1400)));
    assert!(ask(a, "write small").is_ok());
    assert_breaks(fault, || ask(a, &format!("write {}", "x".repeat(2000))).is_ok());
}

#[cluster]
fn each_network_fault_cuts_a_link_until_it_is_healed(cluster: Cluster) {
    let all = three_servers(&cluster);
    let [a, b, c] = all;
    let works = || reaches(a, b) && reaches(b, c) && reaches(c, a);
    for fault in [Cluster::partition, Cluster::one_way, Cluster::clog, Cluster::hold] {
        assert_breaks(fault(&cluster, a, b), works);
    }
    for fault in [Cluster::ring, Cluster::halves, Cluster::bridge] {
        assert_breaks(fault(&cluster, all), works);
    }

    // After a bad link is healed, the packets that it has delayed get time to arrive.
    for link in [Link::new().loss(1.0), Link::new().latency(2 * SECOND), Link::new().bandwidth(BytesPerSecond(10))] {
        let fault = cluster.link(a, b, link);
        assert!(!works());
        fault.heal();
        sleep(60 * SECOND);
        assert!(works());
    }
    assert_breaks(cluster.dns(a, DnsAnswer::Fail), works);

    // Halfway through a swizzle, links are clogged.
    let swizzle = cluster.swizzle(all, 600 * SECOND);
    sleep(300 * SECOND);
    assert_breaks(swizzle, works);

    // A reset breaks a connection that is already open.
    let mut stream = TcpStream::connect("a:7000").unwrap();
    cluster.reset(Node::CLIENT, a);
    assert!(stream.read(&mut [0]).is_err());
}

#[cluster]
fn each_disk_fault_fails_writes_or_damages_data(cluster: Cluster) {
    let a = cluster.node("a", serve);
    let works = || ask(a, "write value").is_ok() && ask(a, "sync").is_ok();
    assert_breaks(cluster.disk_full(a, Bytes(0)), works);
    assert_breaks(cluster.disk_stall(a), works);
    assert_breaks(cluster.abort_journal(a), works);
    assert_breaks(cluster.disk(a, Disk::new().files("*/value").write_error(1.0).sync_error(1.0)), works);

    // Damage shows after a power loss, which empties the page cache.
    for damage in [Cluster::bit_rot, Cluster::bad_sectors] {
        assert!(works());
        damage(&cluster, a, "*/value", Sectors(1));
        cluster.crash_restart(a);
        assert_ne!(ask(a, "read").ok().as_deref(), Some("value"));
    }
}

#[cluster]
fn a_clock_has_its_offset_until_it_is_healed(cluster: Cluster) {
    let [a, b, _] = three_servers(&cluster);
    let time = |node| ask(node, "time").unwrap().parse::<u64>().unwrap();
    let lead = || time(a).cast_signed() - time(b).cast_signed();

    // Two correct readings in whole seconds may differ by one.
    let minute = 60 * SECOND;
    let clocks = [Clock::new().behind(minute), Clock::new().ahead(minute), Clock::new().drift_ppm(100_000)];
    for (clock, expected) in clocks.into_iter().zip([-60, 60, 10]) {
        let fault = cluster.clock(a, clock);
        sleep(100 * SECOND);
        assert!(lead().abs_diff(expected) < 2, "{} is not {expected}", lead());
        fault.heal();
        assert!(lead().abs() < 2);
    }
}

#[cluster]
fn a_held_request_arrives_when_it_is_released(cluster: Cluster) {
    let a = cluster.node("a", serve);
    let held = cluster.hold(Node::CLIENT, a);
    let request = spawn(move || ask(a, "count"));
    sleep(SECOND);
    assert!(!request.is_finished());
    held.heal();
    assert_eq!(request.join().unwrap().unwrap(), "1");
}

#[cluster]
fn a_trigger_fires_once_at_its_moment(cluster: Cluster) {
    let a = cluster.node("a", serve);

    // Only the second write fails.
    let full = cluster.when(Trigger::syscall_entry("write").path("*/value").nth(2)).errno("ENOSPC");
    assert!(ask(a, "write 1").is_ok() && !full.has_fired());
    assert!(ask(a, "write 2").unwrap_err().to_string().contains("No space"));

    // The connection is reset when the server sends its reply, which begins with `OK`.
    cluster.when(Trigger::sent("^OK").on(a).peer(Node::CLIENT)).message(MessageFault::Reset);
    assert!(ask(a, "count").is_err());

    // The next request is delayed. It returns 2, because the server did count the previous one.
    cluster.when(Trigger::delivered("^count")).lasting(SECOND).message(MessageFault::Delay);
    let began = Instant::now();
    assert_eq!(ask(a, "count").unwrap(), "2");
    assert!(began.elapsed() >= SECOND);

    // The node is killed before it can reply.
    assert_breaks(cluster.when(Trigger::event::<u64>()).kill(a), || ask(a, "emit 1").is_ok());
    assert_breaks(cluster.when(Trigger::syscall_exit("fsync")).kill(a), || ask(a, "sync").is_ok());
}

#[cluster]
fn a_trigger_can_fire_each_time_until_it_is_healed(cluster: Cluster) {
    let a = cluster.node("a", serve);
    let outcomes = |request| {
        [(); 4].map(|()| {
            sleep(SECOND);
            ask(a, request).is_ok()
        })
    };

    cluster.when(Trigger::event::<u64>()).crash_restart(a);
    assert_eq!(outcomes("emit 1"), [false, true, true, true]);

    let crashes = cluster.when(Trigger::event::<u64>().each_time()).crash_restart(a);
    assert_eq!(outcomes("emit 1"), [false; 4]);
    crashes.heal();
    assert_eq!(outcomes("emit 1"), [true; 4]);

    cluster.when(Trigger::syscall_entry("write").path("*/value").nth(2).each_time()).errno("ENOSPC");
    assert_eq!(outcomes("write 1"), [true, false, false, false]);

    cluster.when(Trigger::delivered("^count").each_time()).lasting(SECOND / 2).kill(a);
    assert_eq!(outcomes("count"), [false; 4]);
}

#[cluster]
fn the_times_of_a_file_count_from_the_call(cluster: Cluster) {
    let a = cluster.node("a", serve);
    // If times counted from the start of the run, the kill at 2 s would be overdue after this sleep.
    sleep(9 * SECOND);
    std::fs::write("faults.toml", "run.max_down = 'all'\n[[fault]]\nat = '2s'\ndo.kill = 'server'").unwrap();
    let faults = cluster.scenario("faults.toml");

    // The node is up 1 s after the call, and down 3 s after it.
    sleep(SECOND);
    assert!(cluster.is_up(a));
    sleep(2 * SECOND);
    assert_breaks(faults, || cluster.is_up(a));
}

#[cluster(seeds = 40)]
fn nothing_is_left_of_a_swarm_that_is_healed(cluster: Cluster) {
    let [a, b, c] = three_servers(&cluster);
    let swarm = cluster.swarm(Swarm::new().wipes(true).disk_errors(true).drift_ppm(100).clock_offset(SECOND));
    // These requests only create traffic, and may fail.
    for _ in 0..10 {
        reaches(a, b);
        sleep(SECOND / 2);
    }

    // The sleep lets delayed packets and slow steps finish.
    swarm.heal();
    sleep(60 * SECOND);
    assert!(reaches(a, b) && reaches(b, c) && reaches(c, a));
}

#[cluster]
fn a_delayed_fault_begins_later(cluster: Cluster) {
    let [a, b, _] = three_servers(&cluster);
    cluster.delayed(SECOND).kill(a);
    cluster.when(Trigger::event::<u64>()).delayed(SECOND).kill(b);

    // `a` still answers. Its event triggers the second fault, which does not strike at once either.
    assert!(ask(a, "emit 1").is_ok());
    assert!(cluster.is_up(b));

    sleep(2 * SECOND);
    assert!(!cluster.is_up(a) && !cluster.is_up(b));
}

/// Answers each request of HTTP with the number of requests so far.
fn count_requests() {
    let mut count = 0;
    for stream in TcpListener::bind("0.0.0.0:80").unwrap().incoming() {
        let mut stream = stream.unwrap();
        if stream.read(&mut [0; 100]).is_ok_and(|len| len > 0) {
            count += 1;
            sleep(SECOND);
            _ = stream.write_all(format!("HTTP/1.0 200 OK\r\n\r\n{count}").as_bytes());
            _ = stream.read_to_end(&mut Vec::new());
        }
    }
}

#[cluster]
fn a_close_or_a_status_replaces_a_request_or_its_reply(cluster: Cluster) {
    cluster.node("web", count_requests);
    sleep(SECOND);
    let get = || {
        let mut stream = TcpStream::connect("web:80").unwrap();
        stream.write_all(b"GET / HTTP/1.0\r\n\r\n").unwrap();
        stream.shutdown(Shutdown::Write).unwrap();
        std::io::read_to_string(stream).unwrap()
    };

    // Each round makes three requests, and disturbs the first two. `^GET` hits the requests, which then never reach
    // the server, so the third has the count 1. `^HTTP` hits the replies, so all three are counted: 1 + 3 = 4.
    for (message, count) in [("^GET", "\n1"), ("^HTTP", "\n4")] {
        cluster.when(Trigger::sent(message)).message(MessageFault::Close);
        assert_eq!(get(), "");
        cluster.when(Trigger::sent(message)).message(MessageFault::Status(502));
        assert!(get().starts_with("HTTP/1.1 502 "));
        assert!(get().ends_with(count));
    }
}
