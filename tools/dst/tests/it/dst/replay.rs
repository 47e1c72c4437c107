//! Tests of `dst replay`: its report and trace, frozen runs, and breakpoints.
//!
//! The scenario `crash.toml` crashes a register that is kept in memory, with half of the seeds. `calm.toml` has no
//! faults. A *frozen run* is a scenario file with the drawn values, the faults and the digest of one run.

use std::fs;
use std::path::Path;
use std::sync::LazyLock;

use e2e::{Exit, assert_has};
use serde_json::Value;

use super::programs::{CACHE, REDIS, dst_on};
use super::{dst, has_row};

/// The first seed with which `crash.toml` fails.
pub(crate) fn failing() -> u64 {
    static SEED: LazyLock<u64> = LazyLock::new(|| {
        let ended = dst("sweep tests/scenarios/crash.toml --seeds 100 --fail-fast --json").expect(Exit::BugFound);
        ended.last()["failures"][0]["seed"].as_u64().unwrap()
    });
    *SEED
}

/// The records of the trace that a command prints as JSON.
fn records(line: &str) -> Vec<Value> {
    let lines = dst(line).json();
    lines.into_iter().filter(|line| line["type"] == "record").collect()
}

#[test]
fn the_report_has_the_header_faults_verdict_and_digest() {
    let ended = dst(&format!("replay tests/scenarios/crash.toml {}", failing())).expect(Exit::BugFound);
    let run = dst(&format!("replay tests/scenarios/crash.toml {} --json", failing())).last();
    assert_eq!(run["faults"], serde_json::json!(["1.000000000s forget: crash server-0 for 200ms"]));
    for row in [
        "scenario tests/scenarios/crash.toml".to_owned(),
        format!("seed {}", failing()),
        run["faults"][0].as_str().unwrap().to_owned(),
        "FAIL linearizable at ".to_owned(),
        "recovery ".to_owned(),
        format!("{} events in ", run["events"]),
        format!("digest {}", run["digest"].as_str().unwrap()),
    ] {
        assert!(has_row(&ended.out, &row), "{row}:\n{}", ended.out);
    }
    assert_has(&ended.out, &Vec::from_iter(run["explanation"].as_str().unwrap().lines()));
    assert_eq!(ended.err, "");
}

#[test]
fn verbose_appends_the_world_digest_and_the_draws() {
    let replay = |flags: &str| dst(&format!("replay tests/scenarios/crash.toml {} {flags}", failing()));
    let world = replay("--json").last()["world_digest"].take();
    let added = format!(
        "world  {} (a digest of only what the system could observe)\n\ndrawn     fault[forget].enabled = true\n",
        world.as_str().unwrap()
    );
    assert_eq!(replay("--verbose").out, replay("").out + &added);
}

#[test]
fn a_trace_has_one_aligned_line_for_each_event() {
    let ended = dst("replay tests/scenarios/plain.toml 7 --trace --until 60ms").expect(Exit::Passed);
    let (trace, _) = ended.out.split_once("\n\nno faults injected").unwrap();
    insta::assert_snapshot!(trace);
}

#[test]
fn a_moment_of_the_report_is_found_in_the_trace() {
    let line = format!("replay tests/scenarios/crash.toml {}", failing());
    let report = dst(&line).expect(Exit::BugFound).out;
    let trace = dst(&format!("{line} --trace")).expect(Exit::BugFound).out;

    // The report has lines such as `client-1 write(42)  [0.860510527s .. 0.861240464s]`.
    let operations: Vec<&str> = report.lines().filter(|line| line.contains("s .. ")).collect();
    assert!(operations.len() >= 2, "{report}");
    for operation in operations {
        let client = operation.split_whitespace().next().unwrap();
        let interval = operation.split(['[', ']']).nth(1).unwrap();
        for moment in interval.split(" .. ") {
            let has_moment = |event: &str| event.contains(moment) && event.contains(client) && event.contains(" op ");
            assert!(trace.lines().any(has_moment), "{moment} of {client} is not in the trace:\n{report}");
        }
    }

    // The time of the failure can be passed to `--until`.
    let at = report.lines().find_map(|line| line.strip_prefix("FAIL linearizable at ")).unwrap();
    let until = dst(&format!("{line} --until {at}")).expect(Exit::BugFound).out;
    let events = |text: &str| text.lines().filter(|line| line.contains(" op ")).count();
    assert!(events(&until) > 0, "{until}");
    assert!(events(&until) <= events(&trace), "{until}");
    assert!(until.contains(&format!("{at}  ")), "{until}");
}

