//! The commands that analyse one run, when a run aborts or a signal arrives.

use nix::sys::signal::Signal;

use super::{dst, scenarios};

#[test]
fn a_run_that_aborts_is_bad_input() {
    let directory = scenarios(&[("s", "seeds = { abort = [1] }")]);
    for command in ["explain", "export --history e.jsonl", "shrink", "explain --likelihood --text"] {
        let ended = dst(&directory, &format!("{command} s.toml 1")).end().expect(2);
        assert!(ended.err.concat().contains("the run did not finish"), "{command}: {:?}", ended.err);
    }
}

#[test]
fn an_interrupted_shrink_writes_the_best_scenario_so_far() {
    // Seed 2 fails. The search reduces that run, then tries seed 3 and blocks there.
    let fault = "[[fault]]\nat = \"1s\"\nfor = \"10ms\"\ndo = { pause = \"client\" }";
    let directory = scenarios(&[("s", &format!("seeds = {{ block-in-drop = [3] }}\n{fault}"))]);
    let mut running =
        dst(&directory, "shrink s.toml 2 --planted misbehaving.forgets -o small.toml --jobs 1 --timeout 1h");
    running.wait_for("about to block with seed 3");
    running.signal(Signal::SIGINT);
    running.end().expect(0);
    let text = std::fs::read_to_string(directory.path().join("small.toml")).unwrap();
    assert!(text.contains("the search was interrupted after"), "{text}");
    assert!(!text.contains("[[fault]]") && !text.contains("Failure rate"), "{text}");
    let replay = text.lines().find_map(|line| line.strip_prefix("# Replay it: cargo dst ")).unwrap();
    assert!(dst(&directory, replay).end().expect(1).out.contains("FAIL linearizable"));
}
