//! Tests of how a cluster of programs is set up: files, the steps of `init` and `setup`, actions, and dependencies.
//!
//! The servers are shell lines that print what they find, and most tests look for that output in the log of the run.
//!
//! The times of faults count from the start of the main phase, which follows the setup and lasts 300 ms.

use std::collections::BTreeSet;
use std::fs;

use e2e::{Ended, Exit, assert_has};

use super::programs::{CACHE, dst_on, start_error};
use super::templates::run_error;

/// Builds a scenario with two servers and a client that does nothing. Each `Vec` has lines for [`Cluster::toml`].
#[derive(Default)]
struct Cluster {
    script: String,
    system: Vec<String>,
    server: Vec<String>,
    tables: Vec<String>,
}

impl Cluster {
    /// The servers run this shell line at each start, and then sleep.
    fn running(script: &str) -> Cluster {
        Cluster { script: script.to_owned(), ..Cluster::default() }
    }

    /// The servers only sleep.
    fn idle() -> Cluster {
        Cluster::running("true")
    }

    /// Adds keys to `[system]`.
    fn system(mut self, keys: &str) -> Cluster {
        self.system.push(keys.to_owned());
        self
    }

    /// Adds keys to the role of the servers.
    fn server(mut self, keys: &str) -> Cluster {
        self.server.push(keys.to_owned());
        self
    }

    /// Adds whole tables, such as `[[fault]]`.
    fn tables(mut self, tables: &str) -> Cluster {
        self.tables.push(tables.to_owned());
        self
    }

    /// Adds another role, which runs a shell line.
    fn role(self, name: &str, script: &str, keys: &str) -> Cluster {
        self.tables(&format!("[system.roles.{name}]\ncommand = 'sh'\nargs = ['-c', '{script}']\n{keys}"))
    }

    /// Adds a fault that lasts a millisecond, after which its nodes start again.
    fn brief_fault(self, time: &str, fault: &str) -> Cluster {
        self.tables(&format!("[[fault]]\nat = '{time}'\nfor = '1ms'\ndo.{fault}"))
    }

    /// The text for [`dst_on`], which puts it below the heading `[system]`.
    fn toml(&self) -> String {
        let script = &self.script;
        let system = self.system.join("\n");
        let server = self.server.join("\n");
        let tables = self.tables.join("\n");
        format!(
            "
            {system}

            [system.roles.server]
            count = 2
            command = 'sh'
            args = ['-c', '''{script}; exec sleep 99''']
            {server}

            [system.roles.client]
            command = 'echo'
            history.model = 'none'

            [[workload]]
            name = 'program'
            phase = 'final'

            {tables}
            "
        )
    }

    /// Runs a command line in which `FILE` stands for this scenario.
    fn dst(&self, line: &str) -> Ended {
        dst_on(&self.toml(), line)
    }

    /// The output of the programs in a run, which must pass.
    #[track_caller]
    fn log_with_seed(&self, seed: u64) -> String {
        self.dst(&format!("replay FILE {seed} --kind log")).expect(Exit::Passed).out
    }

    #[track_caller]
    fn log(&self) -> String {
        self.log_with_seed(1)
    }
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
    let log = Cluster::running(line).server(&disk).brief_fault("0s", "crash = 'server-1'").log();
    let after_crash = log.lines().rfind(|line| line.contains("copied")).unwrap();
    assert_has(after_crash, &[concat!("1 of server-0,server-1", "copied", " 00 ff", " c", ".")]);
}

#[test]
fn files_are_read_only_unless_they_are_writable() {
    let host = tempfile::NamedTempFile::new().unwrap();
    fs::write(&host, "mounted").unwrap();
    let files = format!("files = {{ '/a' = 'short', '/b'.text = 'long', '/d'.host = '{}' }}", host.path().display());

    // The server prints the files, and then `no` for each that it cannot open for writing.
    let line = "echo $(cat /a /b /d; for f in /a /b /d; do true 2>&- >>$f || echo no; done).";
    assert_has(&Cluster::running(line).server(&files).log(), &[concat!("short", "long", "mounted", "no no no.")]);
}

