//! Tests that a run which reaches a limit of the harness or of the host is never reported as a bug of the system.
//!
//! Most use the system of the example `misbehaving`, whose parameter `seeds` says what it does with which seeds. To
//! `crawl` is to make progress for ever, `hang-later` hangs only in a process that has made a run before, and `stop`
//! stops the worker process with a signal.

use std::fs;
use std::path::Path;
use std::time::Duration;

use e2e::{Exit, run};
use nix::sys::signal::{Signal, kill};
use seedbed_programs::program::Executable;
use serde_json::json;

use super::{misbehaving, scenarios, start, sweep, through_shell, with_enough_time};

/// These runs never end, so no host is fast enough for them.
const SLOW: &str = "seeds = { crawl = [0, 1, 2, 3, 4] }";

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_run_that_is_still_making_progress_is_unknown() {
    let project = scenarios(&[("s", SLOW)]);
    for flags in ["", "--verify", "--bundles bugs"] {
        // The sweep abandons the scenario after three such runs.
        let ended = sweep(&project, &format!("--seeds 5 --json --timeout 5ms {flags}")).expect(Exit::Inconclusive);
        let expected = json!({
            "verdict": "unknown",
            "failed": 0,
            "unknown": 3,
            "scenarios": [{ "abandoned": true }],
            "complete": false,
        });
        let failure = &ended.expect_json(expected).summary()["failures"][0];
        assert_eq!(failure["signature"], "unknown:timeout");
        assert!(failure["explanation"].as_str().unwrap().contains("raise --timeout"), "{failure}");
    }
}

