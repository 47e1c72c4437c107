//! `dst explain` for the failures of `dst test` and of cluster tests: its colours, and its page in a real browser.

use std::process::Command;

use super::test::{command, failed_run, run};
use super::{BUG_FOUND, PASSED, STORE, program};
use crate::browser::assert_page_explains;

const WORKSPACE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// The exit code of `cargo test` if a test fails.
const TEST_FAILED: i32 = 101;

#[test]
fn colours_change_nothing_else_in_a_narrative() {
    let directory = tempfile::tempdir().unwrap();
    let report = run(command("test --seeds 1 -- sh -c false").current_dir(&directory), BUG_FOUND);
    let (scenario, seed) = failed_run(&report);
    let mut explain = command(&format!("explain {scenario} {seed} --text"));
    explain.current_dir(&directory).env_remove("NO_COLOR").env_remove("CLICOLOR_FORCE");

    let plain = run(&mut explain, PASSED);
    let coloured = run(explain.env("CLICOLOR_FORCE", "1"), PASSED);
    assert!(coloured.contains("\x1b[31;1mthe check "), "{coloured:?}");
    assert_eq!(anstream::adapter::strip_str(&coloured).to_string(), plain);
    assert_eq!(run(explain.env("NO_COLOR", "1"), PASSED), plain);
}

#[test]
#[ignore = "needs Chromium: .ci/run browser"]
fn the_page_explains_a_failure_of_dst_test_in_a_browser() {
    let directory = tempfile::tempdir().unwrap();
    let mut dst_test = command("test --seeds 1 -- sh -c");
    dst_test.arg("echo as planned; exit 1").current_dir(&directory);
    let report = run(&mut dst_test, BUG_FOUND);

    let (scenario, seed) = failed_run(&report);
    assert_page_explains(&["the test prints: as planned"], |page| {
        run(command(&format!("explain {scenario} {seed} -o {page}")).current_dir(&directory), PASSED);
    });
}

#[test]
#[ignore = "needs Chromium: .ci/run browser"]
fn the_page_explains_a_cluster_test_in_a_browser() {
    // The tests of `sim/cluster` include some that fail on purpose.
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["test", "--package", "seedbed-test", "--test", "it"]).current_dir(WORKSPACE);
    cargo.args(["--", "--ignored", "--exact", "reports::failing_tests::asserts"]);
    cargo.env("DST", program()).env("DST_STORE", STORE);
    let report = run(&mut cargo, TEST_FAILED);

    let (scenario, seed) = failed_run(&report);
    assert_page_explains(&["as planned"], |page| {
        run(command(&format!("explain {scenario} {seed} -o {page}")).current_dir(WORKSPACE), PASSED);
    });
}
