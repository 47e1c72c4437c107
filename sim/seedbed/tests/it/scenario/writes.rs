//! A system that stays read-only after a fault does not pass, whichever workload runs after the heal.

use std::rc::Rc;
use std::time::Duration;

use seedbed::history::{Op, OpClass};
use seedbed::system::{fault_free_since, quiet_time_left};
use seedbed::{Client, Manifest, NoArgs, OpError, Report, RunOptions, Scenario, System, Topology, node, rpc, time};
use serde::{Deserialize, Serialize};

struct Store;

#[derive(Clone, Serialize, Deserialize, schemars::JsonSchema)]
struct Params {
    /// Whether the server takes writes again after a restart.
    recovers: bool,
}

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
struct Access {
    is_write: bool,
}

impl Op for Access {
    type Ret = ();
    const KINDS: &'static [&'static str] = &["access"];

    fn class(&self) -> OpClass {
        if self.is_write { OpClass::Write } else { OpClass::Read }
    }
}

impl rpc::Service for Store {
    type Request = Access;
    type Reply = bool;
}

impl System for Store {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("store", "A server that may stay read-only").role("server", server).client_role("client");
        m.ops::<Access>().workload("watch", watch);
        m.workload("read", async |_, _: NoArgs| access(false).await);
        m.workload("write", async |_, _: NoArgs| access(true).await);
        m.workload("mixed", async |cx: Client<Params>, _: NoArgs| repeat(&cx, |number| number % 2 == 0).await);
        m.workload("load-then-read", async |cx: Client<Params>, _: NoArgs| repeat(&cx, |number| number < 3).await);
    }

    fn build(&self, _: &Params, cluster: &mut Topology) {
        cluster.nodes("server", 1).nodes("client", 1);
    }
}

async fn server(params: Rc<Params>) {
    let mut calls = rpc::Server::<Store>::bind(1).unwrap();
    loop {
        let call = calls.recv().await;
        call.responder.send(&(params.recovers || node::incarnation() == 1 || !call.request.is_write));
    }
}

async fn access(is_write: bool) {
    let server = node::lookup("server-0").unwrap().port(1);
    let op = Access { is_write };
    let call = seedbed::history::invoke(op.clone());
    let reply = rpc::call::<Store>(server, &op, Duration::from_millis(20)).await;
    call.end_with(if matches!(reply, Ok(true)) { Ok(()) } else { Err(OpError::Unknown) });
}

async fn repeat(cx: &Client<Params>, is_write: fn(u64) -> bool) {
    for number in (0..).take_while(|_| cx.running()) {
        access(is_write(number)).await;
        time::sleep(Duration::from_millis(20)).await;
    }
}

/// Asserts what a workload sees before, during and after the fault of [`run`].
async fn watch(_: Client<Params>, _: NoArgs) {
    for expected in [Some(0), None, Some(400_000_000)] {
        assert_eq!((fault_free_since(), quiet_time_left()), (expected, None));
        time::sleep(Duration::from_millis(350)).await;
    }
    assert!(quiet_time_left().is_some_and(|left| left.as_millis() == 1949 || left.as_millis() == 1950));
}

fn run(recovers: bool, main: &[&str], last: &[&str]) -> Report {
    let tables = |names: &[&str], phase: &str| -> String {
        names.iter().map(|name| format!("[[workload]]\nname = '{name}'\nphase = '{phase}'\n")).collect()
    };
    let text = format!(
        "[system]\nname = 'store'\nrecovers = {recovers}\n[run]\nmain = '1s'\nquiet = '2s'\nmax_down = 1\n\
         [[fault]]\nat = '300ms'\nfor = '100ms'\ndo.kill = 'server'\n{}{}",
        tables(main, "main"),
        tables(last, "final")
    );
    seedbed::run(&Store, &Scenario::parse("store.toml", &text).unwrap(), 1, RunOptions::default()).unwrap()
}

fn signature(report: Report) -> Option<String> {
    report.failure.map(|failure| failure.signature)
}

#[test]
fn without_a_final_workload_the_running_clients_must_write_again() {
    assert_eq!(signature(run(false, &["mixed"], &[])).as_deref(), Some("liveness:no-progress"));
    assert_eq!(signature(run(true, &["mixed"], &[])), None);
    assert_eq!(signature(run(false, &["load-then-read"], &[])), None);
}

#[test]
fn a_final_workload_that_gives_up_on_its_writes_has_tested_too_little() {
    let last = ["read", "write"];
    assert_eq!(signature(run(false, &["mixed"], &last)).as_deref(), Some("vacuous:no-write-after-heal"));
    assert_eq!(signature(run(true, &["mixed"], &last)), None);
}

#[test]
fn a_final_workload_that_only_reads_gets_a_warning() {
    let warns = |last: &[&str]| run(true, &["mixed"], last).warnings.iter().any(|it| it.contains("stays read-only"));
    assert!(warns(&["read"]) && !warns(&["read", "write"]));
}

#[test]
fn a_workload_can_tell_since_when_there_has_been_no_fault() {
    assert_eq!(signature(run(true, &["mixed", "watch"], &["write"])), None);
}
