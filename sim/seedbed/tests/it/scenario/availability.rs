//! Expectations on the availability under faults.

use seedbed::{Outcome, Report, RunOptions, Scenario};

use super::toy::{run, scenario};

/// Isolates some nodes for half a second.
fn isolating(nodes: &str, expect: &str) -> Report {
    let fault = format!("[[fault]]\nname = 'cut'\nat = '200ms'\nfor = '500ms'\ndo = {{ isolate = '{nodes}' }}");
    run(&scenario("", "", &format!("{fault}\n[expect.run]\n{expect}")), 1, RunOptions::default().freeze(true))
}

fn signature(report: &Report) -> Option<&str> {
    report.failure.as_ref().map(|failure| failure.signature.as_str())
}

#[test]
fn unavailability_has_a_bound() {
    let bound = "unavailable = { max = \"400ms\" }";
    assert_eq!(signature(&isolating("client-0", bound)), None);
    let report = isolating("server", bound);
    assert_eq!(signature(&report), Some("expect:unavailable"));
    assert!((500..700).contains(&report.counters["unavailable"]), "{:?}", report.counters);
}

#[test]
fn a_minimum_of_availability_is_a_guarantee_and_another_minimum_is_not() {
    assert_eq!(isolating("server", "'during.cut' = 3").outcome, Outcome::Fail);
    let few = isolating("server", "ops_ok = 100000");
    let many = isolating("server", "ops_ok = { max = 1 }");
    assert_eq!((few.outcome, many.outcome), (Outcome::Unknown, Outcome::Fail));
    assert_eq!(signature(&few), signature(&many));
    assert_ne!(few.failure.unwrap().identity, many.failure.unwrap().identity, "a sweep keeps them apart");
}

#[test]
fn operations_during_a_fault_are_counted_by_client_also_in_a_frozen_run() {
    let sides = "'during.cut' = 3\n'during.cut.client-0' = { max = 0 }";
    assert_eq!(signature(&isolating("client-0", sides)), None);
    assert_eq!(signature(&isolating("server", sides)), Some("expect:during.cut"));
    let report = isolating("client-1", sides);
    assert_eq!(signature(&report), Some("expect:during.cut.client-0"));
    let frozen = Scenario::parse("frozen.toml", report.frozen.as_ref().unwrap()).unwrap();
    assert_eq!(signature(&run(&frozen, 1, RunOptions::default())), signature(&report));
}

#[test]
fn links_fail_only_in_the_main_phase() {
    let setup = "[[workload]]\nname = 'probe'\nphase = 'setup'\n";
    let healed = run(&scenario("", "", &format!("[network]\nloss = 1.0\n{setup}")), 1, <_>::default());
    assert_eq!(signature(&healed), None);
    assert!(healed.counters["net.lost"] > 100);
}

#[test]
fn disks_fail_only_in_the_main_phase() {
    for (key, counter) in [("write_error", "disk.write_errors"), ("sync_error", "disk.sync_errors")] {
        // The main phase is over before the first request arrives, and the clients still run after it.
        let errors = |main: &str| {
            let text = format!(
                "[system]\nname = 'toy'\n[run]\nmain = '{main}'\n[disk]\n{key} = 1.0\n[[workload]]\nname = 'load'"
            );
            let report = run(&Scenario::parse("disks.toml", &text).unwrap(), 1, RunOptions::default());
            report.counters.get(counter).copied().unwrap_or(0)
        };
        assert!(errors("1s") > 0, "{key}");
        assert_eq!(errors("1us"), 0, "{key}");
    }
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
