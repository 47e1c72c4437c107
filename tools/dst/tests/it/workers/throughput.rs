//! Time and memory: who gets it, and how much of it is accounted for.

use super::{scenarios, sweep};

/// The unit tests of the schedule show that the shares are even.
#[test]
fn limited_time_is_shared_and_not_the_runs() {
    // One slow run computes for longer than all the fast ones together.
    let directory = scenarios(&[("fast", "seeds = { panic = [20] }"), ("slow", "seeds = {}\nwork = 10_000_000")]);
    let summary = sweep(&directory, "--for 1h --fail-fast --json --jobs 1").end().expect(1).summary();
    let runs = |row: usize| summary["scenarios"][row]["runs"].as_u64().unwrap();
    // Taken in turn, the slow one would have 20 runs.
    assert!(runs(0) == 21 && (1..20).contains(&runs(1)), "{summary}");
}

#[test]
fn the_cpu_time_of_workers_counts() {
    let directory = scenarios(&[("s", "seeds = { crawl = [0] }")]);
    let summary = sweep(&directory, "--seeds 1 --timeout 300ms --json").end().expect(4).summary();
    for seconds in [&summary["cpu_seconds"], &summary["scenarios"][0]["run_seconds"]] {
        assert!(seconds.as_f64().unwrap() >= 0.25, "{summary}");
    }
}
