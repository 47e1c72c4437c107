//! Tests that the presets pass on the servers that only conda-forge provides, and that they work as *gates*: as checks
//! of a user's own configuration or upgrade of a server.

use std::env;

use e2e::Exit;
use toml::{Table, toml};

use super::published::{assert_finds, with_release};
use super::{Lab, key, omit};

const FLAGS: &str = "--seeds 4 --strict --verify";

#[test]
#[ignore = "needs MongoDB: .ci/run programs_presets"]
fn mongodb_passes() {
    let lab = Lab::in_scratch();
    lab.sweep(&lab.scenario("mongodb"), FLAGS).expect(Exit::Passed);
}

#[test]
#[ignore = "needs MySQL: .ci/run programs_presets"]
fn mysql_passes_with_the_preset_for_mariadb() {
    let lab = Lab::in_scratch();
    lab.sweep(&lab.scenario("mariadb"), FLAGS).expect(Exit::Passed);
}

#[test]
#[ignore = "needs RabbitMQ: .ci/run programs_presets"]
fn rabbitmq_passes() {
    let lab = Lab::in_scratch();
    lab.sweep(&lab.scenario("rabbitmq"), FLAGS).expect(Exit::Passed);
}

/// A short run of a preset with these lines of configuration, and without generated faults.
fn configured(lab: &Lab, name: &str, config: &str) -> Table {
    let mut preset = lab.scenario(name);
    omit(&mut preset, "swarm");
    *key(&mut preset, "system.settings.config") = config.into();
    *key(&mut preset, "run.main") = "1100ms".into();
    *key(&mut preset, "run.max_down") = "all".into();
    preset
}

#[test]
#[ignore = "needs Debian's servers: .ci/run programs_gates"]
fn gates_work_with_a_login() {
    let redis = "user app on >secret ~* &* +@all";
    let nats = "accounts { APP { jetstream: enabled, users: [{ user: app, password: secret }] } }";
    let lab = Lab::in_scratch();
    for (name, config) in [
        ("etcd", ""),
        ("mariadb", ""),
        ("nats", nats),
        ("postgres-standby", ""),
        ("redis-cluster", redis),
        ("redis-sentinel", redis),
        ("zookeeper", ""),
    ] {
        let mut preset = configured(&lab, name, config);
        *key(&mut preset, "system.settings.user") = "app".into();
        *key(&mut preset, "system.settings.password") = "secret".into();
        let summary = lab.sweep(&preset, "--seeds 1").last();
        assert_eq!(summary["passed"], 1, "{name}: {summary}");
    }
}

#[test]
#[ignore = "needs Debian's servers: .ci/run programs_gates"]
fn gates_fail_without_syncs_despite_their_known_failures() {
    let lab = Lab::in_scratch();
    for (name, config) in [
        ("mariadb", "innodb_flush_log_at_trx_commit = 0\nskip_log_bin"),
        ("postgres", "synchronous_commit = off"),
        ("redis", "appendfsync no"),
    ] {
        let mut preset = configured(&lab, name, config);
        preset.extend(toml! { fault = [{ at = "900ms", "for" = "10ms", "do" = { crash = "server" } }] });
        assert_finds(&lab, &preset, 20, &["linearizable", "isolation", "always"]);
    }
}

#[test]
#[ignore = "needs two releases of etcd: .ci/run programs_gates"]
fn gates_upgrade_etcd() {
    let lab = with_release("OLD_ETCD");
    let mut preset = lab.scenario("etcd");
    *key(&mut preset, "system.roles.server.count") = 3.into();
    *key(&mut preset, "system.roles.server.versions.next") = "/usr/bin/etcd".into();
    *key(&mut preset, "swarm.upgrade.version") = "next".into();
    assert_passes_with_two_releases(&lab, &preset);
}

#[test]
#[ignore = "needs two releases of ZooKeeper: .ci/run programs_gates"]
fn gates_upgrade_zookeeper() {
    let lab = Lab::in_scratch();
    let mut preset = lab.scenario("zookeeper");
    let jars = env::var("NEW_ZOOKEEPER").expect("NEW_ZOOKEEPER is set");
    // The manifest of Debian's `zookeeper.jar` names the installed `zookeeper-jute.jar`, so the new one comes first.
    let classpath = "/next/zookeeper-jute.jar:/next/zookeeper.jar:/usr/share/java/slf4j-simple.jar";
    *key(&mut preset, "system.roles.server.files./next.host") = jars.into();
    *key(&mut preset, "swarm.upgrade.settings.classpath") = classpath.into();
    // `avoid_known` leaves out the causes of the other known bugs.
    *key(&mut preset, "swarm.crashes") = false.into();
    assert_passes_with_two_releases(&lab, &preset);
}

#[track_caller]
fn assert_passes_with_two_releases(lab: &Lab, preset: &Table) {
    let summary = lab.sweep(preset, "--seeds 2").expect(Exit::Passed).last();
    assert_eq!(summary["scenarios"][0]["releases"].as_array().unwrap().len(), 2, "{summary}");
}
