//! Tests of `shrink`, `explain`, `export` and `replay` when the run aborts or hangs, or the command is interrupted.
//!
//! The system misbehaves with chosen seeds: with `seeds = { abort = [1] }`, for example, the run of seed 1 aborts.

use e2e::{Exit, assert_has};
use nix::sys::signal::Signal;

use super::{scenarios, start};

#[test]
fn a_breakpoint_shows_the_event_its_task_and_the_lines_that_it_awaits_innermost_first() {
    let stopped = scenarios(&[("s", "seeds = {}")]).dst("replay s.toml 1 --kind op --break-at 0s").expect(Exit::Passed);
    let parts = ["op invoke", "of incarnation 1, spawned at", "cx.invoke(Op::Write", "write(&cx, value).await"];
    let offsets = parts.map(|part| stopped.err.find(part).expect(&stopped.err));
    assert!(offsets.is_sorted(), "{stopped}");
}

#[test]
fn a_run_that_aborts_cannot_be_searched() {
    let project = scenarios(&[("s", "seeds = { abort = [1] }")]);
    for command in ["export --history e.jsonl", "shrink", "explain --likelihood --text"] {
        project.dst(&format!("{command} s.toml 1")).expect(Exit::BadInput).says("the run did not finish");
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn an_interrupted_shrink_writes_the_best_scenario_so_far() {
    // Seed 2 fails. The search reduces that run, then tries seed 3 and blocks there.
    let fault = "[[fault]]\nat = \"1s\"\nfor = \"10ms\"\ndo = { pause = \"client\" }";
    let project = scenarios(&[("s", &format!("seeds = {{ block-in-drop = [3] }}\n{fault}"))]);
    let mut running =
        start(&project, "shrink s.toml 2 --planted misbehaving.forgets -o small.toml --jobs 1 --timeout 1h");
    running.wait_for("about to block with seed 3");
    running.signal(Signal::SIGINT);
    running.end().expect(Exit::Passed);

    let text = project.read("small.toml");
    assert!(text.contains("the search was interrupted after"), "{text}");
    assert!(!text.contains("[[fault]]") && !text.contains("Failure rate"), "{text}");

    let replay = text.lines().find_map(|line| line.strip_prefix("# Replay it: cargo dst ")).unwrap();
    project.dst(replay).expect(Exit::BugFound).prints("FAIL linearizable");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_run_that_aborts_or_hangs_is_explained_and_exported_up_to_there() {
    let project = scenarios(&[("s", "seeds = { abort = [1], hang = [2] }")]);
    for (run, signature) in [("s.toml 1", "process:abort"), ("s.toml 2 --timeout 200ms", "process:hang")] {
        let narrative = project.dst(&format!("explain {run} --text")).expect(Exit::Passed).out;
        assert_has(&narrative, &[signature, "client-0"]);
        project.dst(&format!("export {run} --force --perfetto run.json")).expect(Exit::Passed);
        assert_has(&project.read("run.json"), &["Write"]);
    }
}

#[test]
fn a_long_run_that_aborts_has_all_its_records_once() {
    let project = scenarios(&[("s", "seeds = { abort-late = [1] }")]);
    let ended = project.dst("replay s.toml 1 --kind op --json").expect(Exit::BugFound);
    let records = ended.json().iter().filter(|line| line["type"] == "record").count();
    assert_eq!(records, 2 * (8 + 10_000));
    assert_eq!(ended.times_said("about to misbehave"), 1, "{}", ended.err);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn an_interrupted_run_is_traced_and_explained_up_to_there() {
    let project = scenarios(&[("s", "seeds = { hang = [1] }")]);
    for (command, exit, text) in
        [("replay --kind op", Exit::Inconclusive, "invoke Write"), ("explain --text", Exit::Passed, "client-0")]
    {
        let mut running = start(&project, &format!("{command} s.toml 1 --timeout 1h"));
        running.wait_for("about to misbehave with seed 1");
        running.signal(Signal::SIGINT);
        assert_has(&running.end().expect(exit).out, &["interrupted", text]);
    }
}
