//! `dst test` leaves the host as it was, and an interruption loses none of its results.

use std::fs;
use std::net::TcpListener;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::Stdio;
use std::time::{Duration, Instant};

use e2e::{Exit, Project, run};
use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;
use serde_json::json;

use super::test::empty_project;
use super::{Running, children, is_alive};

pub(super) const TARGET: &str = "x86_64-unknown-linux-gnu";

/// A Cargo package with these files.
pub(super) fn package(files: &[(&str, &str)]) -> Project {
    let project = empty_project();
    project.write("Cargo.toml", "[package]\nname = 'tool'\nversion = '0.1.0'\nedition = '2024'\n[workspace]");
    for (path, text) in files {
        project.write(path, text);
    }
    project
}

#[test]
fn a_test_that_fails_with_every_seed_reaches_neither_real_files_nor_real_servers() {
    let project = empty_project();
    let database = TcpListener::bind("127.0.0.1:0").unwrap();
    database.set_nonblocking(true).unwrap();
    let port = database.local_addr().unwrap().port();
    project.write("fixture", "precious");
    project.write("test.sh", format!("rm fixture; echo TRUNCATE >/dev/tcp/127.0.0.1/{port}"));

    project.dst("test --seeds 2 -- bash test.sh").expect(Exit::BugFound);
    assert_eq!(project.read("fixture"), "precious");
    assert!(database.accept().is_err());
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn even_the_list_of_tests_is_made_in_the_simulator() {
    // Crates such as `ctor` run code before `main` in this way.
    let tests = r#"
        #[used]
        #[unsafe(link_section = ".init_array")]
        static SET_UP: extern "C" fn() = set_up;
        extern "C" fn set_up() { _ = std::fs::remove_file("fixture"); }
        #[test] fn concurrent_works() {}
        #[test] #[ignore] fn other() {}"#;
    let project = package(&[("src/lib.rs", tests), ("fixture", "precious")]);
    let runner = format!("--config target.{TARGET}.runner='env'");
    let ended = project.dst(&format!("test --seeds 1 --env MODE=concurrent {runner}")).expect(Exit::Passed);
    ended.mentions(&["1 passed; 0 failed; 1 ignored"]);
    assert_eq!(project.read("fixture"), "precious");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_separate_build_directory_never_has_our_builds() {
    let main = "use std::sync::atomic::*; static N: AtomicU32 = AtomicU32::new(0); \
                fn main() { N.fetch_add(1, Ordering::SeqCst); }";
    let test = r#"#[test] fn scratch() { std::fs::write(concat!(env!("CARGO_TARGET_TMPDIR"), "/file"), "").unwrap() }"#;
    let elsewhere = tempfile::tempdir().unwrap();
    let project = package(&[("src/main.rs", main), ("tests/files.rs", test)]);
    project.write(".cargo/config.toml", format!("build.build-dir = '{}'", elsewhere.path().display()));

    project.dst("test --seeds 1 --test files").expect(Exit::Passed);
    project
        .dst(&format!("test --seeds 1 --config build.build-dir='{}'", elsewhere.path().display()))
        .expect(Exit::Passed);
    assert!(!elsewhere.path().join(TARGET).exists());

    run(&mut project.command_of("cargo", &format!("build --target {TARGET}"))).expect_success();
    let executable = fs::read(project.path(format!("target/{TARGET}/debug/tool"))).unwrap();
    assert!(!String::from_utf8_lossy(&executable).contains("__tsan_atomic32"));
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn examples_are_built_whenever_cargo_builds_them() {
    let test = r#"#[test] fn starts() {
        let example = std::path::Path::new(env!("CARGO_BIN_EXE_tool")).with_file_name("examples/hello");
        assert!(std::process::Command::new(example).status().unwrap().success());
    }"#;
    let library = "//! ```\n//! a doctest that does not compile\n//! ```";
    let project = package(&[("src/lib.rs", library), ("examples/hello.rs", "fn main() {}"), ("tests/start.rs", test)]);
    project.write("src/main.rs", "fn main() {}");
    project.dst("test --seeds 1 --json").expect(Exit::Passed).expect_json(json!({ "runs": 1 }));

    // Cargo leaves the examples out if it has a target or a filter, except for a filter after `--`.
    project.write("examples/broken.rs", "no program");
    for (arguments, exit) in
        [("starts", Exit::Passed), ("--tests -m Cargo.toml", Exit::Passed), ("-- starts", Exit::BadInput)]
    {
        project.dst(&format!("test --seeds 1 {arguments}")).expect(exit);
    }
}

/// A `dst test` that has found a failure, and would go on for hours. It leads a process group.
fn after_a_failure() -> (Project, Running) {
    let project = empty_project();
    project.write("flaky.sh", "[ $(od -An -N1 -tu1 /dev/urandom) -lt 128 ]");
    let line = "test --for 10h --jobs 1 --json --results results --bundles bugs --no-shrink -- sh flaky.sh";
    let mut running = Running::start(project.command(line).process_group(0));
    running.wait_for("found ");
    (project, running)
}

/// The command, its supervisor, and the process that does the work.
fn processes(running: &Running) -> [Pid; 3] {
    let child_of = |parent: Pid| Pid::from_raw(children(parent.as_raw()).pop_first().unwrap());
    let supervisor = child_of(running.pid());
    [running.pid(), supervisor, child_of(supervisor)]
}

#[track_caller]
fn assert_saved(project: &Project) {
    let failures = json!({ "failures": [{ "signature": "test:failed" }] });
    project.dst("merge results --json").expect(Exit::BugFound).expect_json(failures);
    let bundle = fs::read_dir(project.path("bugs")).unwrap().next().unwrap().unwrap().path();
    project.dst(&format!("replay {}", bundle.display())).expect(Exit::BugFound);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn one_request_to_stop_ends_with_the_results_in_any_order_of_its_signals() {
    use Signal::{SIGINT, SIGTERM};
    const OUTER: usize = 0;
    const SUPERVISOR: usize = 1;
    const INNER: usize = 2;
    let orders: [&[(usize, Signal)]; 4] = [
        // A terminal's Ctrl-C, which the working process handles only after the supervisor's SIGTERM.
        &[(INNER, SIGTERM), (INNER, SIGINT), (OUTER, SIGINT)],
        &[(INNER, SIGINT), (OUTER, SIGINT)],
        // A service manager signals every process.
        &[(SUPERVISOR, SIGTERM), (OUTER, SIGTERM), (INNER, SIGTERM)],
        // The runner of a CI system becomes more urgent.
        &[(OUTER, SIGINT), (OUTER, SIGTERM)],
    ];
    for order in orders {
        let (project, running) = after_a_failure();
        let processes = processes(&running);
        for &(process, signal) in order {
            // The command may have ended already.
            _ = kill(processes[process], signal);
            std::thread::sleep(Duration::from_millis(10));
        }
        running.end().expect(Exit::BugFound).expect_json(json!({ "interrupted": true }));
        assert_saved(&project);
    }
}

#[test]
fn a_failure_is_saved_before_it_is_shown() {
    let (project, running) = after_a_failure();
    killpg(running.pid(), Signal::SIGKILL).unwrap();
    assert_eq!(running.end().status.signal(), Some(Signal::SIGKILL as i32));
    assert_saved(&project);
}

/// Polls a condition, and panics with `problem` if it does not come true.
fn wait_until(problem: &str, condition: impl Fn() -> bool) {
    let began = Instant::now();
    while !condition() {
        assert!(began.elapsed() < Duration::from_secs(600), "{problem}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn no_daemon_of_a_build_script_survives() {
    // The script waits for as long as the file `hold` exists.
    let script = r#"fn main() {
        let line = "setsid sh -c 'sleep 1000 >/dev/null 2>&1 & echo $! >new; mv new daemon'";
        std::process::Command::new("sh").args(["-c", line]).status().unwrap();
        while std::fs::exists("hold").unwrap() { std::thread::sleep(std::time::Duration::from_millis(10)) }
    }"#;
    let project = package(&[("build.rs", script), ("src/lib.rs", "#[test] fn works() {}"), ("hold", "")]);
    let take_daemon = || {
        wait_until("the script has not started its daemon", || project.path("daemon").exists());
        let daemon: i32 = project.read("daemon").trim().parse().unwrap();
        fs::remove_file(project.path("daemon")).unwrap();
        daemon
    };

    // `dst` gets a signal, either alone or with its process group, as from Ctrl-C in a terminal.
    for (signal, to_group) in [(Signal::SIGINT, true), (Signal::SIGKILL, false), (Signal::SIGKILL, true)] {
        let mut command = project.command("test --seeds 1");
        let mut child = command.process_group(0).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        let daemon = take_daemon();
        assert!(is_alive(daemon));

        let pid = Pid::from_raw(child.id() as i32);
        if to_group { killpg(pid, signal) } else { kill(pid, signal) }.unwrap();
        assert!(!child.wait().unwrap().success());
        // Only after SIGKILL may the daemon end later than `dst`.
        assert!(signal == Signal::SIGKILL || !is_alive(daemon));
        wait_until("the daemon has survived", || !is_alive(daemon));
    }

    fs::remove_file(project.path("hold")).unwrap();
    project.dst("test --seeds 1").expect(Exit::Passed);
    assert!(!is_alive(take_daemon()));
}
