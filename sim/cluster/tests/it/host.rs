//! How a test under `cargo test` passes its limits to `dst`, shows its progress, and ends it.

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

use std::fs;
use std::hash::{BuildHasher, RandomState};
use std::io::{BufRead, BufReader};
use std::process::{self, Stdio};
use std::thread::sleep;
use std::time::Instant;

use seedbed_test::{Cluster, History, Model};

use crate::reports::{SUCCESS, assert_contains, failure_at, output};
use crate::server::{SECOND, ask, serve};
use crate::verdicts::{command, pass, result_of};

ignored! {
    fn sleeps(_: Cluster) {
        sleep(20 * SECOND);
    }
    fn has_a_fault_and_two_operations(cluster: Cluster) {
        let a = cluster.node("a", serve);
        let history = History::new(Model::Register);
        history.write("k", "1").end(ask(a, "write 1").map(drop));
        cluster.kill(a).heal();
        history.read("k").end(ask(a, "read").map(Some));
    }
    // Most seeds fail at once, and the others keep `dst` busy.
    fn fails_or_goes_on(_: Cluster) {
        assert_eq!(RandomState::new().hash_one(0) % 10, 0);
        loop {
            sleep(SECOND / 10_000);
        }
    }
}

#[test]
fn a_pass_shows_its_seeds_faults_and_operations() {
    let name = "host::has_a_fault_and_two_operations";
    let result = result_of(command(name).env("DST_SEEDS", "3"));
    assert_eq!([&result["runs"], &result["faults"], &result["operations"]], [3, 3, 6]);

    // libtest captures what the test prints, but not this line.
    let line = format!("{name}: passed 3 seeds, with 3 faults and 6 recorded operations\n");
    assert_contains(&output(command(name).env("DST_SEEDS", "3"), SUCCESS), &[&line]);
}

#[test]
fn the_variables_for_limits_become_flags() {
    let variables = [("DST", "echo"), ("DST_TIMEOUT", "7s"), ("DST_VIRTUAL_TIMEOUT", "2h"), ("DST_JOBS", "3")];
    let arguments = output(command("host::sleeps").envs(variables), SUCCESS);
    assert_contains(&arguments, &["--timeout=7s", "--virtual-timeout=2h", "--jobs=3"]);

    for (variable, _) in &variables[1..] {
        assert_contains(&failure_at("host::sleeps", &[(variable, "many")]), &[variable]);
    }
}

#[test]
fn a_test_fails_at_its_virtual_timeout() {
    pass("host::sleeps");
    assert_eq!(result_of(command("host::sleeps").env("DST_VIRTUAL_TIMEOUT", "10s"))["verdict"], "fail");
}

/// The number of processes whose environment has this entry.
fn count_processes(entry: &str) -> usize {
    let environments = fs::read_dir("/proc").unwrap().flatten().flat_map(|it| fs::read(it.path().join("environ")));
    environments.filter(|bytes| bytes.split(|byte| *byte == 0).any(|it| it == entry.as_bytes())).count()
}

#[test]
fn a_failure_is_shown_at_once_and_dst_ends_with_a_killed_test() {
    let id = process::id().to_string();
    let mut test = command("host::fails_or_goes_on");
    test.envs([("DST_SEEDS", "100"), ("DST_JOBS", "1"), ("DST_TIMEOUT", "1h"), ("DST_VIRTUAL_TIMEOUT", "20h")]);
    test.env("STARTED_BY", &id);
    let mut test = test.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(test.stderr.take().unwrap()).lines().map(Result::unwrap);
    assert!(lines.any(|line| line.contains("test:failed") && line.contains(" replay ")));

    let entry = format!("STARTED_BY={id}");
    assert!(count_processes(&entry) > 1);
    test.kill().unwrap();
    test.wait().unwrap();
    let killed = Instant::now();
    while count_processes(&entry) > 0 {
        assert!(killed.elapsed() < 300 * SECOND, "`dst` has outlived its test");
        sleep(SECOND / 100);
    }
}
