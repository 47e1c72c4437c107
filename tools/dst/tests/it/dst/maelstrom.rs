//! `dst maelstrom`, with the node of `sim/testing/programs`.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use e2e::{Ended, Exit, assert_has};
use seedbed_programs::program::Executable;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{column, dst};
use crate::browser::assert_page_explains;

/// A directory for the scenario of a command.
struct Test(TempDir);

impl Test {
    fn new() -> Test {
        Test(tempfile::tempdir().unwrap())
    }

    /// Runs a command, in which `FILE` is the scenario.
    fn dst(&self, line: &str) -> Ended {
        let directory = self.0.path().to_str().unwrap();
        let ended = dst(&line.replace("FILE", &format!("{directory}/s.toml")));
        Ended { out: ended.out.replace(directory, ""), err: ended.err.replace(directory, ""), ..ended }
    }

    /// One short run with these flags. What follows `--` is the mode of the node.
    fn maelstrom(&self, flags: &str) -> Ended {
        let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../sim/testing/programs");
        let subject = Executable::cargo(workspace, "subject").prepare().unwrap();
        let mut line = "maelstrom test --output FILE".to_owned();
        let bin = subject.to_str().unwrap();
        for (flag, value) in [("bin", bin), ("node-count", "3"), ("time-limit", "1"), ("rate", "60"), ("seeds", "1")] {
            if !flags.contains(&format!("--{flag} ")) {
                line += &format!(" --{flag} {value}");
            }
        }
        self.dst(&format!("{line} {}", flags.replace("-- ", "-- maelstrom ")))
    }

    fn scenario(&self) -> String {
        fs::read_to_string(self.0.path().join("s.toml")).unwrap()
    }

    /// Replays the scenario with more text at its end.
    fn replay_with(&self, more: &str) -> Ended {
        fs::write(self.0.path().join("s.toml.toml"), self.scenario() + more).unwrap();
        self.dst("replay FILE.toml 0 --trace")
    }
}

/// The summary of a sweep that passes.
#[track_caller]
fn passes(flags: &str) -> Value {
    Test::new().maelstrom(&format!("--json {flags}")).expect(Exit::Passed).last()
}

