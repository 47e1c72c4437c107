//! Tests of the roles of the system `programs`, and the helpers for all tests of that system.
//!
//! A test writes its scenario without [`HEADER`], so keys before its first table belong to `[system]`. The constants
//! [`CACHE`] and [`REDIS`] each begin the table of a role, and the keys that follow one belong to that role.

use std::fs;

use e2e::{Ended, Exit, Project, assert_has};
use serde_json::Value;

use super::dst;
use crate::workers::program;

/// The first five lines of each scenario. It ends inside `[system]`.
pub(super) const HEADER: &str = "[run]\nmain = \"300ms\"\nmax_down = \"all\"\n[system]\nname = \"programs\"\n";

/// A server that keeps its data in memory and binds only loopback. At each start it prints the file `/etc/banner`.
pub(super) const CACHE: &str = concat!(
    "[system.roles.server]\nbin = '",
    env!("CARGO_MANIFEST_DIR"),
    "/../../sim/testing/programs/subject'\nargs = [\"cache\"]\npublish = [6379]\n"
);

/// The built-in client, with templates for the Redis protocol that [`CACHE`] speaks.
pub(super) const REDIS: &str = r#"[system.roles.client]
connect = { server = "server-0", port = 6379 }
operations.get = { send = "*2\r\n$3\r\nGET\r\n$4\r\n{key}\r\n", ok = '^\$(-1|\d+\r\n\w*)\r\n' }
operations.put = { send = "*3\r\n$3\r\nSET\r\n$4\r\n{key}\r\n$8\r\n{value}\r\n", ok = '^\+OK\r\n' }
"#;

/// Writes [`HEADER`] and `scenario` to a file, and runs a command line in which `FILE` stands for that file.
pub(super) fn dst_on(scenario: &str, line: &str) -> Ended {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("s.toml");
    fs::write(&path, format!("{HEADER}{scenario}")).unwrap();
    let ended = dst(&line.replace("FILE", path.to_str().unwrap()));
    Ended { out: ended.out.replace(directory.path().to_str().unwrap(), ""), ..ended }
}

/// The first failure of a run, as `signature: explanation`.
pub(super) fn failure(scenario: &str) -> String {
    let ended = dst_on(scenario, "replay FILE 1 --json");
    let failure = ended.last();
    ended.expect(if failure["verdict"] == "unknown" { Exit::Inconclusive } else { Exit::BugFound });
    format!("{}: {}", failure["signature"].as_str().unwrap(), failure["explanation"].as_str().unwrap())
}

/// The error for a server that does not start. It has the signature and the explanation of the failure.
#[track_caller]
pub(super) fn start_error(scenario: &str) -> String {
    let error = dst_on(scenario, "replay FILE 1").expect(Exit::BadInput).err;
    assert_has(&error, &["the server did not start"]);
    error
}

/// The tables for a client that prints these lines as its history in the final phase. `keys` go to its role.
pub(super) fn printing_client(keys: &str, lines: &[&str]) -> String {
    let text = lines.join("\n");
    format!(
        "[system.roles.client]
        command = 'cat'
        files.'/h' = '''{text}'''
        {keys}

        [[workload]]
        name = 'ready'

        [[workload]]
        name = 'program'
        phase = 'final'
        args.args = ['/h']
        "
    )
}

#[test]
fn a_published_port_is_reached_and_no_other() {
    dst_on(&format!("{CACHE}{REDIS}"), "replay FILE 1").expect(Exit::Passed);

    let other_port = CACHE.replace("publish = [6379]", "publish = [6380]");
    let unreached = dst_on(&format!("{other_port}{REDIS}"), "replay FILE 1").expect(Exit::BadInput);
    assert_has(&unreached.err, &["cannot connect to server-0:6379"]);
}

#[test]
fn lost_data_is_found_and_shrunk_to_one_client_with_the_same_program() {
    // The crash empties the cache shortly before the final reads. Shrinking must not remove the program's variable.
    let scenario = format!(
        "
        {CACHE}
        env.KEPT = '1'

        {REDIS}
        count = 2

        [[fault]]
        at = '290ms'
        for = '5ms'
        do.crash = 'server'
        "
    );
    assert_has(&failure(&scenario), &["linearizable"]);

    let directory = tempfile::tempdir().unwrap();
    let minimal = directory.path().join("minimal.toml");
    dst_on(&scenario, &format!("shrink FILE 1 -o {}", minimal.display())).expect(Exit::Passed);
    assert_has(&fs::read_to_string(&minimal).unwrap(), &["count = 1", "KEPT"]);
    assert_has(&dst(&format!("replay {}", minimal.display())).expect(Exit::BugFound).out, &["linearizable"]);
}

