//! An explanation shows what the system itself has said: its reactions to faults, its logs, and its state.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs;
use std::io::Read;
use std::rc::Rc;
use std::time::Duration;

use base64::Engine;
use e2e::{Ended, Exit};
use seedbed::models::{RegisterOp as Op, RegisterRet as Ret};
use seedbed::{Client, Manifest, NoArgs, NodeId, System, Topology, always, node, observe, rpc, time};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::dst_of;
use super::program_narratives::assert_in_order;

/// A watcher pings a worker, and reacts if that does not answer. Its client fails an assertion after 1.5 s.
struct Watch;

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Request {
    Ping { round: u64 },
    Resume { watcher: NodeId },
}

impl rpc::Service for Watch {
    type Request = Request;
    type Reply = ();
}

seedbed::event! {
    /// The worker has answered.
    "watch.answered" => struct Answered { round: u64 }

    /// The worker has not answered.
    "watch.missed" => struct Missed { round: u64 }

    /// The watcher has taken over one of the worker's shards.
    "watch.became_owner" by shard => struct BecameOwner { shard: u64, epoch: u64, from: NodeId }
}

impl System for Watch {
    type Params = NoArgs;
    fn describe(m: &mut Manifest<Self>) {
        m.name("watch", "Watches a worker.").role("watcher", watcher).role("worker", worker).client_role("client");
        m.ops::<Op>().event::<Answered>().event::<Missed>().event::<BecameOwner>().workload("wait", wait);
    }
    fn build(&self, _: &NoArgs, cluster: &mut Topology) {
        cluster.nodes("watcher", 1).nodes("worker", 1).nodes("client", 1);
    }
}

async fn watcher(_: Rc<NoArgs>) {
    let worker = node::lookup("worker-0").unwrap();
    let call = async |request| rpc::call::<Watch>(worker.port(1), &request, Duration::from_millis(5)).await.is_ok();
    let owners = Rc::new(RefCell::new(BTreeMap::from([(0, worker), (1, worker)])));
    node::expose("owners", &owners, RefCell::clone);
    let mut missed = 0;
    for round in 0.. {
        time::sleep(Duration::from_millis(5)).await;
        tracing::info!("all is as configured");
        tracing::debug!(round, "a round begins");
        if call(Request::Ping { round }).await {
            observe!(Answered { round });
            if std::mem::take(&mut missed) > 0 {
                call(Request::Resume { watcher: node::this() }).await;
            }
            continue;
        }
        missed += 1;
        observe!(Missed { round });
        tracing::warn!(missed, "no answer");
        if let shard @ (0 | 1) = missed - 1 {
            owners.borrow_mut().insert(shard, node::this());
            observe!(BecameOwner { shard, epoch: 7, from: worker });
            tracing::info!(shard, "takes over");
        }
    }
}

async fn worker(_: Rc<NoArgs>) {
    let mut calls = rpc::Server::<Watch>::bind(1).unwrap();
    loop {
        let call = calls.recv().await;
        seedbed::fs::write("seen", "yes").await.unwrap();
        call.responder.send(&());
    }
}

async fn wait(cx: Client<NoArgs>, _: NoArgs) {
    cx.invoke(Op::Read).ok(Ret::Value(None));
    time::sleep(Duration::from_millis(1500)).await;
    always!(false, "watch.as-planned");
}

/// Runs a command on the run with one fault. `@` stands for a file whose text is returned.
fn with_fault(fault: &str, command: &str, flags: &str) -> (Ended, String) {
    let directory = tempfile::tempdir().unwrap();
    let [file, output] = ["watch.toml", "output"].map(|name| directory.path().join(name).display().to_string());
    let head = "system.name = 'watch'\nrun = { main = '2s', max_down = 'all' }\nworkload = [{ name = 'wait' }]";
    fs::write(&file, format!("{head}\nfault = [{{ at = '100ms', {fault} }}]\n")).unwrap();
    let ended = dst_of(&[Box::new(Watch)], &format!("{command} {file} 1 {}", flags.replace('@', &output)));
    (ended, fs::read_to_string(output).unwrap_or_default())
}

