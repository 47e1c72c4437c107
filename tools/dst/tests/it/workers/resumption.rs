//! Shards that are killed, interrupted or run twice at once: no seed is lost, and none is counted twice.

use std::fs;
use std::path::PathBuf;

use nix::sys::signal::Signal;
use serde_json::Value;
use tempfile::TempDir;

use super::{BUG_FOUND, HARNESS_FAILED, Running, dst, scenarios, start, start_stoppable};

const SWEEP: &str = "sweep . --seeds 40";

/// Two scenarios, with a bug before and after the seed at which a first attempt stops.
fn directory() -> TempDir {
    scenarios(&[("a", "seeds = { panic = [7, 35], stop = [20] }"), ("b", "seeds = {}")])
}

/// An attempt that has found the first bug, and cannot reach the second one.
fn stopped_attempt(directory: &TempDir, line: &str) -> Running {
    let mut attempt = start_stoppable(directory, line, "");
    attempt.wait_for("found panic");
    attempt
}

/// An attempt that does not stop.
fn attempt(directory: &TempDir, line: &str) -> Running {
    start(directory, line, "restless")
}

/// The summary without what depends on the host, or on a results directory.
fn lasting(directory: &TempDir, line: &str) -> Value {
    let mut summary = attempt(directory, &format!("{line} --json")).end().expect(BUG_FOUND).summary();
    for field in ["wall_seconds", "cpu_seconds", "jobs"] {
        summary[field].take();
    }
    summary.as_object_mut().unwrap().remove("trends");
    summary["scenarios"].as_array_mut().unwrap().iter_mut().for_each(|row| drop(row["run_seconds"].take()));
    summary
}

fn file(directory: &TempDir, name: &str) -> PathBuf {
    fs::read_dir(directory.path().join("results/sweeps")).unwrap().next().unwrap().unwrap().path().join(name)
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_sweep_that_was_cut_resumes() {
    let whole = lasting(&directory(), SWEEP);
    for signal in [Signal::SIGKILL, Signal::SIGTERM] {
        let directory = directory();
        let first = stopped_attempt(&directory, &format!("{SWEEP} --jobs 2 --results results"));
        first.signal(signal);
        first.end();
        let partial = lasting(&directory, "merge results");
        assert_eq!(partial["failures"][0]["seed"], 7);
        let second = attempt(&directory, &format!("{SWEEP} --results results --json")).end().expect(BUG_FOUND);
        assert!(second.err.concat().contains(&format!("resuming after {} runs", partial["runs"])), "{:?}", second.err);
        assert!(second.json().iter().all(|line| line["seed"] != 7), "a saved run is not made again");
        assert_eq!(lasting(&directory, "merge results"), whole);
    }
}

#[test]
fn runs_after_an_unfinished_one_are_not_saved() {
    let directory = scenarios(&[("a", "seeds = { stop = [2] }")]);
    let mut first = dst(&directory, "sweep . --seeds 100 --jobs 3 --results results");
    first.wait_for("waiting for ./a.toml seed 2");
    first.signal(Signal::SIGTERM);
    first.end().expect(HARNESS_FAILED);
    assert_eq!(dst(&directory, "merge results --json").end().expect(HARNESS_FAILED).summary()["runs"], 2);
}

#[test]
fn two_attempts_at_once_do_no_harm() {
    let directory = directory();
    let line = format!("{SWEEP} --jobs 1 --results results");
    let slow = stopped_attempt(&directory, &line);
    slow.signal(Signal::SIGSTOP);
    attempt(&directory, &line).end().expect(BUG_FOUND);
    let done = fs::read(file(&directory, "1.done")).unwrap();
    slow.signal(Signal::SIGTERM);
    slow.signal(Signal::SIGCONT);
    slow.end();
    assert_eq!(fs::read(file(&directory, "1.done")).unwrap(), done);
    assert_eq!(lasting(&directory, "merge results"), lasting(&directory, SWEEP));
}
