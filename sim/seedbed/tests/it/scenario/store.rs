//! A register that writes each value to a new file, and ways to lose it. The tests of the tools use it too.

use std::rc::Rc;
use std::time::Duration;

use seedbed::check::Linearizable;
use seedbed::models::{LockOp, LockRet, Register, RegisterOp as Op, RegisterRet as Ret};
use seedbed::{Client, Manifest, NoArgs, Phase, System, Topology, fs, node, rpc, time};
use serde::{Deserialize, Serialize};

pub(crate) struct Store;

#[derive(Clone, Serialize, Deserialize, schemars::JsonSchema)]
pub(crate) struct Params {
    forgets: Forgets,
}

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum Forgets {
    Nothing,
    /// The sync of the file.
    File,
    /// The sync of its directory.
    Directory,
    /// To wait for the disk before it answers.
    Waiting,
    /// To read its files after a crash. It does not sync them either.
    Recovery,
}

impl rpc::Service for Store {
    type Request = Op;
    type Reply = Ret;
}

impl System for Store {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("store", "A register in files.").role("server", serve).client_role("client");
        m.ops::<Op>().check::<Linearizable<Register>>();
        m.workload("write", async |cx: Client<Params>, _: NoArgs| {
            for value in (1..=3).take_while(|_| cx.running()) {
                operate(&cx, Op::Write { value }).await;
            }
        });
        m.workload("read", async |cx: Client<Params>, _: NoArgs| while !operate(&cx, Op::Read).await {});
        m.ops::<LockOp>().workload("other", async |cx: Client<Params>, _: NoArgs| {
            cx.invoke(LockOp::Acquire { owner: 0 }).ok(LockRet::Done);
        });
        m.suggest_on(Phase::Main, "write", "client").suggest_on(Phase::Final, "read", "client");
    }

    fn build(&self, _: &Params, cluster: &mut Topology) {
        cluster.nodes("server", 1).nodes("client", 1);
    }
}

async fn serve(params: Rc<Params>) {
    let mut calls = rpc::Server::<Store>::bind(1).unwrap();
    let forgets = params.forgets;
    let mut register = None;
    for value in (1..=3).filter(|_| forgets != Forgets::Recovery) {
        if fs::read(value.to_string()).await.is_ok_and(|bytes| bytes == b"complete") {
            register = Some(value);
        }
    }
    loop {
        let call = calls.recv().await;
        let Op::Write { value } = call.request else {
            call.responder.send(&Ret::Value(register));
            continue;
        };
        register = Some(value);
        if forgets == Forgets::Waiting {
            call.responder.send(&Ret::Done);
            save(value, forgets).await;
        } else {
            save(value, forgets).await;
            call.responder.send(&Ret::Done);
        }
    }
}

async fn save(value: i64, forgets: Forgets) {
    let file = fs::File::create(value.to_string()).await.unwrap();
    file.append(b"complete").await.unwrap();
    if !matches!(forgets, Forgets::File | Forgets::Recovery) {
        file.sync_all().await.unwrap();
    }
    if forgets != Forgets::Directory {
        fs::sync_dir("").await.unwrap();
    }
}

async fn operate(cx: &Client<Params>, op: Op) -> bool {
    let server = node::lookup("server-0").unwrap().port(1);
    let call = cx.invoke(op.clone());
    let reply = rpc::call::<Store>(server, &op, Duration::from_millis(200)).await;
    let is_ok = reply.map(|ret| call.ok(ret)).is_ok();
    time::sleep(Duration::from_millis(10)).await;
    is_ok
}
