//! Wrong parameters and arguments are an error of the scenario, with their place.

use seedbed::{Scenario, validate};

/// The error of a scenario that continues `[system]` with this text.
fn said(text: &str) -> Option<String> {
    let text = format!("[system]\nname = \"kv\"\n{text}\n");
    let scenario = Scenario::parse("kv.toml", &text).expect("the file is well-formed");
    validate(&*kv::system(), &scenario).err().map(|error| error.to_string())
}

#[test]
fn an_unknown_parameter_of_raft_is_reported() {
    assert_eq!(said("reads = 'lease'\n[system.raft]\ntick = \"10ms\"\nclock_drift = 0.1\nforward = false"), None);
    let unknown = said("[system.raft]\nelecton_ticks = 25").expect("there is no such key");
    assert!(unknown.contains("kv.toml:4:1") && unknown.contains("did you mean `election_ticks`?"), "{unknown}");
}

#[test]
fn settings_that_would_have_no_effect_or_fail_in_the_run_are_reported() {
    let workload = |args| format!("[[workload]]\nname = 'mixed'\nargs = {{ {args} }}");
    let fault = |what| format!("[[fault]]\nat = '1s'\ndo = {what}");
    let members = |args| fault(format!("{{ action = {{ name = 'kv.members', args = {{ {args} }} }} }}"));
    let reconfigure = fault("{ reconfigure = { nodes = 'server-0', with = { reads = 'lease' } } }".into());
    for (text, expected) in [
        ("raft.forward = true", "`raft.forward` is not for replicas"),
        ("reads = 'log'\nraft.lease_reads = true", "`raft.lease_reads` is not for replicas"),
        ("reads = 'lease'\nraft.stickiness = false", "leases need `stickiness = true`"),
        (&format!("raft.stickiness = false\n{reconfigure}"), "leases need `stickiness = true`"),
        ("reads = 'lease'\nraft.clock_drift = 0.9", "leaves no lease"),
        ("raft.clock_drift = 0.1", "no effect without leases"),
        ("raft.heartbeat_ticks = 10", "must be below `election_ticks`"),
        ("snapshot_bytes = 0\nraft.snapshot_chunk = 100", "makes no snapshots"),
        ("clients = 1\nmax_value = 2_000_000\n[[workload]]\nname = 'boundaries'", "must fit a log entry"),
        ("clients = 2\n[[workload]]\nname = 'boundaries'", "must be the only writer"),
        ("[[workload]]\nname = 'boundaries'\non = 'client-0'\n[[workload]]\nname = 'mixed'", "excludes `mixed`"),
        (&workload("think = [\"9ms\", \"1ms\"]"), "a minimum and then a maximum"),
        (&workload("reads = 40"), "40"),
        (&members("voters = []"), "needs a voter"),
        (&members("voters = [0, 1], learners = [1]"), "both a voter and a learner"),
    ] {
        let error = said(text).unwrap_or_else(|| panic!("accepted: {text}"));
        assert!(error.contains(expected) && error.contains("kv.toml:"), "{text}: {error}");
    }
}

#[test]
fn changes_that_conflict_only_with_each_other_are_reported_by_the_run() {
    let fault = |with| format!("[[fault]]\nat = '1ms'\ndo.reconfigure = {{ nodes = 'server-0', with.{with} }}\n");
    let text = format!("system.name = 'kv'\n{}{}", fault("raft.stickiness = false"), fault("reads = 'lease'"));
    let scenario = Scenario::parse("kv.toml", &text).unwrap();
    let error = seedbed::run(&*kv::system(), &scenario, 1, seedbed::RunOptions::default()).unwrap_err().to_string();
    assert!(error.contains("leases need `stickiness = true`"), "{error}");
}
