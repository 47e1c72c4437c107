//! The rows of the generic test: with more and more that goes wrong, without snapshots and with them.

use testkit::experiments::{assert_busy, assert_holds};

use super::generic::{Generic, run_generic};
use super::lab::{LabConfig, assert_detects, run, servers};

/// Logs are cut when they have more bytes than this.
const LIMIT: usize = 1_000;

/// One row. Shows also that all that was to go wrong went wrong.
fn row(options: Generic, config: &LabConfig) {
    let limit = config.params.snapshot_bytes;
    let is_unreliable = config.network.loss > 0.0;
    let runs = assert_holds(seeds::sample(1, 9), |seed| run(seed, None, config, &|lab| run_generic(lab, options)));
    assert_busy(&runs, |stats| stats.ops as u64 >= 50 * options.clients && stats.fewest_writes >= 1);
    assert_busy(&runs, |stats| !options.partitions || stats.partitioned > 0);
    assert_busy(&runs, |stats| !options.restarts || stats.in_flight >= 3 && stats.term > 3);
    assert_busy(&runs, |stats| !options.restarts || limit == 0 || stats.with_snapshot == 3 * config.params.servers);
    assert_eq!(runs.iter().any(|stats| stats.minorities > 0), options.partitions, "{runs:?}");
    for stats in runs {
        assert_eq!(stats.lost > 0, is_unreliable, "{stats:?}");
        assert!(options.partitions || stats.partitioned == 0, "{stats:?}");
        if limit == 0 {
            assert_eq!(stats.largest_snapshot, 0, "{stats:?}");
        } else {
            // A snapshot is made when the log has outgrown the last one.
            let limit = limit.max(stats.largest_snapshot);
            assert!(
                stats.largest_snapshot > 0 && stats.log_at_end <= 2 * limit && stats.largest_log <= 8 * limit,
                "{stats:?}"
            );
        }
    }
}

fn clients(clients: u64) -> Generic {
    Generic { clients, ..Generic::default() }
}

fn with_partitions(options: Generic) -> Generic {
    Generic { partitions: true, ..options }
}

fn with_restarts(options: Generic) -> Generic {
    Generic { restarts: true, ..options }
}

fn any_key(options: Generic) -> Generic {
    Generic { any_key: true, ..options }
}

/// The lab's Basic.
#[test]
fn is_linearizable_with_one_client() {
    row(clients(1), &servers(5));
}

/// Concurrent.
#[test]
fn is_linearizable_with_five_clients() {
    row(clients(5), &servers(5));
}

/// Unreliable.
#[test]
fn is_linearizable_with_an_unreliable_network() {
    row(clients(5), &servers(5).unreliable());
    assert_detects("rsm.executes-again", &servers(5).unreliable(), |lab| run_generic(lab, clients(5)));
}

/// ManyPartitionsOneClient.
#[test]
fn is_linearizable_with_partitions_and_one_client() {
    row(with_partitions(clients(1)), &servers(5));
}

/// ManyPartitionsManyClients.
#[test]
fn is_linearizable_with_partitions() {
    row(with_partitions(clients(5)), &servers(5));
}

/// PersistOneClient.
#[test]
fn is_linearizable_with_restarts_and_one_client() {
    row(with_restarts(clients(1)), &servers(5));
}

/// PersistConcurrent.
#[test]
fn is_linearizable_with_restarts() {
    row(with_restarts(clients(5)), &servers(5));
}

/// PersistConcurrentUnreliable.
#[test]
fn is_linearizable_with_restarts_and_an_unreliable_network() {
    row(with_restarts(clients(5)), &servers(5).unreliable());
}

/// PersistPartition.
#[test]
fn is_linearizable_with_restarts_and_partitions() {
    row(with_restarts(with_partitions(clients(5))), &servers(5));
}

/// PersistPartitionUnreliable.
#[test]
fn is_linearizable_with_restarts_and_partitions_and_an_unreliable_network() {
    let options = with_restarts(with_partitions(clients(5)));
    let config = servers(5).unreliable();
    row(options, &config);
    assert_detects("rsm.new-leader-forgets-replies", &config, |lab| run_generic(lab, options));
}

/// PersistPartitionUnreliableLinearizable.
#[test]
fn is_linearizable_with_all_faults_and_any_key() {
    row(any_key(with_restarts(with_partitions(clients(15)))), &servers(7).unreliable());
}

/// SnapshotRecover.
#[test]
fn is_linearizable_with_snapshots_and_restarts_and_one_client() {
    row(with_restarts(clients(1)), &servers(5).limit(LIMIT));
}

/// SnapshotRecoverManyClients.
#[test]
fn is_linearizable_with_snapshots_and_restarts_and_many_clients() {
    row(with_restarts(clients(20)), &servers(5).limit(LIMIT));
}

/// SnapshotUnreliable.
#[test]
fn is_linearizable_with_snapshots_and_an_unreliable_network() {
    row(clients(5), &servers(5).limit(LIMIT).unreliable());
}

/// SnapshotUnreliableRecover.
#[test]
fn is_linearizable_with_snapshots_and_restarts_and_an_unreliable_network() {
    let config = servers(5).limit(LIMIT).unreliable();
    row(with_restarts(clients(5)), &config);
    assert_detects("rsm.snapshot-without-replies", &config, |lab| run_generic(lab, with_restarts(clients(5))));
}

/// SnapshotUnreliableRecoverConcurrentPartition.
#[test]
fn is_linearizable_with_snapshots_and_restarts_and_partitions_and_an_unreliable_network() {
    row(with_restarts(with_partitions(clients(5))), &servers(5).limit(LIMIT).unreliable());
}

/// SnapshotUnreliableRecoverConcurrentPartitionLinearizable.
#[test]
fn is_linearizable_with_all_faults_and_snapshots_and_any_key() {
    row(any_key(with_restarts(with_partitions(clients(15)))), &servers(7).limit(LIMIT).unreliable());
}
