//! Tests of `dst replay --break-at TIME --node NODE`, which shows the stacks of a node's programs, copies its files, or
//! runs a command on it. Such a command runs on a *branch* of the run, and uses the standard streams of `dst`.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::unix::fs::MetadataExt;
use std::process::{Command, Stdio};

use e2e::{Ended, Exit, Project, assert_has, run};
use nix::pty::openpty;
use nix::sys::termios::{LocalFlags, tcgetattr};

use super::test::empty_project;

/// The server creates the links `/d/log` and `/up`. It then appends a line to `/log` every second, and never syncs
/// those lines. It is down from 3.5 to 4 seconds, and paused from 5 to 5.5. The client creates `/late` at 2 seconds.
const SCENARIO: &str = r#"
[system]
name = "programs"
roles.client = { command = "sh", args = ["-c", "sleep 2; echo late >/late; sleep 4"] }

[system.roles.server]
command = "sh"
args = ["-c", "mkdir -p /d; ln -sf /log /d; ln -sfn .. /up; : >>/log; sync; while sleep 1; do echo tick >>/log; done"]
env = { GREETING = "hello" }
working_dir = "/usr"

[run]
main = "6s"
max_down = "all"

[[fault]]
at = "3500ms"
for = "500ms"
do.crash = "server"

[[fault]]
at = "5s"
for = "500ms"
do.pause = "server"
"#;

/// The exit code of the run, which is unknown because its client performs no operations.
const VERDICT: Exit = Exit::Inconclusive;

/// A project with the scenario.
fn project() -> Project {
    let project = empty_project();
    project.write("ticks.toml", SCENARIO);
    project
}

fn replay(project: &Project, flags: &str) -> Command {
    project.command(&format!("replay ticks.toml 2 {flags}"))
}

/// Replays with a shell on a node at 1.5 seconds, and gives that shell this input.
#[track_caller]
fn replay_with_shell(project: &Project, node: &str, input: &str) -> Ended {
    // The input is short enough to fit into the pipe.
    let (reader, mut writer) = io::pipe().unwrap();
    writer.write_all(input.as_bytes()).unwrap();
    drop(writer);
    run(replay(project, &format!("--break-at 1500ms --node {node} -- sh")).stdin(reader)).expect(VERDICT)
}

#[test]
fn a_command_sees_the_node_of_that_moment_and_does_not_change_the_run() {
    let project = project();
    let input = "echo $GREETING $PWD; cat /log; rm /log; printf '\\33'; echo oh >&2; exit 7";
    let Ended { out, err, .. } = replay_with_shell(&project, "server-0", input);
    assert_eq!(out, "hello /usr\ntick\n\x1b");
    assert_has(&err, &["oh\n", "`sh` on server-0 at 1.500000000s exited with status 7", "digest"]);

    // The report is that of a plain replay, although the command has removed the log.
    assert!(err.ends_with(&run(&mut replay(&project, "")).expect(VERDICT).text()), "{err}");
}

#[test]
fn on_a_branch_servers_run_on_without_faults_and_clients_are_held() {
    let project = project();

    // By 9.5 seconds there are nine ticks, so neither the crash nor the pause has happened.
    assert_eq!(replay_with_shell(&project, "server-0", "sleep 8; wc -l </log").out, "9\n");
    assert_eq!(replay_with_shell(&project, "client-0", "sleep 8; test -e /late || echo held").out, "held\n");
}

#[test]
fn time_stands_still_at_the_prompt_of_a_terminal_which_is_restored_afterwards() {
    let project = project();
    let pty = openpty(None, None).unwrap();
    let echoes = || tcgetattr(&pty.slave).unwrap().local_flags.contains(LocalFlags::ECHO);

    // The command turns the echo off and prompts for a name, which it then prints with the virtual time.
    let mut command = replay(&project, "--break-at 1500ms --node server-0 -- sh -c");
    command.arg("stty -echo; printf '?'; read name; date +$name:%S.%1N");
    command.stdin(pty.slave.try_clone().unwrap()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut child = command.spawn().unwrap();

    // Wait for the prompt.
    child.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    assert!(!echoes());

    // Let some real time pass at the prompt, by making another run.
    run(&mut replay(&project, "")).expect(VERDICT);
    let mut keyboard = File::from(pty.master);
    keyboard.write_all(b"now\r").unwrap();
    assert_eq!(String::from_utf8(child.wait_with_output().unwrap().stdout).unwrap(), "now:01.5\n");
    assert!(echoes());
}

#[test]
fn the_stacks_of_all_processes_are_shown_even_in_a_pause() {
    let project = project();
    let printed = run(&mut replay(&project, "--break-at 5200ms --node server-0")).expect(VERDICT).text();
    assert_has(&printed, &["stacks of server-0 at 5.2", "waits in wait4", ": sleep 1", "libc"]);
}

#[test]
fn copied_files_keep_links_and_show_what_a_power_loss_would_lose() {
    let project = project();
    run(&mut replay(&project, "--break-at 3500ms --node server-0 --copy-files before")).expect(VERDICT);
    run(&mut replay(&project, "--break-at 3700ms --node server-0 --copy-files down")).expect(VERDICT);

    // Each copy has the files as the node sees them in `live`, and as a power loss would leave them in `power-loss`.
    let log = |copy: &str| fs::read(project.path(copy).join("log")).unwrap();
    assert_eq!(log("before/live"), b"tick\ntick\ntick\n");

    // The absolute link `/d/log` leads to the copy of the log.
    assert_eq!(log("before/live/d"), log("before/live"));
    assert_eq!(fs::metadata(project.path("before/live/d")).unwrap().mode() & 0o777, 0o700);
    assert_ne!(log("before/power-loss"), log("before/live"));
    assert_eq!(log("before/power-loss"), log("down/live"));
    assert_eq!(fs::read_link(project.path("before/live/up")).unwrap().as_os_str(), "..");
}

#[test]
fn a_command_that_cannot_start_or_end_is_bad_input() {
    let project = project();
    for (flags, why) in [
        ("0s --node server-0 -- true", "has not started a program"),
        ("1s --node server-0 -- nonsense", "no command `nonsense`"),
        ("3700ms --node server-0 -- true", "is down"),
        ("5200ms --node server-0 -- true", "is paused"),
        ("3700ms --node client-0 -- sleep 1d", "did not end within"),
    ] {
        run(&mut replay(&project, &format!("--break-at {flags}"))).expect(Exit::BadInput).mentions(&[why]);
    }
}
