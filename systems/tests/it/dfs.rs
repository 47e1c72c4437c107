//! Which settings are errors.

use seedbed::{Scenario, validate};

#[test]
fn a_setting_without_effect_is_an_error() {
    for (system, workload, args, expected) in [
        ("zones = 5", "mixed", "reads = 1.0, snapshots = 0.0", ""),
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
        let text =
            format!("[system]\nname = \"dfs\"\n{system}\n[[workload]]\nname = \"{workload}\"\nargs = {{ {args} }}");
        let scenario = Scenario::parse("settings.toml", &text).unwrap_or_else(|error| panic!("{error}"));
        let error = validate(&*dfs::system(), &scenario).err().map(|error| error.to_string()).unwrap_or_default();
        assert!(error.contains(expected) && error.is_empty() == expected.is_empty(), "{text}\n{error}");
    }
}
