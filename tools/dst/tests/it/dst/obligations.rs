//! Tests of obligations: each fault, trigger or rate that a scenario declares must take effect in some run of a sweep.
//! Otherwise the sweep is inconclusive, unless it was too short to tell.
//!
//! The last tests check that a sweep counts its excuses, and does not rely on outdated results.

use std::fs;

use e2e::{Ended, Exit, assert_has};
use serde_json::{Value, json};

use super::dst;

/// The first five lines of each scenario.
const HEAD: &str = "[system]\nname = 'plain'\nclients = 1\n[run]\nmain = '100ms'\n";
/// A fault that takes effect.
const PAUSE: &str = "[[fault]]\nat = '1ms'\nfor = '50ms'\ndo.pause = 'server'\n";
/// A fault that the budget refuses, because the only server may not go down.
const REFUSED: &str = "[[fault]]\nat = '1ms'\nfor = '1ms'\ndo.crash = 'server'\n";
/// A fault whose trigger never fires.
const NEVER: &str = "[[fault]]\nwhen = { op = 'write', nth = 1000000 }\nfor = '1ms'\ndo.pause = 'server'\n";

fn sweep(entries: &str, flags: &str) -> Ended {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("s.toml");
    fs::write(&path, format!("{HEAD}{entries}")).unwrap();
    dst(&format!("sweep {} {flags}", path.display()))
}

/// The explanation of the only obligation that makes a sweep inconclusive.
#[track_caller]
fn unmet(entries: &str, seeds: u64) -> String {
    let summary = sweep(entries, &format!("--seeds {seeds} --json")).expect(Exit::Inconclusive).last();
    assert_eq!(summary["verdict"], "too-little-tested");
    assert!(summary["unmet"][1].is_null(), "{summary}");
    summary["unmet"][0]["explanation"].as_str().unwrap().to_owned()
}

#[test]
fn a_trigger_that_never_fires_is_a_warning_in_a_short_sweep_and_inconclusive_in_a_long_one() {
    let screen = sweep(NEVER, "--seeds 19").expect(Exit::Passed).out;
    assert_has(&screen, &["`fault-1` (line 6) never happened in 19 runs"]);
    assert!(!screen.contains("tolerated:"), "{screen}");
    assert_has(&sweep(NEVER, "--seeds 19 --verbose").out, &["tolerated: 1 short-sweep"]);

    // Twenty runs are enough, unless the rule is optional or is enabled in only some of them.
    assert_has(&unmet(&format!("{PAUSE}{NEVER}"), 20), &["the trigger `fault-2` (line 10)", "`optional = true`"]);
    sweep(&format!("{NEVER}optional = true"), "--seeds 20").expect(Exit::Passed);
    sweep(&format!("{NEVER}enabled.chance = 0.3"), "--seeds 20").expect(Exit::Passed);
}

#[test]
fn a_fault_that_is_refused_or_hits_nothing_has_not_taken_effect() {
    assert_has(&unmet(&format!("{REFUSED}{PAUSE}"), 5), &["`fault-1` (line 6) never took effect in 5 attempts"]);

    // In so few runs, the other fault may have been in the way.
    sweep(&format!("{REFUSED}{PAUSE}"), "--seeds 2").expect(Exit::Passed);
    sweep(&format!("{REFUSED}optional = true"), "--seeds 2").expect(Exit::Passed);

    // The client never uses its disk.
    let idle = "[[fault]]\nat = '1ms'\nfor = '1ms'\ndo.disk_stall = 'client'\n";
    assert_has(&unmet(idle, 5), &["no operation waited"]);

    // Each alternative is an obligation of its own.
    let one_of = "[[fault]]\nat = '1ms'\nfor = '50ms'\ndo.one_of = [{ pause = 'server' }, { crash = 'server' }]\n";
    assert_has(&unmet(one_of, 20), &["the alternative `fault-1.one_of[1]`"]);
}

