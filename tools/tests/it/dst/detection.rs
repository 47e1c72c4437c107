//! `dst bugs` and `dst mutate`.

use std::process::Command;

use serde_json::json;
use tools::Exit;

use super::{Ended, dst};

/// Runs the program with the shipped systems. Linked into this test, their probes would show in the reports of other
/// tests.
fn shipped(line: &str) -> Ended {
    let output =
        Command::new(env!("CARGO_BIN_EXE_dst")).current_dir("..").args(line.split_whitespace()).output().unwrap();
    let [out, err] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    assert!(matches!(output.status.code(), Some(0 | 1)), "{err}");
    Ended { exit: if output.status.success() { Exit::Passed } else { Exit::BugFound }, out, err }
}

#[test]
fn a_bug_counts_only_if_its_own_oracle_finds_it() {
    let rows =
        dst("bugs forgetful --scenario tests/scenarios/calm.toml --seeds 4 --json").expect(Exit::BugFound).json();
    let found: Vec<_> =
        rows.iter().map(|row| json!([row["bug"], row["seeds"], row["signature"], row["reached"]])).collect();
    assert_eq!(found[0], json!(["forgetful.stale", [1, 1, 1], "linearizable", true]));
    assert_eq!(found[1], json!(["forgetful.panics", [null, null, null], null, true]));
    assert_eq!(found[2], json!(["forgetful.harmless", [null, null, null], null, true]));
    let out = dst("bugs forgetful.stale --scenario tests/scenarios/calm.toml").expect(Exit::Passed).out;
    assert!(
        out.contains("linearizable  symptom") && out.ends_with("1 of 1 found; seeds: median 1, worst 1\n"),
        "{out}"
    );
}

#[test]
fn a_bug_of_a_library_is_searched_under_another_system() {
    let row =
        shipped("bugs wal.no-dir-sync --scenario scenarios/kv/power-loss.toml --starts 1 --seeds 30 --json").last();
    assert_eq!(row["signature"], "committed-on-disks");
}

#[test]
fn without_invariants_a_bug_shows_as_its_symptom() {
    let found = |flags: &str| {
        let row = shipped(&format!("bugs rsm.installed-state-ignored --starts 1 --seeds 50 --json {flags}")).last();
        json!([row["signature"], row["names_cause"]])
    };
    assert_eq!(found(""), json!(["session-rules:snapshot", true]));
    assert_eq!(found("--checks linearizable"), json!(["linearizable", false]));
}

#[test]
fn bad_input_is_one_error() {
    for (line, says) in [
        ("bugs forgetful.stal", "did you mean `forgetful.stale`"),
        ("bugs forgetful.stale", "no scenario is declared"),
        ("bugs plain", "no planted bug"),
        ("bugs --scenario tests/scenarios/calm.toml --checks linear", "has no check `linear`"),
        ("mutate tests/others/broken.toml", "broken.toml:"),
    ] {
        let ended = dst(line).expect(Exit::BadInput);
        assert!(ended.err.contains(says) && ended.out.is_empty(), "{line}: {}", ended.err);
    }
}

#[test]
fn mutations_are_noticed_unnoticed_or_not_reached_and_replay() {
    let rows = |jobs| {
        dst(&format!("mutate tests/scenarios/plain.toml --seeds 20 --json --jobs {jobs}")).expect(Exit::Passed).json()
    };
    let (rows, in_parallel) = (rows(1), rows(3));
    assert_eq!(rows, in_parallel);
    let row = |name: &str| rows.iter().find(|row| row["mutation"] == name).unwrap();
    assert_eq!(row("world.sync-does-nothing")["verdict"], "not-reached");
    assert_eq!(row("world.sleep-ends-early")["verdict"], "unnoticed");

    let rows = shipped("mutate scenarios/journal/power-loss.toml --seeds 1 --json").json();
    assert_eq!(json!([rows[0]["mutation"], rows[0]["verdict"]]), json!(["world.sync-does-nothing", "noticed"]));
    let replay = rows[0]["replay"].as_str().unwrap().strip_prefix("cargo dst ").unwrap();
    assert!(shipped(replay).expect(Exit::BugFound).out.contains(rows[0]["signature"].as_str().unwrap()));
}

#[test]
fn a_scenario_that_fails_by_itself_is_not_mutated() {
    let ended = dst("mutate tests/scenarios/crash.toml").expect(Exit::BugFound);
    assert!(ended.err.contains("fails without any mutation") && ended.out.is_empty(), "{}", ended.err);
}
