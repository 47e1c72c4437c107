//! Faults that are aimed at the bytes, the system calls and the functions of an unmodified program.
//!
//! The server is `store` of `sim/testing/programs`. For a put, it reads `/leader`, and calls `Session::execute`. That
//! opens, writes and closes `/data.new`, and renames it to `/data`. Then the server replies.

use std::fs;
use std::process::Command;

use e2e::{Ended, Exit, assert_has, run};

use super::dst;
use super::programs::dst_on;

const STORE: &str = concat!(
    "[system.roles.server]\nbin = '",
    env!("CARGO_MANIFEST_DIR"),
    "/../../sim/testing/programs/store'\n",
    r#"[system.roles.client]
count = 1
connect = { port = 7000 }
operations.get = { send = "get {key}\n", ok = '^VALUES ?(?<value>\w*) END\n' }
operations.put = { send = "put {key} {value}\n", ok = '^OK\n' }
"#
);

/// Replays the store with one rule. `when` has the keys of its trigger, and `fault` its other keys.
fn replay(when: &str, fault: &str, options: &str) -> Ended {
    dst_on(&format!("{STORE}[[fault]]\nwhen = {{ {when} }}\n{fault}\n"), &format!("replay FILE 1 {options}"))
}

/// The last system call of the server before a fault has killed it.
fn last_call(when: &str, fault: &str) -> String {
    let trace = replay(when, fault, "--kind syscall --kind fault --kind node").expect(Exit::Passed).out;
    let (before, _) = trace.split_once(" killed\n").expect(&trace);
    before.lines().rfind(|line| line.contains("thread ")).expect(&trace).to_owned()
}

const KILL: &str = "for = '1ms'\ndo.kill = 'self'";

#[test]
fn a_fault_comes_before_or_after_a_system_call_on_a_path() {
    assert_has(&last_call("syscall_entry = 'rename', where.path = '/data'", KILL), &["close("]);
    assert_has(&last_call("syscall_exit = 'rename', where.path = '*.new'", KILL), &["rename(", "= 0"]);

    // The path is that of the descriptor, and `open` stands for `openat` too.
    assert_has(&last_call("syscall_entry = 'write', where.path = '/data.new'", KILL), &["openat(", "data.new"]);
    assert_has(&last_call("syscall_exit = 'open', where.path = '/data.*'", KILL), &["openat(", "data.new"]);
}

#[test]
fn a_process_that_is_killed_at_the_entry_of_a_call_does_not_perform_it() {
    let signal = "do.kill_process = { nodes = 'self' }";
    let trace = replay("syscall_entry = 'rename'", signal, "--kind syscall --kind fault").out;
    let (_, after) = trace.split_once("kill_process server-0\n").expect(&trace);
    assert!(!after.lines().next().unwrap().contains("rename("), "{after}");
}

#[test]
fn a_trigger_with_another_path_or_an_unknown_call_is_reported() {
    let elsewhere = replay("syscall_entry = 'rename', where.path = '/other'", KILL, "").out;
    assert_has(&elsewhere, &["never fired"]);
    assert_has(&replay("syscall_entry = 'fsnyc'", KILL, "").expect(Exit::BadInput).err, &["did you mean `fsync`?"]);
}

#[test]
fn a_function_of_the_executable_or_of_a_library_is_a_failpoint() {
    assert_has(&last_call("function = 'rename'", KILL), &["close("]);
    assert_has(&last_call("function = 'store::data::Session::execute'", KILL), &["/leader"]);
    let error = replay("function = 'Session::execute'", KILL, "").expect(Exit::BadInput).err;
    assert_has(&error, &["unknown function `Session::execute`", "`store::data::Session::execute`"]);
}

/// How often the trigger with this `nth` has matched, according to the report of a run in which it never fired.
/// The report says, for example, `that was only match 3 of 9999`.
fn match_count(report: &str, nth: usize) -> u32 {
    let Some((before, _)) = report.split_once(&format!(" of {nth}\n")) else { return 0 };
    before.rsplit(' ').next().unwrap().parse().unwrap()
}

#[test]
fn a_prefix_matches_the_first_call_of_each_function_in_the_run() {
    // The trigger never reaches this `nth`, so the report says how often it has matched.
    let matches = |when: &str, faults: &str| {
        let out = replay(&format!("{when}, nth = 9999"), &format!("{KILL}\n{faults}"), "").expect(Exit::Passed).out;
        match_count(&out, 9999)
    };
    let prefix = "function = 'store::data::Session::exe*'";
    let restart = "
        [[fault]]
        at = '50ms'
        for = '1ms'
        do.kill = 'server'
    ";

    // A full name matches each call. The prefix matches none, even after a restart, because the client's smoke test has
    // already made the first call during the setup.
    assert!(matches("function = 'store::data::Session::execute'", "") > 1);
    assert_eq!([matches(prefix, ""), matches(prefix, restart)], [0, 0]);

    // Without the smoke test, it matches exactly once.
    let scenario = format!("smoke_test = false\n{STORE}[[fault]]\nwhen = {{ {prefix} }}\ntimes = 9\n{KILL}\n");
    let out = dst_on(&scenario, "replay FILE 1 --json").expect(Exit::Passed).last();
    assert_eq!(out["counters"]["kill"], 1);

    let error = replay("function = 'store::dtaa::*'", KILL, "").expect(Exit::BadInput).err;
    assert_has(&error, &["unknown function `store::dtaa::*`"]);
}

