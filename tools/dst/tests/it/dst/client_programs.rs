//! Tests of client programs: their sessions, their custom operations, and the workload `restart`.
//!
//! The server and the client are `store` and `store_client` of `sim/testing/programs`. A *quirk* is a defect of that
//! server, which its argument enables.
//!
//! A quirk acts from the start, unless the server's variable `FROM` is `restart` or a number of milliseconds. The
//! client program has one custom operation, which is named `command`.

use e2e::{Exit, assert_has};
use serde_json::Value;

use super::programs::{dst_on, failure};
use super::verdicts::{STORE, STORE_CLIENT};

/// The keys of a client that reads and writes registers.
const REGISTER: &str = "args = ['register']\nhistory.model = 'register'\noperations = ['read', 'write']\n";

/// The server with a quirk, or with none if that is empty, and a client program with further keys. The counter
/// `program.started` counts the starts of that program.
fn scenario(quirk: &str, client: &str) -> String {
    format!("events.started.line = 'the client has started'\n{STORE}args = ['{quirk}']\n{STORE_CLIENT}{client}\n")
}

/// Adds a key to the role of the server in a scenario.
fn with_server_key(scenario: &str, key: &str) -> String {
    scenario.replace(STORE, &format!("{STORE}{key}\n"))
}

/// The counters of a run, which must pass.
fn counters(scenario: &str) -> Value {
    dst_on(scenario, "replay FILE 1 --json").expect(Exit::Passed).last()["counters"].take()
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_concurrent_program_is_started_once_for_all_sessions() {
    let starts_and_ops = |keys: &str, sessions: u32| {
        let workload = format!("[[workload]]\nname = 'mixed'\nargs = {{ concurrency = {sessions}, think = '20ms' }}\n");
        let counters = counters(&(scenario("", &format!("{REGISTER}{keys}")) + &workload));
        (counters["program.started"].as_u64().unwrap(), counters["ops_ok"].as_u64().unwrap())
    };

    let (_, ops_of_one_session) = starts_and_ops("", 1);

    let (starts, _) = starts_and_ops("", 6);
    assert!(starts > 6, "each session has a process of its own: {starts}");

    let (starts, ops) = starts_and_ops("concurrent = true", 6);
    assert_eq!(starts, 1);
    assert!(ops > 2 * ops_of_one_session, "{ops} {ops_of_one_session}");
}

#[test]
fn a_late_answer_to_a_closed_session_is_ignored_and_a_restarted_client_goes_on() {
    let faults = "
        [[workload]]
        name = 'mixed'
        restart = true
        args = { concurrency = 3, think = '5ms' }

        [[fault]]
        at = '20ms'
        for = '100ms'
        do.pause = 'server'

        [[fault]]
        at = '200ms'
        for = '1ms'
        do.kill = 'client'
    ";
    let client = format!("{REGISTER}concurrent = true\nconnect.timeout = '30ms'");
    let counters = counters(&(scenario("", &client) + faults));

    // The pause makes requests time out, but only the kill restarts the program.
    assert!(counters["ops_unknown"].as_u64().unwrap() > 2, "{counters}");
    assert_eq!(counters["program.started"], 2);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_concurrent_program_that_does_not_start_is_an_error_in_the_scenario() {
    let client = "
        command = 'sh'
        args = ['-c', 'echo install the driver >&2; exit 1']
        concurrent = true
        operations = ['get', 'put']
    ";
    let error = dst_on(&format!("{STORE}[system.roles.client]\n{client}"), "replay FILE 1").expect(Exit::BadInput).err;
    assert_has(&error, &["the client program did not start", "install the driver"]);
}

#[test]
fn a_drawn_model_selects_among_the_operations() {
    let client = "
        args = ['register']
        operations = ['read', 'write', 'txn']
        history.model.one_of = ['register', 'list-append']
    ";
    let summary = dst_on(&scenario("", client), "sweep FILE --seeds 6 --jobs 1 --json").expect(Exit::Passed).last();
    let has = |kind: &str| !summary["counters"][format!("op.{kind}.ok")].is_null();
    assert!(has("write") && has("txn"), "{summary}");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_custom_operation_must_work_before_the_faults_and_after_them() {
    let with_custom = |quirk: &str, name: &str| scenario(quirk, &format!("{REGISTER}custom = ['{name}']"));
    assert!(counters(&with_custom("", "command"))["op.custom.ok"].as_u64() >= Some(2));

    // The server does not know this command.
    let error = dst_on(&with_custom("", "vacuum"), "replay FILE 1").expect(Exit::BadInput).err;
    assert_has(&error, &["`vacuum` does not work, although no fault"]);

    // This server refuses the command only after it has restarted.
    let broken = with_server_key(&with_custom("refuses-appends", "command"), "env.FROM = 'restart'");
    assert_has(&failure(&(broken + "[[fault]]\nat = '100ms'\ndo.kill = 'server'")), &["liveness:final"]);
}

#[test]
fn a_watch_is_not_overdue_if_another_failure_ends_the_wait_for_it() {
    let client = "
        args = ['register', 'revisions', 'numbered-replies', 'numbered-changes']
        history.model = 'register'
        operations = ['read', 'write', 'watch']
    ";
    let stalls = with_server_key(&scenario("watch-stalls", client), "env.FROM = '150'");
    assert_has(&failure(&stalls), &["watch:stalled"]);

    // Another server exits while the client still waits for its notification.
    let exits = "[system.roles.other]\ncommand = 'sleep'\nargs = ['10']";
    let run = dst_on(&(stalls + exits), "replay FILE 1").expect(Exit::BugFound).out;
    assert!(run.contains("program:sleep:exit-0") && !run.contains("watch:stalled"), "{run}");
}

/// A scenario whose client has a custom operation, and can dump the keys that this operation changes.
pub(super) fn with_dump(quirk: &str) -> String {
    let client = format!("{REGISTER}custom = ['command']");
    with_server_key(&scenario(quirk, &client), "dump.call = 'contents'")
}

/// A workload that compares dumps from before and after a restart, and the fault that causes the restarts.
pub(super) const RESTARTS: &str = "
    [[workload]]
    name = 'restart'
    args.commands = 12

    [[fault]]
    when.event = 'restart.dumped'
    times = 9
    for = '1ms'
    do.kill = 'server'
";

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_restart_that_changes_the_data_is_shown_and_shrunk_to_its_commands() {
    assert!(counters(&(with_dump("") + RESTARTS))["kill"].as_u64() > Some(1));

    let broken = with_dump("recovers-in-reverse") + RESTARTS;
    assert_has(
        &failure(&broken),
        &["restart:differs", "\n  - \"c1: ", "\n  + \"c1: ", "commands before that restart:\n"],
    );

    let directory = tempfile::tempdir().unwrap();
    let minimal = directory.path().join("minimal.toml");
    dst_on(&broken, &format!("shrink FILE 1 --jobs 1 --output {}", minimal.display()));
    let run = super::dst(&format!("replay {} --kind op", minimal.display())).expect(Exit::BugFound).out;

    // The bug needs two commands. The client performs one more in the setup, and one in the final workload.
    assert!(run.matches("invoke command").count() <= 4, "{run}");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_swarm_restarts_the_servers_between_dumps() {
    let swarm = with_dump("recovers-in-reverse") + "[swarm]\ntimeout = '50ms'\ncrashes = false\n";
    let summary = dst_on(&swarm, "sweep FILE --seeds 40 --fail-fast --jobs 1 --json").expect(Exit::BugFound).last();
    assert_eq!(summary["failures"][0]["signature"], "restart:differs");
}

#[test]
fn a_read_without_a_value_is_an_error() {
    // This client answers every request with `ok`, but never with a value.
    let client = r#"command = 'sh'
args = ['-c', 'while read request; do echo "{\"type\":\"ok\"}"; done']
operations = ['get', 'put']"#;
    let error = dst_on(&format!("{STORE}[system.roles.client]\n{client}"), "replay FILE 1").expect(Exit::BadInput).err;
    assert_has(&error, &["`value`"]);
}
