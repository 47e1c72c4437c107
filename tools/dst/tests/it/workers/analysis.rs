//! Tests of `shrink`, `explain`, `export` and `replay` when the run aborts or hangs, or the command is interrupted.
//!
//! The system misbehaves with chosen seeds: with `seeds = { abort = [1] }`, for example, the run of seed 1 aborts.

use nix::sys::signal::Signal;

use super::{BAD_INPUT, BUG_FOUND, INCONCLUSIVE, PASSED, dst, scenarios};
use crate::dst::assert_has;

#[test]
fn a_run_that_aborts_cannot_be_searched() {
    let directory = scenarios(&[("s", "seeds = { abort = [1] }")]);
    for command in ["export --history e.jsonl", "shrink", "explain --likelihood --text"] {
        let ended = dst(&directory, &format!("{command} s.toml 1")).end().expect(BAD_INPUT);
        assert!(ended.err.concat().contains("the run did not finish"), "{command}: {:?}", ended.err);
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn an_interrupted_shrink_writes_the_best_scenario_so_far() {
    // Seed 2 fails. The search reduces that run, then tries seed 3 and blocks there.
    let fault = "[[fault]]\nat = \"1s\"\nfor = \"10ms\"\ndo = { pause = \"client\" }";
    let directory = scenarios(&[("s", &format!("seeds = {{ block-in-drop = [3] }}\n{fault}"))]);
    let mut running =
        dst(&directory, "shrink s.toml 2 --planted misbehaving.forgets -o small.toml --jobs 1 --timeout 1h");
    running.wait_for("about to block with seed 3");
    running.signal(Signal::SIGINT);
    running.end().expect(PASSED);

    let text = std::fs::read_to_string(directory.path().join("small.toml")).unwrap();
    assert!(text.contains("the search was interrupted after"), "{text}");
    assert!(!text.contains("[[fault]]") && !text.contains("Failure rate"), "{text}");

    let replay = text.lines().find_map(|line| line.strip_prefix("# Replay it: cargo dst ")).unwrap();
    assert!(dst(&directory, replay).end().expect(BUG_FOUND).out.contains("FAIL linearizable"));
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_run_that_aborts_or_hangs_is_explained_and_exported_up_to_there() {
    let directory = scenarios(&[("s", "seeds = { abort = [1], hang = [2] }")]);
    for (run, signature) in [("s.toml 1", "process:abort"), ("s.toml 2 --timeout 200ms", "process:hang")] {
        let narrative = dst(&directory, &format!("explain {run} --text")).end().expect(PASSED).out;
        assert_has(&narrative, &[signature, "client-0"]);
        dst(&directory, &format!("export {run} --force --perfetto run.json")).end().expect(PASSED);
        assert_has(&std::fs::read_to_string(directory.path().join("run.json")).unwrap(), &["Write"]);
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn an_interrupted_run_is_traced_and_explained_up_to_there() {
    let directory = scenarios(&[("s", "seeds = { hang = [1] }")]);
    for (command, code, text) in
        [("replay --kind op", INCONCLUSIVE, "invoke Write"), ("explain --text", PASSED, "client-0")]
    {
        let mut running = dst(&directory, &format!("{command} s.toml 1 --timeout 1h"));
        running.wait_for("about to misbehave with seed 1");
        running.signal(Signal::SIGINT);
        assert_has(&running.end().expect(code).out, &["interrupted", text]);
    }
}
