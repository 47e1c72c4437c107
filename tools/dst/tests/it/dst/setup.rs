//! Tests of how a cluster of programs is set up: files, the steps of `init` and `setup`, actions, and dependencies.
//!
//! The servers are shell lines that print what they find, and most tests look for that output in the log of the run.

use std::collections::BTreeSet;
use std::fs;

use seedbed_tools::Exit;

use super::assert_has;
use super::programs::{CACHE, dst_on, start_error};
use super::templates::refusal;

/// Two servers that run a shell line and then sleep, with further keys of `[system]` and of their role.
fn servers(system: &str, line: &str, role: &str) -> String {
    format!(
        "
        {system}

        [system.roles.server]
        count = 2
        command = 'sh'
        args = ['-c', '''{line}; exec sleep 99''']
        {role}

        [system.roles.client]
        command = 'echo'
        history.model = 'none'

        [[workload]]
        name = 'program'
        phase = 'final'
        "
    )
}

/// The output of the programs in a run, which must pass.
#[track_caller]
fn passing_log(scenario: &str, seed: u64) -> String {
    dst_on(scenario, &format!("replay FILE {seed} --kind log")).expect(Exit::Passed).out
}

#[test]
fn a_disk_begins_with_files_directories_and_copies_that_survive_a_power_loss() {
    let host = tempfile::tempdir().unwrap();
    fs::create_dir(host.path().join("inner")).unwrap();
    fs::write(host.path().join("inner/file"), "copied").unwrap();
    fs::write(host.path().join("bytes"), [0, 0xff]).unwrap();
    let disk = format!(
        "
        files.'/a/id' = {{ text = '{{index}} of {{nodes}}', writable = true }}
        files.'/b/c' = {{}}
        files.'/d' = {{ host = '{}', writable = true }}
        ",
        host.path().display()
    );

    // The server prints all files on one line. If one were not writable, an error would precede the final dot.
    let line = "echo $(cat /a/id /d/inner/file; od -An -tx1 /d/bytes; ls /b; touch /a/id /d/inner/file /d/new 2>&1).";
    let crash = "[[fault]]\nat = '0s'\nfor = '1ms'\ndo.crash = 'server-1'\n";
    let log = passing_log(&(servers("", line, &disk) + crash), 1);
    assert_has(log.lines().rfind(|line| line.contains("copied")).unwrap(), &["1 of server-0,server-1copied 00 ff c."]);
}

#[test]
fn files_are_read_only_unless_they_are_writable() {
    let host = tempfile::NamedTempFile::new().unwrap();
    fs::write(&host, "mounted").unwrap();
    let files = format!("files = {{ '/a' = 'short', '/b'.text = 'long', '/d'.host = '{}' }}", host.path().display());

    // The server prints the files, and then `no` for each that it cannot open for writing.
    let line = "echo $(cat /a /b /d; for f in /a /b /d; do true 2>&- >>$f || echo no; done).";
    assert_has(&passing_log(&servers("", line, &files), 1), &["shortlongmountedno no no."]);
}

#[test]
fn init_runs_in_order_before_the_first_start_and_again_only_after_a_wipe() {
    let init = "
        files.'/log' = { text = 'disk ', writable = true }
        init = ['printf \"one \" >>/log', { run = ['sh', '-c', 'echo {name} >>/log'] }]
    ";
    let scenario = |fault: &str| {
        servers("", "echo $(cat /log) started; echo again >>/log; sync", init)
            + &format!("[[fault]]\nat = '100ms'\nfor = '1ms'\ndo.{fault} = 'server-1'\n")
    };
    assert_has(&passing_log(&scenario("crash"), 1), &["disk one server-1 started", "disk one server-1 again started"]);
    assert_eq!(passing_log(&scenario("wipe"), 1).matches("disk one server-1 started").count(), 2);
}

#[test]
fn an_init_that_leaves_nothing_on_the_disk_runs_only_once() {
    let crash = "[[fault]]\nat = '10ms'\nfor = '1ms'\ndo.crash = 'server-1'\n";
    let log = passing_log(&(servers("", "true", "init = 'echo {name} joins >&2'") + crash), 1);
    assert_eq!(log.matches("request: echo server-1 joins").count(), 1, "{log}");
}

