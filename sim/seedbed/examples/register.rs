//! A server that keeps a register in memory, and therefore loses acknowledged writes in a crash.
use std::{rc::Rc, time::Duration};

use seedbed::check::Linearizable;
use seedbed::models::{Register, RegisterOp as Op, RegisterRet as Ret};
use seedbed::{Client, Manifest, RunOptions, Scenario, System, Topology, node, rand, rpc, time};
use serde::{Deserialize, Serialize};

struct Forgetful;
#[derive(Clone, Serialize, Deserialize, schemars::JsonSchema)]
struct Params {
    clients: usize,
}
impl rpc::Service for Forgetful {
    type Request = Op;
    type Reply = Ret;
}
impl System for Forgetful {
    type Params = Params;
    fn describe(m: &mut Manifest<Self>) {
        m.name("forgetful", "A register in memory.").role("server", server).client_role("client");
        m.ops::<Op>().workload("mixed", client).check::<Linearizable<Register>>();
    }
    fn build(&self, params: &Params, cluster: &mut Topology) {
        cluster.nodes("server", 1).nodes("client", params.clients);
    }
}

async fn server(_: Rc<Params>) {
    let mut calls = rpc::Server::<Forgetful>::bind(1).unwrap();
    let mut register = None; // The bug: a crash loses this value.
    loop {
        let call = calls.recv().await;
        let reply = match call.request {
            Op::Write { value } => {
                register = Some(value);
                Ret::Done
            }
            _ => Ret::Value(register),
        };
        call.responder.send(&reply);
    }
}

async fn client(cx: Client<Params>, _: seedbed::NoArgs) {
    let server = node::lookup("server-0").unwrap().port(1);
    while cx.running() {
        let op = if rand::chance(0.5) { Op::Read } else { Op::Write { value: rand::below(100) as i64 } };
        let call = cx.invoke(op.clone());
        match rpc::call::<Forgetful>(server, &op, Duration::from_millis(20)).await {
            Ok(ret) => call.ok(ret),
            Err(_) => call.unknown(),
        }
        time::sleep(Duration::from_millis(50)).await;
    }
}

fn main() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/register.toml");
    let scenario = Scenario::load(path.as_ref()).unwrap();
    let report = seedbed::run(&Forgetful, &scenario, 42, RunOptions::default()).unwrap();
    assert_eq!(report.failure.unwrap().signature, "linearizable");
}
