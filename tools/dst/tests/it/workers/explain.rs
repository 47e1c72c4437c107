//! `dst explain` for the failures of `dst test` and of cluster tests: its colours, and its page in a real browser.

use e2e::{Exit, Project, run};

use super::program;
use super::test::{empty_project, failed_run, project_at};
use crate::browser::assert_page_explains;

const WORKSPACE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// The exit code of `cargo test` if a test fails.
const TEST_FAILED: i32 = 101;

#[test]
fn colours_change_nothing_else_in_a_narrative() {
    let project = empty_project();
    let report = project.dst("test --seeds 1 -- sh -c false").expect(Exit::BugFound).text();
    let (scenario, seed) = failed_run(&report);
    let mut explain = project.command(&format!("explain {scenario} {seed} --text"));
    explain.env_remove("NO_COLOR").env_remove("CLICOLOR_FORCE");

    let plain = run(&mut explain).expect(Exit::Passed).text();
    let coloured = run(explain.env("CLICOLOR_FORCE", "1")).expect(Exit::Passed).text();
    assert!(coloured.contains("\x1b[31;1mthe check "), "{coloured:?}");
    assert_eq!(anstream::adapter::strip_str(&coloured).to_string(), plain);
    assert_eq!(run(explain.env("NO_COLOR", "1")).expect(Exit::Passed).text(), plain);
}

#[test]
#[ignore = "needs Chromium: .ci/run browser"]
fn the_page_explains_a_failure_of_dst_test_in_a_browser() {
    let project = empty_project();
    let mut dst_test = project.command("test --seeds 1 -- sh -c");
    dst_test.arg("echo as planned; exit 1");
    let report = run(&mut dst_test).expect(Exit::BugFound).text();

    let (scenario, seed) = failed_run(&report);
    assert_page_explains(&["the test prints: as planned"], |page| {
        project.dst(&format!("explain {scenario} {seed} -o {page}")).expect(Exit::Passed);
    });
}

#[test]
#[ignore = "needs Chromium: .ci/run browser"]
fn the_page_explains_a_cluster_test_in_a_browser() {
    // The tests of `sim/cluster` include some that fail on purpose.
    let workspace = Project::at(WORKSPACE, program()).with_env("DST", program());
    let line = "test --package seedbed-test --test it -- --ignored --exact reports::failing_tests::asserts";
    let tested = run(&mut workspace.command_of(env!("CARGO"), line));
    assert_eq!(tested.status.code(), Some(TEST_FAILED), "{tested}");
    let report = tested.text();

    let (scenario, seed) = failed_run(&report);
    assert_page_explains(&["as planned"], |page| {
        project_at(WORKSPACE).dst(&format!("explain {scenario} {seed} -o {page}")).expect(Exit::Passed);
    });
}