/// The trace of a run with four clients, in which a fault of this kind hits the server for 150 ms as it replies.
fn trace_with_fault_at_reply(kind: &str) -> String {
    let store = STORE.replace("count = 1", "count = 4");
    let fault = format!(
        "
        [[fault]]
        when = {{ syscall_entry = 'sendto', node = 'server' }}
        for = '150ms'
        do.{kind} = 'self'
        "
    );
    dst_on(&(store + &fault), "replay FILE 1 --kind op --kind fault --kind preempt").expect(Exit::Passed).out
}

/// The number of invocations and completions between the lines for the start and the end of the first fault.
fn client_events_during_fault(trace: &str) -> usize {
    let during = trace.split(" fault ").nth(1).expect(trace);
    during.matches(" op ").count()
}

#[test]
fn a_preemption_holds_one_thread_while_the_others_go_on() {
    // A pause stops the whole server, so each of the four clients gets stuck.
    let paused = trace_with_fault_at_reply("pause");
    assert!(client_events_during_fault(&paused) <= 4, "{paused}");

    // The server has a thread for each connection, which holds no lock when it replies.
    let preempted = trace_with_fault_at_reply("preempt");
    assert!(client_events_during_fault(&preempted) > 20, "{preempted}");
    assert_has(&preempted, &[" is held ", "(before sendto)"]);

    // Without a trigger, it takes the next thread that completes a system call.
    let timed = format!("{STORE}[[fault]]\nat = '0s'\nfor = '90ms'\ndo.preempt = 'server'");
    assert_eq!(dst_on(&timed, "replay FILE 1 --json").expect(Exit::Passed).last()["counters"]["cpu.preempted"], 1);

    let too_slow = format!("{timed}\n[[expect.window]]\nthroughput.min = 1e9");
    dst_on(&too_slow, "explain FILE 1 --text").expect(Exit::Passed).prints(" is held ");
}

/// The duration of the slowest operation in a run with this rule.
fn slowest_ms(when: &str, fault: &str) -> u64 {
    let trace = replay(when, fault, "--kind op").expect(Exit::Passed).out;
    let mut times: Vec<f64> = Vec::new();
    for line in trace.lines().filter(|line| line.contains(" op ")) {
        // A line of the trace begins with its time, such as `0.020000000s`.
        if let Some((seconds, _)) = line.trim().split_once('s')
            && let Ok(time) = seconds.parse()
        {
            times.push(time);
        }
    }

    // There is only one client, so invocations and completions alternate.
    let slowest = times.chunks_exact(2).map(|pair| pair[1] - pair[0]).fold(0.0, f64::max);
    (slowest * 1e3) as u64
}

#[test]
fn on_a_connection_a_write_can_be_delayed_but_not_dropped() {
    for when in ["sent = '^put '", "delivered = '^OK', node = 'client'"] {
        // The delay is longer than a retransmission timeout, so a retransmission must not pass it either.
        assert!((250..260).contains(&slowest_ms(when, "for = '250ms'\ndo.message = 'delay'")), "{when}");
        assert!(slowest_ms(when, "do.message = 'drop'") < 100, "{when}");
        assert_has(&replay(when, "do.message = 'drop'", "").out, &["neither loses nor repeats data"]);
    }
}

#[test]
fn a_frozen_run_is_the_same_with_or_without_its_breakpoints() {
    let directory = tempfile::tempdir().unwrap();
    let frozen = directory.path().join("frozen.toml");
    for (when, fault) in [
        ("function = 'store::data::Session::execute', nth = 3", KILL),
        ("function = 'store::data::Session::execute', nth = 3", "delay = '1ms'\nfor = '1ms'\ndo.kill = 'self'"),
        ("function = 'malloc', nth = 20", "times = 3\nfor = '1ms'\ndo.pause = 'self'"),
        (
            "function = '*', nth = 1",
            "times = 3\nfor = '20ms'\ndo.preempt = 'self'\n[[fault]]\nat = '9ms'\nfor = '1ms'\ndo.kill = 'server'",
        ),
        ("syscall_exit = 'write', nth = 2", KILL),
        ("syscall_exit = 'write', nth = 2", "delay = '1ms'\nfor = '20ms'\ndo.preempt = 'self'"),
        ("delivered = '.*', nth = 4", "times = 2\nfor = '5ms'\ndo.message = 'delay'"),
    ] {
        let _ = fs::remove_file(&frozen);
        let original =
            replay(when, fault, &format!("--json --freeze --keep {}", frozen.display())).expect(Exit::Passed).last();
        let again = dst(&format!("replay {} --json", frozen.display())).expect(Exit::Passed).last();

        // The frozen file has the time at which the trigger fired.
        assert!(fs::read_to_string(&frozen).unwrap().contains("\nat = "), "{when}");
        assert!(original["world_digest"].is_string() && original["world_digest"] == again["world_digest"], "{when}");
    }
}

