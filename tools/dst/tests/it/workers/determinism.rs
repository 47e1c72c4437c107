//! The same results from any processes, and the event that is not.

use e2e::Exit;
use serde_json::{Value, json};

use super::{scenarios, sweep};

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_result_is_the_same_with_any_number_of_workers() {
    let project = scenarios(&[("a", "seeds = { abort = [3], panic = [4, 5] }"), ("b", "seeds = { exit = [0, 6] }")]);
    // `--fail-fast` leaves one failure and the summary.
    for (flags, min_lines) in [("--seeds 20", 4), ("--seeds 20 --fail-fast", 2), ("--seeds 20 --verify", 4)] {
        let lasting = |jobs| {
            let mut lines = sweep(&project, &format!("{flags} --json --jobs {jobs}")).expect(Exit::BugFound).json();
            let summary = lines.last_mut().unwrap().as_object_mut().unwrap();
            for field in ["wall_seconds", "cpu_seconds", "jobs"] {
                assert!(summary.remove(field).is_some());
            }
            for row in summary["scenarios"].as_array_mut().unwrap() {
                assert!(row.as_object_mut().unwrap().remove("run_seconds").is_some());
            }
            lines
        };
        let one = lasting(1);
        let four = lasting(4);
        assert!(one.len() >= min_lines, "{one:?}");
        assert_eq!(one, four, "{flags}");
    }
}

#[test]
fn a_dependency_on_the_process_is_found_and_named() {
    let project = scenarios(&[("s", "seeds = { differ = [3] }")]);
    let ended = sweep(&project, "--seeds 5 --verify --json --jobs 1").expect(Exit::HarnessFailed);
    let summary = ended.expect_json(json!({ "runs": 5, "nondeterministic": 1 })).summary();
    let harness: &Value = &summary["harness_examples"][0];
    assert_eq!(harness["seed"], 3);
    assert_eq!(harness["replay"], "cargo dst sweep ./s.toml --seeds 3..4 --verify");
    let mut what: Vec<&str> = harness["what"].as_str().unwrap().lines().collect();
    assert!(what.pop().unwrap().starts_with("help: "), "{what:#?}");
    assert!(what[0].starts_with("the execution differs: digest "), "{what:#?}");
    assert!(what[1].starts_with("the traces diverge after "), "{what:#?}");
    // The last events of both, then the one that each has alone.
    let is = |line: &str, side: &str, op: &str| line.starts_with(side) && line.contains(op);
    assert!(what[2..what.len() - 2].iter().all(|line| line.starts_with("  both    ")), "{what:#?}");
    let [.., first, second] = what[..] else { panic!("{what:#?}") };
    assert!(is(first, "  first   ", "value: ") && is(second, "  second  ", "value: "), "{what:#?}");
    assert_ne!(first.split_once("value: ").unwrap().1, second.split_once("value: ").unwrap().1);
}

#[test]
fn a_sweep_without_verify_repeats_at_least_one_run() {
    for (how, flags) in [("differ", "--seeds 1"), ("environment", "--for 0s")] {
        let project = scenarios(&[("s", &format!("seeds = {{ {how} = [0, 1, 2] }}"))]);
        let summary = sweep(&project, &format!("{flags} --json")).expect(Exit::HarnessFailed).summary();
        let what = summary["harness_examples"][0]["what"].as_str().unwrap();
        assert!(what.contains("the traces diverge"), "{how}: {what}");
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_same_sample_is_repeated_with_any_jobs_and_shards() {
    // Two periods of the sample differ. The last seed, which is repeated in any case, does not.
    let project = scenarios(&[("s", &format!("seeds = {{ differ = {:?} }}", Vec::from_iter(0..106)))]);
    let found = |summary: Value| {
        assert_eq!((&summary["runs"], &summary["nondeterministic"]), (&107.into(), &2.into()));
        [0, 1].map(|index| summary["harness_examples"][index]["seed"].as_u64().unwrap())
    };
    let alone = found(sweep(&project, "--seeds 107 --jobs 1 --json").expect(Exit::HarnessFailed).summary());
    assert_eq!(found(sweep(&project, "--seeds 107 --jobs 3 --json").expect(Exit::HarnessFailed).summary()), alone);
    for shard in 1..=3 {
        sweep(&project, &format!("--seeds 107 --shard slice:{shard}/3 --results results"));
    }
    assert_eq!(found(project.dst("merge results --json").expect(Exit::HarnessFailed).summary()), alone);
}

#[test]
fn a_repeated_run_shows_its_output_once() {
    let project = scenarios(&[("s", "seeds = { print = [0] }")]);
    let ended = sweep(&project, "--seeds 1").expect(Exit::Passed);
    assert_eq!(ended.times_said("about to misbehave"), 1, "{ended}");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn verify_finds_a_dependence_on_the_environment_in_each_run() {
    let project = scenarios(&[("s", "seeds = { environment = [0, 1, 2, 3, 4] }")]);
    for seeds in 1..=5 {
        let summary =
            sweep(&project, &format!("--seeds {seeds} --verify --json")).expect(Exit::HarnessFailed).summary();
        assert_eq!(summary["nondeterministic"], seeds);
        let what = summary["harness_examples"][0]["what"].as_str().unwrap();
        assert!(what.contains("the traces diverge") && what.contains("value: "), "{what}");
    }
}

#[test]
fn a_difference_in_polls_alone_is_found_and_named() {
    let project = scenarios(&[("s", "seeds = { poll = [3] }")]);
    let summary = sweep(&project, "--seeds 5 --verify --json --jobs 1").expect(Exit::HarnessFailed).summary();
    assert_eq!(summary["nondeterministic"], 1);
    let what = summary["harness_examples"][0]["what"].as_str().unwrap();
    assert!(what.contains("the traces diverge") && what.contains("  first   "), "{what}");
    assert!(what.lines().any(|line| line.starts_with("  first   ") && line.contains(" poll ")), "{what}");
}

#[test]
fn a_difference_in_timers_alone_is_found_and_named() {
    let project = scenarios(&[("s", "seeds = { timer = [3] }")]);
    let summary = sweep(&project, "--seeds 5 --verify --json --jobs 1").expect(Exit::HarnessFailed).summary();
    assert_eq!(summary["nondeterministic"], 1);
    let what = summary["harness_examples"][0]["what"].as_str().unwrap();
    assert!(what.contains("the traces diverge") && what.contains("  first   "), "{what}");
    assert!(what.lines().any(|line| line.contains(" timer ") && !line.contains("  both    ")), "{what}");
}

#[test]
fn an_intermittent_difference_is_reported_as_such() {
    let project = scenarios(&[("s", "seeds = { differ-untraced = [3] }")]);
    let summary = sweep(&project, "--seeds 5 --verify --json --jobs 1").expect(Exit::HarnessFailed).summary();
    assert_eq!(summary["nondeterministic"], 1);
    let what = summary["harness_examples"][0]["what"].as_str().unwrap();
    assert!(what.contains("the difference is intermittent"), "{what}");
}

#[test]
fn a_run_that_dies_twice_in_the_same_way_is_deterministic() {
    let project = scenarios(&[("s", "seeds = { abort = [1] }")]);
    let ended = sweep(&project, "--seeds 3 --verify --json").expect(Exit::BugFound);
    ended.expect_json(json!({ "failures": [{ "signature": "process:abort" }], "nondeterministic": 0 }));
}
