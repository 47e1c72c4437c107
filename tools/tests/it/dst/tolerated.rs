//! `--tolerate`

use std::fs;

use serde_json::json;
use tools::Exit;

use super::merge::Results;

const CRASH: &str = "tests/scenarios/crash.toml --seeds 20";

/// Writes `@/t.toml`.
fn tolerate(results: &Results, entries: &[[&str; 3]]) {
    let table = |[system, signature, reason]: &[&str; 3]| {
        format!("[[tolerated]]\nsystem = '{system}'\nsignature = '{signature}'\nreason = '{reason}'\n")
    };
    fs::write(results.0.path().join("t.toml"), entries.iter().map(table).collect::<String>()).unwrap();
}

#[test]
fn a_tolerated_bug_is_reported_and_does_not_fail_but_any_other_does() {
    let results = Results::of(CRASH, 2);
    tolerate(&results, &[["forgetful", "linearizable", "it has no disk"]]);
    for line in ["merge @".to_owned(), format!("sweep {CRASH}")] {
        let out = results.dst(&format!("{line} --tolerate @/t.toml")).expect(Exit::Passed).out;
        assert!(out.contains("(it has no disk): cargo dst replay") && !out.contains("in no run"), "{out}");
    }
    let line = format!("sweep tests/others/failing.toml {CRASH} --tolerate @/t.toml --json");
    let summary = results.dst(&line).expect(Exit::BugFound).last();
    assert_eq!(
        (&summary["tolerated"][0]["signature"], &summary["failures"][1]),
        (&json!("linearizable"), &json!(null))
    );
}

#[test]
fn an_entry_that_does_not_occur_is_reported_by_a_whole_sweep() {
    let results = Results::new();
    tolerate(&results, &[["forgetful", "linearizable", "it has no disk"]]);
    let out = |flags: &str| {
        let line = format!("sweep tests/scenarios/calm.toml --seeds 4 --tolerate @/t.toml {flags}");
        results.dst(&line).expect(Exit::Passed).out
    };
    assert!(out("").contains("tolerated, but in no run: linearizable of forgetful"), "{}", out(""));
    assert!(!out("--shard slice:1/2").contains("tolerated"));
}

#[test]
fn a_scenario_whose_runs_are_all_tolerated_is_named() {
    let results = Results::new();
    tolerate(&results, &[["plain", "expect:crash", "no faults yet"]]);
    let out = results.dst("sweep tests/others/failing.toml --seeds 4 --tolerate @/t.toml").expect(Exit::Passed).out;
    assert!(out.contains("failing.toml: no run passed"), "{out}");
}

#[test]
fn mistakes_are_refused() {
    let results = Results::of(&format!("{CRASH} --fail-fast"), 1);
    let sweep = format!("sweep {CRASH} --tolerate @/t.toml");
    results.refuses(&sweep, "cannot read the tolerated bugs");
    for (entry, says) in [
        (["forgetfull", "x", "y"], "unknown system"),
        (["forgetful", "x", " "], "an empty one"),
        (["forgetful", "vacuous", "y"], "is no bug"),
    ] {
        tolerate(&results, &[entry]);
        results.refuses(&sweep, says);
    }
    results.refuses("merge @ --tolerate @/t.toml", "found shards that stop");
}
