//! What the checks of the journal see, and its consistency latency.

use testkit::Scenarios;
use testkit::latency::{fault, measured, p50_ms};

const SCENARIOS: Scenarios = Scenarios::of(journal::system);

/// A check that sees nothing would hold on a disk that keeps nothing: what is acknowledged there must be a failure.
#[test]
fn the_oracles_see_what_no_software_can_prevent() {
    for (name, signature) in [("lying-sync", "durable"), ("no-budget", "read-back")] {
        let scenario = SCENARIOS.load(name);
        for seed in 0..20 {
            let report = SCENARIOS.run(&scenario, seed);
            let declared = report.declared.unwrap_or_else(|| panic!("{name} seed {seed} saw nothing"));
            assert!(declared.signature.starts_with(signature), "{name} seed {seed}: {declared:?}");
        }
    }
}

#[test]
fn journal_records_are_visible_when_they_are_on_disk() {
    let of = |rules: &str| measured(journal::system, rules);
    let calm = of("");
    assert!(calm.latency_ns.count() > 100 && calm.never == 0, "{calm:?}");
    let with_slow = of(&fault("disk = { nodes = \"journal\", set = { sync = { constant = \"80ms\" } } }"));
    assert!(p50_ms(&calm.latency_ns) < 40 && p50_ms(&with_slow.latency_ns) >= 80, "{calm:?} {with_slow:?}");
}
