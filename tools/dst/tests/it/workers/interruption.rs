//! Ctrl-C, SIGTERM and SIGHUP.

use std::os::unix::process::ExitStatusExt;
use std::thread;
use std::time::Duration;

use e2e::{Exit, Project};
use nix::sys::signal::{Signal, kill};
use serde_json::json;

use super::{Running, scenarios, start, through_shell};

const ENDLESS: &str = "--seeds 1000 --jobs 1 --timeout 1h";

/// A sweep that never gets past seed 5.
fn stuck(others: &str, flags: &str) -> (Project, Running) {
    let project = scenarios(&[("s", &format!("seeds = {{ stop = [5], {others} }}"))]);
    let mut running = start(&project, &format!("sweep . {ENDLESS} {flags}"));
    running.wait_for("about to misbehave with seed 5");
    (project, running)
}

#[test]
fn an_interrupted_sweep_reports_its_finished_runs() {
    for signal in [Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP] {
        let (_project, running) = stuck("", "--json");
        running.signal(signal);
        running.end().expect(Exit::HarnessFailed).expect_json(json!({
            "runs": 5,
            "passed": 5,
            "interrupted": true,
            "complete": false,
            "harness_failures": 0,
        }));
    }
}

#[test]
fn an_ignored_sighup_does_not_interrupt_a_sweep() {
    let project = scenarios(&[("s", "seeds = { stop = [5] }")]);
    let mut nohup = through_shell(&project, "trap '' HUP; exec \"$0\" \"$@\"", &format!("sweep . {ENDLESS}"));
    let mut running = Running::start(&mut nohup);
    running.wait_for("about to misbehave with seed 5");
    running.signal(Signal::SIGHUP);
    // Were it the second signal, it would kill.
    running.signal(Signal::SIGINT);
    running.end().expect(Exit::HarnessFailed);
}

#[test]
fn an_interruption_is_not_reported_as_a_harness_error() {
    let (project, running) = stuck("", "--markdown page.md --junit page.xml");
    running.signal(Signal::SIGINT);
    let ended = running.end().expect(Exit::HarnessFailed);
    let verdict = "NO VERDICT: interrupted: 5 runs, 5 passed, 0 failed, 0 unknown, of 1,000 requested";
    assert!(ended.out.contains(verdict), "{}", ended.out);
    let page = project.read("page.md");
    assert!(page.starts_with("# Incomplete: no verdict\n\ninterrupted: 5 runs"), "{page}");
}

#[test]
fn a_bug_found_before_an_interruption_is_still_reported() {
    let (_project, running) = stuck("abort = [2]", "");
    running.signal(Signal::SIGINT);
    let ended = running.end().expect(Exit::BugFound);
    assert!(ended.out.contains("process:abort"), "{}", ended.out);
    let verdict = "FAIL, 1 distinct bug: interrupted: 5 runs, 4 passed, 1 failed, 0 unknown, of";
    assert!(ended.out.contains(verdict), "{}", ended.out);
}

#[test]
fn a_second_signal_ends_the_sweep_at_once() {
    // The output is a full pipe, so the sweep cannot end by itself, however late the second signal comes.
    let project = scenarios(&[("s", "seeds = { stop = [5] }")]);
    let fill = "mkfifo out; exec 3<>out; dd if=/dev/zero of=out oflag=nonblock 2>/dev/null";
    let script = format!("{fill}; exec \"$0\" \"$@\" >&3");
    let mut running = Running::start(&mut through_shell(&project, &script, &format!("sweep . {ENDLESS}")));
    running.wait_for_stop();
    while running.child.try_wait().unwrap().is_none() {
        let _ = kill(running.pid(), Signal::SIGINT);
        thread::sleep(Duration::from_millis(5));
    }
    assert_eq!(running.end().status.signal(), Some(Signal::SIGINT as i32));
}

#[test]
fn workers_die_with_their_parent() {
    let project = scenarios(&[("s", "seeds = { hang = [5] }")]);
    let mut running = start(&project, &format!("sweep . {ENDLESS}"));
    running.wait_for("about to misbehave with seed 5");
    running.signal(Signal::SIGKILL);
    // It returns when they are gone.
    assert_eq!(running.end().status.signal(), Some(Signal::SIGKILL as i32));
}
