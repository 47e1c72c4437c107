//! The reports of failing cluster tests, as `cargo test` and the commands of `dst` show them.
//!
//! The failing tests are ignored. Each test of a report runs one of them in a child process, and reads its output.

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

use std::env;
use std::process::Command;

// The exit codes of `dst`, and that of libtest after a failure.
pub(crate) const SUCCESS: i32 = 0;
pub(crate) const BUG_FOUND: i32 = 1;
pub(crate) const BAD_INPUT: i32 = 2;
pub(crate) const INCONCLUSIVE: i32 = 4;
const TEST_FAILED: i32 = 101;

/// Defines ignored cluster tests. Each receives the cluster, and a node `a` that runs the server.
macro_rules! failing {
    ($(fn $name:ident($cluster:ident, $a:ident) $body:block)+) => {$(
        #[seedbed_test::cluster]
        #[ignore = "it fails, and another test runs it"]
        fn $name($cluster: seedbed_test::Cluster) {
            let $a = $cluster.node("a", crate::server::serve);
            $body
        }
    )+};
}

mod failing_tests {
    use seedbed_test::{History, Link, Model, Swarm, Trigger};

    use crate::server::{SECOND, ask, serve};

    failing! {
        fn asserts(cluster, a) {
            let count = ask(a, "count").unwrap();
            // The server goes back to waiting, so that its stack is the same with each seed.
            std::thread::sleep(SECOND);
            assert_eq!(count, "2", "as planned");
        }
        fn names_a_subject(cluster, a) {
            _ = ask(a, "write order-17");
            let count = (0..50).filter(|_| ask(a, "count").is_ok()).count();
            seedbed_test::always!(count == 7, order = "order-17", expected = 7, actual = count, "too {}", "many");
        }
        fn asserts_on_another_thread(cluster, a) {
            let b = cluster.node("b", serve);
            let failing = std::thread::spawn(move || assert_eq!(ask(a, "count").unwrap(), "7"));
            for _ in 0..50 {
                _ = ask(b, "time");
            }
            failing.join().unwrap();
        }
        fn fails_long_after_a_fault(cluster, a) {
            _ = ask(a, "write early");
            cluster.kill(a);
            cluster.boot(a);
            assert_eq!((0..50).filter(|_| ask(a, "count").is_ok()).count(), 7);
        }
        fn shows_its_variables(cluster, _a) {
            let variables = || ["RUST_LOG", "REGION", "ZONE"].map(|name| std::env::var(name).unwrap_or_default());
            panic!("{:?}", cluster.client("b", variables).blocking_wait().unwrap());
        }
        fn fails_without_logs(cluster, _a) { assert!(std::env::var("RUST_LOG").is_ok()) }
        fn logs_much(cluster, a) {
            let history = History::new(Model::Register);
            history.write("k", "v170").ok(());
            std::thread::sleep(SECOND);
            let write = history.write("k", "v17");
            let log = || {
                let print = |line: &str| {
                    let now = std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap();
                    println!("\x1b[2m00:00:{:02}.{:06}Z\x1b[0m {line}", now.as_secs() % 60, now.subsec_micros());
                };
                print("INFO epoch=1");
                print("DEBUG keeps v17");
                std::fs::write("/first", b"\0\x03v17A").unwrap();
                std::fs::write("/second", b"\0\x04v170").unwrap();
                std::thread::sleep(2 * SECOND);
                (1..=4).for_each(|epoch| print(&format!("INFO epoch={epoch}")));
                (0..300).for_each(|attempt| print(&format!("WARN timeout attempt={attempt}")));
                ('a'..='z').for_each(|one| ('a'..='d').for_each(|other| print(&format!("DEBUG step {one}{other}"))));
            };
            let logger = cluster.client("logger", log);
            std::thread::sleep(SECOND);
            write.ok(());
            let _bridge = cluster.bridge([a, cluster.node("b", serve), cluster.node("c", serve)]);
            logger.blocking_wait().unwrap();
            history.read("k").ok(Some("v170"));
        }
        fn boots_twice(cluster, a) { cluster.boot(a) }
        fn kills_twice(cluster, a) { _ = [cluster.kill(a), cluster.kill(a)] }
        fn repeats_a_name(cluster, a) { cluster.node(a.name(), serve); }
        fn loses_too_much(cluster, a) { cluster.link(a, a, Link::new().loss(2.0)); }
        fn misses_its_trigger(cluster, a) { cluster.when(Trigger::sent("never")).kill(a); }
        fn has_a_panic(cluster, a) { _ = ask(a, "panic") }
        fn has_an_idle_swarm(cluster, _a) { cluster.swarm(Swarm::new()).heal() }
        fn has_no_event(cluster, _a) { cluster.invariant(|_, _: u64| {}) }
        fn waits_in_vain(cluster, _a) { cluster.blocking_wait_for(|_, _: &u64| true); }
        fn has_no_success(cluster, _a) { History::new(Model::Register).write("k", 1).fail() }
        fn breaks_an_invariant(cluster, a) {
            cluster.invariant(|_, number: u64| assert!(number < 3, "too large"));
            _ = ask(a, "emit 3");
        }
        fn breaks_an_invariant_with_values(cluster, a) {
            cluster.invariant(|_, number: u64| seedbed_test::always!(number == 2, actual = number, "odd"));
            _ = ask(a, "emit 3");
        }
        // The writes are never synced, so a fault of the swarm can lose one before it is read.
        fn loses_a_write(cluster, a) {
            let history = History::new(Model::Register);
            cluster.swarm(Swarm::new());
            for round in 0..20 {
                let value = format!("value-{round}");
                history.write("k", &value).end(ask(a, &format!("write {value}")).map(drop));
                std::thread::sleep(SECOND / 4);
                history.read("k").end(ask(a, "read").map(Some));
            }
        }
    }
}

