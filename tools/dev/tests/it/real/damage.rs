//! Servers that have lost data or have a full disk, and their replacement.

use std::fs::File;
use std::process::Command;

use e2e::{Exit, Project, run};

use super::{Cluster, Process, build, wait_until};
use crate::DST;

/// Shell commands that damage the data directory in which they run.
const DAMAGE: [&str; 5] =
    ["rm -r ./*", "rm -r kv", "rm -r kv/log", "rm kv/log/*", "for file in kv/log/*; do : >$file; done"];

/// Asserts that a server exits at once, with an error that names the remedy.
#[track_caller]
pub(super) fn assert_stays_out(cluster: &Cluster, server: &str) {
    let mut process = cluster.spawn(server, &format!("node {server}"));
    assert_eq!(process.wait().code(), Some(1), "{}", cluster.log(server));
    assert!(cluster.log(server).contains(&format!("`replace {server}`")), "{}", cluster.log(server));
}

/// The third server lacks the write. If the damaged one voted for it, the write would be lost.
#[test]
#[ignore = "builds the real back end: .ci/run real"]
fn a_server_that_has_lost_its_log_stays_out_until_it_is_replaced() {
    for damage in DAMAGE {
        let cluster = Cluster::new("kv");
        let first_two = ["server-0", "server-1"].map(|server| cluster.start(server));
        cluster.run("put colour green").expect(Exit::Passed);
        drop(first_two);
        cluster.project.shell(&format!("cd kv.data/server-1 && {damage}"));

        let _third = cluster.start("server-2");
        // The first attempt must not leave files behind that let the second one pass.
        assert_stays_out(&cluster, "server-1");
        assert_stays_out(&cluster, "server-1");
        let first = cluster.start("server-0");
        cluster.run("get colour").expect(Exit::Passed).prints("green");

        let damaged = cluster.contents("kv.data/server-1");
        cluster.run("replace server-1").expect(Exit::Passed);
        assert!(cluster.contents("kv.data/server-1.replaced-1") == damaged, "{damage}");
        drop(first);
        let _second = cluster.start("server-1");
        cluster.run("append colour ish").expect(Exit::Passed);
        cluster.run("get colour").expect(Exit::Passed).prints("greenish");
    }
}

#[test]
#[ignore = "builds the real back end: .ci/run real"]
fn a_server_that_has_kept_only_its_snapshots_stays_out() {
    let cluster = Cluster::kv_with("snapshot_bytes = 1000");
    let servers = cluster.start_all();
    wait_until(|| {
        cluster.run("put colour green").expect(Exit::Passed);
        let names = cluster.project.shell("ls kv.data/server-1/kv/snapshots || true").out;
        names.lines().count() > 1
    });
    drop(servers);
    cluster.remove("server-1/kv/log");
    assert_stays_out(&cluster, "server-1");
}

#[test]
#[ignore = "builds the real back end: .ci/run real"]
fn every_server_can_be_replaced_in_turn_while_clients_write() {
    let cluster = Cluster::kv_with("snapshot_bytes = 1000");
    let mut servers = cluster.start_all();
    cluster.run("put colour green").expect(Exit::Passed);
    let mut load = cluster.spawn("load", "load --for 1h --keys 10 --think 20ms");
    for (nth, name) in cluster.servers().iter().enumerate().cycle().take(6) {
        servers[nth].kill();
        cluster.remove(name);
        cluster.run(&format!("replace {name}")).expect(Exit::Passed);
        servers[nth] = cluster.start(name);
    }
    cluster.run("get colour").expect(Exit::Passed).prints("green");
    assert!(load.is_running());
    load.kill();
    Project::at(cluster.project.directory(), DST).dst("check-history load.out --model kv").expect(Exit::Passed);
}

#[test]
#[ignore = "builds the real back end: .ci/run real"]
fn a_replacement_may_be_interrupted_and_then_repeated_or_continued() {
    let cluster = Cluster::kv_with("snapshot_bytes = 1000\nraft.snapshot_chunk = 200");
    let mut servers = cluster.start_all();
    // The copy of this value takes hundreds of round trips and syncs.
    let value = "x".repeat(100_000);
    cluster.run(&format!("put key {value}")).expect(Exit::Passed);
    servers[1].kill();
    cluster.project.write("kv.data/server-1/seedbed-node.toml", [0xff]);
    cluster.run("node server-1").expect(Exit::BadInput).says("`replace server-1`");
    let damaged = cluster.contents("kv.data/server-1");

    for reached in ["kept the old directory", "copying", "Members { index: 0", "copying"] {
        let mut replace = cluster.spawn("replace", "replace server-1 --verbose");
        wait_until(|| cluster.log("replace").contains(reached) || !replace.is_running());
    }
    servers[1] = cluster.start("server-1");
    wait_until(|| cluster.log("server-1").contains("has caught up"));
    servers[0].kill();
    cluster.run("put other 1").expect(Exit::Passed);
    cluster.run("get key").expect(Exit::Passed).prints(&value);
    assert!(cluster.contents("kv.data/server-1.replaced-1") == damaged);
}

