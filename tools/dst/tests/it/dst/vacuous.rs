//! Runs that test nothing are no passes, and no bugs either.

use e2e::{Exit, assert_has};
use serde_json::json;

use super::dst;
use super::programs::{CACHE, REDIS, dst_on, failure, start_error};

#[test]
fn a_pass_names_the_operations_that_no_run_has_invoked() {
    dst("sweep tests/scenarios/calm.toml --seeds 2").expect(Exit::Passed).prints("never invoked: cas\n");
}

/// A server with a flaw, and the client that only connects.
fn flawed(flaw: &str, keys: &str) -> String {
    let server = CACHE.replace("[\"cache\"]", &format!("['server', '{flaw}']"));
    format!("{server}{keys}\n[system.roles.client]\nconnect.port = 80\n")
}

#[test]
fn a_sweep_of_runs_that_tested_nothing_is_inconclusive_and_says_why() {
    let sweep = "sweep tests/others/vacuous.toml --seeds 4";
    let screen = dst(sweep).expect(Exit::Inconclusive).out;
    assert_has(
        &screen,
        &["4 of 4 runs tested nothing", "the clients invoked none", "INCONCLUSIVE, 1 scenario tested nothing"],
    );
    let summary = dst(&format!("{sweep} --json")).expect(Exit::Inconclusive).last();
    assert_eq!(json!([summary["verdict"], summary["unknown"], summary["failures"]]), json!(["vacuous", 4, []]));
    let replay = summary["scenarios"][0]["vacuous"]["replay"].as_str().unwrap().replace("cargo dst ", "");
    assert_has(&dst(&replay).expect(Exit::Inconclusive).out, &["UNKNOWN vacuous:no-operation-completed"]);
    // Neither other scenarios nor a shard hide it.
    dst(&format!("{sweep} tests/scenarios/calm.toml tests/scenarios/plain.toml")).expect(Exit::Inconclusive);
    dst(&format!("{sweep} --shard slice:1/2")).expect(Exit::Inconclusive);
}

#[test]
fn an_occasional_run_that_tested_nothing_is_reported_and_is_no_bug() {
    let sweep = "sweep tests/others/seldom-idle.toml --seeds 40 --fail-fast";
    let summary = dst(&format!("{sweep} --json")).expect(Exit::Passed).last();
    let runs = summary["scenarios"][0]["vacuous"]["runs"].as_u64().unwrap();
    assert_eq!(json!([summary["passed"], summary["unknown"], summary["failures"]]), json!([40 - runs, runs, []]));
    assert_has(&dst(sweep).out, &[&format!("unknown: {runs} runs tested nothing")]);
    let verbose = dst(&format!("{sweep} --verbose")).out;
    assert_has(&verbose, &[&format!("{runs} of 40 runs tested nothing"), "cargo dst replay "]);
}

#[test]
fn a_server_that_rejects_every_write_does_not_pass() {
    let scenario = format!("{CACHE}env.REPLICA = 'yes'\n{REDIS}");
    let error = dst_on(&scenario, "sweep FILE --seeds 3").expect(Exit::BadInput).err;
    assert_has(&error, &["`put` does not work", "-READONLY"]);
}

#[test]
fn a_client_whose_writing_transactions_all_fail_does_not_pass() {
    let txn = |step: &str, how: &str| {
        ["invoke", how].map(|it| format!("{{:process 0, :type :{it}, :f :txn, :value [{step}]}}"))
    };
    let lines = [txn("[:append :x 1]", "fail, :error :conflict"), txn("[:r :x nil]", "ok")].concat().join("\n");
    let client = super::programs::printing_client("history.model = 'list-append'", &[&lines]);
    assert_has(&failure(&client), &["vacuous:no-write", ":conflict"]);
}

#[test]
fn a_listening_socket_is_not_a_server() {
    dst_on(&flawed("none", "ready.port = 80"), "replay FILE 1").expect(Exit::Passed);
    let deaf = "server-0 listens on port 80, but does not call accept";
    assert_has(&start_error(&flawed("never-accepts", "ready.port = 80")), &["program:not-ready", deaf]);
    assert_has(&failure(&flawed("never-accepts", "")), &["liveness:final", deaf]);
}

#[test]
fn a_server_that_defers_accept_is_ready() {
    dst_on(&flawed("defers-accept", "ready.port = 80"), "replay FILE 1").expect(Exit::Passed);
}

#[test]
fn a_known_exit_before_the_first_operation_does_not_pass() {
    let scenario = flawed("exits-always", "ready.port = 80") + "[expect]\nknown = ['program:subject:exit-1']";
    let known = dst_on(&scenario, "sweep FILE --seeds 3").expect(Exit::Inconclusive).out;
    assert_has(&known, &["3 of 3 runs tested nothing", "program:subject:exit-1"]);
}

#[test]
fn an_invariant_sees_output_that_a_pipe_or_a_missing_line_break_would_hold_back() {
    let never = "[system.events]\nbad.line = 'mismatch'\n[system.invariants]\nintact = { event = 'bad', never = true }";
    for flaw in ["prints-with-stdio", "prints-half-a-line"] {
        assert_has(&failure(&(flawed(flaw, "") + never)), &["invariant:intact"]);
    }
}

#[test]
fn a_server_that_keeps_exiting_in_the_setup_is_restarted_slowly() {
    let scenario = flawed("exits-always", "restart_on_exit = true\nready.line = 'never'");
    let trace = dst_on(&scenario, "replay FILE 1 --kind log").out;
    assert!((6..22).contains(&trace.matches("stderr: cannot read the log").count()), "{trace}");
}

#[test]
fn a_restart_after_an_exit_hides_neither_a_panic_nor_a_server_that_stays_down() {
    let supervised = |flaw| flawed(flaw, "restart_on_exit = true");
    assert_has(&start_error(&flawed("exits-once", "")), &["program:subject:exit-1"]);
    let run = dst_on(&supervised("exits-once"), "replay FILE 1 --json").expect(Exit::Passed).last();
    assert_eq!(run["counters"]["exit.restarted"], 1);
    assert_has(&start_error(&supervised("panics-once")), &["program:subject:panic:"]);
    assert_has(&start_error(&supervised("aborts-once")), &["program:subject:SIGABRT"]);
    let short = dst_on(&supervised("exits-always"), "replay FILE 1").expect(Exit::BugFound).out;
    assert_has(&short, &["FAIL liveness:final", "exited with code 1", "cannot read the log"]);
}
