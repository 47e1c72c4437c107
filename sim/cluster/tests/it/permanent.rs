//! A minority of the nodes may fail forever, and the others must then make progress.

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

use std::thread::sleep;

use seedbed_test::{Cluster, Fault, History, Model, Swarm, cluster};

use crate::server::{SECOND, ask, call, three_servers};
use crate::verdicts::assert_signature;

fn crash_forever(cluster: &Cluster) -> Fault {
    std::fs::write("faults.toml", "[[fault]]\nat = '1s'\nfor = 'forever'\ndo.crash = 'random(server)'").unwrap();
    cluster.scenario("faults.toml")
}

fn swarm(cluster: &Cluster) -> Fault {
    cluster.swarm(Swarm::new().permanent_failures(true))
}

/// Writes to three replicas before and after some faults. A write succeeds if enough of them answer.
fn write_to_replicas(cluster: &Cluster, needed: usize, inject: fn(&Cluster) -> Fault) {
    let nodes = three_servers(cluster);
    cluster.recovery_timeout(3 * SECOND);
    let history = History::new(Model::Kv);
    let write = || {
        let operation = history.put("k", "green");
        let copies = nodes.iter().filter(|node| call(node.name(), "count", SECOND / 10).is_ok()).count();
        operation.end(if copies >= needed { Ok(()) } else { Err("too few copies") });
        sleep(2 * SECOND);
    };

    write();
    let faults = inject(cluster);
    write();
    faults.heal();
    (0..3).for_each(|_| write());
    for node in nodes {
        assert_eq!(cluster.has_failed_permanently(node), ask(node, "count").is_err(), "{node}");
    }
}

#[cluster]
fn a_majority_outlives_the_fault_of_a_file(cluster: Cluster) {
    write_to_replicas(&cluster, 2, crash_forever);
}

#[cluster(seeds = 50)]
fn a_majority_outlives_a_swarm(cluster: Cluster) {
    write_to_replicas(&cluster, 2, swarm);
}

#[cluster(seeds = 50)]
fn by_default_all_nodes_outlive_a_swarm(cluster: Cluster) {
    write_to_replicas(&cluster, 3, |cluster| cluster.swarm(Swarm::new()));
}

ignored! {
    fn needs_all_replicas_after_a_file(cluster: Cluster) {
        write_to_replicas(&cluster, 3, crash_forever);
    }
}

#[cluster(seeds = 50)]
#[ignore = "it fails, and another test runs it"]
fn needs_all_replicas_after_a_swarm(cluster: Cluster) {
    write_to_replicas(&cluster, 3, swarm);
}

#[test]
fn a_write_that_needs_all_replicas_fails() {
    assert_signature("permanent::needs_all_replicas_after_a_file", "test:no-progress");
    assert_signature("permanent::needs_all_replicas_after_a_swarm", "test:no-progress");
}
