//! The evidence that `dst retest` takes from a shrunk file, from other scenarios, from the saved executable, from other
//! failures, and from the code that runs reach.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use e2e::{Ended, Exit, run};
use nix::sys::signal::Signal;
use serde_json::json;

use super::saved::{Checkout, FLAKY};
use super::spin_loops::SYSTEM;
use super::{program, scenarios, start};

/// A project with a scenario for each range of delays. A run fails if its delay reaches the timeout of 100 ms.
fn with_delays(ranges: &[(&str, [u64; 2])]) -> Checkout {
    let params =
        Vec::from_iter(ranges.iter().map(|(name, range)| (*name, format!("seeds = {{}}\ndelays = {range:?}"))));
    let params = Vec::from_iter(params.iter().map(|(name, text)| (*name, text.as_str())));
    Checkout::of(scenarios(&params), tempfile::tempdir().unwrap())
}

/// Runs a command with another build, whose timeout has these three digits.
#[track_caller]
fn with_timeout(project: &Checkout, timeout_ms: u64, line: &str) -> Ended {
    let build = format!("dst-{timeout_ms}");
    if !project.path(&build).exists() {
        let edit = format!("s/misbehaving timeout100/misbehaving timeout{timeout_ms}/");
        project.shell(&format!("LC_ALL=C sed '{edit}' '{}' >{build} && chmod +x {build}", program().display()));
        // A build is known by its headers. A linker would change their build ID, and this changes their padding.
        project.shell(&format!("printf {timeout_ms} | dd of={build} bs=1 seek=13 conv=notrunc"));
    }
    run(&mut project.command_of(project.path(build), line))
}

fn saved_executables(project: &Checkout) -> Vec<PathBuf> {
    fs::read_dir(project.store().join("builds")).unwrap().map(|entry| entry.unwrap().path().join("dst")).collect()
}

/// The arguments of the replay line in an answer.
fn run_in(answer: &Ended) -> String {
    answer.last()["replay"].as_str().unwrap().split_once(" replay ").unwrap().1.to_owned()
}

/// Shrinks the first failure of `s.toml`, and gives the result this range of delays.
fn shrink_to(project: &Checkout, delays: [u64; 2]) {
    let run = project.failure_of("sweep s.toml --seeds 200 --fail-fast");
    project.dst(&format!("shrink {run} -o small.toml")).expect(Exit::Passed);
    let mut file: toml::Table = project.read("small.toml").parse().unwrap();
    file["system"]["delays"] = toml::Value::try_from(delays).unwrap();
    project.write("small.toml", file.to_string());
}

#[test]
fn a_fixed_bug_is_kept_with_the_saved_executable() {
    let project = with_delays(&[("s", [0, 150])]);
    let run = project.failure_of("sweep s.toml --seeds 200 --fail-fast");
    let keep = format!("replay {run} --keep seeds/late.toml --max-runs 40 --force --json");
    let passes = |passes: bool| json!({ "kept": { "kind": "regression", "passes": passes } });
    with_timeout(&project, 200, &keep).expect(Exit::Passed).expect_json(passes(true));
    with_timeout(&project, 200, "sweep seeds").expect(Exit::Passed);
    project.dst("sweep seeds").expect(Exit::BugFound);

    saved_executables(&project).into_iter().for_each(|copy| fs::remove_file(copy).unwrap());
    with_timeout(&project, 200, &keep).expect_json(json!({ "kept": { "kind": "run" } }));
}

#[test]
fn a_bug_that_stays_rare_is_kept_as_one_run() {
    let project = with_delays(&[("s", [0, 100])]);
    let run = project.failure_of("sweep s.toml --seeds 2000 --fail-fast");
    let kept = project.dst(&format!("replay {run} --keep kept.toml --max-runs 40 --json")).expect(Exit::BugFound);
    assert!(kept.expect_json(json!({ "kept": { "kind": "run" } })).last()["kept"]["reason"].is_string());
    project.dst("sweep kept.toml --json").expect(Exit::BugFound).expect_json(json!({ "runs": 1 }));
}

