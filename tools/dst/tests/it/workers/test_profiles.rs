//! The saved run of a test that `cargo test` has handed over is retested with the profile that it had.

use std::fs;

use e2e::{Exit, Project, run};
use seedbed::existing_tests::CLUSTER_PROTOCOL;
use serde_json::{Value, json};

use super::program;
use super::test_host::{TARGET, package};

/// The values of the switch for the layout of the build directory. From Cargo 1.100 on, both give the new one.
const NEW_LAYOUT: [&str; 2] = ["false", "true"];

/// A package whose test fails only without debug assertions. Its script `hand-over` stands in for `seedbed-test`.
fn project(new_layout: &str) -> Project {
    let project = package(&[("tests/t.rs", "#[test] fn checked() { assert!(cfg!(debug_assertions)) }")]);
    project.edit("Cargo.toml", "[workspace]", "[workspace]\n[profile.ci]\ninherits = 'release'");
    let test = json!({
        "executable": "$1", "package": "tool", "kind": "test", "crate_name": "t", "features": "", "name": "checked",
        "shows_output": false,
    });
    let test = format!("{CLUSTER_PROTOCOL}:{test}").replace('"', "\\\"");
    // `dst` ends when its input does, which a named pipe that is also open for writing never will.
    project.shell("mkfifo input");
    let script = format!("#!/bin/sh\nexec \"$DST\" test --seeds=1 --jobs=1 --cluster-test \"{test}\" <>input");
    project.write_executable("hand-over", script);
    project
        .with_env("DST", program())
        .with_env("RUSTC_BOOTSTRAP", "1")
        .with_env("CARGO_UNSTABLE_BUILD_DIR_NEW_LAYOUT", new_layout)
}

/// The command that retests the failure of a report.
fn retest_of(report: &str) -> String {
    let saved = report.split_once(" replay ").expect(report).1.lines().next().unwrap();
    format!("retest {saved} --jobs 1")
}

/// Builds the test with the profile `ci`, and returns its path.
fn build(project: &Project) -> String {
    let mut cargo = project.command_of(env!("CARGO"), "test --profile ci --no-run --message-format=json");
    let messages = String::from_utf8(cargo.output().unwrap().stdout).unwrap();
    let mut messages = messages.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    messages.find_map(|message| message["executable"].as_str().map(str::to_owned)).unwrap()
}

/// Starts a test without Cargo, and returns the command that retests its failure.
fn fail_directly(project: &Project, executable: &str) -> String {
    let mut test = project.command_of(project.path("hand-over"), executable);
    // As if a program that `cargo run` has started had started the test.
    test.env("LD_LIBRARY_PATH", project.path("target/debug"));
    retest_of(&run(&mut test).expect(Exit::BugFound).text())
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_test_that_cargo_has_started_keeps_its_profile() {
    for new_layout in NEW_LAYOUT {
        for flags in [
            "--release",
            &format!("--profile ci --target {TARGET}"),
            "--profile ci --target-dir other",
            "--release --config build.build-dir='other'",
        ] {
            let project = project(new_layout);
            let line = format!("test {flags} --config target.{TARGET}.runner='./hand-over'");
            let report = run(&mut project.command_of(env!("CARGO"), &line)).text();
            project.dst(&retest_of(&report)).expect(Exit::BugFound);
        }
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn cargo_confirms_the_profile_of_a_test_that_it_has_not_started() {
    for new_layout in NEW_LAYOUT {
        let project = project(new_layout);
        let retest = fail_directly(&project, &build(&project));
        project.edit("tests/t.rs", "assert!", "println!(); assert!");
        project.dst(&retest).expect(Exit::BugFound);
        assert!(!project.path("target/debug").exists());
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_test_of_an_unknown_profile_is_not_retested() {
    let project = project("true");
    // The path suggests a profile with which the test passes.
    let copy = project.path("target/debug/deps/t");
    fs::create_dir_all(copy.parent().unwrap()).unwrap();
    fs::copy(build(&project), &copy).unwrap();
    project.dst(&fail_directly(&project, copy.to_str().unwrap())).expect(Exit::BadInput);
}
