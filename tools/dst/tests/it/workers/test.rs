//! Tests of `dst test`, which runs existing tests in the simulator. Most use the Rust package `tests/suite`, whose
//! modules have tests that are `good`, `bad`, `flaky` or `slow`.

use std::fs;
use std::path::Path;

use e2e::{Ended, Exit, Project, assert_has};

use super::{copy_in, program, reset_signals_of_children, with_enough_time};

const SUITE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/suite");

/// Gives a project the environment for `dst test`. It has `SECRET`, which must not be copied into a scenario.
fn with_test_environment(project: Project) -> Project {
    reset_signals_of_children();
    project.with_env("SECRET", "1").without_env("RUSTFLAGS").without_env("CARGO_TARGET_DIR").without_env("TOKEN")
}

/// An empty project with that environment.
pub(super) fn empty_project() -> Project {
    with_test_environment(Project::new(program()))
}

/// The same in a directory of the repository.
pub(super) fn project_at(directory: &str) -> Project {
    with_test_environment(Project::at(directory, program()))
}

fn suite() -> Project {
    project_at(SUITE)
}

/// Runs a command with a `--timeout` that is long enough for it to end with this exit code.
#[track_caller]
pub(super) fn run_until_hang(project: &Project, line: &str, exit: Exit) -> Ended {
    with_enough_time(|limit| {
        let ended = project.dst(&format!("{line} --timeout {limit}"));
        println!("{ended}");

        // After a hang, `dst` tries again with a breakpoint in the loop. If the limit is too short for that second run,
        // it reports the hang with these words, and a longer limit is needed.
        (ended.exit() == exit && !ended.text().contains("still making progress")).then_some(ended)
    })
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn good_tests_pass_in_virtual_time_and_change_only_copies() {
    let printed = suite().dst("test good --seeds 2 -- --nocapture").expect(Exit::Passed).text();
    let result = "test result: ok. 6 passed; 0 failed; 1 ignored; 0 skipped; ";
    assert_has(&printed, &["running 7 tests", "slept for 10 minutes\ntest good::sleeps ... ok", result, "(12 runs, "]);
    assert_has(&printed, &["doctests were not run", "`harness = false`"]);
    assert!(fs::exists(format!("{SUITE}/data/greeting")).unwrap());
    assert!(!fs::exists(format!("{SUITE}/moved")).unwrap());
}

/// Runs the command that the guide shows for a directory of `tests`, and checks its output.
pub(super) fn run_block_of_guide(directory: &str, run: impl Fn(&str) -> String) -> String {
    let guide = include_str!("../../../../book/guides/existing-tests.md");
    let (_, block) = guide.split_once(&format!("$ cd tools/dst/tests/{directory} && dst ")).unwrap();

    // The block has the rest of the command, and then its output, in which `...` and `…` mark omissions.
    let mut shown = block.split("```").next().unwrap().lines();
    let printed = run(shown.next().unwrap());
    for line in shown.filter(|line| *line != "...") {
        assert_has(&printed, &[line.trim_end_matches('…')]);
    }
    printed
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_race_of_the_guide_is_found_and_then_fails_every_time() {
    let printed = run_block_of_guide("suite", |line| suite().dst(line).expect(Exit::BugFound).text());
    let (scenario, seed) = failed_run(&printed);
    let run = format!("{scenario} {seed}");

    let first = suite().dst(&format!("replay {run}")).expect(Exit::BugFound).text();
    let second = suite().dst(&format!("replay {run}")).expect(Exit::BugFound).text();
    assert_has(&first, &["an update was lost", second.lines().find(|line| line.starts_with("digest")).unwrap()]);

    suite()
        .dst(&format!("explain {run} --text"))
        .expect(Exit::Passed)
        .mentions(&["was preempted for", "s  the test prints: left: "]);
    suite().dst(&format!("shrink {run}")).expect(Exit::Passed).mentions(&["preemptions = [\n  { on = "]);

    // The scenario has the variables that Cargo sets, but no others of the host.
    let scenario = suite().read(scenario);
    assert!(scenario.contains("CARGO_PKG_NAME") && !scenario.contains("SECRET"), "{scenario}");
}

#[test]
fn each_way_to_fail_is_a_failure_and_the_others_go_on() {
    let junit = tempfile::NamedTempFile::new().unwrap();

    // The filter `proc` selects a test that reads a file that is not simulated, and whose result is therefore unknown.
    let line = format!("test bad proc --seeds 2 --timeout 5s --junit {}", junit.path().display());
    let printed = suite().dst(&line).expect(Exit::BugFound).text();
    for part in [
        "bad::aborts ... FAILED, 2 of 2 seeds",
        "did not panic as expected",
        "not simulated: io_setup\n",
        "for another reason",
        "thread 101 (bad::never_ends) waits",
        "exited with code 0 before it finished",
        "0 passed; 4 failed; 2 unknown; 0 ignored; 0 skipped",
        "note: 1 target did not run",
    ] {
        assert_has(&printed, &[part]);
    }

    let xml = fs::read_to_string(junit).unwrap();
    assert_has(
        &xml,
        &[r#"name="suite/lib/suite" tests="6""#, r#"failures="4""#, r#"type="test:failed""#, r#"type="unknown:test""#],
    );
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_loop_that_never_yields_costs_one_run() {
    run_until_hang(&suite(), "test spins --jobs 1", Exit::BugFound).mentions(&["slow::spins ... FAILED, 1 of 1 seed"]);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_loop_that_counts_while_it_waits_gets_a_breakpoint() {
    run_until_hang(&suite(), "test tallies_while_it_waits --seeds 2 --jobs 1", Exit::Passed).mentions(&["1 passed"]);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_test_that_is_only_slow_has_not_failed() {
    let printed = with_enough_time(|limit| {
        let printed =
            suite().dst(&format!("test works_for_long --timeout {limit} --jobs 1")).expect(Exit::Inconclusive).text();

        // These words mean that the time ran out while the executable was still being loaded. Try a longer limit then.
        (!printed.contains("on one step")).then_some(printed)
    });
    assert_has(&printed, &["... UNKNOWN, seed 0: the run was still making progress", "0 failed; 1 unknown"]);
    assert_has(&printed, &["it had reached ", "CPU time: "]);
}

/// Finds a seed with which `dst test` fails and prints a text, and returns all that it has printed.
pub(super) fn find_failure(project: &Project, arguments: &str, text: &str, within: u64) -> String {
    seeds::find(text, within, |seed| {
        let line = format!("test --seeds {seed}..{} {arguments}", seed + 1);
        let ended = project.dst(&line);
        let printed = ended.text();
        (ended.exit() == Exit::BugFound && printed.contains(text)).then_some(printed)
    })
}

/// The replay line of the one failure in this output: a scenario and a seed.
pub(super) fn failed_run(printed: &str) -> (&str, &str) {
    let (_, arguments) = printed.split_once("dst replay ").unwrap();
    arguments.lines().next().unwrap().split_once(' ').unwrap()
}

/// Whether a file below this path has the text.
fn any_file_contains(text: &str, path: &Path) -> bool {
    match fs::read_dir(path) {
        Ok(mut entries) => entries.any(|entry| any_file_contains(text, &entry.unwrap().path())),
        Err(_) => String::from_utf8_lossy(&fs::read(path).unwrap()).contains(text),
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_bundle_has_no_file_that_was_only_listed() {
    let out = tempfile::tempdir().unwrap();
    let printed = suite().dst("test lists_its_package --seeds 1 -- --ignored").expect(Exit::BugFound).text();
    suite()
        .dst(&format!("sweep {} --seeds 1 --no-shrink --bundles {}", failed_run(&printed).0, out.path().display()))
        .expect(Exit::BugFound);

    let bundle = fs::read_dir(out.path()).unwrap().next().unwrap().unwrap().path();
    let kept = |name: &str| copy_in(&bundle, name).is_some();
    assert!(kept("greeting"), "the test has read this file");
    assert!(!kept("Cargo.toml"), "the test has only listed this file");

    let report: serde_json::Value = serde_json::from_slice(&fs::read(bundle.join("report.json")).unwrap()).unwrap();
    let replayed =
        suite().dst(&format!("replay {}/frozen.toml --verbose", bundle.display())).expect(Exit::BugFound).text();
    assert_has(&replayed, &["bytes, and hello", report["world_digest"].as_str().unwrap()]);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_value_of_a_passed_variable_is_written_to_no_file() {
    const TOKEN: &str = "t0ps3cr3t";
    let directory = tempfile::tempdir().unwrap();
    let out = directory.path().display();
    let printed = suite()
        .dst(&format!("test its_token --seeds 1 --env TOKEN={TOKEN} --junit {out}/1.xml -- --ignored"))
        .expect(Exit::BugFound)
        .text();
    assert_has(&printed, &["of 9 bytes", "left: \"${TOKEN}\"", "a replay needs TOKEN in its environment"]);
    let (scenario, seed) = failed_run(&printed);
    suite().dst(&format!("replay {scenario} {seed}")).expect(Exit::BadInput).mentions(&["`TOKEN`, which is not set"]);

    // Write every kind of output. They have the failure, but with the name of the variable in place of its value.
    let files = format!("--bundles {out}/bugs --results {out}/results --junit {out}/2.xml --markdown {out}/2.md");
    let with_token = suite().with_env("TOKEN", TOKEN);
    with_token.dst(&format!("sweep {scenario} --seeds 2 --verify --no-shrink {files}")).expect(Exit::BugFound);
    assert!(any_file_contains("of 9 bytes", &directory.path().join("2.xml")));
    assert!(any_file_contains("${TOKEN}", &directory.path().join("bugs")));
    assert!(!any_file_contains(TOKEN, directory.path()));
    assert!(!any_file_contains(TOKEN, &Path::new(SUITE).join(scenario)));
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn seeds_vary_schedules_timers_hash_keys_and_loopback() {
    let printed = suite().dst("test flaky --seeds 30 -- --skip counts").expect(Exit::BugFound).text();
    assert_has(&printed, &["is deadlocked", "a short read", "WouldBlock", "--plain-loopback", "0 passed; 5 failed"]);
    suite().dst("test reads_once does_not_wait --seeds 10 --plain-loopback").expect(Exit::Passed);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn neither_an_unsimulated_call_nor_an_empty_selection_passes() {
    let printed = suite().dst("test watches_files --seeds 2").expect(Exit::Inconclusive).text();
    assert_has(&printed, &["UNKNOWN, 20 seeds failed after requests that are not simulated: io_setup"]);
    let (scenario, seed) = failed_run(&printed);
    suite().dst(&format!("replay {scenario} {seed}")).expect(Exit::BugFound).mentions(&["io_setup() >= 0"]);

    suite().dst("test good -- --exact").expect(Exit::BadInput).mentions(&["expected a test to run, found none"]);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn flags_select_as_those_of_cargo_do() {
    let listed =
        suite().dst("test -p suite --lib -F extra good::s extra -- --list --skip sees").expect(Exit::Passed).text();
    assert!(listed.starts_with("extra: test\ngood::sleeps: test\n\n2 tests in suite/lib/suite\n"), "{listed}");
    assert!(!listed.contains("note:"), "{listed}");

    suite()
        .dst("test good --seeds 1 --env GIVEN=1 -- --ignored")
        .expect(Exit::Passed)
        .mentions(&["1 passed; 0 failed; 0 ignored"]);
    suite().dst("test --test missing").expect(Exit::BadInput).mentions(&["no test target named `missing`"]);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn tests_that_disturb_each_other_are_found_together_and_named() {
    suite().dst("test sharing --seeds 5").expect(Exit::Passed).mentions(&["3 passed"]);

    let printed = suite().dst("test sharing --seeds 5 --together").expect(Exit::BugFound).text();
    assert_has(&printed, &["3 tests together ... FAILED", "no seed fails: sharing::sets_one, sharing::sets_two\n"]);
    let (scenario, seed) = failed_run(&printed);
    suite().dst(&format!("replay {scenario} {seed}")).expect(Exit::BugFound).mentions(&["the mode has changed"]);

    suite()
        .dst("test sharing --seeds 5 --together -- --skip two")
        .expect(Exit::Passed)
        .mentions(&["2 tests together ... ok"]);
    suite()
        .dst("test sets_one an_order --together --seeds 20")
        .expect(Exit::BugFound)
        .mentions(&["expects_an_order also fails without"]);
}

#[test]
fn a_command_is_judged_by_its_exit_code() {
    let project = empty_project();

    project.write("good.sh", "sleep 600; rm good.sh && echo removed a copy");
    project
        .dst("test --seeds 3 -- sh good.sh")
        .expect(Exit::Passed)
        .mentions(&["removed a copy\ntest sh good.sh ... ok", "(3 runs, "]);
    assert!(project.path("good.sh").exists());

    project.write("flaky.sh", "byte=$(od -An -N1 -tu1 /dev/urandom); echo drew $byte; [ $byte -lt 128 ] || exit 7");
    let printed = project.dst("test --seeds 20 -- sh flaky.sh").expect(Exit::BugFound).text();
    assert!(!printed.contains("on the host"), "{printed}");
    let (scenario, seed) = failed_run(&printed);
    let drawn = printed.lines().find(|line| line.starts_with("drew ")).unwrap();
    project.dst(&format!("replay {scenario} {seed}")).expect(Exit::BugFound).mentions(&["exited with code 7", drawn]);

    // This script fails only in the simulator, where the host name is `test-0`.
    project.write("host.sh", "[ $(uname -n) != test-0 ]");
    project
        .dst("test --seeds 2 -- bash host.sh")
        .expect(Exit::BugFound)
        .mentions(&["2 of 2 seeds", "can change real data: bash host.sh"]);

    project.dst("test -- no-such-command").expect(Exit::BadInput).mentions(&["expected a command after `--`"]);
    project.dst("test").expect(Exit::BadInput).mentions(&["expected a Cargo.toml or a go.mod"]);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn an_unsimulated_request_does_not_excuse_a_failure_of_only_some_seeds() {
    let project = empty_project();

    // The script always reads a file that is not simulated, but hangs with only half of the seeds. So that file is not
    // the cause, and must not make the verdict unknown.
    let script =
        "cat /proc/self/sched; [ $(uname -n) != test-0 ] || [ $(od -An -N1 -tu1 /dev/urandom) -lt 128 ] || sleep 1d";
    project.write("hangs.sh", script);
    let verdict = |seed: u64| {
        let line = format!("test --seeds {seed}..{} -- sh hangs.sh", seed + 1);
        match project.dst(&line).exit() {
            Exit::Passed => "passes",
            Exit::BugFound => "fails",
            exit => panic!("seed {seed}: {exit:?}"),
        }
    };

    // Both verdicts occur within eight seeds. A search also tries fresh seeds, for which `verdict` must not panic.
    seeds::reach(&["passes", "fails"], 8, |seed| [verdict(seed)]);
    for seed in seeds::sample(0, 8) {
        verdict(seed);
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_default_number_of_seeds_depends_only_on_the_work() {
    let result = |jobs| {
        let printed = suite().dst(&format!("test sleeps_often --jobs {jobs}")).expect(Exit::Passed).text();
        printed.lines().find(|line| line.starts_with("test slow::")).unwrap().to_owned()
    };
    let alone = result(1);
    assert!(alone.contains("ok, with "), "{alone}");
    assert_eq!(result(3), alone);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn an_edited_scenario_of_a_failure_is_not_replaced() {
    let project = empty_project();
    let failing_scenario = || {
        let printed = project.dst("test --seeds 1 -- false").expect(Exit::BugFound).text();
        let (scenario, _) = failed_run(&printed);
        scenario.to_owned()
    };
    let first = failing_scenario();
    assert_eq!(failing_scenario(), first);

    project.write(&first, "mine");
    assert_eq!(failing_scenario(), first.replace(".toml", ".new.toml"));
    assert_eq!(project.read(first), "mine");
}

#[test]
fn in_a_cargo_workspace_a_command_needs_a_path() {
    suite()
        .dst("test --seeds 1 -- true")
        .expect(Exit::BadInput)
        .mentions(&["found none", "a command after `--` needs a path"]);
    suite().dst("test --seeds 1 -- /bin/true").expect(Exit::Passed).mentions(&["test /bin/true ... ok"]);
}

#[test]
fn a_flag_of_go_that_cannot_work_is_refused() {
    suite().dst("test -msan ./...").expect(Exit::BadInput).mentions(&["does not support the flag `-msan`"]);
    for flags in ["-shuffle on", "-together -shuffle never", "-failfast --no-fail-fast", "-short=yes", "-run a/("] {
        let ended = empty_project().dst(&format!("test ./... {flags}")).expect(Exit::BadInput);
        assert_eq!(ended.times_said("Go packages") + ended.times_said("install Go"), 0, "{ended}");
    }
    suite()
        .dst("test --lib -run x")
        .expect(Exit::BadInput)
        .mentions(&["`--lib` is an argument of `cargo test`, but `-run` is an argument of `go test`"]);
}
