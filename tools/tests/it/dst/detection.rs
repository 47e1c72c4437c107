//! `dst bugs` and `dst mutate`.

use serde_json::json;
use tools::Exit;

use super::dst;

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
fn bad_input_is_one_error() {
    for (line, says) in [
        ("bugs forgetful.stal", "did you mean `forgetful.stale`"),
        ("bugs forgetful.stale", "no scenario is declared"),
        ("bugs plain", "no planted bug"),
        ("bugs --scenario tests/scenarios/calm.toml --checks linear", "has no check `linear`"),
        ("sweep tests/scenarios --planted duplicates", "did you mean `world.duplicates`"),
        ("replay tests/scenarios/calm.toml 0 --planted wrold.duplicates", "did you mean `world.duplicates`"),
        ("mutate tests/others/broken.toml", "broken.toml:"),
    ] {
        let ended = dst(line).expect(Exit::BadInput);
        assert!(ended.err.contains(says) && ended.out.is_empty(), "{line}: {}", ended.err);
    }
}

#[test]
fn mutations_are_unnoticed_or_not_reached() {
    let rows = |jobs| {
        dst(&format!("mutate tests/scenarios/plain.toml --seeds 20 --json --jobs {jobs}")).expect(Exit::Passed).json()
    };
    let (rows, in_parallel) = (rows(1), rows(3));
    assert_eq!(rows, in_parallel);
    let row = |name: &str| rows.iter().find(|row| row["mutation"] == name).unwrap();
    assert_eq!(row("world.sync-does-nothing")["verdict"], "not-reached");
    assert_eq!(row("world.sleep-ends-early")["verdict"], "unnoticed");
}

#[test]
fn a_scenario_that_fails_by_itself_is_not_mutated() {
    let ended = dst("mutate tests/scenarios/crash.toml").expect(Exit::BugFound);
    assert!(ended.err.contains("fails without any mutation") && ended.out.is_empty(), "{}", ended.err);
}

#[test]
fn mutations_are_listed_and_completed() {
    for line in ["list", "list --json", "completions bash"] {
        assert!(dst(line).expect(Exit::Passed).out.contains("world.duplicates"), "{line}");
    }
}
