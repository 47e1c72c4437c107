//! What the checks of the journal see, and its consistency latency.

use testkit::Scenarios;
use testkit::experiments::assert_busy;
use testkit::latency::{fault, measured, p50_ms};

const SCENARIOS: Scenarios = Scenarios::of(journal::system);

/// A check that sees nothing would hold on a disk that keeps nothing: what is acknowledged there must be a failure.
#[test]
fn the_oracles_see_what_no_software_can_prevent() {
    for (name, signature) in [("lying-sync", "durable"), ("no-budget", "read-back")] {
        let scenario = SCENARIOS.load(name);
        let declared = Vec::from_iter(seeds::sample(3, 20).map(|seed| SCENARIOS.run(&scenario, seed).declared));
        assert_busy(&declared, Option::is_some);
        for declared in declared.iter().flatten() {
            assert!(declared.signature.starts_with(signature), "{name}: {declared:?}");
        }
    }
}

#[test]
fn journal_records_are_visible_when_they_are_on_disk() {
    let of = |rules: &str| measured(journal::system, rules);
    let calm = of("");
    assert!(calm.time_ns.count() > 100 && calm.open == 0, "{calm:?}");
    let with_slow = of(&fault("disk = { nodes = \"journal\", set = { sync = { constant = \"80ms\" } } }"));
    assert!(p50_ms(&calm.time_ns) < 40 && p50_ms(&with_slow.time_ns) >= 80, "{calm:?} {with_slow:?}");
}
