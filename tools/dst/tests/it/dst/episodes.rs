//! Tests of the episodes that only the swarms of programs have. `episodes.c` has a server for each.

use std::fs;
use std::process::Command;
use std::sync::LazyLock;

use e2e::{Exit, run};

use super::dst;
use super::programs::dst_on;

static SERVER: LazyLock<&str> = LazyLock::new(|| {
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/dst/episodes.c");
    let program = concat!(env!("CARGO_TARGET_TMPDIR"), "/episodes");
    // Another step of CI may be running this program, so it must never be half-written.
    let draft = format!("{program}.{}", std::process::id());
    run(Command::new("cc").args(["-w", "-pthread", source, "-o", &draft])).expect_success();
    fs::rename(draft, program).unwrap();
    program
});

fn roles(server: &str) -> String {
    format!(
        "
        roles.server = {{ command = '{}', args = ['{server}'], ready.line = 'ready' }}
        roles.client = {{ count = 1, command = 'sh', args = ['-c', 'sleep 12; echo done'], history.model = 'none' }}
        ",
        *SERVER
    )
}

/// The signatures of the failures that a swarm with these keys finds in a server.
fn found(server: &str, keys: &str) -> Vec<String> {
    // An episode sets the length of the main phase itself, so the header of `dst_on` would leave no room for one.
    let swarm = format!("[swarm]\nslow_disks = false\ncrash_states = false\n{keys}");
    let scenario = tempfile::Builder::new().suffix(".toml").tempfile().unwrap();
    fs::write(&scenario, format!("[system]\nname = 'programs'\n{}{swarm}", roles(server))).unwrap();

    let ended = dst(&format!("sweep {} --seeds 80 --json", scenario.path().display()));
    let summary = ended.last();
    let failures = summary["failures"].as_array().unwrap();
    ended.expect(if failures.is_empty() { Exit::Passed } else { Exit::BugFound });
    failures.iter().map(|failure| failure["signature"].as_str().unwrap().to_owned()).collect()
}

/// Asserts that a swarm finds a failure only if it has an episode.
#[track_caller]
fn assert_needs(episode: &str, server: &str, keys: &str, signature: &str) {
    assert_eq!(found(server, keys), [signature]);
    assert_eq!(found(server, &format!("{keys}\nwithout = ['{episode}']")), [""; 0]);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_swarm_holds_a_thread_at_its_link() {
    assert_needs("slow-commits", "commit", "", "program:episodes:exit-3");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn no_restart_follows_a_failed_call() {
    let others = "'disk-errors', 'flaky-disk', 'disk-at-event'";
    let without = |episode| found("await-restart", &format!("disk_errors = true\nwithout = [{others}, {episode}]"));
    assert_eq!(without(""), ["program:episodes:exit-3"]);
    assert_eq!(without("'failed-call'"), [""; 0]);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_server_meets_its_orphans_and_may_refuse_to_start_beside_them() {
    assert_needs("orphans", "careless-lock", "", "program:episodes:SIGABRT");
    assert_eq!(found("careful-lock", ""), [""; 0]);
}

/// Known failures depend on this counter.
#[test]
fn a_failed_call_of_fsync_counts_as_a_sync_error() {
    let scenario = format!("{}[[fault]]\nwhen.syscall_entry = 'fsync'\ndo.errno = 'EIO'", roles("await-restart"));
    assert_eq!(dst_on(&scenario, "replay FILE 1 --json").last()["counters"]["disk.sync_errors"], 1);
}
