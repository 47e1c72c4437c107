//! `dst sweep`

use std::collections::BTreeSet;

use e2e::{Ended, Exit};
use seedbed::DynSystem;
use serde_json::{Value, json};

use super::merge::Results;
use super::system::Misdeclared;
use super::{dst, dst_of};

/// The summary without what depends on the host.
pub(crate) fn lasting(ended: &Ended) -> Value {
    let mut summary = ended.last();
    for field in ["wall_seconds", "cpu_seconds", "jobs"] {
        assert!(summary.as_object_mut().unwrap().remove(field).is_some());
    }
    // Only a sweep with a results directory has one.
    summary.as_object_mut().unwrap().remove("trends");
    for row in summary["scenarios"].as_array_mut().unwrap() {
        assert!(row.as_object_mut().unwrap().remove("run_seconds").is_some());
    }
    summary
}

#[test]
fn a_passing_sweep_exits_with_zero() {
    let ended = dst("sweep tests/scenarios/calm.toml --seeds 5 --verify").expect(Exit::Passed);
    assert!(ended.out.ends_with("5 runs, 5 passed, 0 failed, 0 unknown\n"), "{}", ended.out);
}

#[test]
fn the_replay_line_reproduces_the_failure() {
    let ended = dst("sweep tests/scenarios/crash.toml --seeds 20 --json").expect(Exit::BugFound);
    let failure = &ended.last()["failures"][0];
    let replay = failure["replay"].as_str().unwrap().strip_prefix("cargo dst ").unwrap();
    let run = dst(&format!("{replay} --json")).expect(Exit::BugFound).last();
    for field in ["signature", "seed", "scenario", "at_ns", "explanation"] {
        assert_eq!(run[field], failure[field], "{field}");
    }

    // The first line about the bug has such a command too.
    let first = ended.json().into_iter().find(|line| line["type"] == "failure").unwrap();
    dst(first["replay"].as_str().unwrap().strip_prefix("cargo dst ").unwrap()).expect(Exit::BugFound);
}

#[test]
fn the_json_summary_has_its_documented_fields() {
    let ended = dst("sweep tests/scenarios --seeds 20 --json").expect(Exit::BugFound);
    let lines = ended.json();
    let summary = lines.last().unwrap();
    assert_eq!(summary["type"], "summary");
    assert_eq!(summary["runs"], 60);
    assert_eq!(summary["complete"], true);
    let count = |field: &str| summary[field].as_u64().unwrap();
    assert_eq!(count("passed") + count("failed") + count("unknown"), 60);
    assert!(summary["virtual_seconds"].as_f64().unwrap() > 60.0);
    assert!(summary["wall_seconds"].as_f64().unwrap() > 0.0);
    assert!(summary["counters"]["crash"].as_u64().unwrap() > 0);
    assert_eq!(summary["sometimes"]["forgetful.has-value"], 60);
    assert_eq!(summary["missed_probes"][0]["name"], "forgetful.is-negative");
    assert_eq!(summary["scenarios"].as_array().unwrap().len(), 3);
    assert_eq!(summary["scenarios"][0]["hash"].as_str().unwrap().len(), 32);
    let failure = &summary["failures"][0];
    assert_eq!(failure["signature"], "linearizable");
    assert_eq!(failure["scenario"], "tests/scenarios/crash.toml");
    assert_eq!(failure["count"], count("failed"));
    assert!(failure["seed"].is_u64() && failure["at_ns"].is_u64());
    // Each failing run has a line of its own, in order, and the best example is the shortest of them.
    let failures = &lines[..lines.len() - 1];
    assert_eq!(failures.len() as u64, count("failed"));
    assert!(failures.iter().all(|line| line["type"] == "failure"));
    assert!(failures.is_sorted_by_key(|line| line["seed"].as_u64()));
    let shortest = failures.iter().min_by_key(|line| line["events"].as_u64()).unwrap();
    assert_eq!(shortest["seed"], failure["seed"]);
}

