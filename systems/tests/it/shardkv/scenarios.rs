//! What is measured of moving shards, and which settings are errors.

use seedbed::scenario::examine;
use seedbed::{RunOptions, Scenario};
use testkit::Scenarios;

const SCENARIOS: Scenarios = Scenarios::of(shardkv::system);

#[test]
fn a_move_is_measured_from_the_entry_that_gives_the_shard_up() {
    let scenario = SCENARIOS.load("join-leave");
    let report = seedbed::run(&*shardkv::system(), &scenario, 1, RunOptions::default())
        .unwrap_or_else(|error| panic!("{error}"));
    let of = |kind: &str| report.metrics.periods[kind].clone();
    let given_up = report.counters["shardkv.released"];
    // Each of three replicas observes it.
    assert_eq!(of("move").time_ns.count() * 3, given_up);
    assert_eq!((of("move").open, of("move-gap").open), (0, 0));
    // Clients miss a shard for at least as long as no group serves it.
    assert!(of("move-gap").time_ns.percentile(50) > of("move").time_ns.percentile(50));
}

#[test]
fn the_large_shard_is_on_its_way_for_five_seconds() {
    let report = SCENARIOS.run(&SCENARIOS.load("../large/shardkv/large-shard"), 0);
    assert_eq!(report.failure, None);
    let moves = &report.metrics.periods["move"].time_ns;
    assert_eq!(moves.count(), 1);
    assert!(moves.percentile(50) >= Some(5_000_000_000), "{:?}", moves.percentile(50));
}

/// The error of a scenario with these parameters, and this rest.
fn error_of(params: &str, rest: &str) -> String {
    let scenario = Scenario::parse("test.toml", &format!("[system]\nname = 'shardkv'\n{params}\n{rest}")).unwrap();
    examine(scenario.draft(), Some(&*shardkv::system())).findings.to_string()
}

#[test]
fn a_setting_without_effect_is_an_error() {
    for (params, expected) in [
        ("moves_per_minute = 1\nreport_interval = \"0s\"", "reports no load"),
        ("moves_per_minute = 1\ngroups = 1", "with one group"),
        ("hysteresis_percent = 110", "without moves by load"),
        ("snapshot_bytes = 0\nexpansion_percent = 20", "makes no snapshots"),
        ("max_value = 20\nmax_bytes = 10", "above `max_bytes`"),
        ("raft = { noop = false }", "`raft.noop = true`"),
    ] {
        assert!(error_of(params, "").contains(expected), "{params}: {}", error_of(params, ""));
    }
    for (params, workload, args, expected) in [
        ("", "mixed", "swaps = 1.0, appends = 0.5", "`appends` has no effect, since `swaps = 1.0`"),
        ("", "mixed", "reads = 0.0, anywhere = 0.5", "without reads"),
        ("", "mixed", "reads = 1.0, value_bytes = 9", "no value is written"),
        ("", "mixed", "empty_every = 1, value_bytes = 9", "makes all values empty"),
        ("max_value = 9", "mixed", "value_bytes = 9", "no value of 9 bytes fits"),
        ("", "steady", "without = 8", "no shard 8"),
        ("shards = 1", "steady", "", "all keys are in shard 0"),
        ("", "skewed", "", "there are none"),
        ("moves_per_minute = 1\nclients = 1", "skewed", "", "makes no load"),
        ("moves_per_minute = 1", "skewed", "ops = 9", "`ops` ends it"),
    ] {
        let error = error_of(params, &format!("[[workload]]\nname = '{workload}'\nargs = {{ {args} }}"));
        assert!(error.contains(expected), "{args}: {error}");
    }
}

#[test]
fn an_impossible_action_is_an_error() {
    for (params, action, args, expected) in [
        ("", "join", "groups = [4]", "no group 4"),
        ("", "leave", "groups = []", "names no group"),
        ("", "move", "shard = 8", "no shard 8"),
        ("", "move", "to = 0", "no group 0"),
        ("", "weigh", "weight = 0", "the weight 0"),
        ("groups = 1", "leave", "", "with one group"),
    ] {
        let fault = format!("[[fault]]\nat = '1s'\ndo.action = {{ name = 'shardkv.{action}', args = {{ {args} }} }}");
        assert!(error_of(params, &fault).contains(expected), "{args}: {}", error_of(params, &fault));
    }
}
