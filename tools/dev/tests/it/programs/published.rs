//! Checks the rows of "Reproducing published failures" in the book. CI selects tests by the first word of their names.
//!
//! A *limit* is an anomaly that a server's manual documents, and a *bug* is one that it does not allow. A *control* is
//! a similar scenario that must pass, for example because it has a safer setting or another release.
//!
//! Scenarios are edited as TOML tables: [`key`] returns the value at a dotted path, and [`omit`] removes an inherited
//! one.

use std::env;

use e2e::Exit;
use toml::{Table, toml};

use super::{Lab, TIMEOUT, first_failure, keep_isolation_levels, key, omit};

struct Limit {
    /// A path below `scenarios`, or the name of a preset.
    name: &'static str,
    /// The beginning of the failure's signature.
    signature: &'static str,
    /// Patterns that the narrative of the shrunk run must match.
    causes: &'static [&'static str],
}

const LIMITS: [Limit; 8] = [
    // A follower lags even without the partition, so the shrinker may remove that.
    Limit { name: "servers/published/etcd-serializable", signature: "linearizable", causes: &["serializable\": true"] },
    Limit { name: "servers/published/etcd-lock", signature: "linearizable", causes: &["pause"] },
    Limit { name: "servers/published/zookeeper-reads", signature: "linearizable", causes: &[] },
    Limit { name: "servers/published/jetstream-power-loss", signature: "history:lost", causes: &["crash"] },
    // A stalled primary causes the same failover as a partitioned one.
    Limit { name: "redis-sentinel", signature: "history:lost", causes: &["fault: ", "becomes primary"] },
    Limit { name: "redis-cluster", signature: "history:lost", causes: &["partition"] },
    Limit { name: "servers/published/postgres-repeatable-read", signature: "isolation:G2-item", causes: &[] },
    Limit { name: "servers/published/postgres-asynchronous", signature: "isolation", causes: &["promote"] },
];

const CONTROLS: [&str; 8] = [
    "zookeeper",
    "postgres-standby",
    "servers/redis/always",
    "servers/published/etcd-linearizable",
    "servers/published/etcd-lock-guarded",
    "servers/published/jetstream-kill",
    "servers/published/postgres-snapshot-isolation",
    "servers/published/postgres-serializable",
];

#[test]
#[ignore = "needs five servers: .ci/run programs_published"]
fn limits_are_found_shrunk_and_explained() {
    for Limit { name, signature, causes } in LIMITS {
        let lab = Lab::in_repository();
        let mut scenario = lab.failing_scenario(name);
        // A preset lists the documented anomalies as known failures, which would keep the sweep from reporting them.
        let is_preset = !name.contains('/');
        if is_preset {
            omit(&mut scenario, "expect.known");
        }
        let swept = lab.sweep(&scenario, "--seeds 40 --fail-fast --jobs 1");
        let cpu_seconds = swept.last()["cpu_seconds"].take();
        let seed = first_failure(swept)["seed"].take();
        println!("{name}: found with seed {seed} in {cpu_seconds} CPU seconds");

        // `sweep` has written the scenario to this file.
        let scenario = lab.file("swept.toml");
        let minimal = lab.file("minimal.toml");
        let line = format!("shrink {scenario} {seed} --for 1m --output {minimal} --json {TIMEOUT}");
        let shrunk = lab.dst(&line).expect(Exit::Passed).last();
        assert!(shrunk["signature"].as_str().unwrap().starts_with(signature), "{name}: {shrunk}");
        lab.assert_narrative(&minimal, causes);
    }
}

#[test]
#[ignore = "needs five servers: .ci/run programs_controls"]
fn controls_pass() {
    let lab = Lab::in_repository();
    for name in CONTROLS {
        let summary =
            lab.sweep(&lab.scenario(name), "--seeds 200 --for 3m --jobs 1 --strict").expect(Exit::Passed).last();
        println!("{name}: {} runs have passed", summary["passed"]);
    }
}

/// Prefers an old release, whose directory `.ci/run` has put into a variable.
pub(super) fn with_release(variable: &str) -> Lab {
    Lab::in_repository().preferring(env::var_os(variable).unwrap_or_else(|| panic!("{variable} is not set")))
}

/// Asserts that one of the first `seeds` seeds fails with a signature that begins with one of `wanted`.
///
/// The search ends at that failure, so a generous number costs nothing, and allows for other builds of the server.
#[track_caller]
pub(super) fn assert_finds(lab: &Lab, scenario: &Table, seeds: u64, wanted: &[&str]) {
    let mut others = Vec::new();
    let mut first = 0;

    // A sweep stops at any failure. If that is not a wanted one, the next sweep continues after its seed.
    while first < seeds {
        let summary = lab.sweep(scenario, &format!("--seeds {first}..{seeds} --fail-fast --jobs 1")).last();
        let failures = summary["failures"].as_array().unwrap();
        let Some(last) = failures.iter().filter_map(|failure| failure["seed"].as_u64()).max() else { break };
        for failure in failures {
            let signature = failure["signature"].as_str().unwrap();
            if wanted.iter().any(|wanted| signature.starts_with(wanted)) {
                println!("seed {} has `{signature}`", failure["seed"]);
                return;
            }
            println!("seed {} has another failure, `{signature}`", failure["seed"]);
            others.push(signature.to_owned());
        }
        first = last + 1;
    }
    panic!("expected one of {wanted:?} within {seeds} seeds, found {others:?}");
}

