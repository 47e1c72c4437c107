//! Cluster tests of openraft. `tools/book/findings/projects/openraft.md` explains those that fail.

#![cfg(test)]

mod api;
mod client;
mod events;
mod machine;
mod protocol;
mod server;
mod wal;

use std::{io, time::Duration};

use seedbed_test::{Cluster, Disk, Link, Node, Swarm, Trigger, cluster, emit};
use serde_json::{Value, json};
use wire::{one_of, setting};

use client::{finish, work};
use events::{Installing, Stopped};

fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

/// Runs a server. If it ends with one of the `known_errors`, the node emits [`Stopped`] instead of failing the test.
async fn serve(id: usize) -> io::Result<()> {
    let known: Vec<String> = setting("known_errors", vec![]);
    match server::serve(id as u64).await {
        Err(error) if known.iter().any(|text| format!("{error:?}").contains(text)) => {
            emit(Stopped);
            std::future::pending().await
        }
        end => end,
    }
}

fn start(cluster: &Cluster, settings: Value) -> Vec<Node> {
    events::check_invariants(cluster);
    wire::start(cluster, settings, |(id, settings)| wire::run(settings, serve(id)))
}

/// With random settings and faults, the history is linearizable and the cluster recovers.
#[cluster(seeds = 20)]
async fn swarm(cluster: Cluster) {
    let settings = json!({
        "servers": one_of([3, 4, 5]),
        "voters": one_of([1, 2, 3, 3, 3]),
        "workers": one_of([0, 0, 2]),
        "durable_machine": one_of([false, false, false, true]),
        "known_errors": ["Failed to get log entries", "LogIndexNotFound", "replication channel closed"],
        // The fields of openraft's `Config`.
        "heartbeat_interval": one_of([50, 80]),
        "max_payload_entries": one_of([1, 3, 300]),
        "snapshot_policy": { "LogsSinceLast": one_of([3, 15, 5000]) },
        "snapshot_max_chunk_size": one_of([150, 100_000]),
        "max_in_snapshot_log_to_keep": one_of([0, 2, 20]),
        "purge_batch_size": one_of([1, 4]),
        "replication_lag_threshold": one_of([0, 5000]),
        // The client.
        "sessions": one_of([3, 4, 5]),
        "think": one_of(["50ms", "150ms", "400ms"]),
        "admin_pause": one_of(["100ms", "500ms"]),
        "admin": one_of([vec!["compact"], vec!["members"], vec!["elect"], vec!["members", "elect", "compact"]]),
    });
    start(&cluster, settings);
    let swarm = cluster.swarm(Swarm::new().clock_offset(ms(2000)));
    work(ms(6000)).await;
    swarm.heal();

    // The cluster need not recover if a known bug has stopped a server.
    tokio::select! {
        () = finish() => {}
        _ = cluster.wait_for(|_, _: &Stopped| true) => {}
    }
}

/// The cluster recovers from failing and full disks, if its servers are restarted when they exit.
#[cluster(seeds = 10)]
async fn disk_errors(cluster: Cluster) {
    let settings = json!({ "snapshot_policy": { "LogsSinceLast": 10 }, "durable_machine": one_of([false, true]) });
    let nodes = start(&cluster, settings);
    cluster.supervise(&nodes);
    let swarm = cluster.swarm(Swarm::new().disk_errors(true).full_disks(true).partitions(false).pauses(false));
    work(ms(3000)).await;
    swarm.heal();
    finish().await;
}

/// Reads without a barrier can be stale. This shows that the check of the history can fail.
#[cluster(seeds = 10)]
#[ignore = "fails with: not linearizable"]
async fn local_reads(cluster: Cluster) {
    let nodes = start(&cluster, json!({ "reads": ["Local"], "think": "20ms" }));
    cluster.link(&nodes, &nodes, Link::new().latency(ms(5)));
    work(ms(1000)).await;
}

/// A follower falls behind, and is killed while it installs a snapshot: after it has purged its log, but before the
/// snapshot is saved.
#[cluster(seeds = 20)]
#[ignore = "fails with: Failed to get log entries"]
async fn early_purge(cluster: Cluster) {
    let nodes = start(&cluster, json!({ "snapshot_policy": { "LogsSinceLast": 3 }, "max_in_snapshot_log_to_keep": 0 }));
    let follower = nodes[0];
    cluster.delayed(ms(1000)).lasting(ms(500)).kill(follower);
    let installing = cluster.when(Trigger::event::<Installing>().on(follower));
    installing.delayed(Duration::from_micros(50)).lasting(ms(10)).kill(follower);
    work(ms(3000)).await;
}

/// All servers are killed at once, and restart without their commit index.
#[cluster(seeds = 20)]
#[ignore = "fails with: not linearizable"]
async fn unsaved_commit(cluster: Cluster) {
    let nodes = start(&cluster, json!({ "save_committed": false, "max_payload_entries": 1, "think": "20ms" }));
    cluster.link(&nodes, &nodes, Link::new().latency(ms(3)));
    for round in 1..=3 {
        cluster.delayed(ms(400) * round).lasting(ms(10)).kill(&nodes);
    }
    work(ms(1500)).await;
}

/// Elections are frequent while lagging followers need snapshots.
#[cluster(seeds = 60)]
#[ignore = "fails with: replication channel closed"]
async fn closed_channel(cluster: Cluster) {
    let settings = json!({
        "snapshot_policy": { "LogsSinceLast": 3 }, "max_in_snapshot_log_to_keep": 0,
        "admin": ["elect"], "admin_pause": "200ms", "think": "10ms", "sessions": 6,
    });
    let nodes = start(&cluster, settings);
    cluster.disk(&nodes, Disk::new().sync(ms(12)));
    for round in 1..10 {
        cluster.delayed(ms(400) * round).lasting(ms(300)).one_way(&nodes, nodes[one_of([0, 1, 2])]);
    }
    work(ms(4000)).await;
}
