//! The kinds of concurrency bug that `dst test` reports, in a C program: each is found, and its look-alike passes.

use e2e::{Exit, Project, assert_has};

use super::test::{empty_project, failed_run, find_failure};

/// A project with the executable `subject`.
fn test_program() -> Project {
    let project = empty_project();
    project.write("subject.c", include_str!("concurrency.c"));
    project.shell("cc -g -pthread subject.c -o subject");
    project
}

/// Copies a scenario to `edited.toml`, with another value for one key.
fn write_edited(project: &Project, scenario: &str, key: &str, value: &str) {
    let text = project.read(scenario);
    let old = text.lines().find(|line| line.starts_with(&format!("{key} = "))).unwrap();
    project.write("edited.toml", text.replace(old, &format!("{key} = {value}")));
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_race_between_two_plain_stores_needs_memory_breakpoints_and_shrinks_to_one_of_them() {
    let program = test_program();
    let printed = find_failure(&program, "-- ./subject publishes", "consume: Assertion", 200);
    let (scenario, seed) = failed_run(&printed);
    program.dst(&format!("shrink {scenario} {seed} -o small.toml")).expect(Exit::Passed);
    program.dst("explain small.toml --text").expect(Exit::Passed).mentions(&["was preempted for", " in publish"]);
    write_edited(&program, scenario, "memory_breakpoints", "0");
    program
        .dst(&format!("replay edited.toml {seed}"))
        .expect(Exit::Inconclusive)
        .mentions(&["PASS", "NOT THE SAME RUN"]);
    program.dst(&format!("sweep edited.toml --seeds {:?}", seeds::sample(10, 200))).expect(Exit::Passed);
}

#[test]
fn barriers_hold_all_threads_of_a_kind_in_one_window() {
    find_failure(&test_program(), "-- ./subject crowds", "consume: Assertion", 1000);
}

#[test]
fn memory_breakpoints_leave_a_loop_that_computes() {
    // With a hit in each round, these seeds would take five minutes each.
    test_program().dst("test --seeds 6 --timeout 20s -- ./subject computes").expect(Exit::Passed);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_deadlock_beside_a_ticker_names_the_holders_and_does_not_end_the_other_seeds() {
    let printed = test_program().dst("test --seeds 20 -- ./subject deadlocks").expect(Exit::BugFound).text();
    let holders = ["which the main thread holds", "which thread 102 holds", " in lock_backwards"];
    assert_has(&printed, &["is deadlocked: the test has been blocked", " of 20 seeds failed"]);
    assert_has(&printed, &holders);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_long_wait_for_a_thread_that_works_is_no_deadlock() {
    test_program().dst("test --seeds 1 --json -- ./subject waits").expect(Exit::Passed).mentions(&[r#""long-wait":1"#]);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_failure_that_needs_a_stall_is_a_warning_with_the_shortest_one() {
    let program = test_program();
    let printed = program.dst("test --seeds 60 -- ./subject hopes").expect(Exit::Passed).text();
    assert_has(&printed, &["ok, with warnings", "1 passed; 0 failed; 1 warning", "--strict makes them failures"]);
    let shortest: u32 = printed.split_once("stalls for ").unwrap().1.split_once("ms").unwrap().0.parse().unwrap();
    assert!((170..=230).contains(&shortest), "{printed}");

    let (scenario, seed) = failed_run(&printed);
    program.dst(&format!("replay {scenario} {seed}")).expect(Exit::BugFound).mentions(&["Assertion"]);
    write_edited(&program, scenario, "stall", "'150ms'");
    program
        .dst(&format!("replay edited.toml {seed}"))
        .expect(Exit::Inconclusive)
        .mentions(&["PASS", "NOT THE SAME RUN"]);
    program
        .dst("test --seeds 60 --strict -- ./subject hopes")
        .expect(Exit::BugFound)
        .mentions(&["1 failed", "stalls for "]);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_long_stall_of_one_seed_does_not_excuse_a_short_one_of_another() {
    let program = test_program();
    let prints = |first: u64, seeds: u64, parts: [&str; 2]| {
        let line = format!("test --seeds {first}..{} -- ./subject hurries", first + seeds);
        let printed = program.dst(&line).out;
        parts.iter().all(|part| printed.contains(part))
    };
    seeds::find("a failure after a warning", 100, |seed| {
        let is_warned = prints(10 * seed, 10, ["ok, with warnings", "stalls for "]);
        (is_warned && prints(10 * seed, 20, ["1 failed", "stalls for "])).then_some(())
    });
}