#[test]
fn an_init_that_a_fault_interrupts_begins_again_on_an_empty_disk() {
    let faults = "
        [[fault]]
        at = '10ms'
        for = '1ms'
        do.wipe = 'server-1'

        [[fault]]
        at = '50ms'
        for = '1ms'
        do.kill = 'server-1'
    ";
    let log = passing_log(&(servers("", "echo started", "init = ['mkdir /data', 'sleep 0.1']") + faults), 1);
    assert_eq!(log.lines().filter(|line| line.contains("server-1") && line.ends_with("started")).count(), 2, "{log}");
}

#[test]
fn a_cached_step_gives_all_seeds_one_disk_and_each_seed_one_digest() {
    let scenario = |cached: bool| {
        let step = "od -An -N8 -tx8 /dev/urandom >/id; ln -s id /link; chmod 750 /id";
        servers("", "echo id $(cat /link; stat -c %a /id)", &format!("init = {{ run = '{step}', cached = {cached} }}"))
    };
    let id_and_mode = |cached, seed| {
        let log = passing_log(&scenario(cached), seed);
        let (_, rest) = log.rsplit_once(" id ").unwrap();
        rest.lines().next().unwrap().to_owned()
    };

    let cached = id_and_mode(true, 1);
    assert!(cached.ends_with(" 750"), "{cached}");
    assert_eq!(id_and_mode(true, 2), cached);
    assert_ne!(id_and_mode(false, 1), id_and_mode(false, 2));
    dst_on(&scenario(true), "sweep FILE --seeds 4 --verify").expect(Exit::Passed);
}

#[test]
fn setup_runs_in_order_on_the_named_nodes_when_the_servers_are_ready() {
    let setup = r"setup = [
  { on = 'server', run = 'cat /up >/joined' },
  { on = 'server-1', run = 'cat /late', ok = 'token (?<token>\w+)', retry = true },
  'echo {name} has {token} >&2',
  { on = 'server-0', run = 'echo joined $(cat /joined) >&2' },
]";
    let line = "sleep 1; echo {name} >/up; echo up; sleep 1; echo token t{index} >/late";
    assert_has(&passing_log(&servers(setup, line, "ready.line = '^up'"), 1), &["client-0 has t1", "joined server-0"]);
}

#[test]
fn a_step_that_fails_is_an_error_in_the_scenario_with_its_output() {
    let step = "echo no such; echo table >&2; exit 3";
    let output = r"exited with code 3 and the output `no such\ntable\n`";
    for (system, role, place) in [
        (format!("setup = ['true', '{step}']"), String::new(), "on client-0"),
        (format!("setup = {{ on = 'server-1', run = '{step}', retry = true }}"), String::new(), "on server-1"),
        (String::new(), format!("init = '{step}'"), "on server-"),
        (String::new(), format!("init = {{ run = '{step}', retry = true }}"), "on server-"),
        (String::new(), format!("init = {{ run = '{step}', cached = true }}"), "a cached step"),
    ] {
        let scenario = servers(&system, "true", &role);
        assert_has(&refusal(&scenario), &["this step failed", place, output, step]);
        dst_on(&scenario, "sweep FILE --seeds 2").expect(Exit::BadInput);
    }

    assert_has(&refusal(&servers("setup = 'echo begun; sleep 99'", "true", "")), &["timed out", "begun"]);
    assert_has(&refusal(&servers("setup = 'kill -SEGV $$'", "true", "")), &["exited with code 139"]);

    // The failure of a server is the cause, although a step then fails too.
    assert_has(&start_error(&servers("setup = 'sleep 2; false'", "sleep 1; exit 4", "")), &["program:sh:exit-4"]);
}

