//! How long participants wait for a coordinator that is down.

use sim::RunOptions;
use testkit::Scenarios;

const SCENARIOS: Scenarios = Scenarios::of(txn::system);

/// The longest time in milliseconds that a participant waited for a decision, in several runs of a scenario.
fn longest_doubt(scenario: &str) -> u64 {
    let scenario = SCENARIOS.load(scenario);
    let runs = (0..6)
        .map(|seed| sim::run(&*txn::system(), &scenario, seed, RunOptions::default()).expect("the scenario is right"));
    let doubts =
        runs.filter_map(|report| report.metrics.recovery.get("in-doubt").and_then(|of| of.time_ns.percentile(100)));
    doubts.max().expect("a participant was in doubt") / 1_000_000
}

#[test]
fn two_phase_commit_blocks_as_long_as_the_coordinator_is_down_and_three_phase_commit_does_not() {
    // The coordinator is down for two seconds.
    let (two, three) = (longest_doubt("blocked"), longest_doubt("not-blocked"));
    assert!(two >= 2_000, "{two} ms");
    assert!(three < 1_800, "{three} ms");
}