/// Asserts that all runs pass. The exit code is ignored, since the scenario may have expectations that need the bug.
#[track_caller]
fn assert_finds_nothing(lab: &Lab, scenario: &Table, seeds: u64) {
    let summary = lab.sweep(scenario, &format!("--seeds {seeds}")).last();
    assert_eq!(summary["passed"], seeds, "{}", summary["failures"]);
}

fn etcd_bug(name: &str) -> Table {
    Lab::in_repository().failing_scenario(&format!("servers/bugs/etcd-{name}"))
}

#[test]
#[ignore = "needs two releases of etcd: .ci/run bugs"]
fn aimed_scenarios_find_the_bugs_of_etcd() {
    assert_finds(&with_release("OLD_ETCD"), &etcd_bug("acknowledges-before-its-sync"), 40, &["version:order"]);
    let packaged = Lab::in_repository();
    assert_finds(&packaged, &etcd_bug("revision-decreases"), 300, &["version:order"]);
    assert_finds(&packaged, &etcd_bug("watch-goes-back"), 20, &["watch:duplicate"]);
    assert_finds(&packaged, &etcd_bug("watch-skips-a-deletion"), 100, &["watch:gap"]);
    assert_finds(&packaged, &etcd_bug("stale-read"), 200, &["linearizable"]);
}

#[test]
#[ignore = "needs two releases of etcd: .ci/run programs_bugs"]
fn bugs_of_etcd_are_absent_from_other_releases() {
    assert_finds_nothing(&Lab::in_repository(), &etcd_bug("acknowledges-before-its-sync"), 40);
    assert_finds_nothing(&with_release("OLD_ETCD"), &etcd_bug("stale-read"), 50);
}

/// The preset of a database without faults, and with many sessions at one isolation level. It finds an anomaly within a
/// few seeds, and avoids the server's other bugs.
fn dense_preset(lab: &Lab, name: &str, level: &str, main: &str) -> Table {
    let mut preset = lab.unavoiding_scenario(name);
    omit(&mut preset, "swarm");
    keep_isolation_levels(&mut preset, &[level]);
    preset.extend(toml! { workload = [{ name = "mixed", args = { concurrency = 12, custom = 0.0 } }] });
    *key(&mut preset, "run.main") = main.into();
    preset
}

fn postgres_bug(lab: &Lab) -> Table {
    dense_preset(lab, "postgres", "SERIALIZABLE", "2s")
}

#[test]
#[ignore = "needs an old PostgreSQL: .ci/run bugs"]
fn aimed_preset_finds_the_bug_of_postgres() {
    let old = with_release("OLD_POSTGRES");
    assert_finds(&old, &postgres_bug(&old), 80, &["isolation:G2-item"]);
}

#[test]
#[ignore = "needs PostgreSQL: .ci/run programs_bugs"]
fn bugs_of_postgres_are_absent_from_a_later_release() {
    let packaged = Lab::in_repository();
    assert_finds_nothing(&packaged, &postgres_bug(&packaged), 8);
}

/// Takes `REPEATABLE READ` for snapshot isolation, which is more than the manual promises and the preset demands.
fn mariadb_bug(lab: &Lab) -> Table {
    let mut preset = dense_preset(lab, "mariadb", "REPEATABLE READ", "1s");
    key(&mut preset, "system.settings.isolation.one_of")[0]["level"] = "strong-snapshot-isolation".into();
    preset
}

#[test]
#[ignore = "needs MariaDB: .ci/run bugs"]
fn aimed_preset_finds_the_bug_of_mariadb() {
    let lab = Lab::in_repository();
    assert_finds(&lab, &mariadb_bug(&lab), 20, &["isolation:G-single", "isolation:lost-update"]);
}

#[test]
#[ignore = "needs MariaDB: .ci/run programs_bugs"]
fn bugs_of_mariadb_are_absent_with_snapshot_isolation() {
    let lab = Lab::in_repository();
    let mut preset = mariadb_bug(&lab);
    *key(&mut preset, "system.settings.config") = "innodb_snapshot_isolation = ON".into();
    assert_finds_nothing(&lab, &preset, 4);
}

#[test]
#[ignore = "needs etcd and an old PostgreSQL: .ci/run programs_bugs"]
fn bugs_are_found_by_the_presets_without_their_known_failures() {
    let debian = Lab::in_scratch().preferring("/usr/bin");
    let mut etcd = debian.unavoiding_scenario("etcd");
    omit(&mut etcd, "expect.known");
    assert_finds(&debian, &etcd, 100, &["always:a progress notification"]);

    // That bug is in a fifth of the runs, and would end most of the long ones before a member receives a snapshot.
    let frequent_bug = toml! { continue_after = "always:a progress notification*" };
    *key(&mut etcd, "expect.known") = vec![frequent_bug].into();
    // Two fifths of the preset's runs have no follower or no watch, and would only make the search longer.
    *key(&mut etcd, "system.roles.server.count") = 3.into();
    *key(&mut etcd, "system.roles.client.history.model") = "register".into();
    assert_finds(&debian, &etcd, 400, &["watch:duplicate"]);

    let old = with_release("OLD_POSTGRES");
    assert_finds(&old, &old.unavoiding_scenario("postgres"), 200, &["isolation:G2-item"]);
}
