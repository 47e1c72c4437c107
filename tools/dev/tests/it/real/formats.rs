//! Stored cluster files and data directories: their versions, and the comparison of their settings.

use e2e::{Exit, Project};

use super::damage::assert_stays_out;
use super::{Cluster, build, free_ports};
use crate::root;

/// The versions of the data directory. Each has a specimen with the same 60 keys, in logs and in snapshots.
const VERSIONS: [u32; 2] = [1, 2];

/// Settings that the specimens leave out, with their defaults.
const DEFAULTS: &str = "reads = 'index'\nspares = 0\nsession_timeout = '1m'\n";

/// A copy of the cluster that was stored in this version.
fn specimen(version: u32) -> Cluster {
    let project = Project::new(build("kv"));
    let stored = root().join(format!("tools/dev/tests/stored/{version}/real"));
    project.shell(&format!("cp -r '{}/.' . && chmod -R u+w .", stored.display()));
    let first_port = free_ports();
    project.edit("kv.toml", "first_port = 7100", &format!("first_port = {first_port}"));
    Cluster { project, system: "kv", first_port }
}

fn assert_has_all_keys(cluster: &Cluster) {
    assert_eq!(cluster.run("list").expect(Exit::Passed).out.lines().count(), 60);
    for nth in 1..=60 {
        let expected = if nth == 1 { "overwritten\n".to_owned() } else { format!("value {nth} é\n") };
        assert_eq!(cluster.run(&format!("get key-{nth}")).expect(Exit::Passed).out, expected);
    }
}

#[test]
#[ignore = "builds the real back end: .ci/run real"]
fn stored_clusters_open_whole() {
    for version in VERSIONS {
        let cluster = specimen(version);
        // Each server is needed for a majority, both before and after its record has been rewritten.
        for names in [["server-0", "server-1"], ["server-1", "server-2"]] {
            let _servers = names.map(|name| cluster.start(name));
            assert_has_all_keys(&cluster);
            assert!(names.iter().all(|name| cluster.log(name).lines().all(|line| line.contains(" INFO "))));
        }
    }
}

#[test]
#[ignore = "builds the real back end: .ci/run real"]
fn a_stored_server_that_has_lost_its_files_stays_out_until_it_is_replaced() {
    for version in VERSIONS {
        let cluster = specimen(version);
        cluster.remove("server-1/kv");
        assert_stays_out(&cluster, "server-1");
        assert_stays_out(&cluster, "server-1");

        let [first, _third] = ["server-0", "server-2"].map(|name| cluster.start(name));
        cluster.run("replace server-1").expect(Exit::Passed);
        drop(first);
        let _second = cluster.start("server-1");
        assert_has_all_keys(&cluster);
    }
}

#[test]
#[ignore = "builds the real back end: .ci/run real"]
fn writing_out_a_default_changes_nothing() {
    for version in VERSIONS {
        let cluster = specimen(version);
        let original = cluster.project.read("kv.toml");
        let longer = original.replace("election_ticks = 15", "election_ticks = 15, tick = '20000us'") + DEFAULTS;
        let shorter = original.replace("max_value = 524_288\n", "");

        // The servers and the client all read different files.
        cluster.project.write("kv.toml", longer);
        let first = cluster.start("server-0");
        cluster.project.write("kv.toml", &original);
        let _second = cluster.start("server-1");
        cluster.project.write("kv.toml", shorter);
        cluster.run("get key-1").expect(Exit::Passed).prints("overwritten");
        drop(first);
        let _first = cluster.start("server-0");
        cluster.run("get key-1").expect(Exit::Passed).prints("overwritten");
    }
}

#[test]
#[ignore = "builds the real back end: .ci/run real"]
fn a_changed_setting_is_refused() {
    for version in VERSIONS {
        let cluster = specimen(version);
        let before = cluster.contents("kv.data");
        cluster.project.edit("kv.toml", "election_ticks = 15", "election_ticks = 16");
        for line in ["node server-0", "up", "replace server-0"] {
            let refusal = cluster.run(line).expect(Exit::BadInput);
            // The first version has only a hash of the settings.
            assert_eq!(refusal.err.contains("`raft.election_ticks = 15`"), version > 1, "{refusal}");
        }
        assert!(cluster.contents("kv.data") == before);
    }
}

#[test]
#[ignore = "builds the real back end: .ci/run real"]
fn an_unknown_format_is_one_error_and_nothing_is_touched() {
    let server_commands = ["node server-0", "up", "init", "replace server-0"];
    for (file, lines) in [
        ("kv.toml", &[&server_commands[..], &["get key-1"]].concat()[..]),
        ("kv.data/server-0/seedbed-node.toml", &server_commands),
        ("kv.data/client-0/seedbed-node.toml", &["get key-1"]),
    ] {
        let cluster = specimen(1);
        let known = cluster.project.read(file);
        for format in ["format = 99", "format = 0", "format = \"1\""] {
            // No other key is looked at, whether it is unknown or missing.
            for rest in [&known, "added = true"] {
                cluster.project.write(file, format!("{format}\n{rest}"));
                let before = cluster.contents(".");
                for line in lines {
                    assert_eq!(cluster.run(line).expect(Exit::BadInput).says(format).times_said("error:"), 1);
                }
                assert!(cluster.contents(".") == before);
            }
        }
    }
}
