//! Tests of a system whose nodes run a program: its build, its bundles, its corpus entries, and gdb.
//!
//! The system is `examples/ticking.rs`. Its program prints numbered ticks, and has one bug: it leaves its lock file
//! behind when it is terminated, and then exits with code 3 at its next start.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt;

use e2e::{Ended, Exit, Project, example, run};
use serde_json::{Value, json};

use super::{copy_in, reset_signals_of_children, with_enough_time};
use crate::browser::Browser;

const SOURCE: &str = include_str!("../../program/ticker.rs");
const BUILDING: &str = "building ticker";

/// The end of a scenario that shows the bug. It needs only `terminate`, so shrinking must remove the rest.
const STOPPED: &str = r#"
schedule = "pct"
max_down = 1
[[fault]]
at = "100ms"
for = "100ms"
do = { pause = "server-1" }
[[fault]]
at = "450ms"
for = "100ms"
do = { terminate = "server-0" }
"#;

/// A project with the package of the program, and scenarios.
fn ticking() -> Project {
    reset_signals_of_children();
    let project = Project::new(example("ticking"));
    project.write("program/Cargo.toml", "[package]\nname = \"ticker\"\nedition = \"2024\"\n[workspace]\n");
    project.write("program/src/main.rs", SOURCE);

    // With the argument `spin` the program loops for ever, and with `reserve` it maps 8 GiB that it never uses.
    for (name, args, rest) in
        [("calm", "", ""), ("stopped", "", STOPPED), ("spin", "'spin'", ""), ("reserve", "'reserve'", "")]
    {
        let text = format!("[system]\nname = \"ticking\"\nargs = [{args}]\n[run]\nmain = \"1s\"\n{rest}");
        project.write(format!("{name}.toml"), text + "[[workload]]\nname = \"read\"\nphase = \"final\"\n");
    }

    // The projects of parallel tests must not share a target directory.
    let target = project.path("target");
    let store = project.path("store");
    project.with_env("CARGO_TARGET_DIR", target).with_env("DST_STORE", store)
}

fn change_program(project: &Project) {
    project.write("program/src/main.rs", SOURCE.replace("tick {number}", "tock {number}"));
}

/// Runs a command with a `--timeout` within which the program gets to its hang.
fn dst_until_hang(project: &Project, line: &str) -> Ended {
    with_enough_time(|limit| {
        let ended = project.dst(&format!("{line} --timeout {limit}"));
        (ended.exit() != Exit::Inconclusive).then_some(ended)
    })
}

/// Runs the command line for gdb that a replay with `--break-at` has printed, with these commands for gdb.
fn run_suggested_gdb(project: &Project, replay: &Ended, commands: &str) -> Ended {
    let line = replay.err.lines().find_map(|line| line.strip_prefix("to stop here: ")).unwrap();
    let script = line.replace("--args", &format!("-batch -nx {commands} --args"));
    run(project.command_of("sh", "-c").arg(script))
}

/// Sweeps the failing scenario, and returns its bundle.
fn make_bundle(project: &Project, flags: &str) -> String {
    let ended =
        project.dst(&format!("sweep stopped.toml --seeds 1 --json --bundles out {flags}")).expect(Exit::BugFound);
    let summary = ended.expect_json(json!({ "failures": [{ "signature": "program:ticker:exit-3" }] })).summary();
    summary["failures"][0]["bundle"].as_str().unwrap().to_owned()
}

/// The world digest of a replay with `--json`.
fn world(replay: &Ended) -> Value {
    replay.last()["world_digest"].take()
}