#[test]
fn the_summary_has_the_metrics_of_each_scenario_and_of_each_system() {
    let summary = dst("sweep tests/scenarios --seeds 20 --json").expect(Exit::BugFound).last();
    let row = |name: &str| {
        let is_it = |row: &&Value| row["path"].as_str().unwrap().ends_with(name);
        summary["scenarios"].as_array().unwrap().iter().find(is_it).unwrap()["metrics"].clone()
    };
    let crash = row("crash.toml");
    let calm = row("calm.toml");
    let times = &crash["recovery"]["crash"]["time_ns"];
    let at = |percentile: &str| times[percentile].as_u64().unwrap();
    // The server is down for 200 ms. A client writes every 50 ms, so it notices the crash up to that much later.
    assert!(
        (130_000_000..280_000_000).contains(&at("p50")) && at("p50") <= at("p99") && at("p99") <= at("max"),
        "{crash}"
    );
    assert_eq!(summary["counters"]["crash"], at("count"));
    assert_eq!(calm["recovery"], serde_json::json!({}));
    // One server has all the work, and nobody says when a write is visible.
    assert_eq!(calm["balance"]["max_over_mean"]["max"], 1.0);
    assert_eq!((&calm["balance"]["variation"]["count"], &calm["consistency"]), (&20.into(), &Value::Null));
    let system = &summary["systems"]["forgetful"]["metrics"];
    assert_eq!((&system["recovery"], &system["balance"]["max_over_mean"]["count"]), (&crash["recovery"], &40.into()));
}

#[test]
fn the_result_is_the_same_with_any_number_of_jobs() {
    for flags in ["--seeds 20", "--seeds 20 --fail-fast", "--seeds 20 --planted forgetful.stale --fail-fast"] {
        let sweep = |jobs| dst(&format!("sweep tests/scenarios {flags} --jobs {jobs} --json")).expect(Exit::BugFound);
        let one = sweep(1);
        let four = sweep(4);
        assert_eq!(lasting(&one), lasting(&four), "{flags}");
        // The digests are in these.
        let failures = |ended: &Ended| ended.json().into_iter().filter(|line| line["type"] == "failure").collect();
        let one: Vec<Value> = failures(&one);
        let four: Vec<Value> = failures(&four);
        assert!(!one.is_empty() && one[0]["digest"].is_string());
        assert_eq!(one, four, "{flags}");
    }
}

#[test]
fn fail_fast_stops_at_the_first_failure() {
    let ended = dst("sweep tests/scenarios/crash.toml --seeds 1000 --json --fail-fast").expect(Exit::BugFound);
    let summary = ended.expect_json(json!({ "failed": 1, "complete": false })).last();
    assert!(summary["runs"].as_u64().unwrap() < 100);
}

#[test]
fn a_range_selects_exactly_its_seeds() {
    let ended = dst("sweep tests/others/failing.toml --seeds 40..43 --json").expect(Exit::BugFound);
    let seeds: Vec<_> = ended.json().iter().filter_map(|line| line["seed"].as_u64()).collect();
    assert_eq!(seeds, [40, 41, 42]);
}

#[test]
fn time_limits_a_sweep_after_every_scenario_ran_once() {
    let ended = dst("sweep tests/scenarios --for 0s --json").expect(Exit::Passed);
    assert_eq!(ended.last()["runs"], 3);
    let rows = ended.last()["scenarios"].as_array().unwrap().clone();
    assert!(rows.iter().all(|row| row["runs"] == 1));
    let ended = dst("sweep tests/scenarios/calm.toml --for 50ms --json").expect(Exit::Passed);
    assert!(ended.last()["wall_seconds"].as_f64().unwrap() >= 0.05, "it goes on until its time is up");
}

#[test]
fn a_minimum_is_judged_only_by_a_sweep_that_is_large_enough() {
    for short in ["--seeds 1", "--seeds 1000..1199", "--for 0s", "--seeds 1000000 --for 0s"] {
        let summary = dst(&format!("sweep tests/others/unmet.toml {short} --json")).expect(Exit::Passed).last();
        assert_eq!((&summary["unenforced"][0]["too_short"], &summary["unmet"]), (&true.into(), &json!([])), "{short}");
    }
    let out = dst("sweep tests/others/unmet.toml --seeds 5").expect(Exit::Passed).out;
    assert!(out.contains("`partition` at least 7 times, found 0 in 5 runs; not enforced: it needs 200 runs"), "{out}");
    for (large, replay) in [("1000..1200", "1000..1200"), ("3 --strict", "0..3 --strict")] {
        let ended = dst(&format!("sweep tests/others/unmet.toml --seeds {large} --json"));
        let summary = ended.expect(Exit::Inconclusive).last();
        assert_eq!((&summary["unmet"][0]["name"], &summary["failures"]), (&"partition".into(), &json!([])));
        assert_eq!(summary["unmet"][0]["replay"], format!("cargo dst sweep tests/others/unmet.toml --seeds {replay}"));
    }
}

