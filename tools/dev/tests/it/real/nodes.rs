//! Starting and stopping real nodes, and what they refuse.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::Stdio;
use std::thread::sleep;
use std::time::Duration;

use e2e::{Exit, Project, assert_has, run};
use seedbed::seed::{Seed, Sequence};

use super::{Cluster, Process, build, free_ports, wait_until};
use crate::DST;

#[test]
#[ignore = "builds the real back end: .ci/run real"]
fn the_api_suite_passes_on_the_host() {
    let cluster = Cluster::new("api_suite");
    let _peer = cluster.start("peer-0");
    cluster.run("run").expect(Exit::Passed).prints("the suite has passed");
}

/// The simulator's test in `sim/testing/api` expects the same answers.
#[test]
#[ignore = "builds the real back end: .ci/run real"]
fn a_node_knows_only_what_its_directory_remembers() {
    let cluster = Cluster::new("api_suite");
    let mut boot_ids = BTreeSet::new();
    let mut expect = |cluster: &Cluster, expected: &str| {
        let _peer = cluster.start("peer-0");
        let boot = cluster.run("boot").expect(Exit::Passed).out;
        let (found, boot_id) = boot.rsplit_once(' ').unwrap();
        assert_eq!(found, expected);
        assert!(boot_ids.insert(boot_id.to_owned()));
    };
    expect(&cluster, "New 1");
    expect(&cluster, "Kept 2");
    cluster.remove("peer-0");
    expect(&cluster, "Lost 1");
    expect(&cluster, "Lost 2");

    let cluster = Cluster::new("api_suite");
    cluster.remove("peer-0/*");
    expect(&cluster, "Lost 1");
}

#[test]
#[ignore = "builds the real back end: .ci/run real"]
fn up_runs_all_servers_and_leaves_none_behind() {
    let cluster = Cluster::new("kv");
    let are_ports_free = || (0..3).all(|nth| TcpListener::bind(("127.0.0.1", cluster.first_port + nth)).is_ok());
    let mut value = String::new();
    for signal in ["INT", "TERM", "KILL"] {
        let mut up = cluster.spawn("up", "up");
        assert_eq!(cluster.run("get last-signal").expect(Exit::Passed).out.trim_end(), value);
        cluster.run(&format!("put last-signal {signal}")).expect(Exit::Passed);
        value = signal.to_owned();
        wait_until(|| (0..3).all(|nth| cluster.log("up").contains(&format!("server-{nth}: listening on 127.0.0.1:"))));

        up.signal(signal);
        if up.wait().success() {
            assert!(are_ports_free());
        } else {
            assert_eq!(signal, "KILL");
            wait_until(are_ports_free);
        }
    }
}

#[test]
#[ignore = "builds the real back end: .ci/run real"]
fn a_directory_serves_only_one_process_of_one_node() {
    let cluster = Cluster::new("kv");
    let servers = cluster.start_all();
    cluster.run("put colour green").expect(Exit::Passed);
    let refused = |line: &str, problem: &str| {
        assert_eq!(cluster.run(line).expect(Exit::BadInput).says(problem).times_said("error:"), 1);
    };
    refused("node server-0", "locked by another process");
    refused("up", "locked by another process");
    refused("init", "expected a new cluster");
    drop(servers);
    // A server that has lost its directory must not be made new.
    cluster.project.shell("mv kv.data/server-2 away");
    refused("init server-2", "expected a new cluster");
    cluster.project.shell("mv away kv.data/server-2");

    let file = cluster.project.read("kv.toml");
    for (old, new, problem) in
        [("name = \"", "name = \"other-", "found that of"), ("servers = 3", "servers = 1\nspares = 2", "settings")]
    {
        cluster.project.edit("kv.toml", old, new);
        refused("node server-0", problem);
        cluster.project.write("kv.toml", &file);
    }
    cluster.project.shell("cd kv.data; mv server-0 away; cp -r server-1 server-0");
    refused("node server-0", "found that of server-1");
    cluster.remove("server-0/seedbed-node.toml");
    refused("node server-0", "found files without");
    cluster.project.shell("cd kv.data; rm -r server-0; mv away server-0");

    let squatter = TcpListener::bind(("127.0.0.1", cluster.first_port)).unwrap();
    refused("up", "cannot listen");
    drop(squatter);
    let _servers = cluster.start_all();
    cluster.run("get colour").expect(Exit::Passed).prints("green");
}