/// The first failure of the run, as `signature: explanation`.
#[track_caller]
fn failure(flags: &str) -> String {
    let test = Test::new();
    test.maelstrom(flags).expect(Exit::BugFound);
    let run = test.dst("replay FILE 0 --json").last();
    format!("{}: {}", run["signature"].as_str().unwrap(), run["explanation"].as_str().unwrap())
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn each_workload_accepts_one_node_and_rejects_another() {
    for (workload, good, bad, signature) in [
        ("echo", "central", "alone", "echo: "),
        ("unique-ids", "central", "alone", "unique-ids: "),
        ("broadcast", "central", "alone", "eventual:lost: "),
        ("g-counter", "central", "alone", "eventual:count: "),
        ("pn-counter", "central", "alone", "eventual:count: "),
        ("g-set", "central set", "alone set", "eventual:lost: "),
        ("kafka --max-writes-per-key 5", "central", "alone", "kafka:inconsistent-offsets: "),
        ("lin-kv", "lin-kv", "seq-kv", "linearizable: "),
        ("lin-kv", "lin-kv", "lww-kv", "linearizable: "),
        ("txn-list-append", "central", "alone", "isolation:"),
        ("txn-rw-register", "central registers", "alone registers", "isolation:"),
    ] {
        passes(&format!("-w {workload} --availability total -- {good}"));
        assert_has(&failure(&format!("-w {workload} -- {bad}")), &[signature]);
    }
    passes("-w txn-rw-register --consistency-models read-uncommitted,read-committed -- alone registers");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn each_violation_of_the_protocol_is_one_failure() {
    let to = |dest: &str, body: &str| format!(r#"{{"src":"n0","dest":"{dest}","body":{body}}}"#);
    let reply = |fields: &str| format!("on:echo {}", to("c1", &format!("{{{fields}}}")));
    for (mode, expected) in [
        ("on:init".to_owned(), "maelstrom:no-init: client-0: node-0 did not answer `init`"),
        ("on:init hello".to_owned(), "maelstrom:bad-message: node-0: expected a JSON object"),
        (format!("on:init {}", to("n0", "3")), "expected an object"),
        (format!("on:init {}", to("n1", "{}")), "maelstrom:unknown-destination"),
        (format!("on:init {}", to("n0", "{}").replacen("n0", "n00", 1)), "maelstrom:unknown-source"),
        (format!("on:init {}", to("c0", r#"{"type":"init_ok"}"#)), "maelstrom:bad-reply: node-0: expected the `type`"),
        (format!("on:echo {}", to("n0", r#"{"type":"unknown"}"#)), "program:subject:exit-7"),
        (reply(r#""type":"echo_ok","echo":1"#), "maelstrom:bad-reply: client-0: expected an integer as `in_reply_to`"),
        (reply(r#""type":"echo_ok","in_reply_to":ID"#), "maelstrom:bad-reply: client-0: expected an `echo`"),
        (reply(r#""type":"ok","in_reply_to":ID"#), "maelstrom:bad-reply: client-0: expected the `type`"),
        (reply(r#""type":"error","in_reply_to":ID,"code":11"#), "liveness:final"),
        ("on:echo".to_owned(), "liveness:final"),
    ] {
        assert_has(&failure(&format!("-w echo --node-count 1 -- {mode}")), &[expected]);
    }
    assert_has(&failure("-w broadcast -- on:topology"), &["maelstrom:no-init", "`topology`"]);
    // Reads alone succeed.
    assert_has(&failure("-w g-counter -- on:add"), &["liveness:final"]);
}

#[test]
fn a_partition_loses_messages_and_the_failure_is_shrunk_and_explained() {
    let test = Test::new();
    let swept = test.maelstrom("-w broadcast --topology line --nemesis partition -- central").expect(Exit::BugFound);
    assert_has(&swept.out, &["eventual:lost", "cargo dst shrink /s.toml 0", "msgs-per-op "]);
    test.dst("shrink FILE 0 -o FILE.toml --max-runs 30").expect(Exit::Passed);
    let narrative = test.dst("explain FILE.toml --text").out;
    assert_has(
        &narrative,
        &["fault: partition", "sends broadcast { message: ", "'s gossip { message: ", "read_ok { messages: ["],
    );
}

#[test]
fn an_exported_set_or_counter_only_has_to_converge() {
    for (flags, exit) in [
        ("-w broadcast --latency 100 -- central", Exit::Passed),
        ("-w broadcast -- alone", Exit::BugFound),
        ("-w pn-counter --latency 100 -- central", Exit::Passed),
        ("-w pn-counter -- alone", Exit::BugFound),
    ] {
        let test = Test::new();
        test.maelstrom(flags).expect(exit);
        for extension in ["jsonl", "edn"] {
            test.dst(&format!("export FILE 0 --history FILE.{extension}")).expect(Exit::Passed);
            test.dst(&format!("check-history FILE.{extension}")).expect(exit);
        }
    }
}

#[test]
fn availability_is_a_share_of_the_operations() {
    let flags = |least| format!("-w echo --nemesis partition --availability {least} -- central");
    passes(&flags("0.5"));
    assert_has(&failure(&flags("0.99")), &["maelstrom:availability", "expected 0.99 of the operations"]);
    assert_has(&failure(&flags("total")), &["maelstrom:availability", "no reply in time"]);
}

#[test]
fn a_node_that_restarts_is_initialized_again_and_has_lost_its_memory() {
    for nemesis in ["kill", "crash"] {
        passes(&format!("-w echo --nemesis {nemesis} -- central"));
        assert_has(
            &failure(&format!("-w unique-ids --node-count 1 --nemesis {nemesis} -- central")),
            &["unique-ids: "],
        );
    }
    assert!(passes("-w unique-ids --nemesis pause -- central")["counters"]["pause"].as_u64() > Some(0));
}

#[test]
fn nodes_that_never_talk_to_each_other_pass_any_number_of_runs_with_partitions() {
    let flags = "-w txn-rw-register --consistency-models read-committed --nemesis partition --rate 5 --seeds 24";
    let summary = passes(&format!("{flags} -- alone registers"));
    assert!(summary["counters"]["partition"].as_u64() > Some(20), "{summary}");
    assert_eq!(summary["counters"]["net.partitioned"], Value::Null);
}

#[test]
fn a_write_must_succeed_after_the_faults() {
    for workload in ["g-counter -- central", "g-set -- central set", "kafka -- central", "txn-list-append -- central"] {
        let summary = passes(&format!("--nemesis pause -w {workload}"));
        assert_eq!(summary["warnings"], json!([]), "{workload}");
    }

    // The restarted node refuses additions. No earlier one is lost, since another node keeps the count.
    let test = Test::new();
    test.maelstrom("-w g-counter --node-count 2 --concurrency 1 -- central").expect(Exit::Passed);
    let fault = "[[fault]]\nat = '999ms'\ndo.reconfigure = { nodes = 'node', with.args = ['maelstrom', 'on:add'] }\n";
    test.replay_with(fault).expect(Exit::BugFound);
}

#[test]
fn a_scenario_can_aim_at_a_type_of_message() {
    let test = Test::new();
    test.maelstrom("-w broadcast --topology total -- central").expect(Exit::Passed);
    let when = "when = { event = 'maelstrom.sent', where = { kind = 'gossip' } }";
    let trace =
        test.replay_with(&format!("[[fault]]\n{when}\nfor = '1ms'\ndo.kill = 'self'\n[expect.run]\nkill = 1\n"));
    assert_has(
        &trace.expect(Exit::BugFound).out,
        &["eventual:lost", "gossip { message: 0 }", "broadcast_ok, in_reply_to: "],
    );
}

#[test]
fn latency_and_topology_show_in_the_measures() {
    let measures = |flags: &str| {
        let summary = passes(&format!("-w broadcast --node-count 4 --rate 200 {flags} -- central"));
        let per_broadcast = summary["counters"]["maelstrom.sent"].as_u64().unwrap()
            / summary["counters"]["op.add.ok"].as_u64().unwrap();
        let latency = &summary["systems"]["maelstrom"]["metrics"]["consistency"]["latency_ns"];
        (per_broadcast, (latency["max"].as_f64().unwrap() / 1e8).round() as u64)
    };
    assert_eq!(measures("--latency 100 --topology line"), (3, 3));
    assert_eq!(measures("--latency 100 --topology total"), (9, 1));
    assert!(measures("--latency 100 --latency-dist exponential --topology line").1 > 3);
}

#[test]
fn latency_is_no_fault_and_spares_the_clients() {
    let test = Test::new();
    let summary = test.maelstrom("--json -w echo --node-count 1 --latency 500 -- central").expect(Exit::Passed).last();
    // A client that had to wait for the network would make one request in this second, and not about 60.
    assert!(summary["counters"]["ops_ok"].as_u64() > Some(30), "{summary}");
    assert_has(&test.dst("replay FILE 0").out, &["no faults injected"]);
}

#[test]
fn without_final_reads_the_verdict_is_unknown() {
    let test = Test::new();
    test.maelstrom("-w g-counter -- central").expect(Exit::Passed);
    let run = test.replay_with("[[workload]]\nname = 'final'\nphase = 'final'\nenabled = false\n");
    assert_has(&run.expect(Exit::Inconclusive).out, &["UNKNOWN unknown:eventual"]);
}

#[test]
fn a_node_reads_what_is_mounted() {
    let manifest = concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml");
    assert_has(&failure(&format!("--bin /bin/cat --mount {manifest} -- {manifest}")), &["found `[package]`"]);
}

#[test]
fn a_log_that_a_kill_has_emptied_has_lost_its_messages() {
    let test = Test::new();
    test.maelstrom("-w kafka --node-count 1 --concurrency 1 -- central").expect(Exit::Passed);
    let run = test.replay_with("[[fault]]\nat = '999ms'\nfor = '1ms'\ndo.kill = 'node'\n");
    assert_has(&run.expect(Exit::BugFound).out, &["FAIL kafka:lost-write"]);
}

#[test]
fn the_summary_has_what_the_challenges_grade() {
    let flags = "-w broadcast --latency 100 --topology line --log-stderr --log-net-send -- central";
    let swept = Test::new().maelstrom(flags).expect(Exit::Passed);
    assert_has(&swept.out, &["msgs-per-op ", "; stable-latencies: median ", "ms, maximum "]);
    assert_has(&swept.err, &["cargo dst replay /s.toml 0 --trace"]);
}

#[test]
fn a_read_may_return_null_for_no_messages() {
    let reply = r#"{"src":"n0","dest":"c1","body":{"type":"read_ok","in_reply_to":ID,"messages":null}}"#;
    // The reply is valid. But it is also the final one, so the messages are lost.
    assert_has(&failure(&format!("-w broadcast --node-count 1 -- on:read {reply}")), &["eventual:lost"]);
}

#[test]
fn each_message_has_an_id_of_its_own_and_counts_unless_it_involves_a_client() {
    // The node prints each line that it receives, answers `init`, and writes to itself and to a service.
    let test = Test::new();
    let script = test.0.path().join("s.toml.sh");
    let body = r#"#!/bin/sh
        read -r line; echo "$line" >&2
        echo '{"src":"n0","dest":"c0","body":{"type":"init_ok","in_reply_to":1}}'
        echo ' {"src":"n0","dest":"n0","body":{"type":"without"}}'
        echo '{"id":0,"src":"n0","dest":"n0","body":{"type":"with"}}'
        echo '{"src":"n0","dest":"lin-tso","body":{"type":"ts","msg_id":1}}'
        while read -r line; do echo "$line" >&2; done"#;
    fs::write(&script, body).unwrap();
    fs::set_permissions(&script, fs::Permissions::from_mode(0o755)).unwrap();
    let swept = test.maelstrom("--json -w echo --bin FILE.sh --node-count 1 --concurrency 3").expect(Exit::BugFound);
    // The reply of the service is the fourth.
    assert_eq!(swept.summary()["counters"]["maelstrom.sent"], 4);

    let records = test.dst("replay FILE 0 --json --kind log").json();
    let lines = records.iter().filter_map(|record| record["text"].as_str());
    let messages =
        Vec::from_iter(lines.filter_map(|line| serde_json::from_str::<Value>(&line[line.find('{')?..]).ok()));
    let kinds = BTreeSet::from_iter(messages.iter().map(|message| message["body"]["type"].as_str().unwrap()));
    assert_eq!(kinds, ["echo", "init", "ts_ok", "with", "without"].into());
    let ids = BTreeSet::from_iter(messages.iter().map(|message| message["id"].as_u64().unwrap()));
    assert_eq!(ids.len(), messages.len(), "{messages:?}");
}

#[test]
fn a_request_that_is_forwarded_with_the_client_as_its_source_is_not_counted() {
    let counters = passes("-w lin-kv -- lin-kv")["counters"].take();
    assert!(counters["ops_ok"].as_u64() > Some(0), "{counters}");
    assert_eq!(counters["maelstrom.sent"].as_u64().unwrap_or(0), 0);
}

#[test]
fn a_script_sees_the_files_beside_it() {
    let test = Test::new();
    let script = test.0.path().join("s.toml.sh");
    fs::write(&script, "#!/usr/bin/env sh\nexec cat \"$(dirname \"$0\")/beside\"\n").unwrap();
    fs::set_permissions(&script, fs::Permissions::from_mode(0o755)).unwrap();
    fs::write(test.0.path().join("beside"), "hello\n").unwrap();
    test.maelstrom("--bin FILE.sh").expect(Exit::BugFound);
    assert_has(&test.dst("replay FILE 0").out, &["maelstrom:bad-message", "found `hello`"]);
}

#[test]
fn a_message_may_have_megabytes() {
    passes("-w broadcast --node-count 2 --rate 0.001 -- large");
}

#[test]
fn the_flags_make_a_scenario_without_warnings() {
    let test = Test::new();
    let faults = "--nemesis partition,kill,pause,crash --nemesis-interval 0.2 --latency 2 --latency-dist uniform";
    let keys = "--key-count 2 --max-txn-length 1 --max-writes-per-key 3 --consistency-models serializable";
    test.maelstrom(&format!("-w txn-list-append --node-count 4 --concurrency 2n {faults} {keys} -- central"));
    test.dst("check --deny-warnings FILE").expect(Exit::Passed);
    let scenario: Value = toml::from_str(&test.scenario()).unwrap();
    for (key, value) in [
        ("/system/nodes", json!(4)),
        ("/system/clients", json!(8)),
        ("/system/key_count", json!(2)),
        ("/system/consistency_model", json!("serializable")),
        ("/network/latency", json!({ "uniform": ["0ms", "4ms"] })),
        ("/workload/0/args/rate", json!(60.0)),
        ("/fault/0/every", json!({ "draw": ["20ms", "380ms"] })),
        ("/expect/sweep/rule.partition", json!(1)),
    ] {
        assert_eq!(scenario.pointer(key), Some(&value), "{key}");
    }
    assert_eq!(column(&scenario["fault"], "name"), ["partition", "kill", "pause", "crash"]);
    let trace = test.dst("replay FILE 0 --kind op").out;
    assert_has(&trace, &["invoke [[\"append\", 0, 3]]", "invoke [[\"append\", 2, 1]]"]);
    assert!(!trace.contains("], [") && !trace.contains(", 4]]"), "{trace}");
}

#[test]
fn each_invalid_input_is_one_error() {
    let test = Test::new();
    fs::write(test.0.path().join("s.toml.sh"), "#!/no/sh\n").unwrap();
    for (flags, expected) in [
        ("--bin FILE.sh", "its interpreter /no/sh cannot be read"),
        ("-w kafk", "invalid value 'kafk'"),
        ("--topology line", "it applies only to the workload `broadcast`"),
        ("--latency-dist uniform", "required arguments were not provided"),
        ("--node-count 1 --nemesis partition", "one node cannot be partitioned"),
        ("--concurrency n", "expected a number such as 10, or 2n"),
        ("--nodes a,b", "nodes cannot be named"),
        ("--mount /no/such/directory", "cannot mount `/no/such/directory`"),
        ("-w txn-list-append --consistency-models repeatable-read,snapshot-isolation", "test them one at a time"),
    ] {
        let error = test.maelstrom(flags).expect(Exit::BadInput).err;
        assert_eq!(error.lines().filter(|line| line.starts_with("error")).count(), 1, "{error}");
        assert_has(&error, &[expected]);
    }
    fs::write(test.0.path().join("s.toml"), "# Mine.\n").unwrap();
    test.maelstrom("-- lin-kv").expect(Exit::BadInput);
    assert_eq!(test.scenario(), "# Mine.\n");
}

#[test]
#[ignore = "needs Chromium: .ci/run browser"]
fn the_page_explains_a_maelstrom_test_in_a_browser() {
    let test = Test::new();
    test.maelstrom("-w broadcast -- alone").expect(Exit::BugFound);
    assert_page_explains(&["sends broadcast { message: ", "the check `eventual:lost` fails"], |page| {
        test.dst(&format!("explain FILE 0 -o {page}")).expect(Exit::Passed);
    });
}
