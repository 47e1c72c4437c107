//! The workflows that `dst new workflows` writes.

use e2e::{Exit, Project, assert_has};
use serde_json::{Value, json};

use super::emulator::{Fault, GitHub};
use super::{NO_VARIABLE_OF_OURS, actions, default_rust};
use crate::DST_PROGRAMS;

const NIGHTLY: &str = ".github/workflows/seedbed-nightly.yml";
const PULL_REQUEST: &str = ".github/workflows/seedbed-pull-request.yml";
const SCENARIO: &str = "scenarios/programs/store.toml";

/// A Redis that only the emulated package provides. It syncs each write, and so survives the power loss.
const STORE: &str = r#"
[system]
name = "programs"
packages = ["emulated-server"]
[system.roles.server]
command = "emulated-server"
args = ["--appendonly", "yes", "--appendfsync", "always", "--protected-mode", "no"]
[system.roles.client]
connect = { port = 6379, fail = "^-LOADING" }
operations.get = { send = "GET {key}\r\n", ok = '^\$(-1|\d+\r\n\w*)\r\n' }
operations.put = { send = "SET {key} {value}\r\n", ok = '^\+OK\r\n' }
[run]
main = "1s"
max_down = "all"
[disk]
model = "ext4"
[[fault]]
at = "500ms"
for = "100ms"
do.crash = "server"
"#;

/// A repository with one file, and the workflows for it.
fn with_workflows(file: &str, text: &str) -> GitHub {
    let github = GitHub::new(tempfile::tempdir().unwrap(), DST_PROGRAMS.into());
    github.commit(file, text);
    let checkout = Project::at(github.repository.path(), DST_PROGRAMS);
    checkout.dst("new workflows --git https://example.com/seedbed.git").expect(Exit::Passed);
    github
}

/// A repository with that scenario and the workflows, with sweeps of few seeds.
fn project() -> GitHub {
    let github = with_workflows(SCENARIO, STORE);
    github.edit(NIGHTLY, "shards: 4", "shards: 2");
    github.edit(NIGHTLY, "--for 10m", "--seeds 2");
    github.edit(PULL_REQUEST, "--seeds 20", "--seeds 2");
    github
}

#[test]
#[ignore = "emulates GitHub Actions: .ci/run github"]
fn each_machine_installs_the_packages_and_a_pull_request_with_a_bug_is_red() {
    let mut github = project();
    github.run(NIGHTLY, &[], &[]);
    assert_has(&github.summary, &["# Passed", "2 runs"]);
    assert_eq!(github.built_and_saved(), (true, true));

    github.edit(SCENARIO, "always", "no");
    github.run(PULL_REQUEST, &[], &["merge"]);
    assert_has(&github.log, &["1 scenario: all right"]);
    assert_has(&github.summary, &[&format!("\ndst replay {SCENARIO} ")]);
    assert_eq!(github.built_and_saved(), (false, false));
    assert!(!has_uploaded_bundle(&github));

    github.edit(PULL_REQUEST, "#program-bundles", "program-bundles");
    github.run(PULL_REQUEST, &[], &["merge"]);
    assert_has(&github.summary, &["\ndst replay target/sweep/bugs/"]);
    assert!(has_uploaded_bundle(&github));
}

#[test]
#[ignore = "emulates GitHub Actions: .ci/run github"]
fn a_project_without_scenarios_gets_workflows_for_its_tests() {
    const NIGHTLY: &str = ".github/workflows/seedbed-tests-nightly.yml";
    const PULL_REQUEST: &str = ".github/workflows/seedbed-tests-pull-request.yml";
    let mut github = with_workflows("go.mod", "module example.com/bank\n");
    // The emulated machines have no compilers, so a script stands for the tests.
    github.commit("test.sh", "exit 0\n");
    github.edit(PULL_REQUEST, "./...", "-- sh test.sh");
    github.edit(NIGHTLY, "--for 10m ./...", "--seeds 4 -- sh test.sh");
    github.edit(NIGHTLY, "shards: 1", "shards: 2");
    github.run(PULL_REQUEST, &[], &[]);
    assert_has(&github.summary, &["# Passed", "20 runs"]);

    github.commit("test.sh", "exit 1\n");
    github.run(NIGHTLY, &[], &["merge"]);
    assert_has(&github.summary, &["test:failed", "4 runs", "new"]);
    assert!(!has_uploaded_bundle(&github));

    github.edit(NIGHTLY, "#program-bundles", "program-bundles");
    github.run(NIGHTLY, &[], &["merge"]);
    assert_eq!(github.remembered(), 2);
    assert!(has_uploaded_bundle(&github));
}

#[test]
#[ignore = "emulates GitHub Actions: .ci/run github"]
fn a_shard_of_tests_that_reaches_its_time_limit_reports_its_failure() {
    const NIGHTLY: &str = ".github/workflows/seedbed-tests-nightly.yml";
    let mut github = with_workflows("go.mod", "module example.com/bank\n");
    github.commit("test.sh", "[ $(od -An -N1 -tu1 /dev/urandom) -lt 128 ]\n");
    github.edit(NIGHTLY, "--for 10m ./...", "--for 10h -- sh test.sh");
    github.run(NIGHTLY, &[("shard 1", Fault::TimedOut("part"))], &["merge", "shard 1"]);
    assert_has(&github.log, &["interrupted: the results are partial"]);
    assert_has(&github.summary, &["test:failed"]);
}

