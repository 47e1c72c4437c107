//! Each way in which a run can take its process with it.

use e2e::{Ended, Exit, run};
use nix::sys::signal::{Signal, kill};
use serde_json::{Value, json};

use super::{WORKER_MODE, scenarios, start, sweep};

fn exit_code(signature: &str) -> Exit {
    if signature.starts_with("unknown:") { Exit::Inconclusive } else { Exit::BugFound }
}

/// Sweeps seeds 0 to 9, one of which ends like this, and checks that it alone does, with one job and with several.
fn costs_one_seed(params: &str, flags: &str, signature: &str) -> Value {
    let bad = scenarios(&[("s", params)]);
    let good = scenarios(&[("s", "seeds = {}")]);
    let reference = sweep(&good, "--seeds 10 --json").expect(Exit::Passed).summary();
    assert_eq!(reference["passed"], 10);
    let begin = |jobs| start(&bad, &format!("sweep . --seeds 10 --json --jobs {jobs} {flags}"));
    // At the same time, since some wait for a run that hangs.
    let one = begin(1);
    let several = begin(3);
    let one = one.end().expect(exit_code(signature));
    let several = several.end().expect(exit_code(signature));
    let failures = |ended: &Ended| {
        let lines = ended.json().into_iter();
        lines.filter(|line| line["type"] == "failure").collect::<Vec<_>>()
    };
    // A loop may be interrupted at any of its lines, and in the middle of one that it prints. A profile is sampled.
    let without_place = |mut failure: Value| {
        let text = failure["explanation"].as_str().unwrap().to_owned();
        failure["explanation"] = text.split("it is at ").next().unwrap().split("CPU time: ").next().into();
        failure
    };
    let alike = |ended: &Ended| failures(ended).into_iter().map(without_place).collect::<Vec<_>>();
    assert_eq!(alike(&one), alike(&several));
    let failure = failures(&several).remove(0);
    for ended in [one, several] {
        let kind = if signature.starts_with("unknown:") { "unknown" } else { "failed" };
        let expected = json!({
            "runs": 10,
            "passed": 9,
            kind: 1,
            "failures": [{ "signature": signature, "seed": 3 }],
            "complete": true,
            "interrupted": false,
            "harness_failures": 0,
        });
        let summary = ended.expect_json(expected).summary();
        let failure = &summary["failures"][0];
        assert!(failure["replay"].as_str().unwrap().starts_with("cargo dst replay ./s.toml 3"), "{failure}");
        let ops = |summary: &Value| summary["counters"]["ops_ok"].as_u64().unwrap();
        assert_eq!(ops(&summary), ops(&reference) / 10 * 9, "the counters of the other nine");
    }
    assert_eq!(failure["at_ns"], Value::Null, "nobody saw when");
    failure
}

#[test]
fn an_abort_fails_one_seed_and_shows_its_last_output() {
    let failure = costs_one_seed("seeds = { abort = [3] }", "", "process:abort");
    // What the run said last is in the explanation, and nothing of any other run.
    let explanation = failure["explanation"].as_str().unwrap();
    assert!(explanation.ends_with("its last output:\n  about to misbehave with seed 3"), "{explanation}");
}

