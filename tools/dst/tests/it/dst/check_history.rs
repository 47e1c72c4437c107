//! `dst check-history`

use std::fs;
use std::time::Duration;

use e2e::{Ended, Exit, assert_has};
use seedbed::check::Linearizable;
use seedbed::models::{CounterOp, CounterRet, Register, RegisterOp, RegisterRet};
use seedbed::{Client, Manifest, NoArgs, System, Topology, time};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use twox_hash::XxHash3_64;

use super::{dst, dst_of};

/// Runs the command on a file with this text.
fn judged(text: &str, flags: &str, exit: Exit) -> String {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("history.edn");
    fs::write(&file, text).unwrap();
    let done = dst(&format!("check-history {} {flags}", file.display()));
    let done = done.expect(exit);
    format!("{}{}", done.out, done.err).replace(&file.display().to_string(), "history.edn")
}

#[test]
fn a_history_must_succeed_again_after_its_nemesis_has_stopped() {
    let write = |outcome: &str| {
        ["invoke", outcome].map(|kind| format!("{{:process 0, :type :{kind}, :f :write, :value 1}}\n")).concat()
    };
    let after = |last_fault: &str, outcome: &str| {
        format!("{}{{:process :nemesis, :type :info, :f :{last_fault}}}\n{}", write("ok"), write(outcome).repeat(20))
    };
    judged(&after("stop", "fail"), "--model register", Exit::Inconclusive);
    judged(&after("stop", "ok"), "--model register", Exit::Passed);
    judged(&after("start", "fail"), "--model register", Exit::Passed);
}

#[test]
fn a_history_above_the_limit_is_refused_unread() {
    let file = tempfile::NamedTempFile::new().unwrap();
    file.as_file().set_len(1 << 40).unwrap();
    dst(&format!("check-history {} --model register", file.path().display())).expect(Exit::BadInput);
}

const WRITE_SKEW: &str = "\
{:process 0, :type :invoke, :f :txn, :value [[:r 1 nil] [:append 2 7]], :time 10}
{:process 1, :type :invoke, :f :txn, :value [[:r 2 nil] [:append 1 8]], :time 11}
{:process :nemesis, :type :info, :f :kill, :value nil, :time 12}
{:process 0, :type :ok, :f :txn, :value [[:r 1 []] [:append 2 7]], :time 20}
{:process 1, :type :ok, :f :txn, :value [[:r 2 []] [:append 1 8]], :time 21}
";

#[test]
fn transactions_are_judged_by_the_level_that_is_asked_for() {
    let skewed = judged(WRITE_SKEW, "--model list-append", Exit::BugFound);
    let found: Value = serde_json::from_str(&judged(WRITE_SKEW, "--model list-append --json", Exit::BugFound)).unwrap();
    assert_eq!(json!([found["verdict"], found["ok"], found["skipped"]]), json!(["fail", 2, 1]));
    let anomaly = &found["anomalies"][0];
    assert_eq!(json!([anomaly["name"], anomaly["line"], anomaly["at_ns"]]), json!(["G2-item", 5, 21]));
    assert_eq!(found["holds"].as_array().unwrap().last().unwrap(), "strong snapshot isolation");
    assert_has(&skewed, &[anomaly["explanation"].as_str().unwrap(), "T1 read key 1 without 8, which T2 appended"]);
    judged(WRITE_SKEW, "--model list-append --level strong-snapshot-isolation", Exit::Passed);
    let wrong = judged(WRITE_SKEW, "--model list-append --level serialisable", Exit::BadInput);
    assert!(wrong.contains("unknown isolation level `serialisable`"), "{wrong}");
}

/// One successful operation.
fn call(f: &str, input: &str, output: &str) -> String {
    let event = |kind, value| format!("{{:process \"<a>\", :type :{kind}, :f :{f}, :value {value}}}\n");
    event("invoke", input) + &event("ok", output)
}

#[test]
fn each_flag_has_its_effect() {
    for (history, model, flag) in [
        (call("read", "nil", "-1"), "cas-register", "--initial -1"),
        (call("write", "[1 2]", "[1 2]") + &call("read", "nil", "[3 nil]"), "register", "--independent"),
        (call("write", "1", "1") + &call("read", "[1 nil]", "1"), "register --initial 0", "--independent=false"),
        (call("add", "1", "1") + &call("read", "nil", "[]") + &call("read", "nil", "[1]"), "set", "--level eventual"),
        (call("read", "nil", "[-1 2]"), "bank --initial 1", "--allow-negative-balances"),
    ] {
        let without = if flag == "--independent=false" { Exit::BadInput } else { Exit::BugFound };
        judged(&history, &format!("--model {model}"), without);
        judged(&history, &format!("--model {model} {flag}"), Exit::Passed);
    }
    judged(&call("read", "nil", "nil").repeat(2), "--model register --budget 1", Exit::Inconclusive);
    let level = judged("", "--model register --level serializable", Exit::BadInput);
    assert!(level.contains("the model register has no level `serializable`"), "{level}");
}

