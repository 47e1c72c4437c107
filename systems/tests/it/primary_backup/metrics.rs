//! Consistency latency.

use testkit::latency::{fault, measured, p50_ms};

#[test]
fn primary_backup_writes_are_visible_when_both_have_them() {
    let of = |rules: &str| measured(primary_backup::system, rules);
    let calm = of("");
    assert!(calm.time_ns.count() > 30 && calm.open == 0, "{calm:?}");
    assert!(p50_ms(&calm.time_ns) < 10, "{calm:?}");
    // On a much slower link, the primary would give up each write before the backup's reply arrives.
    let with_slow = of(&fault("link = { from = 'server', to = 'server', set.latency.constant = '15ms' }"));
    assert!(with_slow.time_ns.count() > 30 && p50_ms(&with_slow.time_ns) >= 15, "{with_slow:?}");
}