#[test]
fn a_panic_during_unwinding_reports_both_panics() {
    let failure = costs_one_seed("seeds = { panic-twice = [3] }", "", "process:abort");
    // The process aborts, and says of both where they were.
    let explanation = failure["explanation"].as_str().unwrap();
    let (first, second) = explanation.split_once("; then a destructor panicked during unwinding, at ").unwrap();
    assert!(first.contains("client-0, in its main task"), "{explanation}");
    assert!(first.contains("/misbehaving.rs:") && first.ends_with(": the first panic"), "{explanation}");
    assert!(second.contains("/misbehaving.rs:") && second.contains(": the second panic"), "{explanation}");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_replay_names_how_a_run_ends_its_process_and_lives_on() {
    let project = scenarios(&[(
        "s",
        "seeds = { hang = [1], abort = [2], overflow = [3], allocate = [4], exit = [5], succeed = [7] }",
    )]);
    for (seed, signature, flags) in [
        (1, "process:hang", "--timeout 200ms"),
        (2, "process:abort", ""),
        (3, "process:stack-overflow", ""),
        (4, "unknown:out-of-memory", "--memory 256MiB"),
        (5, "process:exit-7", ""),
        (7, "process:exit-0", ""),
    ] {
        let ended = project.dst(&format!("replay s.toml {seed} {flags}")).expect(exit_code(signature));
        let verdict = if signature.starts_with("unknown:") { "UNKNOWN" } else { "FAIL" };
        assert!(ended.out.contains(&format!("{verdict} {signature}\n")), "{}", ended.out);
        let run = project.dst(&format!("replay s.toml {seed} {flags} --json")).expect(exit_code(signature)).json();
        assert_eq!((run.len(), &run[0]["signature"]), (1, &signature.into()));
    }
    // Its trace goes on to the end of the process.
    let traced = project.dst("replay s.toml 2 --kind op").expect(Exit::BugFound);
    assert!(traced.out.matches("invoke Write").count() == 8, "{}", traced.out);
    assert!(traced.out.contains("FAIL process:abort\n"), "{}", traced.out);
    project.dst("replay s.toml 6").expect(Exit::Passed);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_stack_overflow_fails_one_seed() {
    costs_one_seed("seeds = { overflow = [3] }", "", "process:stack-overflow");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn exceeding_the_memory_limit_makes_one_seed_unknown() {
    costs_one_seed("seeds = { allocate = [3] }", "--memory 256MiB", "unknown:out-of-memory");
}

#[test]
fn an_exit_fails_one_seed_and_names_its_caller() {
    let failure = costs_one_seed("seeds = { exit = [3] }", "", "process:exit-7");
    let text = failure["explanation"].as_str().unwrap();
    assert!(text.starts_with("client-0, in its main task"), "{text}");
    assert!(text.contains(" called exit(7) at testing/examples/misbehaving.rs:"), "{text}");
}

#[test]
fn an_exit_with_code_zero_is_a_failure_too() {
    let failure = costs_one_seed("seeds = { succeed = [3] }", "", "process:exit-0");
    assert!(failure["explanation"].as_str().unwrap().contains(" called exit(0) at "), "{failure}");
}

#[test]
fn a_hang_fails_one_seed() {
    let failure = costs_one_seed("seeds = { hang = [3] }", "--timeout 200ms", "process:hang");
    assert!(failure["explanation"].as_str().unwrap().contains("no progress for 200ms of CPU time"), "{failure}");
    names_the_place(&failure);
}

fn names_the_place(failure: &Value) {
    let text = failure["explanation"].as_str().unwrap();
    assert!(text.contains("client-0, in "), "{text}");
    assert!(text.contains("does not return to the simulator: it is at testing/examples/misbehaving.rs:"), "{text}");
}

#[test]
fn a_known_death_is_counted() {
    let project = scenarios(&[("s", "seeds = { abort = [1] }\n[expect]\nknown = ['process:abort']")]);
    let ended = sweep(&project, "--seeds 3").expect(Exit::Passed);
    assert!(ended.out.contains("1 run with the known process:abort"), "{}", ended.out);
}

#[test]
fn a_huge_timeout_is_accepted_unless_it_overflows() {
    let project = scenarios(&[("s", "seeds = {}")]);
    sweep(&project, "--seeds 2 --json --verify --timeout 5000000h").expect(Exit::Passed);
    sweep(&project, "--seeds 2 --json --timeout 18446744073709551615s").expect(Exit::BadInput);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_flood_of_output_is_truncated_in_the_explanation() {
    let failure = costs_one_seed("seeds = { flood = [3] }", "--timeout 200ms", "process:hang");
    assert!(failure["explanation"].as_str().unwrap().len() < 10_000, "{failure}");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn binary_output_does_not_corrupt_the_reports() {
    let failure = costs_one_seed("seeds = { garbage = [3] }", "", "process:abort");
    assert!(failure["explanation"].as_str().unwrap().contains('\u{fffd}'), "{failure}");
    let project = scenarios(&[("s", "seeds = { garbage = [3] }")]);
    sweep(&project, "--seeds 4 --junit page.xml --markdown page.md").expect(Exit::BugFound);
    let junit = project.read("page.xml");
    let is_allowed = |c: char| c == '\n' || c == '\t' || !c.is_control();
    assert!(junit.contains("process:abort") && junit.chars().all(is_allowed), "XML has no place for it: {junit:?}");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_destructor_that_blocks_is_reported_as_a_hang() {
    let failure = costs_one_seed("seeds = { block-in-drop = [3] }", "--timeout 200ms", "process:hang");
    names_the_place(&failure);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_destructor_that_waits_for_a_lock_is_reported_as_a_hang() {
    let failure = costs_one_seed("seeds = { lock-in-drop = [3] }", "--timeout 200ms", "process:hang");
    names_the_place(&failure);
}

#[test]
fn a_worker_that_is_killed_repeatedly_is_a_harness_error() {
    let project = scenarios(&[("s", "seeds = { stop = [3] }")]);
    let mut running = start(&project, "sweep . --seeds 10 --json --jobs 1");
    for _ in 0..2 {
        running.wait_for("about to misbehave with seed 3");
        kill(running.wait_for_stop(), Signal::SIGKILL).unwrap();
    }
    let summary = running.end().expect(Exit::HarnessFailed).expect_json(json!({ "passed": 9, "failed": 0 })).summary();
    assert_eq!(summary["harness_examples"][0]["seed"], 3);
    assert!(summary["harness_examples"][0]["what"].as_str().unwrap().contains("killed by SIGKILL"), "{summary}");
}

#[test]
fn a_run_that_was_killed_from_outside_once_is_no_bug() {
    let project = scenarios(&[("s", "seeds = { stop = [3] }")]);
    for signal in [Signal::SIGKILL, Signal::SIGTERM] {
        let mut running = start(&project, "sweep . --seeds 10 --json --jobs 1");
        running.wait_for("about to misbehave with seed 3");
        let first = running.wait_for_stop();
        kill(first, signal).unwrap();
        // SIGTERM acts when the process continues. After SIGKILL it may be gone.
        let _ = kill(first, Signal::SIGCONT);
        running.wait_for("about to misbehave with seed 3");
        kill(running.wait_for_stop(), Signal::SIGCONT).unwrap();
        let summary = running.end().expect(Exit::Passed).summary();
        assert_eq!((&summary["passed"], &summary["harness_failures"]), (&10.into(), &0.into()), "{signal}");
    }
}

#[test]
fn memory_that_other_runs_took_is_no_bug_of_a_run() {
    let leaks = "seeds = { leak = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19] }";
    let project = scenarios(&[("s", leaks)]);
    let ended = sweep(&project, "--seeds 20 --json --jobs 1 --memory 256MiB").expect(Exit::Passed);
    ended.expect_json(json!({ "passed": 20, "nondeterministic": 0 }));
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_death_may_be_declared() {
    let project = scenarios(&[("s", "seeds = { abort = [1, 2], exit = [3] }")]);
    project.write("s.toml", project.read("s.toml") + "[expect]\nfails = [\"process:abort\"]\n");
    for flags in ["", "--verify"] {
        sweep(&project, &format!("--seeds 4 --json {flags}")).expect(Exit::BugFound).expect_json(json!({
            "passed": 3,
            "counters": { "declared_failures": 2 },
            "failures": [{ "signature": "process:exit-7" }],
            "nondeterministic": 0,
        }));
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_sweep_completes_although_every_run_dies() {
    let project = scenarios(&[("s", "seeds = { abort = [0, 1, 2, 3, 4], exit = [5, 6], panic = [7] }")]);
    let ended = sweep(&project, "--seeds 8 --json --jobs 2").expect(Exit::BugFound);
    let summary = ended.expect_json(json!({ "runs": 8, "failed": 8 })).summary();
    let found = summary["failures"].as_array().unwrap().iter();
    let found: Vec<_> = found.map(|failure| (failure["signature"].as_str().unwrap(), &failure["count"])).collect();
    assert_eq!(found[..2], [("process:abort", &5.into()), ("process:exit-7", &2.into())]);
    assert!(found[2].0.starts_with("panic:") && found.len() == 3, "{found:?}");
}

#[test]
fn a_sweep_with_enough_failures_does_not_wait_for_a_hanging_run() {
    let project = scenarios(&[("s", "seeds = { abort = [0], hang = [1] }")]);
    let ended = sweep(&project, "--seeds 8 --json --jobs 2 --fail-fast --timeout 1h").expect(Exit::BugFound);
    ended.expect_json(json!({ "runs": 1, "failed": 1 }));
}

#[test]
fn the_output_of_a_run_is_kept_apart_from_that_of_a_replay() {
    let project = scenarios(&[("s", "seeds = { print = [3] }")]);
    for line in ["replay s.toml 3 --json", "replay s.toml 3 --json --trace"] {
        let ended = project.dst(line).expect(Exit::Passed);
        assert_eq!(ended.last()["verdict"], "pass");
        assert!(ended.err.lines().any(|line| line == "{\"type\":\"summary\",\"runs\":1000000}"), "{ended}");
    }
}

#[test]
fn the_output_of_a_run_is_not_taken_for_a_reply_of_its_worker() {
    let project = scenarios(&[("s", "seeds = { print = [0, 3, 4] }")]);
    let ended = sweep(&project, "--seeds 10 --json --jobs 2").expect(Exit::Passed);
    assert_eq!(ended.json().len(), 1);
    assert_eq!(ended.summary()["passed"], 10);
    assert_eq!(ended.times_said("1000000"), 3, "{ended}");
}

#[test]
fn a_sweep_whose_workers_do_not_start_is_a_harness_error() {
    let project = scenarios(&[("s", "seeds = {}")]);
    for (workers, why) in [("absent", "exit status: 4"), ("senseless", "117901063 bytes")] {
        let ended = run(project.command("sweep . --seeds 1000000 --json --jobs 2").env(WORKER_MODE, workers));
        let summary =
            ended.expect(Exit::HarnessFailed).expect_json(json!({ "runs": 0, "harness_failures": 1 })).summary();
        let what = summary["harness_examples"][0]["what"].as_str().unwrap();
        assert!(what.contains("a worker process failed to start") && what.contains(why), "{what}");
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_history_that_overwhelms_its_check_is_kept_in_the_bundle() {
    for (how, flags, signature) in [
        ("hang-check", "--timeout 200ms", "unknown:timeout"),
        ("allocate-check", "--memory 256MiB", "unknown:out-of-memory"),
    ] {
        let project = scenarios(&[("s", &format!("seeds = {{ {how} = [1] }}"))]);
        let summary =
            sweep(&project, &format!("--seeds 2 --json --bundles bugs {flags}")).expect(Exit::Inconclusive).summary();
        let failure = &summary["failures"][0];
        assert_eq!(failure["signature"], signature);
        let file = |name: &str| project.read(format!("{}/{name}", failure["bundle"].as_str().unwrap()));
        let history: Vec<Value> =
            file("history.jsonl").lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        assert!(history.len() > 20 && history.iter().all(|line| line["kind"] == "write"), "{history:?}");
        assert!(file("trace.txt").lines().count() > history.len());
        assert!(file("README.md").contains("`history.jsonl`"));
    }
}