#[test]
#[ignore = "builds the real back end: .ci/run real"]
fn a_bad_cluster_file_is_one_error_and_nothing_is_written() {
    let project = Project::new(build("kv"));
    let valid = format!("name = 'a'\nfirst_port = {}", free_ports());
    project.dst("up").expect(Exit::BadInput).says("`init`");
    for (text, problem) in [
        ("name = ", "line 1"),
        ("nmae = 'a'", "nmae"),
        ("name = 'a'\nsystem.servers = 0", "expected 1 to 100"),
        ("name = 'a'\nsystem.sevrers = 3", "unknown key `sevrers`"),
        ("name = 'a'\nsystem.raft.heartbeat_ticks = 50", "must be below"),
        ("name = 'a'\nfirst_port = 65535", "first_port"),
        ("name = 'a'\naddresses.server-3 = 'host:1'", "found `server-3`"),
        ("name = 'a'\naddresses.server-0 = 'host'", "HOST:PORT"),
        ("name = 'a'\naddresses.server-0 = '127.0.0.1:7101'", "the same address"),
    ] {
        project.write("kv.toml", text);
        project.dst("init").expect(Exit::BadInput).says(problem).says("help:");
    }
    project.write("kv.toml", valid);
    project.dst("init server-0 server-9").expect(Exit::BadInput).says("server-9");
    project.dst("up").expect(Exit::BadInput).says("`init`");
    assert!(!project.path("kv.data").exists());

    // An initialisation that was cut short can be repeated.
    project.dst("init server-0").expect(Exit::Passed);
    project.dst("up").expect(Exit::BadInput).says("`init`");
    project.dst("init").expect(Exit::Passed);
}

#[test]
#[ignore = "builds the real back end: .ci/run real"]
fn a_peer_of_another_cluster_is_refused() {
    let cluster = Cluster::new("kv");
    let mut servers = cluster.start_all();
    cluster.run("put colour green").expect(Exit::Passed);

    cluster.project.write("other.toml", cluster.project.read("kv.toml").replace("name = \"", "name = \"other-"));
    for _ in 0..2 {
        cluster.run("put colour red --cluster other.toml").expect(Exit::BadInput).says("another cluster");
    }
    let complaints = |server: &String| cluster.log(server).matches("another cluster").count();
    wait_until(|| cluster.servers().iter().any(|server| complaints(server) > 0));
    assert!(cluster.servers().iter().all(|server| complaints(server) <= 1));
    cluster.run("get colour").expect(Exit::Passed).prints("green");

    // One wrong address is like one server that is down.
    servers.remove(0);
    cluster.run("init server-0 --cluster other.toml").expect(Exit::Passed);
    let _stranger = cluster.spawn("stranger", "node server-0 --cluster other.toml");
    wait_until(|| cluster.log("stranger").contains("listening on"));
    for _ in 0..10 {
        cluster.run("get colour").expect(Exit::Passed).prints("green");
    }
}

#[test]
#[ignore = "builds the real back end: .ci/run real"]
fn a_node_outlives_its_log() {
    let cluster = Cluster::new("api_suite");
    let mut peer = Process(cluster.project.command("node peer-0").stderr(Stdio::piped()).spawn().unwrap());
    BufReader::new(peer.0.stderr.take().unwrap()).read_line(&mut String::new()).unwrap();

    // The node logs an error, to a pipe that is now closed.
    let mut stream = TcpStream::connect(("127.0.0.1", cluster.first_port)).unwrap();
    stream.write_all(&[0; 64]).unwrap();
    _ = stream.read_to_end(&mut Vec::new());
    cluster.run("boot").expect(Exit::Passed);
}

/// Returns the fingerprint of a server's cluster, which it sends even to a peer that it refuses.
fn fingerprint(port: u16) -> [u8; 8] {
    let mut answer = [[0; 8]; 2];
    wait_until(|| {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
        let greeting = [*b"seedbed1", [0; 8], [0; 8]].concat();
        stream.write_all(&greeting).and_then(|()| stream.read_exact(answer.as_flattened_mut())).is_ok()
    });
    answer[1]
}