#[test]
fn a_sweep_warns_of_a_fault_that_can_never_happen() {
    let directory = tempfile::tempdir().unwrap();
    let text =
        "[system]\nname = \"plain\"\nclients = 1\n[[fault]]\nat = \"1ms\"\nfor = \"1ms\"\ndo.crash = \"server\"\n";
    for name in ["a.toml", "b.toml"] {
        std::fs::write(directory.path().join(name), text).unwrap();
    }
    let err = dst(&format!("sweep {} --seeds 1", directory.path().display())).expect(Exit::Inconclusive).err;
    assert_eq!(err.matches("the `crash` never happens").count(), 1, "{err}");
    assert!(err.contains("shows the warnings of 1 more scenario"), "{err}");
}

#[test]
fn a_minimum_is_not_judged_beside_runs_that_failed() {
    let ended = dst("sweep tests/scenarios/crash.toml --seeds 1 --strict --planted forgetful.panics");
    let out = ended.expect(Exit::BugFound).out;
    assert!(out.contains("FAIL, 1 distinct bug: ") && out.contains("not enforced: failing runs end early"), "{out}");
}

#[test]
fn an_exceeded_maximum_fails_even_an_incomplete_sweep() {
    for limited in ["--seeds 3", "--seeds 1000000 --for 0s"] {
        let ended = dst(&format!("sweep tests/others/too-often.toml {limited} --json")).expect(Exit::BugFound);
        let said = ended.last()["unmet"][0]["explanation"].to_string();
        assert!(said.contains("expected `ops_ok` at most 2 times, found "), "{said}");
    }
    dst("sweep tests/others/too-often.toml --for 0s").expect(Exit::Passed);
}

#[test]
fn a_maximum_of_zero_applies_to_a_sweep_of_any_length() {
    let ended = dst("sweep tests/others/never.toml --for 0s --json").expect(Exit::BugFound);
    let unmet = &ended.last()["unmet"][0];
    assert_eq!(unmet["replay"], "cargo dst sweep tests/others/never.toml --seeds 0..1");
    assert!(unmet["explanation"].as_str().unwrap().starts_with("expected `ops_ok` never, found "));
}

#[test]
fn a_planted_bug_is_found_by_the_check_that_it_breaks() {
    let ended = dst("sweep tests/scenarios/calm.toml --seeds 20 --planted forgetful.stale --json");
    let summary = ended.expect(Exit::BugFound).last();
    let search = &summary["planted"][0];
    assert_eq!(search["found"], true);
    assert_eq!(search["after_seeds"].as_u64().unwrap(), search["first"]["seed"].as_u64().unwrap() + 1);
    let replay = search["first"]["replay"].as_str().unwrap();
    assert!(replay.ends_with(" --planted forgetful.stale"), "{replay}");
    dst(replay.strip_prefix("cargo dst ").unwrap()).expect(Exit::BugFound);
}

#[test]
fn a_planted_bug_is_found_by_a_failure_that_the_scenario_declares() {
    let flags = "tests/others/declared.toml --seeds 20 --planted forgetful.stale";
    let ended = dst(&format!("sweep {flags}")).expect(Exit::Passed);
    assert!(ended.out.contains("FOUND after"), "{}", ended.out);
    assert!(ended.out.contains("failed as expected: linearizable"), "{}", ended.out);
    let summary = dst(&format!("sweep {flags} --json")).expect(Exit::Passed).last();
    assert_eq!((&summary["passed"], &summary["planted"][0]["found"]), (&20.into(), &true.into()));
    let replay = summary["planted"][0]["first"]["replay"].as_str().unwrap();
    let ended = dst(replay.strip_prefix("cargo dst ").unwrap()).expect(Exit::Passed);
    assert!(ended.out.contains("PASS: as expected, it failed with linearizable at "), "{}", ended.out);
    assert!(ended.out.contains("not linearizable from"), "{}", ended.out);
}

#[test]
fn a_sweep_without_a_declared_failure_says_so() {
    let ended = dst("sweep tests/others/declared.toml --seeds 3 --strict").expect(Exit::BugFound);
    assert!(ended.out.contains("expected a run that fails with linearizable, found none in 3 runs"), "{}", ended.out);
}

#[test]
fn a_planted_bug_that_another_check_reports_is_not_found() {
    let flags = "--planted forgetful.panics --planted forgetful.harmless --planted forgetful.harmless";
    let ended = dst(&format!("sweep tests/scenarios --seeds 2 {flags}")).expect(Exit::BugFound);
    assert!(ended.err.contains("1 scenario skipped"), "{}", ended.err);
    assert!(ended.out.contains("forgetful.panics    NOT FOUND by its own checks, only panic:"), "{}", ended.out);
    let ended = dst("sweep tests/scenarios/calm.toml --seeds 2 --planted forgetful.harmless").expect(Exit::Passed);
    assert!(ended.out.contains("forgetful.harmless  NOT FOUND: no run showed it"), "{}", ended.out);
}