#[test]
fn init_runs_in_order_before_the_first_start_and_again_only_after_a_wipe() {
    let init = "
        files.'/log' = { text = 'disk ', writable = true }
        init = ['printf \"one \" >>/log', { run = ['sh', '-c', 'echo {name} >>/log'] }]
    ";

    // The server prints the file and then appends `again`, which a later start shows if the disk has survived.
    let cluster = || Cluster::running("echo $(cat /log) started; echo again >>/log; sync").server(init);

    let crashed = cluster().brief_fault("100ms", "crash = 'server-1'").log();
    assert_has(&crashed, &["disk one server-1 started", "disk one server-1 again started"]);

    let wiped = cluster().brief_fault("100ms", "wipe = 'server-1'").log();
    assert_eq!(wiped.matches("disk one server-1 started").count(), 2);
}

#[test]
fn a_program_that_loses_a_directory_keeps_its_other_files_and_is_not_set_up_again() {
    let init = "init = 'mkdir -p /data/log; echo entry >/data/log/1; echo vote >/data/state'";
    let cluster = Cluster::running("echo {name} has $(cat /data/state /data/log/* 2>/dev/null).").server(init);
    let log = cluster.brief_fault("100ms", "wipe = { nodes = 'server-1', directory = '/data/l*' }").log();
    assert_has(&log, &["server-1 has vote entry.", "wipe server-1, the directory /data/log", "server-1 has vote."]);
}

#[test]
fn an_init_that_leaves_nothing_on_the_disk_runs_only_once() {
    let log = Cluster::idle().server("init = 'echo {name} joins >&2'").brief_fault("10ms", "crash = 'server-1'").log();
    assert_eq!(log.matches("request: echo server-1 joins").count(), 1, "{log}");
}

#[test]
fn an_init_that_a_fault_interrupts_begins_again_on_an_empty_disk() {
    // The wipe starts `init` again, and the kill hits its `sleep`. The next `mkdir` would fail if `/data` were left.
    let log = Cluster::running("echo started")
        .server("init = ['mkdir /data', 'sleep 0.1']")
        .brief_fault("10ms", "wipe = 'server-1'")
        .brief_fault("50ms", "kill = 'server-1'")
        .log();

    // The server starts once in the setup, and once after the kill.
    let starts = log.lines().filter(|line| line.contains("server-1") && line.ends_with("started"));
    assert_eq!(starts.count(), 2, "{log}");
}

/// Servers whose `init` writes a random id, links to it and sets its mode. They print `id ID MODE`.
fn with_random_id(cached: bool) -> Cluster {
    let step = "od -An -N8 -tx8 /dev/urandom >/id; ln -s id /link; chmod 750 /id";
    let init = format!("init = {{ run = '{step}', cached = {cached} }}");
    Cluster::running("echo id $(cat /link; stat -c %a /id)").server(&init)
}

fn id_and_mode(cluster: &Cluster, seed: u64) -> String {
    let log = cluster.log_with_seed(seed);
    let (_, rest) = log.rsplit_once(" id ").unwrap();
    rest.lines().next().unwrap().to_owned()
}

#[test]
fn a_cached_step_gives_all_seeds_one_disk_and_each_seed_one_digest() {
    let cached = with_random_id(true);
    let first = id_and_mode(&cached, 1);
    assert!(first.ends_with(" 750"), "{first}");
    assert_eq!(id_and_mode(&cached, 2), first);
    cached.dst("sweep FILE --seeds 4 --verify").expect(Exit::Passed);

    let uncached = with_random_id(false);
    assert_ne!(id_and_mode(&uncached, 1), id_and_mode(&uncached, 2));
}