#[test]
fn standard_output_is_a_terminal_unless_the_role_asks_for_a_pipe() {
    let client = "
        [system.roles.client]
        command = 'sh'
        history.model = 'none'
        args = ['-c', 'sleep 1; if [ -t 1 ]; then echo to a terminal; else echo to a pipe; fi']
    ";
    for (key, expected) in [("", "to a terminal"), ("terminal = false", "to a pipe")] {
        let log = dst_on(&format!("{client}{key}"), "replay FILE 1 --kind log").expect(Exit::Passed).out;
        assert!(log.lines().any(|line| line.ends_with(expected)), "{log}");
    }
}

#[test]
fn a_missing_ready_line_port_or_event_is_a_failure() {
    let unready = start_error(&format!("{CACHE}ready.line = 'up'\nfiles.'/etc/banner' = \"waiting\\n\"\n{REDIS}"));
    assert_has(&unready, &["program:not-ready with seed 1: ", "server-0", "`up`", "    waiting"]);
    assert_has(&start_error(&format!("{CACHE}ready.port = 1\n{REDIS}")), &["program:not-ready", "port 1"]);
    assert_has(&failure(&format!("{CACHE}{REDIS}[system.events]\nup.line = 'up'")), &["expect:program.up"]);
}

#[test]
fn a_client_gets_drawn_numbers_and_the_names_of_the_servers() {
    // The run passes only if the client prints the line of the event.
    let scenario = "
        events.said.line = '^7 server-0:80,server-1:80 true$'

        [system.roles.server]
        command = 'sleep'
        args = [99]
        count = 2

        [system.roles.client]
        command = 'sh'
        args = ['-c', 'echo $0 $1 $ON', { draw = [7, 7] }, '{servers:80}']
        env.ON.chance = 1.0
        history.model = 'none'

        [[workload]]
        name = 'program'
        phase = 'final'
    ";
    dst_on(scenario, "replay FILE 1").expect(Exit::Passed);
}

#[test]
fn a_drawn_setting_is_substituted_in_arguments_and_files() {
    // The run passes only if the server prints the line of the event.
    let scenario = "
        settings = { size = { draw = [7, 7] }, me = 'I am {name}' }
        events.said.line = '^-s7 I am server-0, size=7k$'

        [system.roles.server]
        command = 'sh'
        args = ['-c', 'echo -s{size} $(cat /conf); sleep 99']
        files.'/conf' = '{me}, size={size}k'

        [system.roles.client]
        command = 'echo'
        history.model = 'none'

        [[workload]]
        name = 'program'
        phase = 'final'
    ";
    dst_on(scenario, "replay FILE 1").expect(Exit::Passed);

    for (right, wrong, expected) in [
        ("{size}k", "{siez}k", "did you mean `size`?"),
        ("I am {name}", "{me}", "unknown placeholder `me`"),
        (", me =", ", port = 1, me =", "the placeholder `port` is built in"),
        (", me =", ", Size = 1, me =", "expected a name of lower-case letters"),
    ] {
        assert_has(&dst_on(&scenario.replace(right, wrong), "check FILE").expect(Exit::BadInput).out, &[expected]);
    }
}

#[test]
fn shared_memory_is_not_on_the_device_of_the_disk() {
    // The client fails unless each file has the device number of its directory, and the two numbers differ.
    let scenario = "
        [system.roles.client]
        command = 'sh'
        args = ['-c', '''
            touch /f /dev/shm/f
            [ $(stat -c %d / /f /dev/shm /dev/shm/f | uniq | wc -l) = 2 ] && echo apart
        ''']
        history.model = 'none'

        [[workload]]
        name = 'program'
        phase = 'final'
    ";
    dst_on(scenario, "replay FILE 1").expect(Exit::Passed);
}

#[test]
fn a_node_can_be_upgraded_to_another_executable_of_the_same_name() {
    let directory = tempfile::tempdir().unwrap();
    let install = |release: &str, program: &str| {
        fs::create_dir(directory.path().join(release)).unwrap();
        let file = directory.path().join(release).join("server");
        fs::copy(program, &file).unwrap();
        file.display().to_string()
    };

    // The old release keeps running, whereas the new one exits with code 1, which shows that it was started.
    let old = install("old", "/bin/sleep");
    let new = install("new", "/bin/false");

    let server = format!(
        "
        [system.roles.server]
        command = '{old}'
        args = ['99']
        versions.v2 = '{new}'
        "
    );
    let upgrade = "
        [[fault]]
        at = '100ms'
        do.reconfigure = { nodes = 'server', with.version = 'v2' }
    ";
    let client = printing_client("history.model = 'none'", &["any line"]);
    dst_on(&format!("{server}{client}"), "replay FILE 1").expect(Exit::Passed);
    assert_has(&failure(&format!("{server}{client}{upgrade}")), &["program:server:exit-1"]);
    assert_has(&start_error(&format!("version = 'v2'\n{server}{client}")), &["program:server:exit-1"]);
}