#[test]
fn a_step_that_times_out_with_only_some_seeds_is_a_failure_of_those_runs() {
    let setup = "settings.works = { chance = 0.5 }\nsetup = { run = '{works}', retry = true }";
    let summary = dst_on(&servers(setup, "true", ""), "sweep FILE --seeds 8 --json").expect(Exit::BugFound).last();
    assert_eq!(summary["failures"][0]["signature"], "program:not-ready");
    assert_has(summary["failures"][0]["explanation"].as_str().unwrap(), &["this step failed", "code 1"]);
}

#[test]
fn a_scenario_cannot_leave_out_its_setup() {
    let other = "[[workload]]\nname = 'program'\nphase = 'setup'\n";
    assert_has(&refusal(&(servers("setup = 'true'", "true", "") + other)), &["the workload `ready`"]);
}

#[test]
fn an_action_runs_its_steps_and_only_a_wrong_answer_leaves_the_run_unknown() {
    let scenario = |step: &str, before: &str, successes: u32| {
        servers(&format!("actions.promote = {{ on = 'server-1', {step} }}"), "true", "")
            + &format!("{before}[[fault]]\nat = '100ms'\ndo.action.name = 'promote'\n")
            + &format!("[expect.run]\n'action.promote' = {{ min = {successes}, max = {successes} }}\n")
    };
    let down = "[[fault]]\nat = '50ms'\nfor = '100ms'\ndo.kill = 'server-1'\n";

    assert_has(&passing_log(&scenario("run = 'echo {name} is promoted >&2'", "", 1), 1), &["server-1 is promoted"]);

    // The action fails harmlessly while its node is down, unless it is retried.
    passing_log(&scenario("run = 'true'", down, 0), 1);
    passing_log(&scenario("run = 'true', retry = true", down, 1), 1);

    // An error that the step declares is harmless too, but any other leaves the run unknown.
    passing_log(&scenario("run = 'echo busy; false', fail = 'busy'", "", 0), 1);
    let wrong = dst_on(&scenario("run = 'echo busy; false'", "", 0), "replay FILE 1").expect(Exit::Inconclusive);
    assert_has(&wrong.out, &["unknown:replies", "the action `promote` did not succeed", "busy"]);

    // A fault can cause any answer.
    passing_log(&scenario("run = 'echo busy; false'", &down.replace("server-1", "server-0"), 0), 1);
}

#[test]
fn files_written_by_setup_steps_survive_a_power_loss() {
    let setup = "setup = { on = 'server', run = 'echo schema >/created' }";
    let scenario =
        servers(setup, "echo found $(cat /created)", "") + "[[fault]]\nat = '0s'\nfor = '1ms'\ndo.crash = 'server-1'\n";
    for seed in 0..5 {
        assert_has(&passing_log(&scenario, seed), &["found schema"]);
    }
}

#[test]
fn steps_run_after_each_start_and_the_setup_waits_for_them() {
    let role = "ready.line = 'up'\nafter_start = ['sleep 0.05', 'test -e /running && echo {name} is unsealed >&2']";
    let kill = "[[fault]]\nat = '0s'\nfor = '1ms'\ndo.kill = 'server-1'\n";
    let log = passing_log(&(servers("", "touch /running; echo up", role) + kill), 1);
    let count = |node: &str| log.matches(&format!("stderr: {node} is unsealed")).count();
    assert_eq!([count("server-0"), count("server-1")], [1, 2], "{log}");

    let wrong =
        servers("", "true", "after_start = 'echo sealed; false'") + "[[workload]]\nname = 'ready'\nphase = 'setup'\n";
    assert_has(&refusal(&wrong), &["after_start", "sealed"]);
}

#[test]
fn an_action_that_times_out_at_the_end_of_the_final_workload_is_retried() {
    // The final workload compares the replicas three times, which takes a second each. The first attempt of the action
    // times out during the last comparison, and the second one begins after that has ended.
    let scenario = "
        [system.actions.tidy]
        on = 'server-0'
        run = 'test -e /tried || (touch /tried; sleep 99)'
        timeout = '2500ms'
        retry = '2s'
        [system.roles.server]
        count = 2
        command = 'sleep'
        args = ['99']
        dump = 'sleep 0.5; echo dumped >>/dumps; wc -l </dumps'
        [system.roles.client]
        operations.get = { run = 'cat /{key}', empty = 'No such file' }
        operations.put = 'echo {value} >/{key}'
        [[workload]]
        name = 'mixed'
        [[fault]]
        at = '290ms'
        do.action.name = 'tidy'
        [expect.run]
        'action.tidy' = 1
    ";
    dst_on(scenario, "replay FILE 1").expect(Exit::Passed);
}

