//! The client commands of the real `kv`.

use std::fs::File;
use std::io::Write;
use std::process::Stdio;

use e2e::{Ended, Exit, run};

use super::{Cluster, Process};

fn run_with_input(cluster: &Cluster, line: &str, input: impl AsRef<[u8]>) -> Ended {
    cluster.project.write("input", input);
    run(cluster.project.command(line).stdin(File::open(cluster.project.path("input")).unwrap()))
}

#[test]
#[ignore = "builds the real back end: .ci/run real"]
fn values_are_appended_listed_and_deleted() {
    let cluster = Cluster::new("kv");
    let _servers = cluster.start_all();
    let output = |line: &str| cluster.run(line).expect(Exit::Passed).out;
    assert_eq!(output("list"), "");
    for line in ["put fruit/pear 1", "put fruit/apple 2", "append fruit/apple 3", "append nut 4", "put fruit -"] {
        output(line);
    }
    assert_eq!(["get fruit/apple", "get nut", "get fruit"].map(output), ["23\n", "4\n", "-\n"]);
    assert_eq!(output("list"), "fruit\nfruit/apple\nfruit/pear\nnut\n");
    assert_eq!(output("list fruit/"), "fruit/apple\nfruit/pear\n");

    output("delete fruit/apple");
    assert_eq!(cluster.run("delete fruit/apple").status.code(), Some(1));
    assert_eq!(["get fruit/apple", "list fruit/"].map(output), ["\n", "fruit/pear\n"]);
}

#[test]
#[ignore = "builds the real back end: .ci/run real"]
fn a_list_has_all_keys_of_several_pages() {
    let cluster = Cluster::new("kv");
    let _servers = cluster.start_all();
    let keys = Vec::from_iter((0..8).map(|nth| format!("{nth}{}", "k".repeat(100_000))));
    for key in &keys {
        cluster.run(&format!("put {key} value")).expect(Exit::Passed);
    }
    assert!(cluster.run("list").expect(Exit::Passed).out.lines().eq(&keys));
}

#[test]
#[ignore = "builds the real back end: .ci/run real"]
fn a_value_from_standard_input_is_stored_exactly() {
    let cluster = Cluster::new("kv");
    let _servers = cluster.start_all();
    // This is longer than Linux allows for an argument.
    let value = "é\0\r\n".repeat(40_000);
    run_with_input(&cluster, "put key --stdin", &value).expect(Exit::Passed);
    run_with_input(&cluster, "append key --stdin", "end").expect(Exit::Passed);

    run_with_input(&cluster, "put key --stdin", [0xff]).expect(Exit::BadInput);
    run_with_input(&cluster, "put key", "").expect(Exit::BadInput);
    run_with_input(&cluster, "put key value --stdin", "").expect(Exit::BadInput);
    assert!(cluster.run("get key --no-newline").expect(Exit::Passed).out == value + "end");
}

#[test]
#[ignore = "builds the real back end: .ci/run real"]
fn ctrl_c_ends_a_command_that_waits_for_standard_input() {
    let cluster = Cluster::new("kv");
    let mut put = Process(cluster.project.command("put key --stdin").stdin(Stdio::piped()).spawn().unwrap());
    // This is more than a pipe holds, so the command has begun to read.
    put.0.stdin.as_mut().unwrap().write_all(&vec![b'x'; 300_000]).unwrap();
    put.signal("INT");
    assert_eq!(put.wait().code(), Some(130));
}

#[test]
#[ignore = "builds the real back end: .ci/run real"]
fn an_error_names_the_limit_that_a_write_would_exceed() {
    let cluster = Cluster::kv_with("max_value = 100\nmax_bytes = 200");
    let value = "x".repeat(100);
    // No server runs yet, so this error has not waited for one.
    cluster.run(&format!("put a {value}x")).expect(Exit::BadInput).says("`max_value`");
    run_with_input(&cluster, "put a --stdin", format!("{value}x")).expect(Exit::BadInput).says("`max_value`");

    let _servers = cluster.start_all();
    cluster.run(&format!("put a {value}")).expect(Exit::Passed);
    cluster.run("append a x").expect(Exit::BadInput).says("`max_value`");
    for command in ["put", "append"] {
        assert_eq!(cluster.run(&format!("{command} b {value}")).says("`max_bytes`").status.code(), Some(1));
    }
    cluster.run("delete a").expect(Exit::Passed);
    cluster.run(&format!("put b {value}")).expect(Exit::Passed);
}

#[test]
#[ignore = "builds the real back end: .ci/run real"]
fn a_value_may_be_longer_than_the_longest_write() {
    let cluster = Cluster::kv_with("max_value = 2_000_000");
    let _servers = cluster.start_all();
    // An entry has at most 1 MiB, of which a put of a key of one byte needs 49 bytes for itself.
    let longest = "x".repeat((1 << 20) - 49);
    run_with_input(&cluster, "put a --stdin", format!("{longest}x")).expect(Exit::BadInput);
    run_with_input(&cluster, "put a --stdin", &longest).expect(Exit::Passed);
    run_with_input(&cluster, "append a --stdin", &longest[..500_000]).expect(Exit::Passed);
    assert_eq!(cluster.run("get a --no-newline").expect(Exit::Passed).out.len(), longest.len() + 500_000);
}
