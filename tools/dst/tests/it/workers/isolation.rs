//! Systems that depend on statics, thread ids or addresses, as most do that use ordinary crates.

use e2e::{Ended, Exit, Project, run};
use nix::libc;
use serde_json::{Value, json};

use super::{program, scenarios, sweep};

/// A project whose scenario `s.toml` has a bug that depends on this leak.
fn leaking(leak: &str) -> Project {
    scenarios(&[("s", &format!("seeds = {{}}\nleak = '{leak}'"))])
}

/// The failing runs that a sweep with `--json` has printed.
fn failures(ended: &Ended) -> Vec<Value> {
    ended.json().into_iter().filter(|line| line["type"] == "failure").collect()
}

/// The arguments that name the first of these runs, with its digest.
fn first_run(ended: &Ended) -> String {
    let failure = &failures(ended)[0];
    format!("s.toml {}@{}", failure["seed"], &failure["digest"].as_str().unwrap()[..8])
}

/// Asserts that a replay has failed, and has had the recorded digest.
#[track_caller]
fn assert_same_run(replay: Ended) {
    assert_eq!(replay.expect(Exit::BugFound).last()["drift"], Value::Null);
}

/// The parts of a summary that do not depend on the host or on how the runs were distributed.
fn lasting(summary: &Value) -> Value {
    let bugs = summary["failures"].as_array().unwrap().iter().map(|bug| [&bug["count"], &bug["seed"]]);
    json!([summary["runs"], summary["failed"], summary["counters"], summary["virtual_ns"], Vec::from_iter(bugs)])
}

#[test]
fn each_printed_seed_replays_and_the_cause_is_named_once() {
    for (leak, cause) in [
        ("counter", "::NEXT_ID"),
        ("lazy", "::TABLE"),
        ("thread-id", "::RUNS"),
        ("stack", "::RUNS"),
        ("addresses", "::RUNS"),
    ] {
        let project = leaking(leak);
        let ended = sweep(&project, "--seeds 20 --jobs 2 --json").expect(Exit::BugFound);
        let ended = ended.expect_json(json!({ "runs": 20, "scenarios": [{ "isolated": true }] }));
        assert!(ended.summary()["passed"].as_u64() > Some(0), "{leak} does not vary with the seed");
        assert_eq!(ended.times_said(cause), 1, "{ended}");

        for failure in failures(&ended).iter().take(3) {
            for flags in ["", "--trace"] {
                let replay = project.dst(&format!("replay s.toml {} --json {flags}", failure["seed"]));
                assert_eq!(replay.expect(Exit::BugFound).last()["digest"], failure["digest"], "{leak} {flags}");
            }
        }
    }
}

/// Only the second run in a process has the failure, so an isolated run does not.
#[test]
fn a_failure_that_the_scenario_expects_is_repeated_too() {
    let project = scenarios(&[("s", "seeds = { panic-later = [1] }\n[expect]\nfails = ['panic']")]);
    let ended = sweep(&project, "--seeds 3 --jobs 1 --json").expect(Exit::Passed);
    ended.expect_json(json!({ "scenarios": [{ "isolated": true }] }));
}

#[test]
fn a_static_without_an_effect_is_neither_isolated_nor_named() {
    let ended = sweep(&leaking("nothing"), "--seeds 20 --verify --json").expect(Exit::BugFound);
    assert_eq!(ended.summary()["scenarios"][0]["isolated"], Value::Null);
    assert_eq!(ended.times_said("RUNS"), 0, "{ended}");
}

#[test]
fn only_the_leaking_scenario_starts_again_with_any_jobs_and_shards() {
    let project = scenarios(&[("a", "seeds = {}\nleak = 'nothing'"), ("b", "seeds = {}\nleak = 'counter'")]);
    let alone = sweep(&project, "--seeds 60 --jobs 1 --json").expect(Exit::BugFound).summary();
    assert_eq!([0, 1].map(|row| alone["scenarios"][row]["isolated"] == true), [false, true]);
    assert_eq!(alone["runs"], 120);

    let parallel = sweep(&project, "--seeds 60 --jobs 3 --json").expect(Exit::BugFound).summary();
    assert_eq!(lasting(&parallel), lasting(&alone));
    for shard in 1..=2 {
        sweep(&project, &format!("--seeds 60 --jobs 1 --shard slice:{shard}/2 --results results"));
    }
    assert_eq!(lasting(&project.dst("merge results --json").expect(Exit::BugFound).summary()), lasting(&alone));
}

