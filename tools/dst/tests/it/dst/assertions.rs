//! The assertions and panics of programs in a scenario, with lines that the crate `antithesis_sdk` has written.

use e2e::{Exit, assert_has};
use serde_json::{Value, json};

use super::dst;
use super::programs::{CACHE, REDIS, dst_on, failure};

const RECORDED: &str = include_str!("../../../../../sim/seedbed/tests/it/programs/antithesis-0.4.0.jsonl");

/// The catalogue, `setup_complete`, `send_event`, and the recorded hits that have one of these texts, as a TOML string.
fn lines(hits: &[&str]) -> String {
    let is_kept = |line: &&str| !line.contains(r#""hit":true"#) || hits.iter().any(|hit| line.contains(hit));
    format!("'''{}'''", RECORDED.split_inclusive('\n').filter(is_kept).collect::<String>())
}

/// A server that writes lines at its start.
fn writing(lines: &str, rest: &str) -> String {
    let server = CACHE.replace("\"cache\"", "\"asserting-cache\"");
    format!("{server}ready.line = 'antithesis_setup'\nfiles.'/etc/assertions' = {lines}\n{REDIS}{rest}")
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_sweep_and_its_shards_list_what_no_run_has_hit() {
    let lucky = lines(&[r#""Sometimes""#]);
    let unlucky = lines(&[r#"false,"display_type":"Sometimes""#]);
    let scenario = writing(&format!("{{ one_of = [{lucky}, {unlucky}] }}"), "");
    let whole = dst_on(&scenario, "sweep FILE --seeds 6 --json").expect(Exit::Passed).last();
    let missed = |name, kind, line| json!({ "name": name, "kind": kind, "at": format!("src/main.rs:{line}") });
    let never = [missed("antithesis:is reached", "reachable", 12)];
    assert!(whole.to_string().contains("is small"), "a check that was never evaluated is named: {whole}");
    assert_eq!(whole["missed_probes"], json!(never));
    assert!((1..6).contains(&whole["sometimes"]["antithesis:is lucky"].as_u64().unwrap()), "{whole}");

    let directory = tempfile::tempdir().unwrap();
    let at = directory.path().display();
    std::fs::write(directory.path().join("s.toml"), format!("{}{scenario}", super::programs::HEADER)).unwrap();
    (1..=6).for_each(|shard| _ = dst(&format!("sweep {at}/s.toml --seeds 6 --shard slice:{shard}/6 --results {at}/r")));
    let merged = dst(&format!("merge {at}/r --json")).expect(Exit::Passed).last();
    assert_eq!((&merged["missed_probes"], &merged["sometimes"]), (&whole["missed_probes"], &whole["sometimes"]));
}

#[test]
fn a_scenario_can_demand_a_probe_or_take_it_off_the_list() {
    let sweep = |rest| dst_on(&writing(&lines(&[r#""Reachable""#]), rest), "sweep FILE --seeds 2 --strict --json");
    sweep("[expect.sweep]\n'antithesis:is lucky' = 1").expect(Exit::Inconclusive);
    let rest = "[expect]\nunreachable = ['antithesis:is s*', 'antithesis:typo']\nsweep.'antithesis:is reached' = 2";
    dst_on(&writing("''", rest), "check --deny-warnings FILE").expect(Exit::Passed);
    let summary = sweep(rest).expect(Exit::Passed).last();
    let names: Vec<&Value> = summary["missed_probes"].as_array().unwrap().iter().map(|probe| &probe["name"]).collect();
    assert_eq!(names, ["antithesis:is lucky"]);
    let [warning] = &summary["warnings"].as_array().unwrap()[..] else { panic!("{summary}") };
    assert_has(&warning.to_string(), &["`antithesis:typo`, which no program of a run has declared"]);
}

#[test]
fn a_first_pass_triggers_a_fault_before_the_next_line_and_comes_again_after_a_restart() {
    let rest = r#"[system.events]
elected = { line = '"elected".*"term": ?2' }
[[fault]]
at = "10ms"
do = { crash_restart = "server" }
[[fault]]
when = { event = "antithesis.passed", where = { message = "is lucky" } }
for = "10ms"
do = { kill = "self" }
[expect.run]
kill = 1
"program.elected" = { min = 3, max = 3 }
"antithesis.passed" = { min = 5, max = 5 }
"#;
    let scenario = writing(&lines(&[r#""Sometimes""#, r#""Reachable""#]), rest);
    // The server loses its data in the faults.
    let scenario = scenario.replace(REDIS, "[system.roles.client]\nconnect.port = 6379\n");
    dst_on(&scenario, "check --deny-warnings FILE").expect(Exit::Passed);
    let events = [
        r#"antithesis.setup_complete { with: '{"port":80}' }"#,
        r#"antithesis.event { name: "elected", with: '{"term":2,"vote":null}' }"#,
        r#"antithesis.passed { message: "is lucky" }"#,
    ];
    assert_has(&dst_on(&scenario, "replay FILE 1 --kind event").expect(Exit::Passed).out, &events);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_failure_ends_the_run_unless_it_is_known() {
    let absurd = lines(&["is absurd"]);
    assert_has(&failure(&writing(&absurd, "")), &["always:is absurd: "]);
    dst_on(&writing(&absurd, "[expect]\nknown = [{ continue_after = 'always:is absurd' }]"), "replay FILE 1")
        .expect(Exit::Passed);
}

#[test]
fn a_supervisor_restarts_a_program_whose_thread_has_panicked() {
    let flaky = CACHE.replace("roles.server", "roles.flaky").replace("\"cache\"", "\"panics\", \"thread\"");
    let directory = tempfile::tempdir().unwrap();
    let header = super::programs::HEADER.replace("[run]", "[run]\npanics = 'restart'");
    let path = directory.path().join("s.toml");
    std::fs::write(&path, format!("{header}{CACHE}{flaky}{REDIS}[expect.run]\n'panic.restarted' = 3")).unwrap();
    let trace = dst(&format!("replay {} 1 --kind panic", path.display())).expect(Exit::Passed).out;
    assert_has(&trace, &["panicked at src/bin/subject/panics.rs:8:5: first"]);
    assert!(!trace.contains("exited"), "{trace}");
}

#[test]
fn a_fault_that_the_report_of_a_panic_triggers_does_not_hide_it() {
    let late = "[[fault]]\nat = '10ms'\n\
                do.reconfigure = { nodes = 'server', with.roles.server.args = ['panics', 'thread'] }\n";
    let bad = "[system.events]\noops.line = 'panicked at'\n";
    let kill = "[[fault]]\nwhen.event = 'program.oops'\ndo.kill = 'self'\n";
    let scenario = format!("{CACHE}{bad}{REDIS}{late}{kill}");
    let trace = dst_on(&scenario, "replay FILE 1 --kind fault").expect(Exit::BugFound).out;
    assert_has(&trace, &["kill server-0", "FAIL program:subject:panic:"]);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn an_assertion_that_no_run_evaluates_is_named_and_makes_a_long_sweep_inconclusive() {
    let sweep = |rest, seeds: u64| dst_on(&writing(&lines(&[]), rest), &format!("sweep FILE --seeds {seeds}"));
    assert_has(&sweep("", 1).expect(Exit::Passed).out, &["`is small` was never evaluated in 1 run"]);
    assert_has(&sweep("", 20).expect(Exit::Inconclusive).out, &["`is small` was never evaluated in 20 runs"]);
    sweep("[expect]\nunreachable = ['antithesis:is small']", 20).expect(Exit::Passed);
}