fn narrative(fault: &str) -> String {
    with_fault(fault, "explain", "--text").0.expect(Exit::Passed).out
}

const SHORT: &str = "for = '40ms', do.isolate = 'worker'";

#[test]
fn the_reactions_to_a_fault_are_whole_and_the_daily_work_is_left_out() {
    let narrative = narrative(SHORT);
    let reactions = [
        "becomes owner, shard 0, epoch 7, from worker-0",
        "logs: INFO  takes over shard=0",
        "becomes owner, shard 1",
        "logs: WARN  no answer missed=3",
        "worker-0 receives Resume { watcher: watcher-0 }",
    ];
    assert_in_order(&narrative, &reactions);
    assert!(narrative.matches("watch.missed").count() >= 3, "{narrative}");
    for routine in ["watch.answered", "all is as configured", "a round begins"] {
        assert!(!narrative.contains(routine), "{routine}: {narrative}");
    }
}

#[test]
fn a_frequent_statement_is_folded_to_its_first_and_last_values_and_no_rare_one_is() {
    let narrative = narrative("for = '1200ms', do.isolate = 'worker'");
    assert_in_order(&narrative, &["missed=1 (", "takes over shard=0", "takes over shard=1", "missed=12", "Resume"]);
    assert_eq!([" reports watch.missed", "no answer"].map(|it| narrative.matches(it).count()), [2, 2], "{narrative}");
}

#[test]
fn an_event_that_a_node_repeats_gets_a_line_each_time() {
    let narrative = narrative("every = '700ms', for = '40ms', do.isolate = 'worker'");
    assert_eq!(narrative.matches("becomes owner, shard 0").count(), 2, "{narrative}");
}

#[test]
fn a_stall_is_told_with_the_operation_that_it_holds() {
    assert_in_order(&narrative("do.disk_stall = 'worker'"), &["fault: disk_stall", "a stall holds a change: seen"]);
}

#[test]
fn a_replay_prints_the_state_at_a_moment_and_its_changes() {
    let replay = |flags| with_fault(SHORT, "replay", flags).0.expect(Exit::BugFound);
    replay("--break-at 50ms --node watcher-0").prints("owners of watcher-0 at 0.050000000s:\n  0: worker-0\n");
    replay("--break-at watch.became_owner --node watcher-0").prints("  0: watcher-0\n  1: worker-0\n");
    replay("--break-at watch.became_owner:2").says("state before this poll: owners {0: watcher-0, 1: worker-0 }");

    let changes = replay("--kind state --json").json();
    assert_eq!(changes.iter().filter(|line| line["kind"] == "state").count(), 3);
    assert_eq!(changes.last().unwrap()["digest"], replay("--json").last()["digest"]);
}

#[test]
fn the_page_has_the_state_and_a_series_and_a_role_for_each_key() {
    let (_, page) = with_fault(SHORT, "explain", "-o @");
    let packed = page.split(['>', '<', '"']).map(str::trim).find(|part| part.starts_with("H4sI")).unwrap();
    let mut text = String::new();
    let bytes = base64::engine::general_purpose::STANDARD.decode(packed).unwrap();
    flate2::read::GzDecoder::new(&bytes[..]).read_to_string(&mut text).unwrap();
    let run: Value = serde_json::from_str(&text).unwrap();

    let all = |table: &str, field: &str, value: &str, wanted: &str| {
        let items = run[table].as_array().unwrap().iter().filter(|item| item[field] == value);
        Value::from_iter(items.map(|item| item[wanted].clone()))
    };
    assert_eq!(all("series", "name", "watch.became_owner", "key"), json!(["shard 0", "shard 1"]));
    assert_eq!(all("series", "name", "owners", "columns")[0][1], json!(["worker-0", "worker-0", "watcher-0"]));
    assert_eq!(all("spans", "kind", "role", "end_event"), json!([null, null]));
}
