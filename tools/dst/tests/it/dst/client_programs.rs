//! The sessions and the custom operations of client programs, and the workload `restart`.

use seedbed_tools::Exit;
use serde_json::Value;

use super::assert_has;
use super::programs::{failure, on};
use super::verdicts::{STORE, STORE_CLIENT};

const REGISTER: &str = "args = ['register']\nhistory.model = 'register'\noperations = ['read', 'write']\n";

/// The server with a quirk, and a client program with further keys.
fn scenario(quirk: &str, client: &str) -> String {
    format!("events.started.line = 'the client has started'\n{STORE}args = ['{quirk}']\n{STORE_CLIENT}{client}\n")
}

fn counters(scenario: &str) -> Value {
    on(scenario, "replay FILE 1 --json").expect(Exit::Passed).last()["counters"].take()
}

#[test]
fn a_concurrent_program_is_started_once_for_all_sessions() {
    let run = |keys: &str, sessions: u32| {
        let workload = format!("[[workload]]\nname = 'mixed'\nargs = {{ concurrency = {sessions}, think = '20ms' }}\n");
        let counters = counters(&(scenario("", &format!("{REGISTER}{keys}")) + &workload));
        (counters["program.started"].as_u64().unwrap(), counters["ops_ok"].as_u64().unwrap())
    };
    let [(_, alone), (processes, _), (shared, together)] = [run("", 1), run("", 6), run("concurrent = true", 6)];
    assert!(processes > 6 && shared == 1 && together > 2 * alone, "{processes} {shared} {alone} {together}");
}

#[test]
fn a_late_answer_to_a_closed_session_is_ignored_and_a_restarted_client_goes_on() {
    let faults = "[[workload]]\nname = 'mixed'\nrestart = true\nargs = { concurrency = 3, think = '5ms' }\n\
                  [[fault]]\nat = '20ms'\nfor = '100ms'\ndo.pause = 'server'\n\
                  [[fault]]\nat = '200ms'\nfor = '1ms'\ndo.kill = 'client'\n";
    let counters =
        counters(&(scenario("", &format!("{REGISTER}concurrent = true\nconnect.timeout = '30ms'")) + faults));
    assert!(counters["ops_unknown"].as_u64() > Some(2) && counters["program.started"] == 2, "{counters}");
}

#[test]
fn a_concurrent_program_that_does_not_start_is_an_error_in_the_scenario() {
    let client = "command = 'sh'\nargs = ['-c', 'echo install the driver >&2; exit 1']\nconcurrent = true\n\
                  operations = ['get', 'put']";
    let error = on(&format!("{STORE}[system.roles.client]\n{client}"), "replay FILE 1").expect(Exit::BadInput).err;
    assert_has(&error, &["the client program did not start", "install the driver"]);
}

#[test]
fn a_drawn_model_selects_among_the_operations() {
    let client = "args = ['register']\noperations = ['read', 'write', 'txn']\n\
                  history.model.one_of = ['register', 'list-append']";
    let summary = on(&scenario("", client), "sweep FILE --seeds 6 --jobs 1 --json").expect(Exit::Passed).last();
    let has = |kind: &str| !summary["counters"][format!("op.{kind}.ok")].is_null();
    assert!(has("write") && has("txn"), "{summary}");
}

#[test]
fn a_custom_operation_must_work_before_the_faults_and_after_them() {
    let with = |quirk: &str, name: &str| scenario(quirk, &format!("{REGISTER}custom = ['{name}']"));
    assert!(counters(&with("", "command"))["op.custom.ok"].as_u64() >= Some(2));
    let error = on(&with("", "vacuum"), "replay FILE 1").expect(Exit::BadInput).err;
    assert_has(&error, &["`vacuum` does not work, although no fault"]);

    let broken =
        with("refuses-appends", "command").replace("args = ['refuses", "env.FROM = 'restart'\nargs = ['refuses");
    assert_has(&failure(&(broken + "[[fault]]\nat = '100ms'\ndo.kill = 'server'")), &["liveness:final"]);
}

#[test]
fn a_watch_is_not_overdue_if_another_failure_ends_the_wait_for_it() {
    let client = "args = ['register', 'revisions', 'numbered-replies', 'numbered-changes']\n\
                  history.model = 'register'\noperations = ['read', 'write', 'watch']";
    let stalls = scenario("watch-stalls", client).replace(STORE, &format!("{STORE}env.FROM = '150'\n"));
    assert_has(&failure(&stalls), &["watch:stalled"]);
    let exits = "[system.roles.other]\ncommand = 'sleep'\nargs = ['10']";
    let run = on(&(stalls + exits), "replay FILE 1").expect(Exit::BugFound).out;
    assert!(run.contains("program:sleep:exit-0") && !run.contains("watch:stalled"), "{run}");
}

pub(super) fn with_dump(quirk: &str) -> String {
    scenario(quirk, &format!("{REGISTER}custom = ['command']"))
        .replace(STORE, &format!("{STORE}dump.call = 'contents'\n"))
}

pub(super) const RESTARTS: &str = "[[workload]]\nname = 'restart'\nargs.commands = 12\n\
                        [[fault]]\nwhen.event = 'restart.dumped'\ntimes = 9\nfor = '1ms'\ndo.kill = 'server'\n";

#[test]
fn a_restart_that_changes_the_data_is_shown_and_shrunk_to_its_commands() {
    assert!(counters(&(with_dump("") + RESTARTS))["kill"].as_u64() > Some(1));
    let broken = with_dump("recovers-in-reverse") + RESTARTS;
    assert_has(
        &failure(&broken),
        &["restart:differs", "\n  - \"c1: ", "\n  + \"c1: ", "commands before that restart:\n"],
    );

    let directory = tempfile::tempdir().unwrap();
    let minimal = directory.path().join("minimal.toml");
    on(&broken, &format!("shrink FILE 1 --jobs 1 --output {}", minimal.display()));
    let run = super::dst(&format!("replay {} --kind op", minimal.display())).expect(Exit::BugFound).out;
    // The trial and the final workload have one more each.
    assert!(run.matches("invoke command").count() <= 4, "{run}");
}

#[test]
fn a_swarm_restarts_the_servers_between_dumps() {
    let swarm = with_dump("recovers-in-reverse") + "[swarm]\ntimeout = '50ms'\ncrashes = false\n";
    let summary = on(&swarm, "sweep FILE --seeds 40 --fail-fast --jobs 1 --json").expect(Exit::BugFound).last();
    assert_eq!(summary["failures"][0]["signature"], "restart:differs");
}

#[test]
fn a_read_without_a_value_is_an_error() {
    let client = r#"command = 'sh'
args = ['-c', 'while read request; do echo "{\"type\":\"ok\"}"; done']
operations = ['get', 'put']"#;
    let error = on(&format!("{STORE}[system.roles.client]\n{client}"), "replay FILE 1").expect(Exit::BadInput).err;
    assert_has(&error, &["`value`"]);
}
