//! What is measured of moving shards.

use sim::RunOptions;
use testkit::Scenarios;

const SCENARIOS: Scenarios = Scenarios::of(shardkv::system);

#[test]
fn a_move_is_measured_from_the_entry_that_gives_the_shard_up() {
    let scenario = SCENARIOS.load("join-leave");
    let report =
        sim::run(&*shardkv::system(), &scenario, 1, RunOptions::default()).unwrap_or_else(|error| panic!("{error}"));
    let of = |kind: &str| report.metrics.recovery[kind].clone();
    let given_up = report.counters["shardkv.released"];
    // Each of three replicas observes it.
    assert_eq!(of("move").time_ns.count() * 3, given_up);
    assert_eq!((of("move").unrecovered, of("move-gap").unrecovered), (0, 0));
    // Clients miss a shard for at least as long as no group serves it.
    assert!(of("move-gap").time_ns.percentile(50) > of("move").time_ns.percentile(50));
}

#[test]
fn the_large_shard_is_on_its_way_for_five_seconds() {
    let report = SCENARIOS.run(&SCENARIOS.load("../large/shardkv/large-shard"), 0);
    assert_eq!(report.failure, None);
    let moves = &report.metrics.recovery["move"].time_ns;
    assert_eq!(moves.count(), 1);
    assert!(moves.percentile(50) >= Some(5_000_000_000), "{:?}", moves.percentile(50));
}