#[test]
fn the_json_result_has_its_documented_fields() {
    let ended = dst(&format!("replay tests/scenarios/crash.toml {} --json", failing())).expect(Exit::BugFound);
    assert_eq!(ended.json().len(), 1);
    let run = ended.last();
    assert_eq!(run["type"], "run");
    assert_eq!(run["scenario"], "tests/scenarios/crash.toml");
    assert_eq!(run["seed"], failing());
    assert_eq!(run["verdict"], "fail");
    assert_eq!(run["signature"], "linearizable");
    for digest in ["digest", "world_digest"] {
        assert_eq!(run[digest].as_str().unwrap().len(), 32);
    }
    for number in ["at_ns", "virtual_ns", "events"] {
        assert!(run[number].as_u64().unwrap() > 0, "{number}");
    }

    let run = dst("replay tests/scenarios/calm.toml 7 --json").expect(Exit::Passed).last();
    assert_eq!(run["verdict"], "pass");
    assert_eq!(run["signature"], Value::Null);
}

#[test]
fn a_trace_does_not_change_the_run() {
    let without = dst("replay tests/scenarios/calm.toml 7 --json").last();
    let with = dst("replay tests/scenarios/calm.toml 7 --json --trace");
    assert!(with.json().len() > 100);
    assert_eq!(with.last(), without);
}

#[test]
fn flags_choose_what_a_trace_shows() {
    let scenario = format!("replay tests/scenarios/crash.toml {} --json", failing());
    let all = records(&format!("{scenario} --trace"));

    // Filters the full trace. A filter that kept all records or none would test nothing.
    let matching = |wanted: &dyn Fn(&Value) -> bool| {
        let some: Vec<Value> = all.iter().filter(|record| wanted(record)).cloned().collect();
        assert!(!some.is_empty() && some.len() < all.len());
        some
    };

    let early = matching(&|record| record["at_ns"].as_u64().unwrap() <= 500_000_000);
    assert_eq!(records(&format!("{scenario} --until 500ms")), early);
    let server = matching(&|record| record["node"] == "server-0");
    assert_eq!(records(&format!("{scenario} --node server-0")), server);
    let kinds = matching(&|record| record["kind"] == "op" || record["kind"] == "fault");
    assert_eq!(records(&format!("{scenario} --kind op --kind fault")), kinds);
    let both = matching(&|record| record["kind"] == "recv" && record["node"] == "client-1");
    assert_eq!(records(&format!("{scenario} --kind recv --node client-1")), both);

    let at = |record: &Value| record["at_ns"].as_u64().unwrap();
    let crash = at(&matching(&|record| record["kind"] == "fault")[0]);
    assert_eq!(records(&format!("{scenario} --since {crash}ns")), matching(&|record| at(record) >= crash));
    let moment = matching(&|record| at(record) == crash);
    assert_eq!(records(&format!("{scenario} --since {crash}ns --until {crash}ns")), moment);
    dst(&format!("{scenario} --since 2s --until 1s")).expect(Exit::BadInput);

    let has = |record: &Value, word: &str| record["text"].as_str().unwrap().contains(word);
    let named = matching(&|record| record["kind"] != "op" && (has(record, "forgetful.stored") || has(record, "Read")));
    assert_eq!(records(&format!("{scenario} --named forgetful.stored --named Read")), named);
    let sent = matching(&|record| record["kind"] == "send" && has(record, "Write"));
    assert_eq!(records(&format!("{scenario} --named Write --kind send")), sent);

    let ended = dst(&format!("{scenario} --node server-1")).expect(Exit::BadInput);
    assert!(ended.err.contains("did you mean `server-0`?"), "{}", ended.err);
}

#[test]
fn a_name_that_matches_nothing_is_an_error_unless_the_system_declares_it() {
    let replay = |name: &str| dst(&format!("replay tests/scenarios/calm.toml 7 --json --named {name}"));
    let misspelt = replay("forgetful.stroed").expect(Exit::BadInput);
    let absent = replay("sim.crashed").expect(Exit::Passed);
    assert_eq!(absent.json().len(), 1);
    insta::assert_snapshot!(misspelt.err + &absent.err);
}

