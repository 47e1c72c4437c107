//! Shards that are killed, interrupted or run twice at once: no seed is lost, and none is counted twice.

use std::fs;
use std::path::PathBuf;

use nix::sys::signal::Signal;
use serde_json::Value;
use tempfile::TempDir;

use super::{dst, scenarios};

const SWEEP: &str = "sweep . --seeds 300";

/// Two scenarios. The bug of an early seed tells that the sweep is under way.
fn directory() -> TempDir {
    scenarios(&[("a", "seeds = { panic = [7, 290] }"), ("b", "seeds = {}")])
}

/// The summary without what depends on the host, or on a results directory.
fn lasting(directory: &TempDir, line: &str) -> Value {
    let mut summary = dst(directory, &format!("{line} --json")).end().expect(1).summary();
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
fn a_sweep_that_was_cut_resumes() {
    let whole = lasting(&directory(), SWEEP);
    for signal in [Signal::SIGKILL, Signal::SIGTERM] {
        let directory = directory();
        let mut first = dst(&directory, &format!("{SWEEP} --jobs 2 --results results"));
        first.wait_for("found panic");
        first.signal(signal);
        first.end();
        let partial = lasting(&directory, "merge results");
        assert_eq!(partial["failures"][0]["seed"], 7);
        let second = dst(&directory, &format!("{SWEEP} --results results --json")).end().expect(1);
        // The signal may have come too late, on a busy host.
        if partial["complete"] == false {
            assert!(
                second.err.concat().contains(&format!("resuming after {} runs", partial["runs"])),
                "{:?}",
                second.err
            );
        }
        assert!(second.json().iter().all(|line| line["seed"] != 7), "a saved run is not made again");
        assert_eq!(lasting(&directory, "merge results"), whole);
    }
}

#[test]
fn runs_after_an_unfinished_one_are_not_saved() {
    let directory = scenarios(&[("a", "seeds = { hang = [2] }")]);
    let mut first = dst(&directory, "sweep . --seeds 100 --jobs 3 --results results");
    first.wait_for("waiting for ./a.toml seed 2");
    first.signal(Signal::SIGTERM);
    first.end().expect(3);
    assert_eq!(dst(&directory, "merge results --json").end().expect(3).summary()["runs"], 2);
}

#[test]
fn two_attempts_at_once_do_no_harm() {
    let directory = directory();
    let line = format!("{SWEEP} --jobs 1 --results results");
    let mut slow = dst(&directory, &line);
    slow.wait_for("found panic");
    slow.signal(Signal::SIGSTOP);
    dst(&directory, &line).end().expect(1);
    let done = fs::read(file(&directory, "1.done")).unwrap();
    slow.signal(Signal::SIGTERM);
    slow.signal(Signal::SIGCONT);
    slow.end();
    assert_eq!(fs::read(file(&directory, "1.done")).unwrap(), done);
    assert_eq!(lasting(&directory, "merge results"), lasting(&directory, SWEEP));
}