/// Runs a command that must exit with `code`, and returns its standard output followed by its standard error.
#[track_caller]
pub(crate) fn output(command: &mut Command, code: i32) -> String {
    let output = command.output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{command:?}\n{text}");
    text
}

/// Runs one of the failing tests with these environment variables, and returns its output.
#[track_caller]
fn failure_of(name: &str, variables: &[(&str, &str)]) -> String {
    failure_at(&format!("reports::failing_tests::{name}"), variables)
}

/// Asserts that the ignored test with this path fails, and that its report has these parts.
#[track_caller]
pub(crate) fn assert_fails(path: &str, parts: &[&str]) {
    assert_contains(&failure_at(path, &[]), parts);
}

#[track_caller]
pub(crate) fn failure_at(path: &str, variables: &[(&str, &str)]) -> String {
    let mut test = Command::new(env::current_exe().unwrap());
    test.args(["--ignored", "--exact", path]).envs(variables.iter().copied());
    output(&mut test, TEST_FAILED)
}

/// Runs `dst` with the arguments in `line`, in the root of the workspace. It must exit with `code`.
#[track_caller]
pub(crate) fn dst(line: &str, code: i32) -> String {
    let mut dst = Command::new(env::var_os("DST").unwrap_or("dst".into()));
    output(dst.args(line.split(' ')).current_dir("../.."), code)
}

/// The arguments of the replay line in a report. They end with `@DIGEST`.
pub(crate) fn replay_arguments(report: &str) -> &str {
    let (_, command) = report.split_once("to repeat this one:").expect(report);
    let (_, rest) = command.split_once(" replay ").expect(report);
    rest.lines().next().unwrap()
}

#[track_caller]
pub(crate) fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "expected `{part}` in:\n{text}");
    }
}

