//! The time until all replicas have executed a command is measured, and it takes longer when it should.

use std::rc::Rc;
use std::time::Duration;

use raft::membership::Membership;
use raft::{Config, Id, driver};
use rsm::{Limits, Options, Reads, Timeouts, service};
use seedbed::history::Op;
use seedbed::{Client, Manifest, System, Topology, group, node, time};
use serde::{Deserialize, Serialize};
use testkit::latency::{measured, p50_ms, slow};

use super::counter::Counter;

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize)]
enum CounterOp {
    Add,
    Get,
}

impl Op for CounterOp {
    type Ret = u64;
    const KINDS: &'static [&'static str] = &["add", "get"];
    fn kind(&self) -> &'static str {
        match self {
            CounterOp::Add => "add",
            CounterOp::Get => "get",
        }
    }
}

struct Counters;

#[derive(Clone, Default, Serialize, Deserialize, schemars::JsonSchema)]
struct Params {}

impl System for Counters {
    type Params = Params;
    fn describe(m: &mut Manifest<Self>) {
        m.name("counters", "A counter on a replicated log.").role("server", server).client_role("client");
        m.ops::<CounterOp>().workload("count", counting);
        m.per_group().consistency::<rsm::testing::ExecutedByAll>();
    }
    fn build(&self, _: &Params, cluster: &mut Topology) {
        cluster.nodes("server", 3).nodes("client", 2);
    }
}

async fn server(_: Rc<Params>) {
    let raft = driver::Options {
        id: Id(node::this().index() as u64),
        config: Config { segment: 64 << 10, ..Config::default() },
        dir: "raft".to_owned(),
        port: 1,
        members: Membership::of((0..3).map(Id)),
        group: group::home(),
    };
    // Small, so that one who was away gets a snapshot and not the commands.
    let options =
        Options { raft, reads: Reads::Index, snapshot_bytes: 1_000, expansion_percent: 100, limits: Limits::default() };
    service::run(options, Counter::default(), 2, |_| {}).await;
}

async fn counting(cx: Client<Params>, _: Params) {
    let group = group::lookup("server").expect("it has servers");
    let mut client = rsm::Client::<Counter>::new(group, Timeouts::default());
    for i in 0.. {
        if !cx.running() {
            return;
        }
        let deadline = time::now() + Duration::from_secs(2);
        let _ = match i % 4 {
            3 => cx.record(CounterOp::Get, client.query((), deadline)).await,
            _ => cx.record(CounterOp::Add, client.execute(1, deadline)).await,
        };
        time::sleep(Duration::from_millis(10)).await;
    }
}

#[test]
fn commands_on_rsm_are_visible_when_all_replicas_have_executed_them() {
    let of = |rules: &str| measured(|| Box::new(Counters), rules);
    let calm = of("");
    // What was in progress when the run ended may not be visible.
    assert!(calm.time_ns.count() > 200 && calm.open <= 4, "{calm:?}");
    assert!(p50_ms(&calm.time_ns) < 40, "{calm:?}");
    let with_slow = of(&[slow("server-1", "server"), slow("server", "server-1")].join("\n"));
    assert!(p50_ms(&with_slow.time_ns) >= 60, "{with_slow:?}");
    // The one that was away gets a snapshot: then it has all that is in it.
    let away = of("[[fault]]\nat = \"1s\"\nfor = \"3s\"\ndo = { isolate = \"server-1\" }");
    assert!(away.time_ns.max() > Some(2_500_000_000) && away.open <= 4, "{away:?}");
    assert!(away.time_ns.percentile(25) < Some(100_000_000), "{away:?}");
}
