//! Shards that are killed, interrupted or run twice at once: no seed is lost, and none is counted twice.

use std::fs;
use std::path::PathBuf;

use e2e::{Ended, Exit, Project, run};
use nix::sys::signal::Signal;
use serde_json::Value;

use super::{Running, WORKER_MODE, scenarios, start, start_stoppable};

const SWEEP: &str = "sweep . --seeds 40";

/// Two scenarios, with a bug before and after the seed at which a first attempt stops.
fn project() -> Project {
    scenarios(&[("a", "seeds = { panic = [7, 35], stop = [20] }"), ("b", "seeds = {}")])
}

/// An attempt that has found the first bug, and cannot reach the second one.
fn stopped_attempt(project: &Project, line: &str) -> Running {
    let mut attempt = start_stoppable(project, line);
    attempt.wait_for("found panic");
    attempt
}

/// An attempt that does not stop.
fn attempt(project: &Project, line: &str) -> Ended {
    run(project.command(line).env(WORKER_MODE, "restless"))
}

/// The summary without what depends on the host, or on a results directory.
fn lasting(project: &Project, line: &str) -> Value {
    let mut summary = attempt(project, &format!("{line} --json")).expect(Exit::BugFound).summary();
    for field in ["wall_seconds", "cpu_seconds", "jobs"] {
        summary[field].take();
    }
    summary.as_object_mut().unwrap().remove("trends");
    summary["scenarios"].as_array_mut().unwrap().iter_mut().for_each(|row| drop(row["run_seconds"].take()));
    summary
}

fn file(project: &Project, name: &str) -> PathBuf {
    fs::read_dir(project.path("results/sweeps")).unwrap().next().unwrap().unwrap().path().join(name)
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_sweep_that_was_cut_resumes() {
    let whole = lasting(&project(), SWEEP);
    for signal in [Signal::SIGKILL, Signal::SIGTERM] {
        let project = project();
        let first = stopped_attempt(&project, &format!("{SWEEP} --jobs 2 --results results"));
        first.signal(signal);
        first.end();
        let partial = lasting(&project, "merge results");
        assert_eq!(partial["failures"][0]["seed"], 7);
        let second = attempt(&project, &format!("{SWEEP} --results results --json")).expect(Exit::BugFound);
        let second = second.says(&format!("resuming after {} runs", partial["runs"]));
        assert!(second.json().iter().all(|line| line["seed"] != 7), "a saved run is not made again");
        assert_eq!(lasting(&project, "merge results"), whole);
    }
}

#[test]
fn runs_after_an_unfinished_one_are_not_saved() {
    let project = scenarios(&[("a", "seeds = { stop = [2] }")]);
    let mut first = start(&project, "sweep . --seeds 100 --jobs 3 --results results");
    first.wait_for("waiting for ./a.toml seed 2");
    first.signal(Signal::SIGTERM);
    first.end().expect(Exit::HarnessFailed);
    assert_eq!(project.dst("merge results --json").expect(Exit::HarnessFailed).summary()["runs"], 2);
}

#[test]
fn two_attempts_at_once_do_no_harm() {
    let project = project();
    let line = format!("{SWEEP} --jobs 1 --results results");
    let slow = stopped_attempt(&project, &line);
    slow.signal(Signal::SIGSTOP);
    attempt(&project, &line).expect(Exit::BugFound);
    let done = fs::read(file(&project, "1.done")).unwrap();
    slow.signal(Signal::SIGTERM);
    slow.signal(Signal::SIGCONT);
    slow.end();
    assert_eq!(fs::read(file(&project, "1.done")).unwrap(), done);
    assert_eq!(lasting(&project, "merge results"), lasting(&project, SWEEP));
}