#[test]
fn a_failure_has_the_assertion_the_output_of_the_nodes_and_a_line_that_replays() {
    let report = failure_of("asserts", &[("DST_SEED", "7"), ("DST_SEEDS", "2")]);
    assert_contains(
        &report,
        &["as planned", "the last output of a:\n  [0.0", "s a] got count", "2 of 2 seeds", "seed 7"],
    );

    // The replay has the digest that the report names, and can be limited to the log of one node.
    let run = replay_arguments(&report);
    let log = dst(&format!("replay {run} --node a --kind log"), BUG_FOUND);
    let (_, digest) = run.split_once('@').unwrap();
    assert_contains(&log, &[&format!("digest {digest}"), "stdout: got count"]);
    assert_contains(&dst(&format!("replay {run} --node b"), BAD_INPUT), &["there is no node `b`"]);

    // The run can be stopped at its failure to inspect a node, and it can be explained.
    let time = log.lines().find_map(|line| line.strip_prefix("FAIL test:failed at ")).unwrap();
    assert_contains(&dst(&format!("replay {run} --break-at {time} --node a"), BUG_FOUND), &["stacks of a", "serve"]);
    assert_contains(&dst(&format!("replay {run} --break-at {time} --node a -- uname -sn"), BUG_FOUND), &["Linux a\n"]);
    assert_contains(&dst(&format!("explain {run} --text"), SUCCESS), &["as planned"]);
}

fn narrative_of(name: &str) -> String {
    dst(&format!("explain {} --text", replay_arguments(&failure_of(name, &[]))), SUCCESS)
}

#[test]
fn the_narrative_follows_the_subject_of_an_assertion() {
    let parts = ["too many\n  expected 7, found 50", "got write order-17", "it contains `order-17`"];
    assert_contains(&narrative_of("names_a_subject"), &parts);
}

#[test]
fn without_a_subject_the_narrative_shows_what_a_fault_has_interrupted() {
    assert_contains(
        &narrative_of("fails_long_after_a_fault"),
        &["got write early", "a's disk: write", "fault: kill a"],
    );
}

#[test]
fn the_narrative_starts_from_the_last_request_of_the_failing_thread() {
    assert_contains(&narrative_of("asserts_on_another_thread"), &["sends `count` to a", "a answers", "--node a"]);
}

#[test]
fn a_misuse_is_an_error_at_its_line() {
    for (name, error) in [
        ("boots_twice", "expected `a` to be down"),
        ("kills_twice", "a was down"),
        ("repeats_a_name", "already exists"),
        ("loses_too_much", "loss"),
    ] {
        let report = failure_of(name, &[]);
        assert_contains(&report, &[error]);
        // The panic must name the line of the test, and no source file of the library.
        assert!(!report.contains("cluster/src/"), "{report}");
    }
}

#[test]
fn a_violation_or_an_unexercised_declaration_fails_the_test() {
    for (name, error) in [
        ("has_a_panic", "as asked"),
        ("breaks_an_invariant", "fails for u64 3 of a: too large"),
        ("breaks_an_invariant_with_values", "fails for u64 3 of a: odd"),
        ("breaks_an_invariant_with_values", "found 3"),
        ("has_an_idle_swarm", "injected no fault"),
        ("misses_its_trigger", "did not happen"),
        ("waits_in_vain", "nodes emitted 0 of `u64`"),
        ("has_no_success", "tested nothing"),
    ] {
        assert_contains(&failure_of(name, &[]), &[error]);
    }
    assert_contains(&failure_of("has_no_event", &[("DST_SEEDS", "20")]), &["invariant:u64", "never"]);
}

