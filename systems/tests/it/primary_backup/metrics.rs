//! Consistency latency.

use testkit::latency::{measured, p50_ms, slow};

#[test]
fn primary_backup_writes_are_visible_when_both_have_them() {
    let of = |rules: &str| measured(primary_backup::system, rules);
    let calm = of("");
    assert!(calm.time_ns.count() > 30 && calm.open == 0, "{calm:?}");
    assert!(p50_ms(&calm.time_ns) < 10, "{calm:?}");
    let with_slow = of(&slow("server", "server"));
    assert!(p50_ms(&with_slow.time_ns) >= 60, "{with_slow:?}");
}
