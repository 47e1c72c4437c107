//! Expectations on the availability under faults.

use sim::{Report, RunOptions, Scenario};

use super::toy::{run, scenario};

/// Isolates some nodes for half a second.
fn isolating(nodes: &str, expect: &str) -> Report {
    let fault = format!("[[fault]]\nname = 'cut'\nat = '200ms'\nfor = '500ms'\ndo = {{ isolate = '{nodes}' }}");
    run(
        &scenario("", "", &format!("{fault}\n[expect.run]\n{expect}")),
        1,
        RunOptions { freeze: true, ..RunOptions::default() },
    )
}

fn signature(report: &Report) -> Option<&str> {
    report.failure.as_ref().map(|failure| failure.signature.as_str())
}

#[test]
fn unavailability_has_a_bound() {
    let bound = "unavailable_ms = { most = 400 }";
    assert_eq!(signature(&isolating("client-0", bound)), None);
    let report = isolating("server", bound);
    assert_eq!(signature(&report), Some("expect:unavailable_ms"));
    assert!((500..700).contains(&report.counters["unavailable_ms"]), "{:?}", report.counters);
}

#[test]
fn operations_during_a_fault_are_counted_by_client_also_in_a_frozen_run() {
    let sides = "'during.cut' = 3\n'during.cut.client-0' = { most = 0 }";
    assert_eq!(signature(&isolating("client-0", sides)), None);
    assert_eq!(signature(&isolating("server", sides)), Some("expect:during.cut"));
    let report = isolating("client-1", sides);
    assert_eq!(signature(&report), Some("expect:during.cut.client-0"));
    let frozen = Scenario::parse("frozen.toml", report.frozen.as_ref().unwrap()).unwrap();
    assert_eq!(signature(&run(&frozen, 1, RunOptions::default())), signature(&report));
}

#[test]
fn links_have_their_quiet_properties_after_the_heal() {
    let under = |network: &str| run(&scenario("", "", network), 1, RunOptions::default());
    assert!(under("[network]\nloss = 1.0").failure.is_some());
    let healed = under("[network]\nloss = 1.0\n[network.quiet]\nloss = 0.0");
    assert_eq!(signature(&healed), None);
    assert!(healed.counters["net.lost"] > 100);
}

#[test]
fn a_run_above_its_budget_of_events_names_the_busiest_links() {
    let with = |budget: u64| run(&scenario("", &format!("event_budget = {budget}"), ""), 1, RunOptions::default());
    let calm = with(1_000_000);
    // The run lasts three seconds: the budget is a rate, and no total.
    assert_eq!(with(calm.events / 2).world, calm.world);
    let failure = with(calm.events / 6).failure.expect("the rate is twice the budget");
    assert_eq!(failure.signature, "runaway");
    assert!(failure.explanation.contains("busiest links: server-"), "{}", failure.explanation);
}
