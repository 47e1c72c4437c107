//! Servers that do not start, and setups that fail. The lists of `verdicts` have the plain cases.

use std::fs;

use e2e::{Exit, assert_has};

use super::programs::dst_on;

/// A server that runs a shell script, with further keys of `[system]` and of its role.
fn server(system: &str, script: &str, role: &str) -> String {
    format!(
        "{system}\n[system.roles.server]\ncommand = 'sh'\nargs = ['-c', '''{script}''']\n{role}\n\
         [system.roles.client]\nconnect.port = 80\n"
    )
}

#[track_caller]
fn error(scenario: &str) -> String {
    dst_on(scenario, "sweep FILE --seeds 1").expect(Exit::BadInput).err
}

#[test]
fn a_server_that_never_starts_is_an_error_with_or_without_a_setup_phase() {
    for (script, role, expected) in [
        ("echo no such flag; exit 2", "ready.port = 80", "no such flag"),
        ("echo no such flag; exit 2", "", "exited with code 2"),
        ("cat server.conf", "", "supply them with `files`"),
        ("echo waiting for a peer; sleep 99", "ready.line = 'ready'", "waiting for a peer"),
    ] {
        let scenario = server("", script, role);
        assert_has(&error(&scenario), &["the server did not start", expected]);
        dst_on(&scenario, "replay FILE 77").expect(Exit::BadInput);
    }
}

#[test]
fn the_error_points_at_the_role_that_has_failed() {
    let healthy = "[system.roles.healthy]\ncommand = 'sleep'\nargs = ['999']";
    for script in ["exit 2", "sleep 999"] {
        let error = error(&server(healthy, script, "ready.line = 'ready'"));
        assert!(error.contains("| [system.roles.server]") && !error.contains("roles.healthy"), "{error}");
    }
}

#[test]
fn the_error_has_the_message_of_a_long_stack_trace_and_the_likeliest_declined_request() {
    let script = "unshare --net true 2>/dev/null; for n in 1 2 3; do cat /proc/self/made-up-$n 2>/dev/null; done
        echo 'Unhandled exception: no namespace'; for n in $(seq 30); do echo \"   at frame $n\"; done; exit 1";
    let error = error(&server("", script, "ready.port = 80"));
    assert_has(&error, &["Unhandled exception: no namespace", "at frame 30", "made-up-3, and 2 more in that"]);
    assert!(error.find("  unshare").unwrap() < error.find("made-up-3, and").unwrap(), "{error}");
}

#[test]
fn the_error_names_the_paths_that_only_the_host_has() {
    let script = "exec 2>/dev/null; cat /etc/ld.so.conf /etc/made-up /usr/made-up /etc/localtime; \
        echo >/var/log/server.log; exit 1";
    let error = error(&server("", script, "ready.port = 80"));
    let (_, list) = error.split_once("paths that the host has and their node lacks").expect(&error);
    assert_has(list, &["/etc/ld.so.conf", "/var/log"]);
    assert!(!list.contains("made-up") && !list.contains("localtime"), "{error}");
}

#[test]
fn a_step_that_fails_shows_the_output_of_the_server() {
    let scenario = server("setup = 'exit 7'", "echo the bucket is missing; sleep 99", "ready.line = 'bucket'");
    assert_has(&error(&scenario), &["exited with code 7", "the last output of server-0", "the bucket is missing"]);
}

#[test]
fn a_daemon_that_the_end_of_its_step_has_killed_is_named() {
    const NOTE: &str = "a step left the daemon `sleep` running";
    let daemon = "'sleep 99 >/dev/null 2>&1 & sleep 1'";
    for (script, init) in [
        ("sleep 99", format!("[{daemon}, 'false']")),
        ("sleep 99", format!("[{{ run = {daemon}, cached = true }}, {{ run = 'false', cached = true }}]")),
        ("sleep 99", "{ run = 'sleep 99 &', timeout = '1s' }".to_owned()),
        ("exit 1", daemon.to_owned()),
    ] {
        assert_has(&error(&server("", script, &format!("ready.port = 80\ninit = {init}"))), &[NOTE]);
    }
    assert!(!error(&server("", "sleep 99", "init = ['sleep 1 & wait', 'false']")).contains("daemon"));
}

#[test]
fn a_crash_loop_after_the_heal_slows_down() {
    let script = "test -e /lock && exit 1; touch /lock; echo ready; sleep 999";
    let scenario = format!(
        "roles.server = {{ command = 'sh', args = ['-c', '{script}'], ready.line = 'ready', restart_on_exit = true }}
        roles.client = {{ command = 'sleep', args = ['10'], history.model = 'none' }}
        [[workload]]
        name = 'program'
        phase = 'final'
        [[fault]]
        at = '100ms'
        for = '10ms'
        do.kill = 'server'"
    );
    let run = dst_on(&scenario, "replay FILE 1 --json").last();
    // With a constant delay, each second of the quiet phase would have ten restarts.
    let restarts = run["counters"]["exit.restarted"].as_u64().unwrap();
    assert!((10..25).contains(&restarts), "{run}");
}

#[test]
fn a_listing_of_etc_saves_only_the_names_that_the_node_sees() {
    let bundles = tempfile::tempdir().unwrap();
    let scenario = server("", "ls /etc; echo up; sleep 1; exit 1", "ready.line = 'up'");
    let sweep = format!("sweep FILE --seeds 1 --no-shrink --bundles {}", bundles.path().display());
    dst_on(&scenario, &sweep).expect(Exit::BugFound);

    let bundle = fs::read_dir(bundles.path()).unwrap().next().unwrap().unwrap().path();
    let inputs = fs::read_to_string(bundle.join("inputs.json")).unwrap();
    assert!(inputs.contains("\"/etc/ssl\"") && !inputs.contains("/etc/ld.so.conf"), "{inputs}");
}