#[test]
fn setup_runs_in_order_on_the_named_nodes_when_the_servers_are_ready() {
    // A server writes `/up` just before it is ready, and `/late` a second after that.
    let script = "sleep 1; echo {name} >/up; echo up; sleep 1; echo token t{index} >/late";

    // So the first step finds its file at once, whereas the second must retry. A step without `on` runs on the client.
    let setup = r"setup = [
        { on = 'server', run = 'cat /up >/joined' },
        { on = 'server-1', run = 'cat /late', ok = 'token (?<token>\w+)', retry = true },
        'echo {name} has {token} >&2',
        { on = 'server-0', run = 'echo joined $(cat /joined) >&2' },
    ]";
    let log = Cluster::running(script).system(setup).server("ready.line = '^up'").log();
    assert_has(&log, &["client-0 has t1", "joined server-0"]);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_step_that_fails_is_an_error_in_the_scenario_with_its_output() {
    let step = "echo no such; echo table >&2; exit 3";
    let output = r"exited with code 3 and the output `no such\ntable\n`";
    for (cluster, place) in [
        (Cluster::idle().system(&format!("setup = ['true', '{step}']")), "on client-0"),
        (
            Cluster::idle().system(&format!("setup = {{ on = 'server-1', run = '{step}', retry = true }}")),
            "on server-1",
        ),
        (Cluster::idle().server(&format!("init = '{step}'")), "on server-"),
        (Cluster::idle().server(&format!("init = {{ run = '{step}', retry = true }}")), "on server-"),
        (Cluster::idle().server(&format!("init = {{ run = '{step}', cached = true }}")), "a cached step"),
    ] {
        assert_has(&run_error(&cluster.toml()), &["this step failed", place, output, step]);
        cluster.dst("sweep FILE --seeds 2").expect(Exit::BadInput);
    }
}

#[test]
fn a_step_that_hangs_or_crashes_is_an_error_in_the_scenario() {
    let hangs = Cluster::idle().system("setup = 'echo begun; sleep 99'");
    assert_has(&run_error(&hangs.toml()), &["timed out", "begun"]);

    // As in a shell, the code is 128 plus the number of the signal.
    let crashes = Cluster::idle().system("setup = 'kill -SEGV $$'");
    assert_has(&run_error(&crashes.toml()), &["exited with code 139"]);
}

