//! Tasks run side by side.

use sim::{Outcome, Scenario};
use testkit::Scenarios;

const SCENARIOS: Scenarios = Scenarios::of(mapreduce::system);

/// With one worker no two tasks of a kind run at the same time, and with two workers some do: also after the last map
/// task.
#[test]
fn tasks_of_a_kind_run_at_the_same_time() {
    let at_once = |workers| {
        let text = format!(
            "[system]\nname = \"mapreduce\"\nmachines = 4\nworkers = {workers}\nrecord_us = 5_000\nstraggler_percent = 0\n\
             dfs = {{ servers = 1, clients = 1, chunkservers = 3 }}\n[run]\nmain = \"1s\"\n\
             [[workload]]\nname = \"jobs\"\nargs = {{ ops = 1, job = \"inverted-index\" }}\n"
        );
        let scenario = Scenario::parse("parallel.toml", &text).unwrap_or_else(|error| panic!("{error}"));
        let report = SCENARIOS.run(&scenario, 1);
        assert_eq!(report.outcome, Outcome::Pass, "{:?}", report.failure);
        let of = |kind| report.held_probes.contains(&format!("mapreduce: {kind} tasks run at the same time"));
        (of("map"), of("reduce"))
    };
    assert_eq!(at_once(1), (false, false));
    assert_eq!(at_once(2), (true, true));
}