#[test]
fn a_server_that_does_not_come_back_fails_the_client_that_connects() {
    let client = "[system.roles.client]\nconnect.port = 6379\n";

    // The version `mute` is `sleep`, which accepts no connections. It would exit without its argument, so the second
    // change to the role must keep that of the first.
    let upgrade = "
        [[fault]]
        at = '100ms'
        do.reconfigure = { nodes = 'server-1', with = { version = 'mute', roles.server.args = ['99'] } }

        [[fault]]
        at = '100ms'
        do.reconfigure = { nodes = 'server-1', with = { roles.server.env.A = 'b' } }
    ";
    let server = format!("{CACHE}count = 2\nready.port = 6379\nversions.mute = 'sleep'\n");
    dst_on(&format!("{server}{client}"), "replay FILE 1").expect(Exit::Passed);
    assert_has(&failure(&format!("{server}{client}{upgrade}")), &["liveness:final"]);
}

#[test]
fn a_client_that_exits_shows_its_last_output() {
    let failure = failure(&printing_client("args = ['/missing']", &[]));
    assert_has(&failure, &["program:client-exit", "code 1", "its last output:", "No such file"]);
}

#[test]
fn a_client_begins_when_the_server_is_ready_and_ends_with_its_phase() {
    // With the argument `writer`, the server's executable is a client. It panics if it cannot connect at once, and then
    // performs a put every 50 ms for ever.
    let client = CACHE.replace("roles.server", "roles.client").replace("cache", "writer");
    let scenario = format!(
        r#"
        {CACHE}
        ready.line = 'up'
        files.'/etc/banner' = "up\n"

        {client}

        [expect.run]
        ops_ok = 5
        "#
    );
    dst_on(&scenario, "sweep FILE --seeds 2").expect(Exit::Passed);

    // The client also starts again after it was killed in an operation.
    let with_kill = format!(
        "
        {scenario}
        kill = 1 # This continues the table `[expect.run]`.

        [[fault]]
        when = {{ op = 'put', nth = 2 }}
        for = '1ms'
        do.kill = 'self'

        [[workload]]
        name = 'program'
        restart = true
        "
    );
    dst_on(&with_kill, "replay FILE 1").expect(Exit::Passed);
}

#[test]
fn the_schema_has_the_keys_of_a_role() {
    let schema: Value = serde_json::from_str(&dst("schema").expect(Exit::Passed).out).unwrap();
    assert!(schema["definitions"]["Role"]["properties"]["publish"].is_object());
}

#[test]
fn a_panic_of_any_thread_fails_the_node_unless_it_is_allowed() {
    // With these arguments, a thread of the server's executable panics.
    let panicking = format!("{}{REDIS}", CACHE.replace("[\"cache\"]", "[\"panics\", \"thread\"]"));
    assert_has(&start_error(&panicking), &[":panic:src/bin/subject/panics.rs with"]);

    // If panics are allowed, the program gets as far as its exit, which is still an error for a server.
    let directory = tempfile::tempdir().unwrap();
    let allowing = directory.path().join("allowing.toml");
    fs::write(&allowing, HEADER.replace("[run]", "[run]\npanics = 'allow'") + &panicking).unwrap();
    assert_has(&dst(&format!("replay {} 1", allowing.display())).expect(Exit::BadInput).err, &[":exit-0 with"]);
}

