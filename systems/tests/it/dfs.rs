//! Tests that the distributed file system rejects settings that are impossible or have no effect.

use seedbed::{Scenario, validate};

/// Validates a scenario with further keys of `[system]` and with one workload, and returns the error if there is one.
fn validation_error(system: &str, workload: &str, args: &str) -> Option<String> {
    let text = format!("[system]\nname = 'dfs'\n{system}\n[[workload]]\nname = '{workload}'\nargs = {{ {args} }}");
    let scenario = Scenario::parse("settings.toml", &text).unwrap_or_else(|error| panic!("{error}"));
    validate(&*dfs::system(), &scenario).err().map(|error| error.to_string())
}

#[test]
fn settings_at_their_limits_are_valid() {
    assert_eq!(validation_error("zones = 5", "mixed", "reads = 1.0, snapshots = 0.0"), None);
}

#[test]
fn a_setting_without_effect_is_an_error() {
    for (system, workload, args, expected) in [
        ("zones = 6", "mixed", "", "each zone needs a server"),
        ("replicas = 6", "mixed", "", "each replica needs a server"),
        ("zones = 2\nreplicas = 1\nmin_replicas = 1", "mixed", "", "no effect with `replicas = 1`"),
        ("space_bytes = 1_000", "mixed", "", "less than one chunk"),
        ("heartbeat_timeout = \"200ms\"", "mixed", "", "must be more than `report_interval`"),
        ("location_ttl = \"0s\"", "mixed", "fresh = 0.5", "`fresh` has no effect"),
        ("", "mixed", "reads = 0.0, fresh = 0.5", "`fresh` has no effect"),
        ("", "mixed", "reads = 1.0, snapshots = 0.5", "`snapshots` has no effect"),
        ("", "mixed", "appends = 0.0, record_bytes = 50", "`record_bytes` has no effect"),
        ("", "settle", "slot_bytes = 7", "expected 8 to 65536"),
    ] {
        let error = validation_error(system, workload, args).expect(expected);
        assert!(error.contains(expected), "expected `{expected}` in:\n{error}");
    }
}
