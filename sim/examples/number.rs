//! Unmodified code keeps a number in a file without fsync, and loses it in a power failure.
use std::{rc::Rc, time::Duration};

use sim::check::Linearizable;
use sim::models::{Register, RegisterOp as Op, RegisterRet as Ret};
use sim::{Client, Cluster, Manifest, NoArgs, RunOptions, Scenario, System, node, rand, rpc, task, time};

/// The code under test, unmodified.
mod under_test {
    use std::{fs, io};

    pub(crate) fn keep(number: i64) -> io::Result<()> {
        fs::write("/number.new", number.to_string())?;
        // Neither the file nor its directory is synced.
        fs::rename("/number.new", "/number")
    }

    pub(crate) fn number() -> Option<i64> {
        fs::read_to_string("/number").ok()?.parse().ok()
    }
}

struct Keeper;
impl rpc::Service for Keeper {
    type Request = Op;
    type Reply = Ret;
}
impl System for Keeper {
    type Params = NoArgs;
    fn describe(m: &mut Manifest<Self>) {
        m.name("keeper", "A number in a file.").role("server", server).client_role("client");
        m.ops::<Op>().workload("mixed", client).check::<Linearizable<Register>>();
    }
    fn build(&self, _: &NoArgs, cluster: &mut Cluster) {
        cluster.nodes("server", 1).nodes("client", 2);
    }
}

async fn server(_: Rc<NoArgs>) {
    let mut calls = rpc::Server::<Keeper>::bind(1).unwrap();
    let serve = move || loop {
        let call = task::block_on(calls.recv());
        call.responder.send(&match call.request {
            Op::Write { value } => under_test::keep(value).map(|()| Ret::Done).unwrap(),
            _ => Ret::Value(under_test::number()),
        });
    };
    task::blocking(serve).await
}

async fn client(cx: Client<NoArgs>, _: NoArgs) {
    let server = node::lookup("server-0").unwrap().port(1);
    while cx.running() {
        let op = if rand::chance(0.5) { Op::Read } else { Op::Write { value: rand::below(100) as i64 } };
        let call = cx.invoke(op.clone());
        match rpc::call::<Keeper>(server, &op, Duration::from_millis(20)).await {
            Ok(ret) => call.ok(ret),
            Err(_) => call.unknown(),
        }
        time::sleep(Duration::from_millis(50)).await;
    }
}

fn main() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/number.toml");
    let scenario = Scenario::load(path.as_ref()).unwrap();
    let report = sim::run(&Keeper, &scenario, 42, RunOptions::default()).unwrap();
    assert_eq!(report.failure.unwrap().signature, "linearizable");
}