#[test]
fn no_planted_replays_a_saved_run_without_its_bugs() {
    let directory = tempfile::tempdir().unwrap();
    let without_bug = dst("replay tests/scenarios/calm.toml 7 --json").last();
    for (name, flags) in [("kept", "--max-runs 0"), ("frozen", "--freeze")] {
        let file = directory.path().join(format!("{name}.toml")).display().to_string();
        dst(&format!("replay tests/scenarios/calm.toml 7 --planted forgetful.panics --keep {file} {flags}"))
            .expect(Exit::BugFound);
        dst(&format!("replay {file}")).expect(Exit::BugFound);

        let fixed = directory.path().join(format!("{name}-fixed.toml")).display().to_string();
        for line in
            [format!("replay {file} --no-planted --max-runs 0 --keep {fixed} --json"), format!("replay {fixed} --json")]
        {
            let run = dst(&line).expect(Exit::Passed).last();
            for field in ["world_digest", "planted", "drift"] {
                assert_eq!(run[field], without_bug[field], "{line}: {field}");
            }
        }
        dst(&format!("replay {file} --no-planted --planted forgetful.stale")).expect(Exit::BadInput);
    }
}

#[test]
fn a_scenario_needs_a_seed() {
    let ended = dst("replay tests/scenarios/calm.toml").expect(Exit::BadInput);
    assert!(ended.err.contains("expected a seed after the scenario"), "{}", ended.err);
    assert!(ended.err.contains("cargo dst replay tests/scenarios/calm.toml 17"), "{}", ended.err);
    assert!(ended.err.contains("cargo dst sweep tests/scenarios/calm.toml"), "{}", ended.err);
}

#[test]
fn the_largest_seed_is_a_seed() {
    let run = dst(&format!("replay tests/scenarios/calm.toml {} --json", u64::MAX)).expect(Exit::Passed).last();
    assert_eq!(run["seed"], u64::MAX);
}

/// Freezes the failing run of `crash.toml` into a directory, and returns the path of the file.
fn freeze_failure(directory: &Path, flags: &str) -> String {
    let file = directory.join("bug.toml").display().to_string();
    let line = format!("replay tests/scenarios/crash.toml {} --freeze --keep {file} {flags}", failing());
    dst(&line).expect(Exit::BugFound);
    file
}

#[test]
fn a_frozen_run_is_the_same_run() {
    let directory = tempfile::tempdir().unwrap();
    let file = freeze_failure(directory.path(), "--planted forgetful.stale");
    let line = format!("replay tests/scenarios/crash.toml {} --planted forgetful.stale --json", failing());
    let original = dst(&line).last();
    let again = dst(&format!("replay {file} --json")).expect(Exit::BugFound).last();
    for field in ["world_digest", "seed", "signature", "at_ns", "events", "planted"] {
        assert_eq!(again[field], original[field], "{field}");
    }
    assert_eq!(again["drift"], Value::Null);

    // No temporary file is left.
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
}

#[test]
fn a_frozen_run_takes_no_seed_and_no_planted_bug() {
    let directory = tempfile::tempdir().unwrap();
    let file = freeze_failure(directory.path(), "");
    let ended = dst(&format!("replay {file} 300")).expect(Exit::BadInput);
    assert!(ended.err.contains("it takes no other seed"), "{}", ended.err);
    let ended = dst(&format!("replay {file} --planted forgetful.stale")).expect(Exit::BadInput);
    assert!(ended.err.contains("a frozen run takes no --planted"), "{}", ended.err);
}

#[test]
fn a_sweep_makes_a_frozen_run_once_however_it_was_edited() {
    let directory = tempfile::tempdir().unwrap();
    let file = freeze_failure(directory.path(), "");
    let summary =
        dst(&format!("sweep {file} tests/scenarios/calm.toml --seeds 3 --json")).expect(Exit::BugFound).last();

    // The frozen file has one run, and the other scenario three.
    assert_eq!(summary["runs"], 4);
    assert_eq!(summary["failed"], 1);
    assert_eq!(summary["complete"], true);

    let replay = summary["failures"][0]["replay"].as_str().unwrap();
    assert!(replay.starts_with(&format!("cargo dst replay {file} {}@", failing())), "{replay}");
    dst(replay.strip_prefix("cargo dst ").unwrap()).expect(Exit::BugFound);

    // Without its only fault the run passes, but the scenario that it came from still has the bug.
    fs::write(&file, without_faults(&fs::read_to_string(&file).unwrap())).unwrap();
    assert_has(&dst(&format!("sweep {file}")).expect(Exit::BugFound).out, &["1 run, 1 passed", "its run has changed"]);
}

