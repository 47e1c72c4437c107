//! The example systems other than `kv` as real processes, and their clients.

use std::collections::BTreeMap;
use std::fs;
use std::thread::sleep;
use std::time::Duration;

use e2e::Exit;

use super::{Cluster, wait_until};
use crate::{files, root};

#[test]
#[ignore = "builds twelve executables: .ci/run real_systems"]
fn every_system_starts_and_keeps_running() {
    for system in crate::systems::all() {
        let cluster = Cluster::new(system.description().name.leak());
        let mut up = cluster.spawn("up", "up");
        wait_until(|| cluster.log("up").matches("listening on").count() == cluster.servers().len());
        // Long enough for elections and heartbeats.
        sleep(Duration::from_secs(2));
        up.signal("INT");
        assert!(up.wait().success());
        let log = cluster.log("up");
        assert!(log.lines().all(|line| line.contains(" INFO ")), "{log}");
    }
}

/// If the session ids came from a counter in the directory, the second put would be dropped as a duplicate.
#[test]
#[ignore = "builds twelve executables: .ci/run real_systems"]
fn a_client_that_has_lost_its_directory_loses_no_write() {
    for system in ["primary_backup", "kv"] {
        let cluster = Cluster::new(system);
        let _servers = cluster.start_all();
        for colour in ["green", "red", "blue"] {
            cluster.run(&format!("put colour {colour}")).expect(Exit::Passed);
            cluster.run("get colour").expect(Exit::Passed).prints(colour);
            cluster.remove("client-0");
        }
    }
}

#[test]
#[ignore = "builds twelve executables: .ci/run real_systems"]
fn dfs_returns_the_files_that_it_was_given() {
    let cluster = Cluster::new("dfs");
    let mut servers = cluster.start_all();
    let lengths = [0, 1, 1 << 20, 3_500_000];
    let contents = |len: usize| Vec::from_iter((0..=250).cycle().take(len));
    for len in lengths {
        cluster.project.write("in", contents(len));
        cluster.run(&format!("put in files/{len}")).expect(Exit::Passed);
    }
    cluster.run("put in files/1").expect(Exit::BadInput);
    cluster.run("put missing files/2").expect(Exit::BadInput);
    cluster.run("get files/2 in").expect(Exit::BadInput);
    assert_eq!(fs::read(cluster.project.path("in")).unwrap().len(), 3_500_000);

    // A chunkserver and a master.
    servers.first_mut().unwrap().kill();
    servers.last_mut().unwrap().kill();
    for len in lengths {
        cluster.run(&format!("get files/{len} out")).expect(Exit::Passed);
        assert!(fs::read(cluster.project.path("out")).unwrap() == contents(len), "{len}");
    }
    cluster.run("delete files/1").expect(Exit::Passed);
    assert_eq!(cluster.run("list files").expect(Exit::Passed).out, "files/0\nfiles/1048576\nfiles/3500000\n");
}

/// The text is the source of this repository, unless the variable `DST_TEXT` names a file.
#[test]
#[ignore = "builds twelve executables: .ci/run real_systems"]
fn a_word_count_with_two_workers_killed_equals_the_sequential_one() {
    let sources = std::env::var_os("DST_TEXT").map_or_else(|| files(root(), "rs"), |file| vec![file.into()]);
    let mut text: String = sources.iter().map(|file| fs::read_to_string(file).unwrap()).collect();
    text = text.repeat(50_000_000_usize.div_ceil(text.len()));
    let cluster = Cluster::new("mapreduce");
    cluster.project.write("text", &text);
    let mut servers = cluster.start_all();

    let mut client = cluster.spawn("count", "word-count text");
    let has_progress =
        || cluster.log("count").lines().any(|line| line.contains("map tasks") && !line.contains(": 0 of"));
    wait_until(|| has_progress() || !client.is_running());
    assert!(client.is_running(), "{}", cluster.log("count"));
    assert_eq!(cluster.servers()[..2], ["machine-0", "machine-1"]);
    servers.drain(..2);
    assert!(client.wait().success(), "{}", cluster.log("count"));

    let mut counts = BTreeMap::<&str, u64>::new();
    text.split_whitespace().for_each(|word| *counts.entry(word).or_default() += 1);
    let mut expected = Vec::from_iter(counts.iter().map(|(word, count)| format!("{word} {count}")));
    let output = cluster.project.read("count.out");
    let mut found = Vec::from_iter(output.lines());
    expected.sort();
    found.sort();
    assert!(found == expected, "{} lines differ from the {} of the sequential count", found.len(), expected.len());
    println!("{} bytes, {} words:\n{}", text.len(), found.len(), cluster.log("count"));
}