#[test]
fn a_few_attempts_without_effect_are_only_a_warning() {
    // The refused fault is enabled in about 4 of 40 runs, which is too few to judge it, and in about 15 of 150.
    let rare = format!("{REFUSED}enabled.chance = 0.1\n{PAUSE}");
    assert_has(&sweep(&rare, "--seeds 40").expect(Exit::Passed).out, &["never took effect", "too short"]);

    // Many attempts within the same few runs prove no more.
    sweep(&rare.replacen("at = '1ms'", "every = '2ms'", 1), "--seeds 40").expect(Exit::Passed);

    assert_has(&unmet(&rare, 150), &["`fault-1` (line 6) never took effect"]);
}

#[test]
fn an_error_rate_that_causes_no_error_is_unmet() {
    assert_has(&unmet("[network]\nloss = 1e-12", 20), &["`network.loss` (line 7) never happened"]);
}

/// Asserts that an object has the expected fields, among others.
#[track_caller]
fn assert_fields(object: &Value, expected: &Value) {
    for (name, value) in expected.as_object().unwrap() {
        assert_eq!(object[name], *value, "{name} in {object}");
    }
}

#[test]
fn the_summary_counts_the_attempts_and_effects_of_each_obligation() {
    let summary =
        sweep(&format!("{PAUSE}[[workload]]\nname = 'mixed'"), "--seeds 3 --json").expect(Exit::Passed).last();
    let obligations = summary["scenarios"][0]["obligations"].as_array().unwrap();
    let with_kind = |kind: &str| Vec::from_iter(obligations.iter().filter(|obligation| obligation["kind"] == kind));

    // Each of the three runs attempts the pause once. A pause is idle if it has no measurable effect.
    let idle = summary["counters"]["fault.idle"].as_u64().unwrap_or(0);
    assert_fields(
        with_kind("fault")[0],
        &json!({ "name": "fault-1", "line": 6, "optional": false, "attempts": 3, "effects": 3 - idle }),
    );
    assert_fields(
        with_kind("workload")[0],
        &json!({ "name": "mixed", "line": 11, "optional": false, "attempts": 3, "effects": 3 }),
    );

    let operations: u64 = with_kind("operation").iter().map(|obligation| obligation["effects"].as_u64().unwrap()).sum();
    assert_eq!(summary["counters"]["ops_ok"], operations);
}

#[test]
fn a_sweep_counts_its_excuses() {
    let summary = dst("sweep tests/others/seldom-idle.toml --seeds 40 --json").last();
    assert_eq!(summary["excuses"]["vacuous-run"].as_u64().unwrap(), summary["unknown"]);

    let planted = "sweep tests/others/declared.toml --seeds 5 --planted forgetful.stale --json";
    let summary = dst(planted).last();
    assert_eq!(summary["excuses"]["declared-failure"].as_u64().unwrap(), summary["counters"]["declared_failures"]);
}

#[test]
fn saved_results_are_discarded_when_a_file_of_the_host_changes() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name).display().to_string();
    let write = |name: &str, text: &str| fs::write(path(name), text).unwrap();
    fs::create_dir_all(path("app/listed")).unwrap();

    // The script depends on a file that is absent, on a listing, and on its own text.
    let script = "test -e /app/absent; echo /app/listed/*; sleep 1000";
    write("app/start", script);
    let server = format!("{{ command = 'sh', args = ['/app/start'], files.'/app'.host = '{}' }}", path("app"));
    write(
        "s.toml",
        &format!(
            "[system]\nname = 'programs'\nroles.server = {server}\nroles.client.command = 'true'\n[run]\nmain = '1ms'\n"
        ),
    );

    let shard = |index| {
        let results = path("results");
        dst(&format!("sweep {} --seeds 2 --shard slice:{index}/2 --results {results}", path("s.toml"))).err
    };

    // A shard is not run again until one of those three inputs changes.
    shard(1);
    assert_has(&shard(1), &["already complete"]);
    for file in ["app/absent", "app/listed/new", "app/start"] {
        write(file, &script.replace("1000", "2000"));
        assert_has(&shard(1), &[&format!("{file}` has changed")]);
    }

    // The second shard sees another script than the first, so the two cannot be merged.
    write("app/start", script);
    shard(2);
    let merged = dst(&format!("merge {}", path("results"))).expect(Exit::HarnessFailed);
    assert_has(&merged.err, &["different versions of", "app/start"]);
}
