//! Scenarios of Raft with other parameters, in which something goes wrong; and its consistency latency.

#![allow(clippy::disallowed_methods, reason = "the tests read scenario files")]

use seedbed::{RunOptions, Scenario, run};
use testkit::latency::{measured, p50_ms, slow};

/// Without pre-votes a server that comes back has a higher term, and deposes the leader.
#[test]
fn a_server_that_comes_back_deposes_the_leader_without_pre_votes() {
    let text = std::fs::read_to_string("../../scenarios/raft/undisturbed.toml").expect("it is there");
    let text = format!("{text}\n[system.raft]\npre_vote = false\n");
    let scenario = Scenario::parse("undisturbed.toml", &text).unwrap_or_else(|error| panic!("{error}"));
    let options = RunOptions::default().freeze(true);
    let report = run(&*raft_log::system(), &scenario, 0, options).unwrap_or_else(|error| panic!("{error}"));
    let failure = report.failure.expect("it fails");
    assert_eq!(failure.signature, "expect:raft.became_leader");
    assert!(failure.explanation.contains("exactly 1 time"), "{}", failure.explanation);
    // The least is left out of a frozen run, and the most stays.
    let frozen = report.frozen.expect("it was asked for");
    assert!(frozen.contains("max = 1") && !frozen.contains("min = "), "{frozen}");
    let frozen = Scenario::parse("frozen.toml", &frozen).unwrap_or_else(|error| panic!("{error}"));
    let again = run(&*raft_log::system(), &frozen, 0, RunOptions::default()).unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(again.failure.expect("it fails again").signature, failure.signature);
}

#[test]
fn raft_entries_are_visible_when_the_slowest_member_has_applied_them() {
    let of = |rules: &str| measured(raft_log::system, rules);
    let calm = of("");
    assert!(calm.time_ns.count() > 200 && calm.open == 0, "{calm:?}");
    assert!(p50_ms(&calm.time_ns) < 40, "{calm:?}");
    // Whether it leads or follows: from there to the others, or from them.
    let with_slow = of(&[slow("server-1", "server"), slow("server", "server-1")].join("\n"));
    assert!(p50_ms(&with_slow.time_ns) >= 60, "{with_slow:?}");
    // The others go on without the one that is down, and it must have the entries too.
    let crash = "[[fault]]\nat = \"1s\"\nfor = \"3s\"\ndo = { crash = \"server-1\" }";
    let crashed = of(crash);
    assert!(crashed.time_ns.max() > Some(2_500_000_000) && crashed.open == 0, "{crashed:?}");
}

#[test]
fn raft_visibility_counts_new_members_but_not_former_ones() {
    let scenario = |members: &str| {
        let change = format!(
            "[[fault]]\nat = \"500ms\"\ndo = {{ action = {{ name = \"raft.members\", args = {{ voters = {members}, learners = [] }} }} }}"
        );
        // Whoever is cut off does not lead: the others go on.
        let lead = "[[fault]]\nat = \"1s\"\ndo = { action = { name = \"raft.transfer\", args = { to = 0 } } }";
        let cut = "[[fault]]\nat = \"1500ms\"\ndo = { isolate = \"server-2\" }";
        measured(raft_log::system, &format!("{change}\n{lead}\n{cut}"))
    };
    let without = scenario("[0, 1]");
    let with = scenario("[0, 1, 2]");
    assert!(p50_ms(&without.time_ns) < 40, "{without:?}");
    assert!(without.time_ns.percentile(90) < Some(1_000_000_000), "{without:?}");
    assert!(with.time_ns.percentile(90) > Some(2_000_000_000), "{with:?}");
}