#[test]
fn a_step_with_repeat_succeeds_that_many_times_although_its_node_restarts() {
    let action = "actions.load = { on = 'server-1', run = 'echo written >&2', repeat = 40, retry = true }";
    let faults =
        "[[fault]]\nat = '0s'\nfor = '150ms'\ndo.kill = 'server-1'\n[[fault]]\nat = '1ms'\ndo.action.name = 'load'\n";
    let log = passing_log(&(servers(action, "true", "") + faults + "[expect.run]\n'action.load' = 1\n"), 1);
    assert_eq!(log.matches("stderr: written").count(), 40, "{log}");
}

#[test]
fn the_settings_of_a_table_are_drawn_together() {
    let table = "settings.pair.one_of = [{ number = 1, word = 'one' }, { number = 2, word = 'two' }]";
    let scenario = servers(table, "echo pair {pair.number}={pair.word}.", "");
    let drawn = |seed| {
        let log = passing_log(&scenario, seed);
        let (_, rest) = log.split_once("stdout: pair ").unwrap();
        rest.split('.').next().unwrap().to_owned()
    };
    let pairs: BTreeSet<String> = (0..8).map(drawn).collect();
    assert_eq!(Vec::from_iter(pairs), ["1=one", "2=two"]);

    let misspelled = dst_on(&scenario.replace("pair.word", "pair.wrod"), "check FILE").expect(Exit::BadInput).out;
    assert_has(&misspelled, &["unknown placeholder `pair.wrod`", "`pair.word`"]);
}

#[test]
fn a_client_that_only_connects_has_no_keys_for_requests_or_programs() {
    for (key, value) in [("connect.fail", "'busy'"), ("connect.handshake.send", "'hello'"), ("env", "{ A = 'b' }")] {
        let roles = "[system.roles.server]\ncommand = 'cat'\n[system.roles.client]\nconnect.port = 80";
        let scenario = format!("{roles}\n{key} = {value}\n");
        assert_has(&dst_on(&scenario, "check FILE").expect(Exit::BadInput).out, &["has no effect here"]);
        dst_on(&format!("setup.send = 'join'\n{scenario}"), "check FILE").expect(Exit::Passed);
    }
}

#[test]
fn an_error_in_the_setup_is_found_without_a_run() {
    for (system, role, expected) in [
        ("setup = { on = 'sever', run = 'true' }", "", "expected a role or a node, found `sever`"),
        ("setup = 'echo {server-2.ip}'", "", "found `server-2`"),
        ("setup = { run = 'true', cached = true }", "", "only to steps of `init`"),
        ("setup.run = { one_of = [['true'], ['false']] }", "", "`setup` is not the same in every run"),
        ("packages = ['tools']\nsetup.run = ['no-such-tool']", "", "install the packages of the scenario: tools"),
        ("", "init = ['true', { run = 'true', cached = true }]", "follows one that is not cached"),
        ("", "init.send = 'hello'", "a step of `init` must use `run`"),
        ("", "files.data = {}", "expected an absolute path"),
        ("", "files.'/x'.hst = '/etc'", "expected a string, `{}` for a directory"),
        ("", "files.'/x' = { host = '/no/such/directory', writable = true }", "/no/such/directory"),
    ] {
        let error = dst_on(&servers(system, "true", role), "check FILE").expect(Exit::BadInput).out;
        assert_has(&error, &[expected, "1 error in 1"]);
    }
}

/// A further role that runs a shell line.
fn role(name: &str, line: &str, keys: &str) -> String {
    format!("[system.roles.{name}]\ncommand = 'sh'\nargs = ['-c', '{line}']\n{keys}\n")
}