/// The location `main.rs:LINE` of the first line of the program that contains this code.
fn source_line(code: &str) -> String {
    format!("main.rs:{}", SOURCE.lines().position(|line| line.contains(code)).unwrap() + 1)
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_program_is_built_once_for_all_processes_and_may_reserve_more_than_the_memory_limit() {
    let swept =
        ticking().dst("sweep calm.toml reserve.toml --seeds 4 --jobs 2 --verify --memory 512MiB").expect(Exit::Passed);
    assert_eq!(swept.times_said(BUILDING), 1);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_replay_has_the_same_result_in_a_worker_as_with_a_trace_and_loses_no_output() {
    let project = ticking();
    let result = |flags| project.dst(&format!("replay stopped.toml 0 --json {flags}")).last();
    assert_eq!(result(""), result("--trace"));

    project.write("loud.toml", project.read("calm.toml").replace("args = []", "prints = true"));
    // The client reads in the main phase and in the final one.
    assert_eq!(project.dst("replay loud.toml 0").expect(Exit::Passed).times_said("the client reads"), 2);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_program_that_does_not_build_is_bad_input_for_each_command_that_runs_it() {
    let project = ticking();
    project.write("program/src/main.rs", "fn main() { missing() }");
    for line in [
        "replay calm.toml 1",
        "shrink calm.toml 1",
        "explain calm.toml 1",
        "explain --likelihood --text calm.toml 1",
        "sweep calm.toml",
        "explain calm.toml 1 --diff 2",
    ] {
        let ended = project.dst(line).expect(Exit::BadInput).says("cannot find function `missing`");
        assert_eq!(ended.times_said("cannot build `ticker`"), 1, "{line}");
    }

    // These commands do not build it.
    project.dst("check calm.toml").expect(Exit::Passed);
    project.dst("list ticking").expect(Exit::Passed).prints("executables ticker");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_bundle_repeats_its_run_whatever_becomes_of_the_program() {
    let project = ticking();
    let bundle = make_bundle(&project, "");
    let kept: Value = serde_json::from_str(&project.read(format!("{bundle}/report.json"))).unwrap();

    // The program lists a directory of two files, but reads only `greeting`. So the bundle needs no copy of the other.
    let listed = format!("{}/tests/program/ticker.rs", env!("CARGO_MANIFEST_DIR"));
    assert!(copy_in(&project.path(&bundle), "ticker.rs").is_none());
    assert!(kept["host_files"][&listed].is_null());
    assert!(project.read(format!("{bundle}/trace.txt")).contains("stdout: 2 files"));

    // With `--current-build`, a replay uses the changed program, and names only that as the difference.
    change_program(&project);
    let current = project.dst(&format!("replay {bundle}/frozen.toml --json --current-build")).expect(Exit::BugFound);
    assert_ne!(world(&current), kept["world_digest"]);
    let current = current.says("NOT THE SAME RUN").says("debug/ticker");
    assert_eq!(current.times_said("libc.so"), 0);
    project.dst(&format!("explain {bundle} --text --current-build")).expect(Exit::Passed).prints("tock 4");

    // Otherwise the bundle needs nothing outside of itself, and can be moved.
    for directory in ["program", "target", "store"] {
        fs::remove_dir_all(project.path(directory)).unwrap();
    }
    fs::rename(project.path(bundle), project.path("moved")).unwrap();
    let again = project.dst("replay moved/frozen.toml --json").expect(Exit::BugFound);
    assert_eq!(world(&again), kept["world_digest"]);
    assert_eq!(again.times_said("NOT THE SAME RUN"), 0);
    project.dst("replay moved").expect(Exit::BugFound).prints(kept["digest"].as_str().unwrap());
    project.dst("replay moved/minimal.toml").expect(Exit::BugFound).prints("program:ticker:exit-3");
    project.dst("shrink moved --max-runs 3").expect(Exit::Passed);
    project.dst("explain moved --text").expect(Exit::Passed).prints("tick 4");

    // A changed or missing copy is an error.
    let greeting = copy_in(&project.path("moved"), "greeting").unwrap();
    fs::write(&greeting, "good day\n").unwrap();
    project.dst("replay moved").expect(Exit::BadInput).says("greeting`: expected the hash");
    fs::remove_file(&greeting).unwrap();
    project.dst("replay moved/frozen.toml").expect(Exit::BadInput).says("is damaged");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn bundles_share_their_copies_with_each_other_but_not_with_the_host() {
    let project = ticking();
    let bundle = make_bundle(&project, "--no-shrink");
    fs::rename(project.path(&bundle), project.path("out/other")).unwrap();
    // A shard leaves earlier bundles in place.
    make_bundle(&project, "--no-shrink --shard slice:1/1");
    for name in ["libc.so.6", "ticker"] {
        let copy = |bundle: &str| copy_in(&project.path(bundle), name).unwrap().metadata().unwrap();
        assert_eq!(copy("out/other").ino(), copy(&bundle).ino(), "{name}");

        // The two hard links are those of the bundles, so the original is not one of them.
        assert_eq!(copy(&bundle).nlink(), 2, "{name}");
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_kept_run_of_a_program_must_keep_its_verdict_but_not_its_digest() {
    let project = ticking();
    project.dst("replay stopped.toml 1 --max-runs 0 --keep kept.toml").expect(Exit::BugFound);

    // Spoil the digest, and declare the failure.
    let kept = project.read("kept.toml").replace("digest = \"", "digest = \"0");
    project.write("kept.toml", format!("{kept}[expect]\nfails = ['program:ticker:exit-3']\n"));
    project.dst("sweep kept.toml").expect(Exit::Passed).prints("PASS: 1 run");

    // After a fix, the expected failure is missing.
    project.write("program/src/main.rs", SOURCE.replace("create_new", "create"));
    project
        .dst("sweep kept.toml")
        .expect(Exit::BugFound)
        .prints("expected a run that fails with program:ticker:exit-3");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn shards_need_no_build_and_are_not_mixed_with_those_of_another_program() {
    let project = ticking();
    let shard = |index| project.dst(&format!("sweep calm.toml --seeds 3 --shard slice:{index}/3 --results results"));
    shard(1).expect(Exit::Passed);
    let sweep = fs::read_dir(project.path("results/sweeps")).unwrap().next().unwrap().unwrap().path();
    let resume = |index| project.dst(&format!("resume {} {index}", sweep.display()));

    // A resumed shard uses the sweep's copy of the old program.
    change_program(&project);
    assert_eq!(resume(2).expect(Exit::Passed).times_said(BUILDING), 0);

    // A new shard builds the new program.
    shard(3).expect(Exit::Passed);
    project.dst("merge results").expect(Exit::BadInput).says("differ in the executable `ticker`");
    resume(3).expect(Exit::BadInput).says("is not the executable of");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_trace_and_the_narrative_show_output_and_the_fault_terminate() {
    let project = ticking();
    let trace =
        project.dst("replay stopped.toml 1 --trace").expect(Exit::BugFound).prints("server-1  log      stdout: tick 1");
    assert!(!trace.out.contains("syscall"));
    project.dst("replay stopped.toml 1 --kind syscall").expect(Exit::BugFound).prints(" write(2, \"the lock is taken");

    let narrative =
        project.dst("explain stopped.toml 1 --text").expect(Exit::Passed).prints("terminate server-0 for 100ms");
    narrative.prints("server-0 prints to stderr: the lock is taken").prints("server-1 prints to stdout: tick");

    let small = project.dst("shrink stopped.toml 1").expect(Exit::Passed).prints("do = { terminate = ");
    assert!(!small.out.contains("pause") && !small.out.contains("pct"), "{}", small.out);
}

#[test]
#[ignore = "needs Chromium: .ci/run browser"]
fn the_page_shows_output_in_a_browser() {
    let project = ticking();
    project.dst("explain stopped.toml 1").expect(Exit::Passed);
    let mut browser = Browser::start();
    browser.open(&format!("file://{}", project.path("run.html").display()), (1280, 800), "light");
    browser.value("[...document.querySelectorAll('nav button')].find((tab) => tab.textContent == 'Output').click()");
    browser.value("document.querySelectorAll('.pane:not([hidden]) li')[3].click()");
    let side = browser.value("document.getElementById('side').textContent");
    assert!(side.as_str().unwrap().contains("stdout: tick 2"), "{side}");
    assert_eq!(browser.errors, [""; 0]);
}

#[test]
fn the_error_for_an_omitted_system_says_how_to_build_it() {
    let project = ticking();
    project.write("omitted.toml", "[system]\nname = \"tocking\"\n");
    project
        .dst("sweep omitted.toml")
        .expect(Exit::BadInput)
        .says("built without `tocking`; build it with `make tocking`");
    project.write("misspelt.toml", "[system]\nname = \"tickng\"\n");
    project.dst("sweep misspelt.toml").expect(Exit::BadInput).says("did you mean `ticking`?");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_loop_that_never_yields_is_named_by_its_place() {
    let project = ticking();
    let summary = dst_until_hang(&project, "sweep spin.toml --seeds 1 --json").expect(Exit::BugFound).summary();
    let failure = &summary["failures"][0];
    assert_eq!(failure["signature"], "process:hang");
    assert!(failure["explanation"].as_str().unwrap().contains(&source_line("loop { rounds")), "{failure}");
    let traced = dst_until_hang(&project, "replay spin.toml 1 --trace").expect(Exit::BugFound).prints("stdout: hello");
    assert_eq!(traced.times_said(BUILDING), 1);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_breakpoint_shows_the_frames_of_the_program() {
    let stopped = ticking().dst("replay calm.toml 1 --break-at 250ms").expect(Exit::Passed);
    stopped.says("stdout: tick 3").says(&source_line("tick {number}"));
}

#[test]
#[ignore = "needs gdb: .ci/run gdb"]
fn gdb_stops_at_a_breakpoint_in_the_program() {
    let project = ticking();
    let printing = source_line("tick {number}");
    let stopped = project.dst("replay calm.toml 1 --break-at 250ms").expect(Exit::Passed);

    // Show the stack at the third tick, stop again at the fourth, and then let the run finish.
    let commands = "-ex bt -ex 'break ticker::tick' -ex continue -ex delete -ex continue";
    let debugged = run_suggested_gdb(&project, &stopped, commands)
        .expect_success()
        .prints("ticker::tick (number=3)")
        .prints(&printing);
    debugged.prints("ticker::tick (number=4)").prints("PASS").prints("exited normally");
}

/// A server with fixed addresses. Its child fills as many MiB as its argument says, and then spins unless that is 0.
const FORKING: &str = r#"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>
void work(long mib) {
    memset(malloc(mib << 20), 1, mib << 20);
    usleep(100000);
    puts("working");
    for (unsigned long rounds = 0; mib > 0; rounds++) {}
}
int main(int count, char **args) {
    if (fork() == 0)
        work(atol(args[1]));
    wait(0);
    return 3;
}
"#;

/// A project with `forks.toml`, in which a shell script starts that server through a link.
fn with_forks(mib: u32) -> Project {
    let project = ticking();
    project.write("forks.c", FORKING);
    project.shell("cc -g -no-pie -fno-builtin forks.c -o program/forks");
    std::os::unix::fs::symlink("forks", project.path("program/link")).unwrap();
    project.write("start", format!("#!/bin/sh\nsleep 0.1 && exec /app/link {mib}\n"));
    let roles = format!(
        "server = {{ count = 2, command = './start', files.'/app'.host = '{}' }}\n\
             client = {{ command = 'sh', args = ['-c', 'echo up; sleep 1'], history.model = 'none' }}",
        project.path("program").display()
    );
    project.write("forks.toml", format!("[system]\nname = 'programs'\n[system.roles]\n{roles}\n[run]\nmain = '1s'"));
    project
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_bundle_keeps_what_a_script_starts_and_names_another_dst() {
    let project = with_forks(0);
    let summary =
        project.dst("sweep forks.toml --seeds 1 --json --verify --bundles out").expect(Exit::BugFound).summary();
    assert_eq!(summary["failures"][0]["signature"], "program:link:exit-3", "{summary}");
    let bundle = summary["failures"][0]["bundle"].as_str().unwrap();
    fs::remove_dir_all(project.path("program")).unwrap();
    project.dst(&format!("explain {bundle} --text")).expect(Exit::Passed).prints("working");
    project.dst(&format!("replay {bundle}/minimal.toml")).expect(Exit::BugFound).prints("program:link:exit-3");

    // Pretend that another build of `dst` has made the run. That is mentioned only if the digest differs too.
    let frozen = format!("{bundle}/frozen.toml");
    project.write(&frozen, project.read(&frozen).replace("\ndst = \"", "\ndst = \"other "));
    assert_eq!(project.dst(&format!("replay {frozen}")).expect(Exit::BugFound).times_said("NOT THE SAME RUN"), 0);
    project.write(&frozen, project.read(&frozen).replace("frozen = \"", "frozen = \"0"));
    project.dst(&format!("replay {frozen}")).expect(Exit::BugFound).says("`dst` is another build");
    project.dst(&format!("explain {frozen} --text")).expect(Exit::Inconclusive).says("(was other ");
}

#[test]
fn a_replay_that_diverges_names_the_first_input_that_differs() {
    let project = ticking();
    let client = "command = 'sh'\nargs = ['-c', 'cat /app/z /app/b /app/a; exit 3']\nhistory.model = 'none'";
    let mount = format!("files.'/app'.host = '{}'", project.path("program").display());
    project.write(
        "s.toml",
        format!("system.name = 'programs'\nrun.main = '50ms'\n[system.roles.client]\n{client}\n{mount}"),
    );
    let write = |name: &str, text| project.write(format!("program/{name}"), text);
    for name in ["a", "b", "z"] {
        write(name, "old\n");
    }
    project.dst("replay s.toml 1 --freeze --keep frozen.toml").expect(Exit::BugFound);
    project.dst("replay s.toml 1 --max-runs 0 --keep kept.toml").expect(Exit::BugFound);

    // The client reads `b` before `a`.
    write("a", "longer\n");
    write("b", "longer\n");
    project.dst("replay frozen.toml --current-build").expect(Exit::BugFound).says("program/b` has other contents");

    for name in ["a", "b"] {
        write(name, "old\n");
    }

    // A file that disappears or appears is a difference too.
    fs::remove_file(project.path("program/z")).unwrap();
    project
        .dst("replay kept.toml --current-build --max-runs 0 --keep again.toml")
        .expect(Exit::BugFound)
        .says("program/z` is missing");
    write("z", "back\n");
    project.dst("replay again.toml --current-build").expect(Exit::BugFound).says("program/z` is new");

    // On another host, only the hashes in the file are known.
    fs::remove_dir_all(project.path("store")).unwrap();
    project
        .dst("replay kept.toml")
        .expect(Exit::BugFound)
        .says("NOT THE SAME RUN")
        .says("`./program/z` has other contents");
}

#[test]
fn a_run_may_end_with_nothing_but_a_cancelled_timer() {
    let project = ticking();

    // `timeout` kills the `sleep`, which cancels its timer, and exits with code 124.
    let client = "command = 'sh'\nargs = ['-c', 'timeout 0.1 sleep 5; echo $?']\nhistory.model = 'none'";
    let text = format!("[system]\nname = 'programs'\n[system.roles.client]\n{client}\n[run]\nmain = '20s'");
    project.write("idle.toml", &text);
    project.dst("replay idle.toml 1 --kind log").prints("stdout: 124").prints("in 20.0s of virtual time");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_frozen_run_kills_the_same_process_and_a_fault_without_a_victim_is_skipped() {
    let project = ticking();
    let scenario = r#"
        [system]
        name = "programs"
        roles.server.command = "sh"
        roles.server.args = ["-c", "for n in 1 2 3 4; do (sleep $((90 + n)); echo $n; kill $$) & done; wait"]
        roles.client = { command = "sleep", args = [1] }
        [[fault]]
        at = { draw = ["100ms", "200ms"] }
        do = { kill_process = { nodes = "server", matching = "sleep 9" } }
        [run]
        main = "1s"
    "#;
    project.write("kill.toml", scenario);

    // The server prints the number of the child whose `sleep` was killed.
    let mut victims = BTreeSet::new();
    for seed in 0..4 {
        let original =
            project.dst(&format!("replay kill.toml {seed} --json --freeze --keep {seed}.toml")).expect(Exit::BugFound);
        assert_eq!(world(&project.dst(&format!("replay {seed}.toml --json"))), world(&original));
        let log = project.dst(&format!("replay {seed}.toml --kind log")).out;
        let (_, printed) = log.split_once("stdout: ").unwrap();
        victims.insert(printed.chars().next());
    }
    assert!(victims.len() > 1, "{victims:?}");

    project.write("kill.toml", scenario.replace("sleep 9", "nobody"));
    project.dst("replay kill.toml 1").prints("no process had `nobody` in its command line");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_limits_of_a_run_hold_for_child_processes() {
    let sweep = "sweep forks.toml --seeds 1 --json";

    // Line 11 is the endless loop.
    dst_until_hang(&with_forks(1), sweep).expect(Exit::BugFound).prints("process:hang").prints("forks.c:11");

    // Only the children of both servers together exceed the limit.
    with_forks(200).dst(&format!("{sweep} --memory 300MiB")).prints("unknown:out-of-memory");
}

#[test]
#[ignore = "needs gdb: .ci/run gdb"]
fn gdb_stops_in_a_child_with_fixed_addresses() {
    let project = with_forks(0);
    let stopped = project.dst("replay forks.toml 1 --break-at 150ms").expect(Exit::BugFound);
    run_suggested_gdb(&project, &stopped, "-ex bt -ex continue")
        .prints("in work (mib=0) at forks.c:10")
        .prints("program:link:exit-3");
}