#[test]
#[ignore = "emulates GitHub Actions: .ci/run github"]
fn an_argument_with_a_pattern_reaches_dst_unchanged() {
    const PULL_REQUEST: &str = ".github/workflows/seedbed-tests-pull-request.yml";
    let mut github = with_workflows("go.mod", "module example.com/bank\n");
    // The first pattern matches no file, and the second matches `go.mod`.
    github.commit("test.sh", "[ \"$*\" = 'Raft.* go.?od' ]\n");
    github.edit(PULL_REQUEST, "./...", "-- sh test.sh Raft.* go.?od");
    github.run(PULL_REQUEST, &[], &[]);
}

#[test]
#[ignore = "emulates GitHub Actions: .ci/run github"]
fn neither_the_setup_nor_dst_inherits_a_variable_of_the_workflow() {
    const PULL_REQUEST: &str = ".github/workflows/seedbed-tests-pull-request.yml";
    let mut github = with_workflows("go.mod", "module example.com/bank\n");
    github.commit("check.sh", NO_VARIABLE_OF_OURS);
    // The builds that `dst` starts have its environment, so the setup also puts the check in front of it.
    let wrap = r#"cd "$RUNNER_TEMP"; mv dst real
        printf '#!/bin/sh\nsh check.sh && exec "$RUNNER_TEMP/real" "$@"; exit 2' >dst; chmod +x dst"#;
    github.commit("wrap.sh", wrap);
    github.edit(PULL_REQUEST, "#setup: sudo apt-get install --yes protobuf-compiler", "setup: sh check.sh; sh wrap.sh");
    github.edit(PULL_REQUEST, "--seeds 20 ./...", "--seeds 1 -- /bin/true");
    github.run(PULL_REQUEST, &[], &[]);

    github.edit(PULL_REQUEST, "sh check.sh", "INSTALL=x sh check.sh");
    github.run(PULL_REQUEST, &[], &["check", "merge", "shard 1"]);
}

#[test]
#[ignore = "emulates GitHub Actions: .ci/run github"]
fn the_toolchain_of_the_project_does_not_build_dst() {
    const PULL_REQUEST: &str = ".github/workflows/seedbed-tests-pull-request.yml";
    let mut github = with_workflows("go.mod", "module example.com/bank\n");
    github.edit(PULL_REQUEST, "--seeds 20 ./...", "--seeds 1 -- /bin/true");
    for (version, is_built) in [("1.70", true), ("1.80", false)] {
        github.commit("rust-toolchain", version);
        github.run(PULL_REQUEST, &[], &[]);
        assert_eq!(github.built_and_saved(), (is_built, is_built));
        assert_eq!(github.toolchain(), default_rust());
    }
}

#[test]
#[ignore = "emulates GitHub Actions: .ci/run github"]
fn the_named_rust_builds_dst_but_not_the_project() {
    const PULL_REQUEST: &str = ".github/workflows/seedbed-tests-pull-request.yml";
    let mut github = with_workflows("go.mod", "module example.com/bank\n");
    github.edit(PULL_REQUEST, "--seeds 20 ./...", "--seeds 1 -- /bin/true\n      rust: beta");
    let setup = "setup: test $(rustc -vV) = stable";
    github.edit(PULL_REQUEST, "#setup: sudo apt-get install --yes protobuf-compiler", setup);
    github.run(PULL_REQUEST, &[], &[]);
    assert_eq!(github.toolchain(), "beta");
}

#[test]
#[ignore = "emulates GitHub Actions: .ci/run github"]
fn a_bundle_passes_through_an_artifact_whatever_its_files_are_called() {
    const PULL_REQUEST: &str = ".github/workflows/seedbed-tests-pull-request.yml";
    let mut github = with_workflows("go.mod", "module example.com/bank\n");
    for name in ["00:00:00.log", "\"<>|*?\\", "two\r\nlines"] {
        github.commit(&format!("logs/{name}"), name);
    }
    // An executable is also mapped, and can see its own path.
    let setup = "setup: cp /bin/cat a:b";
    github.commit("test.sh", "./a:b logs/* /proc/self/maps; exit 1\n");
    github.edit(PULL_REQUEST, "#setup: sudo apt-get install --yes protobuf-compiler", setup);
    github.edit(PULL_REQUEST, "#program-bundles", "program-bundles");
    github.edit(PULL_REQUEST, "--seeds 20 ./...", "--seeds 1 -- sh test.sh");
    github.run(PULL_REQUEST, &[], &["merge"]);

    let elsewhere = Project::new(DST_PROGRAMS);
    actions::write(elsewhere.directory(), &github.storage.artifacts["tests-pull-request-report-1"]);
    let bundle = elsewhere.shell("ls -d bugs/shard-1/*").out;
    let report: Value = serde_json::from_str(&elsewhere.read(format!("{}/report.json", bundle.trim()))).unwrap();
    let replayed = elsewhere.dst(&format!("replay {bundle} --json")).expect(Exit::BugFound);
    replayed.expect_json(json!({ "digest": report["digest"] }));
}

fn has_uploaded_bundle(github: &GitHub) -> bool {
    github.storage.artifacts.values().flat_map(|files| files.keys()).any(|path| path.starts_with("bugs"))
}

#[test]
#[ignore = "emulates GitHub Actions: .ci/run github"]
fn a_program_without_a_package_is_built_by_the_setup() {
    let mut github = project();
    github.edit(SCENARIO, "packages = [\"emulated-server\"]", "");
    github.edit(SCENARIO, "emulated-server", "./own-server");
    github.run(PULL_REQUEST, &[], &["check", "merge", "shard 1"]);

    github.edit(PULL_REQUEST, "#setup: make", "setup: cp \"$(command -v redis-server)\" own-server");
    github.run(PULL_REQUEST, &[], &[]);
    assert_has(&github.summary, &["# Passed", "2 runs"]);
}