#[test]
#[ignore = "builds the real back end: .ci/run real"]
fn a_server_is_not_replaced_if_it_runs_or_the_cluster_needs_it() {
    let cluster = Cluster::new("kv");
    let [_first, second] = ["server-0", "server-1"].map(|server| cluster.start(server));
    cluster.run("put colour green").expect(Exit::Passed);
    cluster.run("replace server-1").expect(Exit::BadInput);
    cluster.run("replace client-0").expect(Exit::BadInput);
    drop(second);

    let before = cluster.contents("kv.data/server-1");
    assert_eq!(cluster.run("replace server-1").status.code(), Some(1));
    assert!(cluster.contents("kv.data/server-1") == before);
    assert!(!cluster.project.path("kv.data/server-1.replaced-1").exists());
}

#[test]
#[ignore = "builds the real back end: .ci/run real"]
fn up_runs_the_other_servers_so_that_a_damaged_one_can_be_replaced() {
    let cluster = Cluster::new("kv");
    // The new directory belongs on the volume of the old one.
    cluster.project.shell("mkdir volume && mv kv.data/server-1 volume && ln -s ../volume/server-1 kv.data");
    let servers = cluster.start_all();
    cluster.run("put colour green").expect(Exit::Passed);
    drop(servers);

    for (round, lost) in ["seedbed-node.toml", "kv"].iter().enumerate() {
        cluster.remove(&format!("server-1/{lost}"));
        let mut up = cluster.spawn("up", "up");
        let is_down = ["starting 2 servers", "server-1 has failed"][round];
        wait_until(|| cluster.log("up").contains(is_down));
        assert!(cluster.log("up").contains("`replace server-1`"));
        cluster.run("replace server-1").expect(Exit::Passed);
        cluster.run("get colour").expect(Exit::Passed).prints("green");
        assert!(cluster.project.path(format!("volume/server-1.replaced-{}", round + 1)).is_dir());
        up.signal("INT");
        assert!(up.wait().success());
    }
}

/// A command of `kv` that cannot write files of more than this many blocks of 512 bytes.
fn on_full_disk(cluster: &Cluster, blocks: u32, line: &str) -> Command {
    let mut command = cluster.project.command_of("sh", "-c");
    command.arg(format!("trap '' XFSZ; ulimit -f {blocks}; exec \"$0\" {line}")).arg(build("kv"));
    command
}

#[test]
#[ignore = "builds the real back end: .ci/run real"]
fn a_client_works_on_a_full_disk() {
    let cluster = Cluster::new("kv");
    let _servers = cluster.start_all();
    for colour in ["green", "red"] {
        run(&mut on_full_disk(&cluster, 0, &format!("put colour {colour}"))).expect(Exit::Passed);
        run(&mut on_full_disk(&cluster, 0, "get colour")).expect(Exit::Passed).prints(colour);
        cluster.run("get colour").expect(Exit::Passed).prints(colour);
    }
}

#[test]
#[ignore = "builds the real back end: .ci/run real"]
fn a_full_disk_does_not_flood_the_log() {
    let cluster = Cluster::new("kv");
    // The limit leaves room for the directory's record, but not for the files of Raft. It does not apply to a pipe.
    let (mut reader, writer) = std::io::pipe().unwrap();
    let server = Process(on_full_disk(&cluster, 4, "node server-0 --verbose").stderr(writer).spawn().unwrap());
    let mut log = File::create(cluster.project.path("full.log")).unwrap();
    let copier = std::thread::spawn(move || std::io::copy(&mut reader, &mut log).unwrap());
    let began = std::time::Instant::now();
    wait_until(|| cluster.log("full").matches("BackingOff").count() >= 40);
    drop(server);
    copier.join().unwrap();

    let minutes = began.elapsed().as_secs() as usize / 60 + 1;
    let warnings = cluster.log("full").lines().filter(|line| !line.contains(" DEBUG ")).count();
    assert!((2..=8 * minutes).contains(&warnings), "{}", cluster.log("full"));
    // The server had promised nothing, so it takes part once there is room.
    let _servers = ["server-0", "server-1"].map(|server| cluster.start(server));
    cluster.run("put colour green").expect(Exit::Passed);
}
