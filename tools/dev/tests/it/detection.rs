//! Tests of mutations of the environment, which `--planted` enables.
//!
//! A *mutation* makes the simulated disk, network or clock break a guarantee, to test whether a system's checks notice.

use e2e::Exit;

use crate::in_repository;

#[test]
fn a_noticed_mutation_replays() {
    let project = in_repository();
    let line = "sweep scenarios/journal/power-loss.toml --seeds 1 --planted world.sync-does-nothing --json";
    let swept = project.dst(line);
    assert!(matches!(swept.exit(), Exit::Passed | Exit::BugFound), "{swept}");
    let summary = swept.summary();
    let search = &summary["planted"][0];
    assert_eq!(search["found"], true, "{summary}");

    // The command that the summary offers must reproduce the failure.
    let failure = &search["first"];
    let replay = failure["replay"].as_str().unwrap().strip_prefix("cargo dst ").unwrap();
    project.dst(replay).expect(Exit::BugFound).prints(failure["signature"].as_str().unwrap());
}
