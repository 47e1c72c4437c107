//! Tests of the faults for applications: failed system calls, resets, DNS faults, new addresses and disk errors.
//!
//! They use the two services of `faults.c`. `db` counts requests, while `api` sends them and writes the files for its
//! log and its data. Both print each error that they get, as in `rename: ENOSPC`.
//!
//! `api` repeats its work every 50 ms, and prints `ready with ADDRESS` whenever it has connected. An error is labelled
//! `send` or `reply` for the socket of `api`, `request` for that of `db`, and `log` or `data` for the files.

use std::process::Command;
use std::sync::LazyLock;

use e2e::{Exit, assert_has, run};

use super::dst;
use super::programs::dst_on;

/// The roles of the services, as keys of `[system]`. The program is compiled on first use.
static SERVICES: LazyLock<String> = LazyLock::new(|| {
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/dst/faults.c");
    let program = concat!(env!("CARGO_TARGET_TMPDIR"), "/faults");
    run(Command::new("cc").args(["-w", source, "-o", program])).expect_success();
    format!(
        "
        roles.api = {{ command = '{program}', args = ['api', 'db-0'], ready.line = 'ready' }}
        roles.db = {{ command = '{program}', args = ['db', '{{ip}}'], ready.line = 'ready' }}
        roles.client = {{ count = 1, command = 'sh', args = ['-c', 'sleep 1; echo done'], history.model = 'none' }}
        "
    )
});

/// Runs services with a fault rule, and returns the trace of faults and output from the first fault on. Also asserts
/// that the frozen run is the same run.
fn trace_after_fault_in(services: &str, fault: &str) -> String {
    let directory = tempfile::tempdir().unwrap();
    let frozen = directory.path().join("frozen.toml").display().to_string();
    let scenario = format!("{services}[[fault]]\n{fault}\n");
    let original =
        dst_on(&scenario, &format!("replay FILE 1 --json --freeze --keep {frozen}")).expect(Exit::Passed).last();

    let again = dst(&format!("replay {frozen} --kind fault --kind log --verbose")).expect(Exit::Passed).out;
    assert_has(&again, &[original["world_digest"].as_str().unwrap()]);
    let (_, trace) = again.split_once(" fault ").expect(&again);
    trace.to_owned()
}

fn trace_after_fault(fault: &str) -> String {
    trace_after_fault_in(&SERVICES, fault)
}

#[track_caller]
fn assert_lacks(text: &str, part: &str) {
    assert!(!text.contains(part), "expected no `{part}` in:\n{text}");
}

/// A rule that makes a system call of `api` fail with an error.
fn errno(call: &str, errno: &str) -> String {
    format!("when = {{ syscall_entry = '{call}', node = 'api' }}\ndo.errno = '{errno}'")
}

#[test]
fn a_failed_call_has_only_the_effects_that_it_has_on_linux() {
    let out = trace_after_fault(&errno("rename", "ENOSPC"));
    assert_has(&out, &["errno ENOSPC from rename on api-0", "not renamed"]);
    assert_eq!(out.matches("rename: ENOSPC").count(), 1);

    // A failed `close` has still closed the descriptor.
    assert_has(&trace_after_fault(&errno("close", "EIO")), &["close: EIO", "second close: EBADF"]);
}

#[test]
fn an_errno_is_injected_only_on_a_descriptor_that_can_return_it() {
    // Only a write to a file can lack space.
    let out = trace_after_fault(&format!("times = 6\n{}", errno("write", "ENOSPC")));
    assert_eq!(["log: ENOSPC", "data: ENOSPC", "send: "].map(|line| out.matches(line).count()), [3, 3, 0]);

    // Only a write to a socket can time out.
    let out = trace_after_fault(&format!("at = '1ms'\n{}", errno("write", "ETIMEDOUT")));
    assert_has(&out, &["send: ETIMEDOUT", "request: ECONNRESET"]);
}

#[test]
fn a_failed_call_counts_as_a_disk_error_only_on_a_file() {
    let disk_errors = |fault: &str| {
        let run =
            dst_on(&format!("{}[[fault]]\n{fault}\n", *SERVICES), "replay FILE 1 --json").expect(Exit::Passed).last();
        assert_eq!(run["faults"].as_array().unwrap().len(), 1);
        ["disk.read_errors", "disk.write_errors"].map(|name| run["counters"][name].as_u64().unwrap_or(0))
    };
    assert_eq!(disk_errors(&errno("rename", "EIO")), [0, 1]);
    assert_eq!(disk_errors(&format!("at = '1ms'\n{}", errno("write", "ETIMEDOUT"))), [0, 0]);
}

#[test]
fn an_impossible_fault_is_rejected() {
    for (fault, error) in [
        (errno("rename", "ECONNRESET"), "expected one of EACCES, EDQUOT"),
        (errno("getpid", "EIO"), "cannot fail `getpid` with `EIO`"),
        (errno("rename", "EIO").replace("entry", "exit"), "expected `syscall_entry`"),
        (errno("rename", "EIO") + "\ndelay = '1ms'", "remove `delay`"),
        ("at = '0s'\ndo.disk = { nodes = 'db', files = 'a', set.iops = 5 }".to_owned(), "of the whole disk"),
    ] {
        let ended = dst_on(&format!("{}[[fault]]\n{fault}\n", *SERVICES), "replay FILE 1");
        assert_has(&ended.expect(Exit::BadInput).err, &[error]);
    }
}

