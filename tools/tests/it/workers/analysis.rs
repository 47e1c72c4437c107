//! The commands that analyse one run, when a run aborts or a signal arrives.

use super::{dst, scenarios};

#[test]
fn a_run_that_aborts_is_bad_input() {
    let folder = scenarios(&[("s", "seeds = { abort = [1] }")]);
    for command in ["explain", "export --events e.jsonl", "shrink", "likelihood"] {
        let ended = dst(&folder, &format!("{command} s.toml 1")).end().expect(2);
        assert!(ended.err.concat().contains("the run did not finish"), "{command}: {:?}", ended.err);
    }
}