#[test]
fn a_history_must_test_as_much_as_a_run() {
    let ended = |kind: &str, f, value| call(f, value, value).replace(":ok", kind);
    let write = call("write", "1", "1");
    let read = call("read", "nil", "1");
    let both = write.clone() + &read;
    let refused = call("cas", "[2 3]", "false");
    let dequeue = |found| call("dequeue", "[:q nil]", found);
    let enqueue = call("enqueue", "[:q 1]", "[:q 1]");
    let append = call("txn", "[[:append 1 1]]", "[[:append 1 1]]");
    for (model, history, exit) in [
        ("register", write.clone() + &ended(":fail", "read", "nil"), Exit::Inconclusive),
        ("register", write.clone() + &ended(":fail", "read", "nil") + &read, Exit::Passed),
        ("register", ended(":info", "write", "1") + &call("read", "nil", "nil"), Exit::Inconclusive),
        ("register", both.clone() + &ended(":info", "cas", "[1 2]").repeat(4), Exit::Passed),
        ("register", both.clone() + &ended(":info", "cas", "[1 2]").repeat(5), Exit::Inconclusive),
        ("register", both.clone() + &ended(":fail", "cas", "[2 3]").repeat(19), Exit::Passed),
        ("register", both.clone() + &ended(":fail", "cas", "[2 3]").repeat(20), Exit::Inconclusive),
        ("register", both.clone() + &refused.repeat(20), Exit::Inconclusive),
        ("register", both + &refused.repeat(20) + &call("cas", "[1 2]", "true"), Exit::Passed),
        // A violation counts however little has succeeded.
        ("register", read + &ended(":fail", "write", "1"), Exit::BugFound),
        ("queue", dequeue("[:q nil]").repeat(20) + &enqueue, Exit::Inconclusive),
        ("queue", dequeue("[:q nil]").repeat(20) + &enqueue + &dequeue("[:q 1]"), Exit::Passed),
        ("list-append", append + &ended(":info", "txn", "[[:r 1 nil]]"), Exit::Inconclusive),
    ] {
        judged(&history, &format!("--model {model}"), exit);
    }
}

#[test]
fn a_long_list_passes_with_unknown_appends_that_take_effect_much_later() {
    let draw = |purpose: u64, value: u64| XxHash3_64::oneshot_with_seed(purpose, &value.to_le_bytes());
    let is_unknown = |value: u64| draw(0, value) % 100 < 3;
    let event = |value, kind| format!("{{:process {value}, :type :{kind}, :f :append, :value {value}}}\n");
    let mut history = String::new();
    let mut delayed = Vec::new();
    let mut list = Vec::new();
    for first in (0..4000).step_by(8) {
        // These appends overlap. They begin, take effect and end in three different orders.
        let mut batch = Vec::from_iter(first..first + 8);
        history.extend(batch.iter().map(|&value| event(value, "invoke")));
        if !delayed.is_empty() && draw(1, first).is_multiple_of(10) {
            list.push(delayed.remove(draw(2, first) as usize % delayed.len()));
        }
        batch.sort_by_key(|&value| draw(3, value));
        delayed.extend(batch.iter().copied().filter(|&value| is_unknown(value)));
        list.extend(batch.iter().copied().filter(|&value| !is_unknown(value)));
        batch.sort_by_key(|&value| draw(4, value));
        history.extend(batch.iter().map(|&value| event(value, if is_unknown(value) { "info" } else { "ok" })));
    }
    history += &call("read", "nil", &format!("{list:?}"));
    judged(&history, "--model list", Exit::Passed);
}

#[test]
fn json_has_the_verdict_and_the_counts() {
    let nothing = WRITE_SKEW.replace(":ok", ":info");
    for (history, flags, exit, verdict, ok) in [
        (WRITE_SKEW, "--level snapshot-isolation", Exit::Passed, "pass", 2),
        (WRITE_SKEW, "", Exit::BugFound, "fail", 2),
        (&nothing, "", Exit::Inconclusive, "unknown", 0),
    ] {
        let found: Value =
            serde_json::from_str(&judged(history, &format!("--model list-append --json {flags}"), exit)).unwrap();
        let found = ["verdict", "operations", "ok", "failed", "unknown", "skipped"].map(|name| &found[name]);
        assert_eq!(json!(found), json!([verdict, 2, ok, 0, 2 - ok, 1]));
    }
}

#[test]
fn a_failing_history_gets_a_page() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("page.html");
    let flags = |model: &str| format!("--model {model} -o {}", file.display());
    assert!(judged(&call("read", "nil", "nil"), &flags("register"), Exit::Passed).contains("no page"));
    assert!(!file.exists());
    judged(&call("read", "nil", "\"<b>\""), &flags("register"), Exit::BugFound);
    let page = fs::read_to_string(&file).unwrap();
    assert!(page.contains("<rect class=\"stuck\"") && page.contains("<td>line 1 .. line 2</td>"), "{page}");
    assert!(page.contains("&lt;b&gt;") && !page.contains("<a>"), "{page}");
    judged(WRITE_SKEW, &flags("list-append"), Exit::BugFound);
    assert!(fs::read_to_string(&file).unwrap().contains("<path class=\"arrow\""));
    fs::write(&file, "mine").unwrap();
    judged(WRITE_SKEW, &flags("list-append"), Exit::BadInput);
}

