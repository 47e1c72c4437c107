//! The kinds of concurrency bug that `dst test` reports, in a C program: each is found, and its look-alike passes.

use std::fs;
use std::process::Command;

use tempfile::TempDir;

use super::test::{command, failed_run, find_failure, run};
use super::{BUG_FOUND, INCONCLUSIVE, PASSED};
use crate::dst::assert_has;

/// A directory with the executable `subject`.
struct TestProgram(TempDir);

impl TestProgram {
    fn new() -> TestProgram {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("subject.c"), include_str!("concurrency.c")).unwrap();
        run(Command::new("cc").args(["-g", "-pthread", "subject.c", "-o", "subject"]).current_dir(&directory), 0);
        TestProgram(directory)
    }

    #[track_caller]
    fn dst(&self, line: &str, code: i32) -> String {
        run(command(line).current_dir(&self.0), code)
    }

    /// Copies a scenario to `edited.toml`, with another value for one key.
    fn edit(&self, scenario: &str, key: &str, value: &str) {
        let text = fs::read_to_string(self.0.path().join(scenario)).unwrap();
        let old = text.lines().find(|line| line.starts_with(&format!("{key} = "))).unwrap();
        fs::write(self.0.path().join("edited.toml"), text.replace(old, &format!("{key} = {value}"))).unwrap();
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_race_between_two_plain_stores_needs_memory_breakpoints_and_shrinks_to_one_of_them() {
    let program = TestProgram::new();
    let printed = find_failure(program.0.path(), "-- ./subject publishes", "consume: Assertion", 200);
    let (scenario, seed) = failed_run(&printed);
    program.dst(&format!("shrink {scenario} {seed} -o small.toml"), PASSED);
    assert_has(&program.dst("explain small.toml --text", PASSED), &["was preempted for", " in publish"]);
    program.edit(scenario, "memory_breakpoints", "0");
    assert_has(&program.dst(&format!("replay edited.toml {seed}"), INCONCLUSIVE), &["PASS", "NOT THE SAME RUN"]);
    program.dst(&format!("sweep edited.toml --seeds {:?}", seeds::sample(10, 200)), PASSED);
}

#[test]
fn barriers_hold_all_threads_of_a_kind_in_one_window() {
    find_failure(TestProgram::new().0.path(), "-- ./subject crowds", "consume: Assertion", 1000);
}

#[test]
fn memory_breakpoints_leave_a_loop_that_computes() {
    // With a hit in each round, these seeds would take five minutes each.
    TestProgram::new().dst("test --seeds 6 --timeout 20s -- ./subject computes", PASSED);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_deadlock_beside_a_ticker_names_the_holders_and_does_not_end_the_other_seeds() {
    let printed = TestProgram::new().dst("test --seeds 20 -- ./subject deadlocks", BUG_FOUND);
    let holders = ["which the main thread holds", "which thread 102 holds", " in lock_backwards"];
    assert_has(&printed, &["is deadlocked: the test has been blocked", " of 20 seeds failed"]);
    assert_has(&printed, &holders);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_long_wait_for_a_thread_that_works_is_no_deadlock() {
    assert_has(&TestProgram::new().dst("test --seeds 1 --json -- ./subject waits", PASSED), &[r#""long-wait":1"#]);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_failure_that_needs_a_stall_is_a_warning_with_the_shortest_one() {
    let program = TestProgram::new();
    let printed = program.dst("test --seeds 60 -- ./subject hopes", PASSED);
    assert_has(&printed, &["ok, with warnings", "1 passed; 0 failed; 1 warning", "--strict makes them failures"]);
    let shortest: u32 = printed.split_once("stalls for ").unwrap().1.split_once("ms").unwrap().0.parse().unwrap();
    assert!((170..=230).contains(&shortest), "{printed}");

    let (scenario, seed) = failed_run(&printed);
    assert_has(&program.dst(&format!("replay {scenario} {seed}"), BUG_FOUND), &["Assertion"]);
    program.edit(scenario, "stall", "'150ms'");
    assert_has(&program.dst(&format!("replay edited.toml {seed}"), INCONCLUSIVE), &["PASS", "NOT THE SAME RUN"]);
    assert_has(&program.dst("test --seeds 60 --strict -- ./subject hopes", BUG_FOUND), &["1 failed", "stalls for "]);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_long_stall_of_one_seed_does_not_excuse_a_short_one_of_another() {
    let program = TestProgram::new();
    let prints = |first: u64, seeds: u64, parts: [&str; 2]| {
        let line = format!("test --seeds {first}..{} -- ./subject hurries", first + seeds);
        let printed = command(&line).current_dir(&program.0).output().unwrap().stdout;
        parts.iter().all(|part| String::from_utf8_lossy(&printed).contains(part))
    };
    seeds::find("a failure after a warning", 100, |seed| {
        let is_warned = prints(10 * seed, 10, ["ok, with warnings", "stalls for "]);
        (is_warned && prints(10 * seed, 20, ["1 failed", "stalls for "])).then_some(())
    });
}