#[test]
fn planted_bugs_whose_declaration_is_wrong_are_refused() {
    let systems: [Box<dyn DynSystem>; 1] = [Box::new(Misdeclared)];
    let sweep = |bug: &str| dst_of(&systems, &format!("sweep tests/scenarios/calm.toml --seeds 2 --planted {bug}"));
    let nowhere = sweep("forgetful.nowhere").expect(Exit::BadInput);
    assert!(
        nowhere.err.contains("is declared, but the code has no planted!(\"forgetful.nowhere\")"),
        "{}",
        nowhere.err
    );
    let stale = sweep("forgetful.stale").expect(Exit::BadInput);
    assert!(stale.err.contains("breaks `linearisable`, but the system has no check"), "{}", stale.err);
}

#[test]
fn nondeterminism_is_a_harness_error() {
    let ended = dst("sweep tests/others/leaky.toml --seeds 9 --verify").expect(Exit::HarnessFailed);
    assert!(ended.out.contains("9 seeds ran nondeterministically"), "{}", ended.out);
    assert!(ended.out.contains("cargo dst sweep tests/others/leaky.toml --seeds 0..1 --verify\n"), "{}", ended.out);
    assert!(ended.out.contains("the traces diverge after "), "{}", ended.out);
    let ended = dst("sweep tests/others/leaky.toml --seeds 9 --verify --json").expect(Exit::HarnessFailed);
    assert_eq!(ended.last()["nondeterministic"], 9);
    assert_eq!(ended.last()["harness_examples"].as_array().unwrap().len(), 5);
    let ended = dst("sweep tests/others/leaky.toml --seeds 9 --verify --json --fail-fast").expect(Exit::HarnessFailed);
    assert_eq!(ended.last()["nondeterministic"], 1);
    dst("sweep tests/others/leaky.toml --seeds 2").expect(Exit::HarnessFailed);
}

#[test]
fn a_seed_that_draws_an_error_ends_the_sweep_there() {
    let sweep = |jobs| {
        let ended = dst(&format!("sweep tests/others/seldom-wrong.toml --seeds 100 --jobs {jobs} --json"));
        ended.expect(Exit::BadInput)
    };
    let one = sweep(1);
    let four = sweep(4);
    assert!(one.err.contains("unknown key `writes`"), "{}", one.err);
    assert_eq!(lasting(&one), lasting(&four));
    assert_eq!(one.err, four.err);
    let seed = one.last()["runs"].as_u64().unwrap();
    assert_eq!(one.last()["bad_scenario"]["seed"], seed);
    assert!(one.last()["bad_scenario"]["what"].as_str().unwrap().contains("`writes`"));
    // Nobody may take it for a pass.
    let ended = dst("sweep tests/others/seldom-wrong.toml --seeds 100").expect(Exit::BadInput);
    assert!(ended.out.contains(&format!("BAD SCENARIO: {seed} runs, ")), "{}", ended.out);
    assert!(one.err.contains(&format!("the scenario is invalid with seed {seed}")), "{}", one.err);
    dst(&format!("replay tests/others/seldom-wrong.toml {seed}")).expect(Exit::BadInput);
}

#[test]
fn a_scenario_that_is_named_twice_runs_once() {
    let names = "tests/scenarios ./tests/scenarios/calm.toml tests/scenarios/calm.toml";
    let ended = dst(&format!("sweep {names} --seeds 1 --json")).expect(Exit::Passed);
    let rows = ended.last()["scenarios"].as_array().unwrap().clone();
    let paths: BTreeSet<_> = rows.iter().map(|row| row["path"].as_str().unwrap().to_owned()).collect();
    assert_eq!((rows.len(), paths.len()), (3, 3));
}

#[test]
fn flags_that_need_worker_processes_are_refused_without_them() {
    for flag in ["--timeout 5s", "--memory 1GiB", "--memory none"] {
        let ended = dst(&format!("sweep tests/scenarios --seeds 1 {flag}")).expect(Exit::BadInput);
        assert!(ended.err.contains("--timeout and --memory are not available"), "{}", ended.err);
    }
}