/// A frozen run without its entries `[[fault]]`.
fn without_faults(text: &str) -> String {
    let mut table: toml::Table = text.parse().unwrap();
    table.remove("fault").unwrap();
    table.to_string()
}

#[test]
fn a_frozen_run_that_has_changed_says_so_and_never_passes() {
    let directory = tempfile::tempdir().unwrap();
    let file = freeze_failure(directory.path(), "");
    let text = fs::read_to_string(&file).unwrap();

    // The key `frozen` has the expected digest.
    let line = text.lines().find(|line| line.starts_with("frozen = ")).unwrap();
    fs::write(&file, text.replace(line, "frozen = \"00ff\"")).unwrap();
    let ended = dst(&format!("replay {file}")).expect(Exit::BugFound);
    assert!(ended.err.contains("NOT THE SAME RUN: expected the digest 00ff"), "{}", ended.err);
    let ended = dst(&format!("replay {file} --json")).expect(Exit::BugFound);
    assert!(ended.last()["drift"].is_string());

    // Without its only fault the run passes. It is another run, so the command is inconclusive.
    fs::write(&file, without_faults(&text)).unwrap();
    assert_has(&dst(&format!("replay {file}")).expect(Exit::Inconclusive).out, &["PASS"]);
}

#[test]
fn a_file_is_only_replaced_by_force() {
    let directory = tempfile::tempdir().unwrap();
    let file = freeze_failure(directory.path(), "");
    let text = fs::read_to_string(&file).unwrap();
    fs::write(&file, "mine").unwrap();
    let ended =
        dst(&format!("replay tests/scenarios/crash.toml {} --freeze --keep {file}", failing())).expect(Exit::BadInput);
    assert!(ended.err.contains("already exists"), "{}", ended.err);
    assert_eq!(ended.out, "", "the error comes before the run");
    assert_eq!(fs::read_to_string(&file).unwrap(), "mine");

    freeze_failure(directory.path(), "--force");
    assert_eq!(fs::read_to_string(&file).unwrap(), text);

    let first = directory.path().join("seeds/first.toml");
    dst(&format!("replay tests/scenarios/calm.toml 1 --keep {}", first.display())).expect(Exit::Passed);
    assert!(first.is_file(), "the directory of a new corpus is created");

    let nowhere = directory.path().join("no/where/bug.toml").display().to_string();
    let ended = dst(&format!("replay tests/scenarios/calm.toml 1 --freeze --keep {nowhere}")).expect(Exit::BadInput);
    assert!(ended.err.contains("there is no directory"), "{}", ended.err);
}

#[test]
fn the_json_result_describes_a_linearizability_violation() {
    let run = dst(&format!("replay tests/scenarios/crash.toml {} --json", failing())).expect(Exit::BugFound).last();
    assert_eq!(run["linearization"]["model"], "register");
    let run = dst("replay tests/scenarios/calm.toml 7 --json").expect(Exit::Passed).last();
    assert_eq!(run.get("linearization"), None);
}

#[test]
fn force_needs_keep() {
    let ended = dst("replay tests/scenarios/calm.toml 7 --force").expect(Exit::BadInput);
    assert!(ended.err.contains("--keep"), "{}", ended.err);
}

#[test]
fn a_breakpoint_names_the_task_and_does_not_change_the_run() {
    let run = |flags: &str| dst(&format!("replay tests/scenarios/calm.toml 7 {flags}")).expect(Exit::Passed);
    let stopped = run("--kind op --break-at 0s");
    assert_eq!(stopped.out, run("--kind op").out);
    stopped.says("op invoke").says("of incarnation 1, spawned at");

    // An event and its time name the same breakpoint.
    let events = run("--kind event").out;
    let third = events.lines().filter(|line| line.contains("forgetful.stored")).nth(2).unwrap();
    let time = third.split_whitespace().next().unwrap();
    let by_event = run("--break-at forgetful.stored:3").err;
    assert!(by_event.starts_with(&format!("breakpoint at {time} on server-0")), "{by_event}");
    assert_eq!(run(&format!("--break-at {time}")).err, by_event);
}