#[test]
#[ignore = "builds the real back end: .ci/run real"]
fn malformed_bytes_close_only_their_connection() {
    let cluster = Cluster::new("kv");
    let mut servers = cluster.start_all();
    cluster.run("put colour green").expect(Exit::Passed);

    // The greeting of the node 50, which is a client, to the node 0.
    let greeting = [*b"seedbed1", fingerprint(cluster.first_port + 1), [0, 50, 0, 0, 0, 0, 0, 0]].concat();
    let connect = || TcpStream::connect(("127.0.0.1", cluster.first_port)).unwrap();
    let _silent = Vec::from_iter((0..100).map(|_| connect()));

    let mut random = Sequence::of(Seed(1));
    for nth in 0..300 {
        let noise = Vec::from_iter((0..64).map(|_| random.draw().below(256) as u8));
        // Noise in place of the greeting, in place of a frame, and in a frame of a plausible length.
        let bytes = [&[][..], &greeting, &[&greeting[..], &[0, 0, 0, 20]].concat()][nth % 3].to_vec();
        let mut stream = connect();
        stream.write_all(&[bytes, noise].concat()).unwrap();
        // This returns only once the server has closed the connection.
        _ = stream.read_to_end(&mut Vec::new());
    }

    assert!(servers.iter_mut().all(|server| server.is_running()));
    let log = cluster.log("server-0");
    assert_has(&log, &["greeting", "a longer one", "wrong checksum"]);
    assert_eq!(log.matches("ERROR").count(), 3, "{log}");
    cluster.run("get colour").expect(Exit::Passed).prints("green");
}

/// A library that replaces the C library's name lookups. That of `stuck.test` never ends. Any other name stands for
/// loopback, and takes longer than the timeout of a connection.
const SLOW_LOOKUPS: &str = r#"
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <string.h>
#include <unistd.h>

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **result) {
    if (strcmp(name, "stuck.test") == 0) {
        write(2, "stuck lookup\n", 13);
        for (;;) pause();
    }
    usleep(1500000);
    typeof(getaddrinfo) *next = dlsym(RTLD_NEXT, "getaddrinfo");
    return next("127.0.0.1", service, hints, result);
}
"#;

#[test]
#[ignore = "builds the real back end: .ci/run real"]
fn slow_name_lookups_hold_up_neither_syncs_nor_connections() {
    let cluster = Cluster::new("kv");
    let project = &cluster.project;
    project.write("slow.c", SLOW_LOOKUPS);
    run(&mut project.command_of("cc", "-shared -fPIC slow.c -o slow.so -ldl")).expect_success();
    let addresses = format!("server-1 = 'slow.test:{}'\nserver-2 = 'stuck.test:1'", cluster.first_port + 1);
    // The file for the servers shares the data directories, and the client has only numeric addresses.
    project.write("names/kv.toml", project.read("kv.toml").replace("# NODE = \"HOST:PORT\"", &addresses));
    project.shell("ln -s ../kv.data names/kv.data");

    let names = ["server-0", "server-1"];
    let _servers = names.map(|name| {
        let log = File::create(project.path(format!("{name}.log"))).unwrap();
        let mut command = project.command(&format!("node {name} --verbose --cluster names/kv.toml"));
        Process(command.env("LD_PRELOAD", project.path("slow.so")).stderr(log).spawn().unwrap())
    });
    // A node has 16 threads for syncs.
    wait_until(|| names.iter().any(|name| cluster.log(name).matches("no connection with server-2").count() > 16));

    cluster.run("put colour green").expect(Exit::Passed);
    assert!(names.iter().all(|name| cluster.log(name).matches("stuck lookup").count() <= 1));
}

#[test]
#[ignore = "builds the real back end: .ci/run real"]
fn kv_is_linearizable_under_a_hundred_kills_and_pauses() {
    let cluster = Cluster::new("kv");
    let names = cluster.servers();
    let mut servers = cluster.start_all();
    let mut load = cluster.spawn("load", "load --for 1h --sessions 8 --keys 10 --think 5ms");
    let successes = || cluster.project.read("load.out").matches(r#""ok""#).count();

    let mut random = Sequence::of(Seed(1));
    for _ in 0..100 {
        let victim = random.draw().below(3) as usize;
        let downtime = Duration::from_millis(random.draw().below(600));
        match random.draw().below(10) {
            0 => {
                servers.iter_mut().for_each(|server| server.kill());
                servers = cluster.start_all();
            }
            1..6 => {
                servers[victim].kill();
                sleep(downtime);
                servers[victim] = cluster.start(&names[victim]);
            }
            _ => {
                servers[victim].signal("STOP");
                sleep(downtime);
                servers[victim].signal("CONT");
            }
        }
        // Each fault must meet a cluster that has done something since the last one.
        let before = successes();
        wait_until(|| successes() >= before + 20);
    }

    assert!(load.is_running() && servers.iter_mut().all(|server| server.is_running()));
    load.kill();
    Project::at(cluster.project.directory(), DST).dst("check-history load.out --model kv").expect(Exit::Passed);
}
