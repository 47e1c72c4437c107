//! Consistency latency and load balance.

use testkit::latency::{measured, metrics, p50_ms, slow};

#[test]
fn primary_backup_writes_are_visible_when_both_have_them() {
    let of = |rules: &str| measured(primary_backup::system, rules);
    let calm = of("");
    assert!(calm.time_ns.count() > 30 && calm.open == 0, "{calm:?}");
    assert!(p50_ms(&calm.time_ns) < 10, "{calm:?}");
    let with_slow = of(&slow("server", "server"));
    assert!(p50_ms(&with_slow.time_ns) >= 60, "{with_slow:?}");
}

#[test]
fn the_work_of_primary_backup_is_what_its_servers_apply() {
    let balance = metrics(primary_backup::system, "").balance.expect("there was work");
    assert_eq!(balance.work, "pb.applied");
    // Primary and backup apply the same, the third server nothing; the view service, which gets the most datagrams, is
    // no server.
    let busiest = balance.max_over_mean.max().expect("one run");
    assert!((1_490_000..=1_560_000).contains(&busiest), "{busiest}");
}