#[test]
fn servers_start_after_their_dependencies_and_a_job_runs_once() {
    let scenario = servers("", "sleep 2; echo step 2; : >/up", "ready.check.run = 'test -e /up'")
        + &role("early", "echo step 1; exec sleep 99", "depends_on.server = 'started'")
        + &role("job", "sleep 0.1; echo step 3", "ready = 'exit'\ndepends_on.server = 'ready'")
        + &role("api", "echo step 4; exec sleep 99", "depends_on.job = 'ready'")
        + "[[fault]]\nat = '10ms'\nfor = '1ms'\ndo.kill = ['api', 'job']\n";
    let log = passing_log(&scenario, 1);

    // There are two servers. After the kill, `api` starts again, but the finished job does not.
    let steps: Vec<&str> = log.split("step ").skip(1).map(|rest| &rest[..1]).collect();
    assert_eq!(steps, ["1", "2", "2", "3", "4", "4"], "{log}");
}

#[test]
fn a_health_check_can_be_a_request_with_a_pattern() {
    let scenario = |ok| {
        let check =
            format!(r#"ready.check = {{ send = "*2\r\n$3\r\nGET\r\n$1\r\nk\r\n", ok = '{ok}', timeout = '1s' }}"#);
        // A reply to the check is no output of the server.
        let events = "events.miss.line = '-1$'\ninvariants.silent = { event = 'miss', never = true }\n";
        format!("{events}{CACHE}{check}\n[system.roles.client]\nconnect.port = 6379\n")
    };
    passing_log(&scenario("-1"), 1);
    assert_has(&start_error(&scenario("healthy")), &["has not passed its health check", "$-1"]);
}

#[test]
fn a_duration_in_retry_is_the_pause_between_the_attempts() {
    // The step prints the current second, and fails only at its first attempt.
    let step = |retry| format!("{{ run = 'date +second-%S; test -e /tried || ! : >/tried', retry = '{retry}' }}");
    assert_has(&passing_log(&servers(&format!("setup = {}", step("3s")), "true", ""), 1), &["second-00", "second-03"]);
    // The last attempt is made before the setup phase ends.
    assert_has(&passing_log(&servers(&format!("setup = {}", step("1m")), "true", ""), 1), &["second-29"]);
    assert_has(
        &passing_log(&servers("", "true", &format!("ready.check = {}", step("3s"))), 1),
        &["second-03", "second-06"],
    );
}

#[test]
fn a_dependency_that_is_never_ready_is_reported_in_place_of_those_that_wait() {
    let api = role("api", "exec sleep 99", "depends_on.server = 'ready'");
    let unhealthy = servers("", "true", "ready.check = { run = 'echo sick; false', retry = '4s' }");
    assert_has(&start_error(&(unhealthy + &api)), &["server-0 has not passed its health check", "sick"]);
    let failed = servers("", "echo bad schema; exit 3", "ready = 'exit'");
    assert_has(&start_error(&(failed + &api)), &["exited with code 3", "bad schema"]);
}

#[test]
fn dependencies_that_cannot_be_met_are_errors() {
    for (key, expected) in [
        ("api = 'started'", "cycle: api -> server -> api"),
        ("client = 'started'", "expected the role of a server"),
        ("db = 'ready'", "has no key `ready`"),
    ] {
        let others = role("api", "", "depends_on.server = 'started'") + &role("db", "", "");
        let scenario = servers("", "true", &format!("depends_on.{key}")) + &others;
        assert_has(&dst_on(&scenario, "replay FILE 1").expect(Exit::BadInput).err, &[expected]);
    }
}

#[test]
fn aliases_and_host_names_resolve_to_all_nodes_of_their_role() {
    let line = "echo $(uname -n; getent hosts client own | sort); exec sleep 99";
    let api = role("api", line, "hostname = 'own'\ndepends_on.server = 'started'");
    let log = passing_log(&(servers("", "true", "aliases = ['Client']") + &api), 1);
    assert_has(&log, &["own 10.0.0.1 own 10.0.0.2 client 10.0.0.3 client\n"]);
}