#[test]
fn the_run_up_to_a_moment_has_the_same_limits_and_leaves_nothing_behind() {
    let project = scenarios(&[("s", SLOW)]);
    let entries = || fs::read_dir(project.directory()).unwrap().count();
    let before = entries();
    let line = "replay s.toml 0 --timeout 50ms --break-at 1h --node client-0 --copy-files copy";
    let error = project.dst(line).expect(Exit::BadInput).err;
    assert!(error.contains("exceeded --timeout"), "{error}");
    assert_eq!(entries(), before);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn an_unknown_run_reports_its_progress_and_its_use_of_cpu_time() {
    let project = scenarios(&[("s", SLOW), ("check", "seeds = { hang-check = [0] }")]);
    let slow = project.dst("replay s.toml 0 --timeout 200ms").expect(Exit::Inconclusive).out;
    assert!(slow.contains("of virtual time, in the main phase"), "{slow}");
    assert!(slow.contains("% client-0"), "{slow}");

    let check = project.dst("replay check.toml 0 --timeout 200ms").expect(Exit::Inconclusive).out;
    assert!(check.contains("it had reached 2.") && check.contains("% the checks"), "{check}");
}

#[test]
fn an_unknown_run_names_the_nodes_of_an_endless_exchange() {
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../sim/testing/programs");
    let subject = Executable::cargo(workspace, "subject").prepare().unwrap();

    // With the arguments `maelstrom storm`, the two nodes send messages back and forth for ever.
    let flags = "-w broadcast --node-count 2 --time-limit 3600 --rate 1 --seeds 1";
    let screen = with_enough_time(|limit| {
        let line = format!("maelstrom test {flags} --timeout {limit} --bin {} -- maelstrom storm", subject.display());
        let screen = misbehaving().dst(&line).expect(Exit::Inconclusive).out;
        let screen = Vec::from_iter(screen.split_whitespace()).join(" ");
        // The exchange begins with the first broadcast.
        screen.contains("node-1 -> node-0 (").then_some(screen)
    });

    // The shares of the CPU time are not checked, since they come from only a few samples.
    for part in ["of virtual time, in the main phase", "CPU time: ", "node-0 -> node-1 ("] {
        assert!(screen.contains(part), "expected `{part}` in: {screen}");
    }
}

/// The program executes a few instructions for each megabyte that the simulator generates.
#[test]
fn an_unknown_run_names_the_system_call_that_used_the_time() {
    let project = misbehaving();
    let source =
        "#include <sys/random.h>\nchar bytes[4 << 20]; int main() { for (;;) getrandom(bytes, sizeof bytes, 0); }";
    project.write("draws.c", source);
    project.shell("cc draws.c -o draws");

    let screen = with_enough_time(|limit| {
        let screen =
            project.dst(&format!("test --seeds 1 --timeout {limit} -- ./draws")).expect(Exit::Inconclusive).out;
        screen.contains("% in getrandom").then_some(screen)
    });
    assert!(screen.contains("% the simulator ("), "{screen}");
}

#[test]
fn no_command_takes_a_slow_run_for_a_bug() {
    let project = scenarios(&[("s", SLOW)]);

    // The table `[replay]` makes the scenario a saved run.
    let kept = project.read("s.toml") + "[replay]\nseed = 1\ndigest = ''\n";
    project.write("kept.toml", kept);
    for (line, exit, text) in [
        ("replay s.toml 1", Exit::Inconclusive, "UNKNOWN unknown:timeout"),
        ("replay s.toml 1 --trace", Exit::Inconclusive, "UNKNOWN unknown:timeout"),
        ("sweep kept.toml --refresh", Exit::Inconclusive, "INCONCLUSIVE, the time limit was reached: 1 run"),
        ("shrink s.toml 1", Exit::BadInput, "--timeout"),
        ("explain s.toml 1 --text", Exit::Passed, "UNKNOWN unknown:timeout"),
    ] {
        project.dst(&format!("{line} --timeout 5ms")).expect(exit).mentions(&[text]);
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_hang_that_does_not_repeat_is_unknown() {
    let project = scenarios(&[("s", "seeds = { hang-later = [1] }")]);
    let ended = sweep(&project, "--seeds 2 --jobs 1 --json --timeout 200ms").expect(Exit::Inconclusive);
    ended.expect_json(json!({ "verdict": "unknown", "failed": 0, "unknown": 1 }));
}

/// A worker that is stopped gets as little CPU time as one on a very busy host.
#[test]
fn time_without_a_processor_does_not_count() {
    let project = scenarios(&[("s", "seeds = { stop-midway = [0] }")]);
    let mut running = start(&project, "sweep . --seeds 1 --timeout 3s");
    let worker = running.wait_for_stop();

    // The worker stays stopped for longer than the timeout.
    std::thread::sleep(Duration::from_secs(4));
    kill(worker, Signal::SIGCONT).unwrap();
    running.end().expect(Exit::Passed);
}

#[test]
fn a_worker_that_stays_blocked_is_a_failure_of_the_harness() {
    let project = scenarios(&[("s", "seeds = { stop = [0] }")]);
    let ended = sweep(&project, "--seeds 2 --jobs 1 --json --timeout 6s").expect(Exit::HarnessFailed);
    let summary = ended.expect_json(json!({ "passed": 1, "failed": 0, "nondeterministic": 0 })).summary();
    assert!(summary["harness_examples"][0]["what"].as_str().unwrap().contains("no CPU time for 30s"), "{summary}");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_limit_of_the_host_is_named() {
    for (misbehaviour, limit, cause) in [("allocate", "-d 400000", "`ulimit -d`"), ("hang", "-S -t 1", "`ulimit -t`")] {
        let project = scenarios(&[("s", &format!("seeds = {{ {misbehaviour} = [0] }}"))]);
        let script = format!("ulimit {limit} && exec \"$0\" \"$@\"");
        let mut shell = through_shell(&project, &script, "sweep s.toml --seeds 1 --json");
        let summary = run(&mut shell).expect(Exit::HarnessFailed).summary();
        assert_eq!(summary["failed"], 0);
        assert!(summary["harness_examples"][0]["what"].as_str().unwrap().contains(cause), "{summary}");
    }
}
