//! Frequent faults are valid, however long a test could run.

use std::thread::sleep;

use seedbed_test::{Cluster, Swarm, cluster};

use crate::server::{SECOND, serve};

#[cluster(seeds = 20)]
fn a_swarm_can_have_the_shortest_timeout(cluster: Cluster) {
    cluster.node("a", serve);
    cluster.swarm(Swarm::new().timeout(SECOND / 100));
    sleep(SECOND / 10);
}

#[cluster]
fn a_call_or_a_file_can_repeat_a_fault_quickly(cluster: Cluster) {
    let a = cluster.node("a", serve);
    std::fs::write("faults.toml", "run.max_down = 'all'\n[[fault]]\nevery = '5ms'\nfor = '1ms'\ndo.pause = 'server'")
        .unwrap();
    cluster.scenario("faults.toml");
    cluster.crash_loop(a, SECOND / 50, SECOND / 50);
    sleep(SECOND / 10);
}
