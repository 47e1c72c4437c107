//! How long participants wait for a coordinator that is down, and which settings are errors.

use seedbed::scenario::examine;
use seedbed::{RunOptions, Scenario};
use testkit::Scenarios;

const SCENARIOS: Scenarios = Scenarios::of(txn::system);

/// The longest time in milliseconds that a participant waited for a decision, in several runs of a scenario.
fn longest_doubt(scenario: &str) -> u64 {
    let scenario = SCENARIOS.load(scenario);
    let runs = (0..6).map(|seed| {
        seedbed::run(&*txn::system(), &scenario, seed, RunOptions::default()).expect("the scenario is right")
    });
    let doubts =
        runs.filter_map(|report| report.metrics.periods.get("in-doubt").and_then(|of| of.time_ns.percentile(100)));
    doubts.max().expect("a participant was in doubt") / 1_000_000
}

#[test]
fn two_phase_commit_blocks_as_long_as_the_coordinator_is_down_and_three_phase_commit_does_not() {
    // The coordinator is down for two seconds.
    let two = longest_doubt("blocked");
    let three = longest_doubt("not-blocked");
    assert!(two >= 2_000, "{two} ms");
    assert!(three < 1_800, "{three} ms");
}

/// The error of a scenario with these parameters, and this rest.
fn error_of(params: &str, rest: &str) -> String {
    let scenario = Scenario::parse("test.toml", &format!("[system]\nname = 'txn'\n{params}\n{rest}")).unwrap();
    examine(scenario.draft(), Some(&*txn::system())).findings.to_string()
}

#[test]
fn a_setting_without_effect_is_an_error() {
    for (params, expected) in [
        ("protocol = 'three-phase'\nservers = 1\ncooperative = false", "`cooperative = false` has no effect"),
        ("protocol = 'three-phase'\nservers = 1\nversion_retention = \"9ms\"", "`version_retention` has no effect"),
        ("clock_error = \"9ms\"", "`clock_error` has no effect"),
        ("max_sessions = 9", "open no sessions"),
    ] {
        assert!(error_of(params, "").contains(expected), "{params}: {}", error_of(params, ""));
    }
    for (params, workload, args, expected) in [
        ("clients = 101", "lists", "", "at most 100 clients"),
        ("", "lists", "accesses = [5, 2]", "found 5 and 2"),
        ("", "lists", "accesses = [16, 20]", "found 16 and 20"),
        ("", "lists", "shape = 'fork', reads = 0.9", "`shape` decides"),
        ("", "lists", "reads = 0.0, only_reads = 0.0, scans = 0.5", "without reads"),
        ("", "lists", "reads = 0.2, only_reads = 1.0", "all transactions are read-only"),
        ("", "registers", "scans = 0.5", "no effect on registers"),
        ("", "bank", "audits = 0.0", "without audits"),
    ] {
        let error = error_of(params, &format!("[[workload]]\nname = '{workload}'\nargs = {{ {args} }}"));
        assert!(error.contains(expected), "{args}: {error}");
    }
}