#[test]
#[ignore = "needs Go: .ci/run programs_go"]
fn go_functions_are_found_in_a_stripped_file_and_entered_once_for_each_call() {
    let directory = tempfile::tempdir().unwrap();
    let subject = directory.path().join("subject");
    let mut build = Command::new("go");
    build.args(["build", "-buildvcs=false", "-ldflags", "-s -w", "-o"]).arg(&subject).env("CGO_ENABLED", "0");
    build.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../sim/testing/programs/go"));
    run(&mut build).expect_success();

    // Three goroutines make 50 requests each. Their stacks begin small, so they grow at the entries of functions.
    let fault = "
        [[fault]]
        when = { function = 'http.(*Client).do', nth = 1000 }
        do.crash = 'self'
    ";
    let scenario =
        format!("[system.roles.client]\ncount = 1\ncommand = '{}'\nargs = ['web']\n{fault}", subject.display());
    assert_has(&dst_on(&scenario, "replay FILE 1").out, &["that was only match 150 of 1000"]);
}

/// A program that makes a link `/data` to `/real`, and then changes the file `log` in it in many ways, once each.
const SPELLINGS: &str = r#"
    #define _GNU_SOURCE
    #include <fcntl.h>
    #include <stdio.h>
    #include <sys/mman.h>
    #include <sys/sendfile.h>
    #include <sys/stat.h>
    #include <sys/syscall.h>
    #include <sys/uio.h>
    #include <unistd.h>
    int main() {
        mkdir("/real", 0777);
        mkdir("/real/sub", 0777);
        symlink("real", "/data");
        symlink("/real/sub", "/deep");

        int plain = open("/data/log", O_RDWR | O_CREAT, 0666);
        int directory = open("/deep", O_RDONLY);
        long how[3] = {O_RDWR | O_DSYNC};
        int synced = syscall(SYS_openat2, directory, "..//log", how, sizeof how);
        int other = open("/deep/../other", O_RDWR | O_CREAT, 0666);
        open("/proc/self/fd/3", O_RDONLY);

        struct iovec byte = {"x", 1};
        write(plain, "x", 1);
        pwrite(synced, "x", 1, 0);
        pwritev2(plain, &byte, 1, 0, RWF_DSYNC);
        sendfile(other, plain, &(off_t){0}, 1);
        msync(mmap(0, 1, PROT_WRITE, MAP_SHARED, plain, 0), 1, MS_SYNC);
        fdatasync(other);
        sync();

        link("/real/log", "/hard");
        rename("/real/log", "/real/old");
        write(plain, "x", 1);
        unlink("/data");
    }"#;

#[test]
fn a_trigger_matches_every_spelling_of_its_call_and_its_path() {
    let directory = tempfile::tempdir().unwrap();
    let source = directory.path().join("spellings.c");
    let program = directory.path().join("spellings");
    fs::write(&source, SPELLINGS).unwrap();
    run(Command::new("cc").arg("-w").arg("-o").args([&program, &source])).expect_success();

    // Each row has the call and the path of a trigger, and the number of its matches.
    let expected = [
        // The file is opened as `plain`, as `synced`, and through `/proc`.
        ("openat", "/real/log", 3),
        ("open", "/deep/..//log", 3),
        ("open", "*/data/other", 1),
        // `write`, `pwrite` and `pwritev2` before the rename, and `write` after it.
        ("write", "/data/log", 4),
        // Only the last `write` comes after the link.
        ("write", "/hard", 1),
        // `sendfile` writes `other` and reads `log`.
        ("write", "/data/o*r", 1),
        ("read", "/real/log", 1),
        // The two writes with `DSYNC`, `msync` and `sync`.
        ("fsync", "/data/log", 4),
        // `fdatasync` and `sync`.
        ("fsync", "/real/other", 2),
        // `unlink` removes the link and not its target.
        ("unlink", "/real", 0),
        // `/deep` is a link, so `/deep/..` is `/real` and not `/`.
        ("open", "/other", 0),
    ];

    // One run counts them all. Each trigger has its own `nth`, which it never reaches.
    let mut scenario = format!("[system.roles.client]\ncount = 1\ncommand = '{}'\n", program.display());
    for (index, (call, path, _)) in expected.iter().enumerate() {
        let when = format!("syscall_exit = '{call}', where.path = '{path}', nth = {}", 100 + index);
        scenario += &format!("[[fault]]\nwhen = {{ {when} }}\ndo.crash = 'self'\n");
    }

    let out = dst_on(&scenario, "replay FILE 1").out;
    for (index, (call, path, count)) in expected.iter().enumerate() {
        assert_eq!(match_count(&out, 100 + index), *count, "{call} {path}\n{out}");
    }
}