#[test]
fn a_failing_run_lists_what_was_declined_and_points_to_its_date() {
    // With this argument, the executable makes system calls that are not simulated. It then complains that a
    // certificate is not yet valid, which prompts the hint about the date, and exits.
    let server = CACHE.replace("\"cache\"", "\"declined\"");
    assert_has(&start_error(&format!("{server}{REDIS}")), &["io_setup", "issued after 2026-01-01, set `date`"]);

    // As a client, the same program causes an ordinary failure instead of an error about its start.
    let client = server.replace("roles.server", "roles.client");
    let scenario = format!("{client}history.model = 'none'\n");
    let ended = dst_on(&scenario, "replay FILE 1").expect(Exit::BugFound);
    let list = "programs requested features that are not simulated";
    let hint = "issued after 2026-01-01, set `date`";
    assert_has(&ended.out, &[list, "\n  io_setup\n  setxattr\n  socket(AF_BLUETOOTH", "the system call 9999", hint]);
    assert!(!ended.out.contains("io_uring"), "libuv tries that for each loop: {}", ended.out);
    assert_has(&dst_on(&scenario, "explain FILE 1 --text").out, &[list, hint]);
    assert_eq!(dst_on(&scenario, "replay FILE 1 --json").last()["declined"][0], "io_setup");
}

#[test]
fn a_role_mounts_a_directory_and_its_bundle_keeps_the_times_of_the_files() {
    let directory = tempfile::tempdir().unwrap();
    let app = directory.path().join("app");
    let path = directory.path().join("s.toml");
    let bugs = directory.path().join("bugs");
    fs::create_dir(&app).unwrap();
    let modified = std::time::UNIX_EPOCH + std::time::Duration::from_secs(1234);
    fs::File::create(app.join("settings")).and_then(|file| file.set_modified(modified)).unwrap();

    // With the argument `furniture`, the program prints the time and that of the file, and exits. That is a failure of
    // the run only after a successful start, so a fault switches to it.
    let server = format!("{CACHE}files.'/app'.host = '{}'\n", app.display());
    let upgrade = "
        [[fault]]
        at = '0s'
        do.reconfigure = { nodes = 'server', with.roles.server.args = ['furniture'] }
    ";
    let header = HEADER.replace("[run]", "[run]\ndate = '2030-01-01'");
    fs::write(&path, format!("{header}{server}{REDIS}{upgrade}")).unwrap();

    let sweep = format!("sweep {} --seeds 1 --json --no-shrink --bundles {}", path.display(), bugs.display());
    let bundle = dst(&sweep).expect(Exit::BugFound).last()["failures"][0]["bundle"].take();
    fs::remove_dir_all(app).unwrap();

    // This needs a new process, because the inputs of a bundle would also apply to the other tests in this one.
    let frozen = format!("{}/frozen.toml", bundle.as_str().unwrap());
    let replayed = Project::at(env!("CARGO_MANIFEST_DIR"), program()).dst(&format!("replay {frozen}"));

    // The first number is 2030-01-01 in Unix time.
    assert_has(&replayed.out, &["    1893456000\n", "    Ok(1234)\n"]);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn roles_build_one_binary_with_their_own_features_and_profiles() {
    let package = tempfile::tempdir().unwrap();
    let manifest = "package = { name = 'gated', edition = '2024' }
        features = { default = ['usual'], usual = [], server = [] }
        bin = [{ name = 'gated', path = 'main.rs', required-features = ['server'] }]
        [workspace]";
    let source = r#"fn main() {
        println!("usual: {}, debug: {}", cfg!(feature = "usual"), cfg!(debug_assertions));
        std::thread::sleep(std::time::Duration::from_secs(999));
    }"#;
    std::fs::write(package.path().join("Cargo.toml"), manifest).unwrap();
    std::fs::write(package.path().join("main.rs"), source).unwrap();

    let mut scenario = format!("{CACHE}{REDIS}");
    let bin = package.path().join("gated");
    for (role, key) in [("plain", ""), ("bare", "no_default_features = true"), ("fast", "profile = 'release'")] {
        scenario += &format!("[system.roles.{role}]\nbin = {bin:?}\nfeatures = ['server']\n{key}\n");
    }
    let printed = dst_on(&scenario, "replay FILE 1 --kind log").out;
    assert_has(&printed, &["usual: true, debug: true", "usual: false, debug: true", "usual: true, debug: false"]);
}

#[test]
fn a_client_waits_only_once_for_a_server_that_does_not_answer() {
    // The client may begin at the standby, which is cut off. A second timeout would exceed the bound.
    let connect = "server = ['server', 'standby'], leader_only = true, timeout = '100ms'";
    let client = REDIS.replace(r#"server = "server-0""#, connect);
    let scenario = format!(
        "
        {CACHE}
        {client}
        count = 1

        [system.roles.standby]
        command = 'sleep'
        args = ['99']

        [[fault]]
        name = 'cut'
        at = '0s'
        do.isolate = 'standby'

        [[expect.window]]
        during = 'cut'
        outage.max = '190ms'
        "
    );
    dst_on(&scenario, "sweep FILE --seeds 12").expect(Exit::Passed);
}
