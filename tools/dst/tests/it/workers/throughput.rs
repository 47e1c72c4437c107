//! Tests of how a sweep divides its time among scenarios, and how it accounts for CPU time.

use e2e::Exit;

use super::{scenarios, sweep};

/// The unit tests of the schedule show that the shares are even.
#[test]
fn scenarios_get_equal_shares_of_time_rather_than_of_runs() {
    // One slow run computes for longer than all the fast ones together.
    let project = scenarios(&[("fast", "seeds = { panic = [20] }"), ("slow", "seeds = {}\nwork = 10_000_000")]);
    let summary = sweep(&project, "--for 1h --fail-fast --json --jobs 1").expect(Exit::BugFound).summary();
    let fast_runs = summary["scenarios"][0]["runs"].as_u64().unwrap();
    let slow_runs = summary["scenarios"][1]["runs"].as_u64().unwrap();

    // The sweep ends at seed 20 of the fast scenario. If the two took turns, the slow one would have 20 runs by then.
    assert_eq!(fast_runs, 21, "{summary}");
    assert!((1..20).contains(&slow_runs), "{summary}");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_summary_includes_the_cpu_time_of_workers() {
    // The run never ends, so its worker computes for the whole timeout of 0.3 seconds.
    let project = scenarios(&[("s", "seeds = { crawl = [0] }")]);
    let summary = sweep(&project, "--seeds 1 --timeout 300ms --json").expect(Exit::Inconclusive).summary();
    for seconds in [&summary["cpu_seconds"], &summary["scenarios"][0]["run_seconds"]] {
        assert!(seconds.as_f64().unwrap() >= 0.25, "{summary}");
    }
}