const RESET: &str = "at = '70ms'\ndo.reset = { from = 'db', to = 'api' }";

#[test]
fn a_reset_reaches_both_ends_of_its_connections_and_no_others() {
    assert_has(&trace_after_fault(RESET), &["send: ECONNRESET", "request: ECONNRESET", "ready with"]);

    let elsewhere = format!("{}[[fault]]\n{}", *SERVICES, RESET.replace("api", "client"));
    assert_has(&dst_on(&elsewhere, "replay FILE 1").out, &["there was no TCP connection"]);
}

#[test]
fn a_connection_can_be_forgotten_forever_without_failing_a_node() {
    let out = trace_after_fault("at = '70ms'\nfor = 'forever'\ndo.forget = { from = 'db', to = 'api' }");
    assert_has(&out, &["forget db-0 <-> api-0"]);
    assert_lacks(&out, "undo");
    assert_lacks(&out, "ECONNRESET");
}

#[test]
fn a_request_takes_effect_if_its_reply_is_reset_and_not_if_it_is_reset_itself() {
    for (trigger, node, has_effect) in [("sent", "db", true), ("sent", "api", false), ("delivered", "db", false)] {
        let when = format!("when = {{ {trigger} = '.*', node = '{node}', nth = 3 }}");
        let out = trace_after_fault(&format!("{when}\ndo.message = 'reset'"));
        assert_has(&out, &["reply: ECONNRESET", "ready with"]);

        // `api` prints this if the count has skipped a number, because `db` has counted the failed request.
        assert_eq!(out.contains("counted twice"), has_effect, "{out}");
    }
}

/// A DNS fault of `api` for the first 250 ms, followed by another rule that makes it look up `db` again.
fn dns_fault_and(answer: &str, next_rule: &str) -> String {
    format!("at = '0s'\nfor = '250ms'\ndo.dns = {{ nodes = 'api', answer = '{answer}' }}\n[[fault]]\n{next_rule}")
}

#[test]
fn a_lookup_fails_or_stalls() {
    assert_has(
        &trace_after_fault(&dns_fault_and("fail", RESET)),
        &["the lookup of db-0 fails", "lookup: EAI_AGAIN", "ready with"],
    );

    // The run ends before the resolver repeats its query.
    let stalled = trace_after_fault(&dns_fault_and("stall", RESET));
    assert_has(&stalled, &["the lookup of db-0 gets no answer"]);
    assert_lacks(&stalled, "EAI_AGAIN");
    assert_lacks(&stalled, "ready with");
}

#[test]
fn a_node_with_a_new_address_is_reached_only_after_a_fresh_lookup() {
    // `db` moves to 10.0.128.1, but lookups return its old address until the DNS fault is undone.
    let readdress = "at = '20ms'\nfor = '1ms'\ndo.readdress = 'db'";
    let out = trace_after_fault(&dns_fault_and("stale", readdress));
    let (stale, fresh) = out.split_once("undo dns").unwrap();
    assert_has(stale, &["returns an old address", "ECONNREFUSED"]);
    assert_lacks(stale, "ready with 10.0.128.1");
    assert_has(fresh, &["ready with 10.0.128.1"]);

    // An `api` that looks the name up only once never recovers.
    let caching = SERVICES.replace("'db-0'", "'db', 'cache'").replace("{ip}", "0.0.0.0");
    let out = trace_after_fault_in(&caching, readdress);
    assert_has(&out, &["ECONNREFUSED"]);
    assert_lacks(&out, "ready with");
}

#[test]
fn a_disk_fault_is_limited_to_the_files_that_now_have_matching_names() {
    // `api` opens its log as `/new`, and renames it to `/api.log` before it writes.
    for (files, hit, spared) in [("*.log", "log: EIO", "data: EIO"), ("/data", "data: EIO", "log: EIO")] {
        let disk = format!("nodes = 'api', files = '{files}', set.write_error = 1.0");
        let out = trace_after_fault(&format!("at = '0s'\ndo.disk = {{ {disk} }}"));
        let (during, after) = out.split_once("undo disk").unwrap();
        assert_has(during, &[hit]);
        assert_lacks(during, spared);
        assert_lacks(after, hit);
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn only_the_swarm_of_an_application_draws_these_faults_and_its_dependencies_get_no_errno() {
    // The faults that the swarm plans for six seeds, as one text.
    let plans = |keys: &str| {
        let scenario = format!("{}[swarm]\ntimeout = '50ms'\n{keys}", *SERVICES);
        String::from_iter(
            (0..6).map(|seed| dst_on(&scenario, &format!("check FILE --plan --seed {seed}")).expect(Exit::Passed).out),
        )
    };
    let usual = plans("");
    let application = plans("application = ['api']");
    assert_has(&application, &["reset the message", " <-> "]);
    for fault in ["errno E", "dns ", "readdress "] {
        assert_has(&application, &[fault]);
        assert_lacks(&usual, fault);
    }
    assert_lacks(&plans("application = []"), "errno E");
}
