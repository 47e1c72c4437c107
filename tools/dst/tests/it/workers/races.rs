//! The race of the guide, in a program that was not built for the simulator: found, shrunk and explained.

use std::fs;
use std::process::Command;

use tempfile::TempDir;

use super::test::{command, failed_run, find_failure, run};
use super::{BAD_INPUT, INCONCLUSIVE, PASSED};
use crate::dst::assert_has;

const GUIDE: &str = include_str!("../../../../book/guides/races.md");

fn source() -> &'static str {
    GUIDE.split_once("```c\n").unwrap().1.split_once("```").unwrap().0
}

fn build(directory: &TempDir, source: &str) {
    fs::write(directory.path().join("race.c"), source).unwrap();
    run(Command::new("cc").args(["-g", "-pthread", "race.c", "-o", "race"]).current_dir(directory), 0);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_race_shrinks_to_the_one_preemption_that_it_needs() {
    let directory = tempfile::tempdir().unwrap();
    let dst = |line: &str, code| run(command(line).current_dir(&directory), code);
    build(&directory, source());
    let printed = find_failure(directory.path(), "-- ./race", "FAILED", 100);
    let (scenario, seed) = failed_run(&printed);
    dst(&format!("shrink {scenario} {seed} -o small.toml"), PASSED);
    let small = fs::read_to_string(directory.path().join("small.toml")).unwrap();
    assert_eq!(small.matches(", hit = ").count(), 1, "{small}");
    let narrative = dst("explain small.toml --text", PASSED);
    assert_eq!(narrative.matches(" was preempted for ").count(), 1, "{narrative}");
    assert_has(&narrative, &["race.c:", " in add"]);
    let diff = dst("explain small.toml --diff nearest", PASSED);
    assert_has(&diff, &["without the preemption at hit "]);
    assert!(diff.lines().find(|line| line.starts_with("  first")).unwrap().contains("was preempted"), "{diff}");

    let without = small.lines().filter(|line| !line.contains(", hit = ")).collect::<Vec<_>>().join("\n");
    fs::write(directory.path().join("without.toml"), without).unwrap();
    assert!(!dst("replay without.toml", INCONCLUSIVE).contains("did not reach"));

    for (key, error) in [
        ("breakpoints = 2", "expected a fraction from 0 to 1"),
        ("memory_breakpoints = -1", "`memory_breakpoints` is -1"),
        ("spin_loops = ['main']", "`main` is not the name of an instruction"),
        ("preemptions = [{ on = 'test-0', at = 'write', hit = 0, for = '1ms' }]", "`hit` of `write` is zero"),
        ("preemptions = [{ on = 'test-1', at = 'write', hit = 1, for = '1ms' }]", "unknown node `test-1`"),
    ] {
        let (head, _) = small.split_once("[run]").unwrap();
        fs::write(directory.path().join("bad.toml"), format!("{head}[run]\n{key}\n")).unwrap();
        assert_has(&dst("replay bad.toml", BAD_INPUT), &[error]);
    }

    // The fix removes the instruction, so the pass says nothing about the race.
    let fixed = source().replace("pthread_mutex_lock(&mutex);", "").replace("pthread_mutex_unlock(&mutex);", "");
    build(&directory, &fixed);
    assert_has(&dst("replay small.toml --current-build", INCONCLUSIVE), &["which the run did not reach"]);
}