#[test]
fn a_failure_that_needs_an_earlier_run_is_no_bug_of_its_seed() {
    let project = scenarios(&[("s", "seeds = { panic = [1], panic-later = [3] }")]);
    let ended = sweep(&project, "--seeds 5 --jobs 1 --json").expect(Exit::BugFound);
    assert!(failures(&ended).iter().all(|failure| failure["seed"] == 1), "{ended}");
    ended.expect_json(json!({ "runs": 5, "failures": [{ "seed": 1, "count": 1 }], "nondeterministic": 0 }));
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn an_isolated_run_that_dies_or_hangs_costs_only_its_seed() {
    let project = scenarios(&[("s", "seeds = { count = [0, 1, 2], abort = [3], overflow = [4], hang = [5] }")]);
    let ended = sweep(&project, "--seeds 8 --jobs 1 --verify --timeout 1s --json").expect(Exit::BugFound);
    let summary = ended.expect_json(json!({ "runs": 8, "failed": 3, "scenarios": [{ "isolated": true }] })).summary();
    let bugs = summary["failures"].as_array().unwrap();
    let mut signatures = Vec::from_iter(bugs.iter().map(|bug| bug["signature"].as_str().unwrap()));
    signatures.sort_unstable();
    assert_eq!(signatures, ["process:abort", "process:hang", "process:stack-overflow"]);
    let hang = bugs.iter().find(|bug| bug["seed"] == 5).unwrap();
    assert!(hang["explanation"].as_str().unwrap().contains("misbehaving.rs:"), "{hang}");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_other_commands_work_with_such_a_failure() {
    for leak in ["lazy", "thread-id", "addresses"] {
        let project = leaking(leak);
        let run = first_run(&sweep(&project, "--seeds 20 --json").expect(Exit::BugFound));
        // `explain` and `shrink` end with another code if their run does not have the digest in its name.
        project.dst(&format!("explain {run} --text")).expect(Exit::Passed);
        assert_same_run(project.dst(&format!("replay {run} --break-at 100ms --json")));
        project.dst(&format!("shrink {run} --max-runs 30 -o small.toml")).expect(Exit::Passed);
        assert_same_run(project.dst("replay small.toml --json"));
        // The search has started again with isolation, or it would report nondeterminism.
        project.dst(&format!("retest {run}")).expect(Exit::BugFound);

        project.dst(&format!("replay {run} --max-runs 0 --keep kept.toml")).expect(Exit::BugFound);
        let corpus = project.dst("sweep kept.toml small.toml --jobs 1 --json").expect(Exit::BugFound);
        corpus.expect_json(json!({ "runs": 2, "failed": 2, "drifted": [] }));
    }
}

#[test]
fn heap_addresses_are_one_error_without_a_seed_to_replay() {
    let project = leaking("heap");
    let ended = sweep(&project, "--seeds 20 --json").expect(Exit::HarnessFailed);
    assert_eq!(failures(&ended), [Value::Null; 0]);
    let what = ended.summary()["harness_examples"][0]["what"].to_string();
    assert!(what.contains("the traces diverge") && what.contains("heap addresses"), "{what}");
    assert!(!sweep(&project, "--seeds 20").to_string().contains("dst replay"));
}

/// Sweeps on a host whose seccomp filter denies a system call if its first argument has this value. -1 denies it
/// always.
fn sweep_without(project: &Project, call: i64, argument: i64) -> Ended {
    project.shell(&format!("cc '{}/tests/host/deny.c' -o deny", env!("CARGO_MANIFEST_DIR")));
    let action = libc::SECCOMP_RET_ERRNO | libc::EPERM as u32;
    let filter = format!("{action} {call} {} {}", argument.min(0), argument.max(0));
    let mut deny = project.command_of(project.path("deny"), &filter);
    run(deny.arg(program()).args(["sweep", "s.toml", "--seeds", "12", "--json"]))
}

#[test]
fn the_runs_are_the_same_in_a_container_and_on_a_host_that_cannot_fork() {
    const FORK: i32 = libc::CLONE_CHILD_CLEARTID | libc::CLONE_CHILD_SETTID | libc::SIGCHLD;
    let project = leaking("addresses");
    let expected = lasting(&sweep(&project, "--seeds 12 --json").expect(Exit::BugFound).summary());
    for (call, argument) in [(libc::SYS_personality, -1), (libc::SYS_clone, FORK.into())] {
        assert_eq!(lasting(&sweep_without(&project, call, argument).expect(Exit::BugFound).summary()), expected);
    }
}

#[test]
fn a_host_that_cannot_trap_the_counter_is_named() {
    let project = leaking("rdtsc");
    sweep(&project, "--seeds 12").expect(Exit::BugFound);
    let ended = sweep_without(&project, libc::SYS_prctl, libc::PR_SET_TSC.into()).expect(Exit::HarnessFailed);
    let what = ended.summary()["harness_examples"][0]["what"].to_string();
    assert!(what.contains("this host cannot trap"), "{what}");
}

#[test]
fn an_address_in_the_message_of_a_panic_is_no_difference() {
    let project = scenarios(&[("s", "seeds = { panic-with-address = [1] }")]);
    let summary = sweep(&project, "--seeds 3 --json").expect(Exit::BugFound).summary();
    assert_eq!(summary["scenarios"][0]["isolated"], Value::Null);
}