#[test]
fn known_failures_are_counted() {
    let calm = std::fs::read_to_string("tests/scenarios/calm.toml").unwrap();
    let knowing = |keys: &str, line: &str| {
        let directory = Results::new();
        std::fs::write(directory.0.path().join("s.toml"), format!("{calm}[expect]\n{keys}")).unwrap();
        directory.dst(&format!("{line} --planted forgetful.stale"))
    };
    for known in ["known = ['linearizable']", "known = [{ continue_after = 'linearizable' }]"] {
        let sweep = knowing(known, "sweep @ --seeds 4").expect(Exit::Passed);
        assert!(sweep.out.contains("with the known linearizable"), "{}", sweep.out);
        let replay = knowing(known, "replay @/s.toml 0").expect(Exit::Passed);
        assert!(replay.out.contains("known linearizable"), "{}", replay.out);
    }
    knowing("known = ['panic']", "sweep @ --seeds 4").expect(Exit::BugFound);
    for key in ["signature", "continue_after"] {
        let entry = |more: &str| format!("known = [{{ {key} = 'linearizable', {more} }}]");
        for met in ["needs = { ops_ok = 1, crash = { max = 0 } }", "with = { 'run.failpoints' = false }", "rate = 0.9"]
        {
            knowing(&entry(met), "sweep @ --seeds 12").expect(Exit::Passed);
        }
        for (unmet, said) in [
            ("needs = { crash = 1 }", "the known one needs `crash` at least 1 time, but this run has 0"),
            (
                "with = { 'run.failpoints' = true }",
                "the known one needs `run.failpoints` = true, but this run has false",
            ),
        ] {
            let replay = knowing(&entry(unmet), "replay @/s.toml 0").expect(Exit::BugFound);
            assert!(replay.out.contains(said), "{}", replay.out);
        }
        let risen = knowing(&entry("rate = 0.01"), "sweep @ --seeds 12").expect(Exit::BugFound);
        assert!(risen.out.contains("has a `rate` of 0.01, but occurred in"), "{}", risen.out);
    }
    let misspelt = "known = [{ signature = 'panic', with = { 'run.bugify' = true } }]";
    let directory = Results::new();
    std::fs::write(directory.0.path().join("s.toml"), format!("{calm}[expect]\n{misspelt}")).unwrap();
    let checked = directory.dst("check @").expect(Exit::Passed);
    let warned = checked.out + &checked.err;
    assert!(warned.contains("no setting `run.bugify`"), "{warned}");
    for (entry, said) in [
        ("{ signature = 'panic', needs.crsh = 1 }", "unknown counter `crsh`"),
        ("{ rate = 0.1 }", "exactly one of"),
        ("{ signature = 'panic', rate = 2 }", "from 0 to 1"),
    ] {
        let wrong = knowing(&format!("known = [{entry}]"), "sweep @").expect(Exit::BadInput);
        assert!(wrong.err.contains(said), "{}", wrong.err);
    }
    let wrong = knowing("known = [{ continue = 'panic' }]", "sweep @").expect(Exit::BadInput);
    assert!(wrong.err.contains("its keys: ") && wrong.err.contains("`continue_after`"), "{}", wrong.err);
}

#[test]
fn a_probe_is_missed_only_by_scenarios_that_can_reach_it() {
    let directory = tempfile::tempdir().unwrap();
    let misses_it_with = |file: &str, expect: &str| {
        let text = format!("[system]\nname = 'forgetful'\nclients = 1\n[expect]\n{expect}");
        std::fs::write(directory.path().join(file), text).unwrap();
        let summary =
            dst(&format!("sweep {} --seeds 1 --json", directory.path().display())).expect(Exit::Passed).last();
        summary["missed_probes"].to_string().contains("forgetful.is-negative")
    };
    assert!(!misses_it_with("a.toml", "unreachable = ['forgetful.is-*']"));
    assert!(misses_it_with("b.toml", ""));
}

#[test]
fn a_sweep_can_demand_a_probe() {
    let directory = tempfile::tempdir().unwrap();
    for (probe, exit) in [("forgetful.has-value", Exit::Passed), ("forgetful.is-negative", Exit::Inconclusive)] {
        let text = format!("[system]\nname = 'forgetful'\nclients = 1\n[expect.sweep]\n'{probe}' = 2");
        std::fs::write(directory.path().join("a.toml"), text).unwrap();
        dst(&format!("check --deny-warnings {}", directory.path().display())).expect(Exit::Passed);
        dst(&format!("sweep {} --seeds 2 --strict", directory.path().display())).expect(exit);
    }
}