#[test]
fn a_server_that_exits_is_reported_in_place_of_a_step_that_fails_later() {
    let cluster = Cluster::running("sleep 1; exit 4").system("setup = 'sleep 2; false'");
    assert_has(&start_error(&cluster.toml()), &["program:sh:exit-4"]);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_step_that_times_out_with_only_some_seeds_is_a_failure_of_those_runs() {
    // The drawn setting is the command itself: `true` or `false`.
    let setup = "settings.works = { chance = 0.5 }\nsetup = { run = '{works}', retry = true }";
    let summary = Cluster::idle().system(setup).dst("sweep FILE --seeds 8 --json").expect(Exit::BugFound).last();
    assert_eq!(summary["failures"][0]["signature"], "program:not-ready");
    assert_has(summary["failures"][0]["explanation"].as_str().unwrap(), &["this step failed", "code 1"]);
}

#[test]
fn a_scenario_cannot_leave_out_its_setup() {
    // The steps are run by the default workload of the setup phase, `ready`, which this one replaces.
    let other = "
        [[workload]]
        name = 'program'
        phase = 'setup'
    ";
    let cluster = Cluster::idle().system("setup = 'true'").tables(other);
    assert_has(&run_error(&cluster.toml()), &["the workload `ready`"]);
}

/// Adds an action that runs one step on server-1 at 100 ms. The run must have exactly this many successes of it.
fn with_action(cluster: Cluster, step: &str, successes: u32) -> Cluster {
    let tables = format!(
        "
        [[fault]]
        at = '100ms'
        do.action.name = 'promote'

        [expect.run]
        'action.promote' = {{ min = {successes}, max = {successes} }}
        "
    );
    cluster.system(&format!("actions.promote = {{ on = 'server-1', {step} }}")).tables(&tables)
}

/// A cluster in which a node is down at the time of that action.
fn with_node_down(node: &str) -> Cluster {
    Cluster::idle().tables(&format!("[[fault]]\nat = '50ms'\nfor = '100ms'\ndo.kill = '{node}'"))
}

#[test]
fn an_action_runs_its_step_on_its_node() {
    let cluster = with_action(Cluster::idle(), "run = 'echo {name} is promoted >&2'", 1);
    assert_has(&cluster.log(), &["server-1 is promoted"]);
}

#[test]
fn an_action_fails_harmlessly_while_its_node_is_down_unless_it_is_retried() {
    for (step, successes) in [("run = 'true'", 0), ("run = 'true', retry = true", 1)] {
        with_action(with_node_down("server-1"), step, successes).dst("replay FILE 1").expect(Exit::Passed);
    }
}

#[test]
fn only_an_unexplained_error_of_an_action_leaves_the_run_unknown() {
    let failing = "run = 'echo busy; false'";
    let report = with_action(Cluster::idle(), failing, 0).dst("replay FILE 1").expect(Exit::Inconclusive).out;
    assert_has(&report, &["unknown:replies", "the action `promote` did not succeed", "busy"]);

    // The step declares the error.
    with_action(Cluster::idle(), &format!("{failing}, fail = 'busy'"), 0).dst("replay FILE 1").expect(Exit::Passed);

    // A fault can cause any error, even if it hits another node.
    with_action(with_node_down("server-0"), failing, 0).dst("replay FILE 1").expect(Exit::Passed);
}

#[test]
fn files_written_by_setup_steps_survive_a_power_loss() {
    let setup = "setup = { on = 'server', run = 'echo schema >/created' }";
    let cluster = Cluster::running("echo found $(cat /created)").system(setup).brief_fault("0s", "crash = 'server-1'");

    // Each seed draws which unsynced data the power loss keeps.
    for seed in 0..5 {
        assert_has(&cluster.log_with_seed(seed), &["found schema"]);
    }
}

#[test]
fn steps_run_after_each_start_and_the_setup_waits_for_them() {
    let log = Cluster::running("touch /running; echo up")
        .server("ready.line = 'up'")
        .server("after_start = ['sleep 0.05', 'test -e /running && echo {name} is unsealed >&2']")
        .brief_fault("0s", "kill = 'server-1'")
        .log();

    // If the setup did not wait for the steps, the kill would interrupt the first `sleep` of server-1.
    assert_eq!(log.matches("stderr: server-0 is unsealed").count(), 1, "{log}");
    assert_eq!(log.matches("stderr: server-1 is unsealed").count(), 2, "{log}");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_step_that_fails_after_the_first_start_is_an_error_in_the_scenario() {
    let wait_for_servers = "
        [[workload]]
        name = 'ready'
        phase = 'setup'
    ";
    let cluster = Cluster::idle().server("after_start = 'echo sealed; false'").tables(wait_for_servers);
    assert_has(&run_error(&cluster.toml()), &["after_start", "sealed"]);
}

#[test]
fn an_action_that_times_out_at_the_end_of_the_final_workload_is_retried() {
    // The action begins just before the main phase ends. Its first attempt hangs until the timeout after 2.5 seconds,
    // and its second, 2 seconds later, succeeds.
    //
    // Meanwhile the final workload compares the dumps of the two servers three times, which takes 3 seconds in all. So
    // it ends between the two attempts, and the run must still wait for the second.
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
    let faults = "
        [[fault]]
        at = '0s'
        for = '150ms'
        do.kill = 'server-1'

        [[fault]]
        at = '1ms'
        do.action.name = 'load'

        [expect.run]
        'action.load' = 1
    ";
    let log = Cluster::idle().system(action).tables(faults).log();
    assert_eq!(log.matches("stderr: written").count(), 40, "{log}");
}

#[test]
fn the_settings_of_a_table_are_drawn_together() {
    let table = "settings.pair.one_of = [{ number = 1, word = 'one' }, { number = 2, word = 'two' }]";
    let cluster = Cluster::running("echo pair {pair.number}={pair.word}.").system(table);
    let mut pairs = BTreeSet::new();
    for seed in 0..8 {
        let log = cluster.log_with_seed(seed);
        let (_, rest) = log.split_once("stdout: pair ").unwrap();
        let (pair, _) = rest.split_once('.').unwrap();
        pairs.insert(pair.to_owned());
    }
    assert_eq!(Vec::from_iter(pairs), ["1=one", "2=two"]);

    let misspelled = cluster.toml().replace("pair.word", "pair.wrod");
    let report = dst_on(&misspelled, "check FILE").expect(Exit::BadInput).out;
    assert_has(&report, &["unknown placeholder `pair.wrod`", "`pair.word`"]);
}

#[test]
fn a_client_that_only_connects_has_no_keys_for_requests_or_programs() {
    for (key, value) in [("connect.fail", "'busy'"), ("connect.handshake.send", "'hello'"), ("env", "{ A = 'b' }")] {
        let roles = "
            [system.roles.server]
            command = 'cat'

            [system.roles.client]
            connect.port = 80
        ";
        let scenario = format!("{roles}\n{key} = {value}\n");
        assert_has(&dst_on(&scenario, "check FILE").expect(Exit::BadInput).out, &["has no effect here"]);

        // The same key is accepted once the client has a step of the setup to perform.
        dst_on(&format!("setup.send = 'join'\n{scenario}"), "check FILE").expect(Exit::Passed);
    }
}

#[test]
fn an_error_in_the_setup_is_found_without_a_run() {
    for (system_keys, server_keys, expected) in [
        ("setup = { on = 'sever', run = 'true' }", "", "expected a role or a node, found `sever`"),
        ("setup = 'echo {server-2.ip}'", "", "found `server-2`"),
        ("setup = { run = 'true', cached = true }", "", "only to steps of `init`"),
        ("setup.run = { one_of = [['true'], ['false']] }", "", "`setup` is not the same in every run"),
        ("packages = ['tools']\nsetup.run = ['no-such-tool']", "", "install the packages of the scenario: tools"),
        ("", "init = ['true', { run = 'true', cached = true }]", "follows one that is not cached"),
        ("", "init.send = 'hello'", "a step of `init` or `before_restart` must use `run`"),
        ("", "files.data = {}", "expected an absolute path"),
        ("", "files.'/x'.hst = '/etc'", "expected a string, `{}` for a directory"),
        ("", "files.'/x' = { host = '/no/such/directory', writable = true }", "/no/such/directory"),
    ] {
        let error =
            Cluster::idle().system(system_keys).server(server_keys).dst("check FILE").expect(Exit::BadInput).out;
        assert_has(&error, &[expected, "1 error in 1"]);
    }
}

#[test]
fn servers_start_after_their_dependencies_and_a_job_runs_once() {
    // Each node prints its place in the expected order. `early` waits only until the slow servers have started.
    let log = Cluster::running("sleep 2; echo step 2; : >/up")
        .server("ready.check.run = 'test -e /up'")
        .role("early", "echo step 1; exec sleep 99", "depends_on.server = 'started'")
        .role("job", "sleep 0.1; echo step 3", "ready = 'exit'\ndepends_on.server = 'ready'")
        .role("api", "echo step 4; exec sleep 99", "depends_on.job = 'ready'")
        .brief_fault("10ms", "kill = ['api', 'job']")
        .log();

    // There are two servers. After the kill, `api` starts again, but the finished job does not.
    let steps: Vec<&str> = log.split("step ").skip(1).map(|rest| &rest[..1]).collect();
    assert_eq!(steps, ["1", "2", "2", "3", "4", "4"], "{log}");
}

#[test]
fn a_health_check_can_be_a_request_with_a_pattern() {
    // `CACHE` is the role of a server that speaks the Redis protocol. It answers the check `GET k` with `$-1`, for no
    // value. The invariant fails the run if that reply is taken for output of the server.
    let healthy = format!(
        r#"
        events.miss.line = '-1$'
        invariants.silent = {{ event = 'miss', never = true }}

        {CACHE}
        ready.check = {{ send = "*2\r\n$3\r\nGET\r\n$1\r\nk\r\n", ok = '-1', timeout = '1s' }}

        [system.roles.client]
        connect.port = 6379
        "#
    );
    dst_on(&healthy, "replay FILE 1").expect(Exit::Passed);

    let unhealthy = healthy.replace("ok = '-1'", "ok = 'healthy'");
    assert_has(&start_error(&unhealthy), &["has not passed its health check", "$-1"]);
}

#[test]
fn a_duration_in_retry_is_the_pause_between_the_attempts() {
    // The script prints the current second. Its first attempt creates `/tried` and fails, and the next succeeds.
    let script = "date +second-%S; test -e /tried || ! : >/tried";

    let short_pause = Cluster::idle().system(&format!("setup = {{ run = '{script}', retry = '3s' }}"));
    assert_has(&short_pause.log(), &["second-00", "second-03"]);

    // A pause is cut short so that the last attempt is made within the 30 seconds of the setup.
    let long_pause = Cluster::idle().system(&format!("setup = {{ run = '{script}', retry = '1m' }}"));
    assert_has(&long_pause.log(), &["second-29"]);

    // A health check also pauses before its first attempt.
    let health_check = Cluster::idle().server(&format!("ready.check = {{ run = '{script}', retry = '3s' }}"));
    assert_has(&health_check.log(), &["second-03", "second-06"]);
}

#[test]
fn a_dependency_that_is_never_ready_is_reported_in_place_of_those_that_wait() {
    let unhealthy = Cluster::idle().server("ready.check = { run = 'echo sick; false', retry = '4s' }");
    let failed_job = Cluster::running("echo bad schema; exit 3").server("ready = 'exit'");
    for (dependency, expected) in [
        (unhealthy, ["server-0 has not passed its health check", "sick"]),
        (failed_job, ["exited with code 3", "bad schema"]),
    ] {
        let cluster = dependency.role("api", "exec sleep 99", "depends_on.server = 'ready'");
        assert_has(&start_error(&cluster.toml()), &expected);
    }
}

#[test]
fn dependencies_that_cannot_be_met_are_errors() {
    for (key, expected) in [
        ("api = 'started'", "cycle: api -> server -> api"),
        ("client = 'started'", "expected the role of a server"),
        ("db = 'ready'", "has no key `ready`"),
    ] {
        let cluster = Cluster::idle()
            .server(&format!("depends_on.{key}"))
            .role("api", "", "depends_on.server = 'started'")
            .role("db", "", "");
        assert_has(&cluster.dst("replay FILE 1").expect(Exit::BadInput).err, &[expected]);
    }
}

#[test]
fn aliases_and_host_names_resolve_to_all_nodes_of_their_role() {
    let line = "echo $(uname -n; getent hosts client own | sort); exec sleep 99";
    let log = Cluster::idle()
        .server("aliases = ['Client']")
        .role("api", line, "hostname = 'own'\ndepends_on.server = 'started'")
        .log();

    // `api` prints its host name, its own address, and those of both servers. Their alias is matched without regard to
    // case, and takes precedence over the role `client`.
    assert_has(&log, &["own 10.0.0.1 own 10.0.0.2 client 10.0.0.3 client\n"]);
}