#[test]
fn an_interrupted_search_keeps_its_best_scenario() {
    let project = with_delays(&[("s", [60, 160])]);
    let run = project.failure_of("sweep s.toml --seeds 200 --fail-fast");
    let mut running = start(&project, &format!("replay {run} --keep kept.toml --max-runs 100000000 --json"));
    running.wait_for_line("searching for a scenario");
    running.signal(Signal::SIGINT);
    running.end().expect(Exit::BugFound).expect_json(json!({ "kept": { "kind": "regression" } }));
    project.dst("sweep kept.toml").expect(Exit::BugFound);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_shrunk_file_that_passes_is_no_fix() {
    let project = with_delays(&[("s", [0, 210])]);
    shrink_to(&project, [100, 100]);
    let answer = with_timeout(&project, 208, "retest small.toml --jobs 1 --json").expect(Exit::BugFound).last();
    assert!(answer["passed_in_shrunk"].as_u64() >= Some(20), "{answer}");

    // Without its original, the file can still fail, but cannot pass.
    fs::remove_file(project.path("s.toml")).unwrap();
    project.dst("retest small.toml --jobs 1").expect(Exit::BugFound);
    with_timeout(&project, 208, "retest small.toml --jobs 1").expect(Exit::Inconclusive);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_failure_of_a_shrunk_file_keeps_its_original() {
    let project = with_delays(&[("s", [0, 150])]);
    shrink_to(&project, [300, 300]);
    let rest = run_in(&with_timeout(&project, 200, "retest small.toml --for 1ms --json").expect(Exit::BugFound));
    let answer = with_timeout(&project, 400, &format!("retest {rest} --for 1ms --json"));
    answer.expect(Exit::Inconclusive).expect_json(json!({ "scenario": "s.toml" }));
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn each_scenario_that_had_the_bug_must_pass() {
    let project = with_delays(&[("a", [100, 150]), ("b", [0, 400]), ("calm", [0, 50])]);
    let run = project.failure_of("sweep a.toml b.toml calm.toml --seeds 30");
    assert!(run.starts_with("a.toml"), "{run}");
    project.dst(&format!("shrink {run} -o small.toml")).expect(Exit::Passed);

    let answer = with_timeout(&project, 200, "retest small.toml --jobs 1 --json").expect(Exit::BugFound);
    let answer = answer.expect_json(json!({ "other_scenarios": [{ "scenario": "b.toml", "outcome": "failed" }] }));

    // The remaining bug has the first scenario among its others.
    let retest = format!("retest {} --jobs 1 --json", run_in(&answer));
    let sample = |outcome: &str| json!({ "other_scenarios": [{ "scenario": "a.toml", "outcome": outcome }] });
    with_timeout(&project, 500, &retest).expect(Exit::Passed).expect_json(sample("passed"));
    fs::remove_file(project.path("a.toml")).unwrap();
    with_timeout(&project, 500, &retest).expect(Exit::Inconclusive).expect_json(sample("missing"));
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_old_rate_is_measured_with_the_saved_executable() {
    let project = with_delays(&[("s", [0, 104])]);
    let run = project.failure_of("sweep s.toml --seeds 200 --fail-fast");
    project.dst(&format!("shrink {run} -o small.toml")).expect(Exit::Passed);
    let answer = with_timeout(&project, 200, "retest small.toml --jobs 1 --json").expect(Exit::Passed);
    let answer = answer.expect_json(json!({ "scenario": "s.toml", "before": { "failed": 5 } })).last();
    assert!(answer["passed"].as_u64() >= answer["needed"].as_u64(), "{answer}");
}

#[test]
fn a_native_failure_saves_its_executable_once_and_a_changed_replay_names_it() {
    let project = with_delays(&[("calm", [0, 50]), ("s", [0, 150])]);
    project.dst("replay calm.toml 0 --keep kept.toml").expect(Exit::Passed);
    assert_eq!(saved_executables(&project), Vec::<PathBuf>::new());

    let name = project.failure_of("sweep s.toml --seeds 20 --bundles bugs --no-shrink");
    project.dst("sweep s.toml --seeds 20..40").expect(Exit::BugFound);
    let [saved] = &saved_executables(&project)[..] else { panic!("expected one executable") };
    assert_eq!(project.shell("find bugs -size +2000k").out, "");

    let replay = format!("replay {name}");
    let command = format!("{} {replay}", saved.display());
    with_timeout(&project, 200, &replay).expect(Exit::Inconclusive).says(&command);
    let repeated = run(&mut project.command_of(saved, &format!("{replay} --json"))).expect(Exit::BugFound);
    repeated.expect_json(json!({ "drift": null }));

    // A damaged copy is not offered.
    fs::File::options().write(true).open(saved).unwrap().set_len(1 << 20).unwrap();
    assert_eq!(with_timeout(&project, 200, &replay).times_said(&command), 0);
}

#[test]
fn a_store_that_is_too_small_for_the_executable_still_has_the_run() {
    let project = with_delays(&[("s", [100, 100])]).with_store_limit("1MiB");
    let run = project.failure_of("sweep s.toml --seeds 7");
    assert_eq!(saved_executables(&project), Vec::<PathBuf>::new());
    let answer = project.dst(&format!("retest {run} --json")).expect(Exit::BugFound);
    answer.expect_json(json!({ "before": { "failed": 7, "runs": 7 } }));
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_old_bug_gets_its_answer_beside_another_failure() {
    let project = Checkout::new();
    let run = project.failure_of("test --seeds 20 -- sh flaky");
    let retest = |exit| project.dst(&format!("retest {run} --jobs 1 --json")).expect(exit).json().remove(0);

    // The bug is gone, but one seed in eight now aborts.
    project.write("flaky", format!("{} || kill -ABRT $$", FLAKY.replace("128", "224")));
    let answer = retest(Exit::BugFound);
    assert_eq!([&answer["old_bug"], &answer["verdict"]], ["fixed", "fails"], "{answer}");

    project.write("dst-test.toml", format!("expect.'*'.known = [{}]", answer["failure"]["signature"]));
    assert_eq!(retest(Exit::Passed)["verdict"], "fixed");
}

/// Fails if it was paused for longer than its timeout of 200 ms.
const IMPATIENT: &str = "
while before=$(date +%s%3N) && sleep 0.02; do
    [ $(($(date +%s%3N) - before)) -lt 200 ] || exit 3
done";

const PAUSE: &str = r#"
run = { main = "1s", max_down = "all" }
fault = [{ at = "100ms", for = { draw = ["250ms", "600ms"] }, do.pause = "server" }]
[system]
name = "programs"
roles.server = { command = "sh", args = ["/serve"], files."/serve".host = "serve" }
roles.client = { command = "sh", args = ["-c", "sleep 1; echo done"], history.model = "none" }
"#;

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_longer_timeout_is_no_fix() {
    let project = Checkout::new();
    project.write("serve", IMPATIENT);
    project.write("pause.toml", PAUSE);
    let run = project.failure_of("sweep pause.toml --seeds 2");
    project.dst(&format!("shrink {run} -o small.toml")).expect(Exit::Passed);

    // The shrunk file has no pause that is so long, and few seeds of the original scenario do.
    project.edit("serve", "-lt 200", "-lt 560");
    let answer = project.dst("retest small.toml --json").expect(Exit::BugFound).last();
    assert!(answer["passed_in_shrunk"].is_u64(), "{answer}");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_function_that_is_no_longer_called_is_named() {
    for debug_information in ["-Cdebuginfo=2", "-Cstrip=debuginfo"] {
        let project = Checkout::new();
        let build = |body: &str| {
            let compact = "#[inline(never)]\nfn compact() { assert!(std::process::id() == 0) }";
            project.write("log.rs", format!("{compact}\nfn main() {{ {body} }}\n"));
            let rustc =
                Command::new("rustc").args([debug_information, "log.rs"]).current_dir(project.path(".")).status();
            assert!(rustc.unwrap().success());
        };
        build("compact()");
        let run = project.failure_of("test --seeds 5 -- ./log");

        build("if std::env::args().count() > 9 { compact() }");
        let answer = project.dst(&format!("retest {run} --json")).expect(Exit::Passed).json().remove(0);
        assert_eq!(answer["unreached_functions"], json!(["log::compact"]), "{debug_information}");
    }
}

/// A compaction leaves its marker if it is killed, and the next boot panics.
const COMPACTING: &str = r#"
use std::{fs, net::TcpListener, thread, time::Duration};

fn main() {
    if cfg!(fixed) {
        _ = fs::remove_file("/compacting");
    }
    thread::spawn(|| loop {
        fs::File::create_new("/compacting").unwrap();
        thread::sleep(Duration::from_millis(if cfg!(shorter) { 20 } else { 300 }));
        fs::remove_file("/compacting").unwrap();
        thread::sleep(Duration::from_millis(700));
    });
    TcpListener::bind("0.0.0.0:7000").unwrap().incoming().for_each(drop);
}"#;

const KILL: &str = r#"
run = { main = "5s", max_down = 1 }
fault = [{ at = { draw = ["1s", "4s"] }, for = "100ms", do.kill = "server" }]
"#;

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_shorter_window_is_no_fix_but_a_recovery_is() {
    let project = Checkout::new();
    project.write("server.rs", COMPACTING);
    project.write("kill.toml", format!("{KILL}{SYSTEM}"));
    let build = |flags: &str| project.shell(&format!("rustc --edition 2021 {flags} server.rs"));
    build("");
    let run = project.failure_of("sweep kill.toml --seeds 40 --fail-fast --jobs 1");
    project.dst(&format!("shrink {run} --jobs 1 -o small.toml")).expect(Exit::Passed);

    for (edit, exit, verdict) in [("shorter", Exit::BugFound, "fails"), ("fixed", Exit::Passed, "fixed")] {
        build(&format!("--cfg {edit}"));
        project.dst("retest small.toml --jobs 1 --json").expect(exit).expect_json(json!({ "verdict": verdict }));
    }
}