#[test]
fn errors_are_shown_with_their_line() {
    let missing = judged("{:process 1, :type :invoke} {:process 0, :type :ok}", "--model list-append", Exit::BadInput);
    assert!(missing.contains("history.edn:1:29: a completion without an invocation"), "{missing}");
    let open = judged("{:process 0\n", "--model list-append", Exit::BadInput);
    assert!(open.contains("history.edn:"), "{open}");
    let other = "\n{:process 0, :type :invoke, :value [[:push 1 2]]}";
    let other = judged(other, "--model list-append", Exit::BadInput);
    assert!(other.contains("history.edn:2:1: expected `[:append key value]`"), "{other}");
}

/// What a run writes for other checkers is what this one reads.
#[test]
fn an_exported_history_is_judged() {
    let directory = tempfile::tempdir().unwrap();
    let lines = directory.path().join("run.jsonl");
    let edn = directory.path().join("run.edn");
    let line = |process: u32, argument: &Value, result: &Value, from: u64, to: u64| {
        json!({
            "process": process, "node": format!("client-{process}"), "kind": "transaction", "argument": argument,
            "input": "", "outcome": "ok", "result": result, "invoked_ns": from, "ended_ns": to,
        })
    };
    let append = json!([["append", 3, 1]]);
    for (argument, result, written) in [
        (json!([["r", 3, null]]), json!([["r", 3, []]]), ":value [[:r 3 []]]"),
        (json!([["scan", [3, 5], null]]), json!([["scan", [3, 5], []]]), ":value [[:scan [3 5] []]]"),
    ] {
        let stale = line(1, &argument, &result, 20, 30);
        let newest = line(2, &json!([["scan", [1, 9], null]]), &json!([["scan", [1, 9], [[3, [1]]]]]), 40, 50);
        fs::write(&lines, format!("{}\n{stale}\n{newest}\n", line(0, &append, &append, 0, 10))).unwrap();
        dst(&format!("export {} --history {} --force", lines.display(), edn.display())).expect(Exit::Passed);
        assert!(fs::read_to_string(&edn).unwrap().contains(written));
        let judged = dst(&format!("check-history {} --model list-append", edn.display())).expect(Exit::BugFound);
        assert!(judged.out.contains("skipped\n\nG-single"), "{}", judged.out);
    }
}

/// A register in the client's memory. Its operations overlap, and end at the moments at which others begin.
struct Local;

#[derive(Clone, Serialize, Deserialize, schemars::JsonSchema)]
struct Params {
    /// Whether the operations are recorded as those of a counter, which no check reads.
    miscounts: bool,
}

impl System for Local {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("local", "A register without a server.").client_role("client").ops::<RegisterOp>();
        m.check::<Linearizable<Register>>().workload("overlap", async |cx: Client<Params>, _: NoArgs| {
            for value in 0..3 {
                if cx.params.miscounts {
                    cx.invoke(CounterOp::Read).ok(CounterRet::Value(0));
                    continue;
                }
                let read = cx.invoke(RegisterOp::Read);
                let write = cx.invoke(RegisterOp::Write { value });
                time::sleep(Duration::from_millis(1)).await;
                write.ok(RegisterRet::Done);
                read.ok(RegisterRet::Value(Some(value)));
            }
        });
    }

    fn build(&self, _: &Params, cluster: &mut Topology) {
        cluster.nodes("client", 1);
    }
}

/// Runs `command` on seed 1 of a scenario of [`Local`].
fn on_local(miscounts: bool, command: &str, flags: &str) -> Ended {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("local.toml");
    let scenario = "description = 'Overlaps'\nworkload = [{ name = 'overlap', phase = 'final' }]\nrun.main = '1s'";
    fs::write(&file, format!("{scenario}\nsystem = {{ name = 'local', miscounts = {miscounts} }}\n")).unwrap();
    dst_of(&[Box::new(Local)], &format!("{command} {} 1 {flags}", file.display()))
}

#[test]
fn concurrent_operations_of_a_client_are_exported_as_different_processes() {
    on_local(false, "replay", "").expect(Exit::Passed);
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("run.edn");
    on_local(false, "export", &format!("--history {}", file.display())).expect(Exit::Passed);
    let said = judged(&fs::read_to_string(file).unwrap(), "", Exit::Passed);
    assert!(said.ends_with(" ok, 0 failed, 0 unknown; 0 events skipped\nlinearizable\n"), "{said}");
}

#[test]
fn a_run_whose_check_finds_nothing_to_check_is_unknown() {
    let run = on_local(true, "replay", "--json").expect(Exit::Inconclusive).last();
    assert_eq!(json!([run["verdict"], run["signature"]]), json!(["unknown", "vacuous:linearizable"]));
}