#[test]
fn an_unreachable_breakpoint_is_bad_input() {
    for (at, help) in [
        ("1h", "an earlier time"),
        ("forgetful.stord", "`forgetful.stored`"),
        ("forgetful.stored:999", "` only "),
        ("forgetful.stored:0", "a positive number"),
    ] {
        for node in ["", "--node server-0"] {
            let ended = dst(&format!("replay tests/scenarios/calm.toml 7 --break-at {at} {node}"));
            assert_has(&ended.expect(Exit::BadInput).err, &[help]);
        }
    }
}

#[test]
fn the_tasks_of_a_native_node_are_shown_at_an_event_and_at_the_very_end() {
    let run = |flags: &str| dst(&format!("replay tests/scenarios/crash.toml {} {flags}", failing()));
    let events = run("--kind event").out;
    let third = events.lines().filter(|line| line.contains("forgetful.stored")).nth(2).unwrap();

    // The error for a breakpoint after the end of the run states the time of that end.
    let too_late = run("--break-at 1h --node server-0").err;
    let (_, rest) = too_late.split_once("it ends at ").unwrap();
    let (end, _) = rest.split_once(';').unwrap();

    let plain = run("--json").last();
    for (at, time) in [("forgetful.stored:3", third.split_whitespace().next().unwrap()), (end, end)] {
        let ended = run(&format!("--break-at {at} --node server-0 --json")).expect(Exit::BugFound);
        assert_has(&ended.err, &[&format!("stacks of server-0 at {time}:\ntask 1, spawned at ")]);
        assert_eq!(ended.json()[0]["digest"], plain["digest"]);
    }
}

#[test]
fn invalid_flags_for_inspecting_a_node_are_rejected_and_write_nothing() {
    let directory = tempfile::tempdir().unwrap();
    for (flags, why) in [
        ("--break-at 1s --node server-0 -- sh", "is native"),
        ("--break-at 1s --node server-0 --json -- sh", "cannot be used with"),
        ("--break-at 1s --node server-0 --trace -- sh", "cannot be used with"),
        ("--break-at 1s --node server-0 --node client-0", "expected one --node"),
        ("--break-at 1s -- sh", "--node"),
        ("--node server-0 --copy-files @/new", "--break-at"),
        ("--break-at 1s --node server-0 --copy-files @", "already exists"),
        ("--break-at 1s --node server-0 --copy-files @/no/new", "cannot create"),
        ("--break-at 1h --node server-0 --copy-files @/new", "without reaching"),
    ] {
        let flags = flags.replace('@', directory.path().to_str().unwrap());
        assert_has(&dst(&format!("replay tests/scenarios/calm.toml 7 {flags}")).expect(Exit::BadInput).err, &[why]);
    }
    assert_eq!(directory.path().read_dir().unwrap().count(), 0);
}

#[test]
fn a_frozen_failure_passes_once_its_cause_is_gone() {
    let directory = tempfile::tempdir().unwrap();
    let [scenario, file] = ["a.toml", "b.toml"].map(|name| directory.path().join(name).display().to_string());

    // The scenario demands two crashes. A failing run may miss such a minimum just by ending early, so its frozen file
    // omits it. Otherwise the run below, which has no crash, could not pass.
    let text = fs::read_to_string("tests/scenarios/crash.toml").unwrap();
    fs::write(&scenario, text + "[expect.run]\ncrash = 2\n").unwrap();
    dst(&format!("replay {scenario} {} --freeze --keep {file}", failing())).expect(Exit::BugFound);

    let text = fs::read_to_string(&file).unwrap();
    fs::write(&file, without_faults(&text)).unwrap();
    assert_eq!(dst(&format!("replay {file} --json")).last()["verdict"], "pass");
}

#[test]
fn a_long_list_of_faults_is_cut_short_unless_it_is_verbose() {
    let faults = "[[fault]]\nevery = '5ms'\ntimes = 40\nfor = '1ms'\ndo.isolate = 'client-0'";
    let replay = |line| dst_on(&format!("{CACHE}{REDIS}{faults}"), line).out;
    let short = replay("replay FILE 1");
    let long = replay("replay FILE 1 --verbose");
    assert_eq!([&short, &long].map(|out| out.matches(": isolate client-0").count()), [25, 40]);
    assert!(short.contains("and 15 more, which --verbose lists"), "{short}");
}