#[test]
fn the_faults_of_a_swarm_are_frozen_shrunk_and_explained() {
    let report = failure_of("loses_a_write", &[("DST_SEEDS", "40")]);
    assert_contains(&report, &["not linearizable", "s swarm-"]);

    // The frozen file repeats the run.
    let run = replay_arguments(&report);
    let file = concat!(env!("CARGO_TARGET_TMPDIR"), "/loses_a_write.toml");
    let whole = dst(&format!("replay {run} --keep {file} --freeze --force"), BUG_FOUND);
    assert!(!dst(&format!("replay {file}"), BUG_FOUND).contains("NOT THE SAME RUN"));
    let listed_faults = || std::fs::read_to_string(file).unwrap().matches("\ncall = 1\n").count();
    let frozen = listed_faults();
    assert!(frozen > 0, "{whole}");

    // Shrinking keeps at least one fault of the swarm.
    let sizes = dst(&format!("shrink {run} --max-runs 60 --force -o {file} --json"), SUCCESS);
    assert_contains(&sizes, &[r#""nodes":2"#]);
    assert_contains(&std::fs::read_to_string(file).unwrap(), &["quiet = ", r#"faults = ["swarm"]"#]);
    // The first run that fails may already have no fault to spare.
    assert!((1..=frozen).contains(&listed_faults()), "{whole}");
    assert_contains(&dst(&format!("explain {file} --text"), SUCCESS), &["fault: "]);
}

#[test]
fn a_kept_failure_fails_with_other_seeds() {
    let report = failure_of("loses_a_write", &[("DST_SEEDS", "40")]);
    let file = concat!(env!("CARGO_TARGET_TMPDIR"), "/loses_a_write-kept.toml");
    let line = format!("replay {} --keep {file} --max-runs 150 --force --json", replay_arguments(&report));
    assert_contains(&dst(&line, BUG_FOUND), &[r#""kind":"regression""#]);

    let kept = std::fs::read_to_string(file).unwrap();
    let (scenario, _) = kept.split_once("[replay]").unwrap();
    std::fs::write(file, scenario).unwrap();
    dst(&format!("sweep {file} --seeds 5000..5020 --fail-fast"), BUG_FOUND);
}

#[test]
fn a_run_in_format_3_has_only_the_firings_that_it_names() {
    let report = failure_of("loses_a_write", &[("DST_SEEDS", "40")]);
    let (scenario, run) = replay_arguments(&report).split_once(' ').unwrap();
    let (seed, _) = run.split_once('@').unwrap();
    let text = std::fs::read_to_string(std::path::Path::new("../..").join(scenario)).unwrap();
    let file = concat!(env!("CARGO_TARGET_TMPDIR"), "/loses_a_write-named.toml");
    let replay = |firings: &[String], code| {
        let run = format!("[run]\nfirings = {firings:?}\n");
        std::fs::write(file, format!("{}\n[replay]\nformat = 3\nseed = {seed}\n", text.replace("[run]\n", &run)))
            .unwrap();
        dst(&format!("replay {file}"), code)
    };

    // The report prints each fault with its time and its rule, as in `1.5s swarm-crash: ..`.
    let words = report.split(|c: char| c.is_whitespace() || c == ':' || c == '.');
    let rules = words.filter(|word| word.starts_with("swarm-"));
    let all = Vec::from_iter(rules.flat_map(|rule| (0..50).map(move |round| format!("1/{rule}/{round}"))));
    replay(&all, BUG_FOUND);
    assert!(!replay(&["1/swarm-none/0".to_owned()], SUCCESS).contains("s swarm-"));
}

#[test]
fn a_missing_or_incompatible_dst_is_named_with_its_remedy() {
    assert_contains(&failure_of("asserts", &[("DST", "/no/such/dst")]), &["does not start", "cargo install"]);
    // Like an older `dst`, this command does not know the flag.
    assert_contains(&failure_of("asserts", &[("DST", "ls")]), &["another version", "cargo install"]);
    // The value of the flag is `VERSION:DESCRIPTION`, and the protocol has no version 0.
    assert_contains(&dst("test --cluster-test 0:{}", BAD_INPUT), &["--cluster-test", "the test has version 0"]);
    assert_contains(&failure_of("asserts", &[("DST_SEED", "x")]), &["DST_SEED is `x`"]);
}

#[test]
fn the_output_is_shown_on_request_with_nodes_times_and_faults() {
    let shown = |filter, code| {
        let mut test = Command::new(env::current_exe().unwrap());
        output(test.args(["--nocapture", "--include-ignored", filter]).env_remove("NEXTEST"), code)
    };
    // The server prints each command that it gets. The report of a failure has only the last five lines.
    assert_contains(&shown("fails_long_after_a_fault", TEST_FAILED), &["s a] got write early", "s fault] kill a"]);
    assert_contains(&shown("statics_die", SUCCESS), &["\n[0.0", "s a] got sync", "s b] got count"]);
}

#[test]
fn rust_log_reaches_the_nodes_and_is_saved_with_the_run() {
    let variables = [("RUST_LOG", "app=debug"), ("DST_ENV", "REGION"), ("REGION", "north"), ("ZONE", "b")];
    let report = failure_of("shows_its_variables", &variables);
    assert_contains(&report, &[r#"["app=debug", "north", ""]"#, "  RUST_LOG=app=debug ", "needs REGION"]);

    // A replay takes another value, but a command that needs the saved run does not.
    let with_logs = |command: &str, code| {
        let mut dst = Command::new(env::var_os("DST").unwrap_or("dst".into()));
        dst.args(command.split(' ')).args(replay_arguments(&report).split(' ')).current_dir("../..");
        output(dst.env("REGION", "north").env("RUST_LOG", "trace"), code)
    };
    assert_contains(&with_logs("replay", BUG_FOUND), &[r#"["trace", "#, "another run, which still fails"]);
    assert_contains(&with_logs("explain --text", SUCCESS), &[r#"["trace", "#, "  RUST_LOG=trace "]);
    let file = concat!(env!("CARGO_TARGET_TMPDIR"), "/shows_its_variables.toml");
    let kept = with_logs(&format!("replay --keep {file} --max-runs 0 --force"), BUG_FOUND);
    assert_contains(&kept, &[r#"["app=debug", "#, "RUST_LOG is ignored"]);
}

#[test]
fn a_failure_that_other_logs_remove_is_no_pass() {
    let report = failure_of("fails_without_logs", &[]);
    let mut replay = Command::new(env::var_os("DST").unwrap_or("dst".into()));
    replay.arg("replay").args(replay_arguments(&report).split(' ')).current_dir("../..");
    assert_contains(&output(replay.env("RUST_LOG", "debug"), INCONCLUSIVE), &["NOT THE SAME FAILURE"]);
}

#[test]
fn the_narrative_has_each_new_line_and_verbose_ones_displace_none() {
    let narrative = narrative_of("logs_much");
    let parts = ["DEBUG keeps v17", "prints to stdout: INFO epoch=2", "INFO epoch=3", "INFO epoch=4", "attempt=299"];
    assert_contains(&narrative, &parts);
    assert_contains(&narrative, &["} via ", "succeeds; this is the missed write"]);
    assert!(!narrative.contains("epoch=1") && narrative.matches("attempt=").count() == 2, "{narrative}");
    // The byte after the value is a letter, and a longer value is another one.
    let with_value = Vec::from_iter(narrative.lines().filter(|line| line.contains("it contains `v17`")));
    assert!(matches!(with_value[..], [line] if line.contains("first") && !line.contains("similar")), "{narrative}");
}

#[test]
fn a_built_test_runs_without_cargo() {
    let report = failure_of("fails_long_after_a_fault", &[("CARGO", "/no/such/cargo")]);
    assert_contains(&report, &["left: 50", "/cargo-test/seedbed-test/test/it/"]);
}

#[test]
fn a_pass_says_that_a_coverage_tool_gets_no_counts() {
    let mut test = Command::new(env::current_exe().unwrap());
    test.arg("a_supervised_node_restarts").env("LLVM_PROFILE_FILE", "unused.profraw");
    assert_contains(&output(&mut test, SUCCESS), &["gets no counts", "dst test --coverage"]);
}
