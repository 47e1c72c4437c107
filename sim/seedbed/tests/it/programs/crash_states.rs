//! A program is restarted on its crash states.

use std::rc::Rc;

use seedbed::check::Linearizable;
use seedbed::models::{Register, RegisterOp as Op, RegisterRet as Ret};
use seedbed::net::UdpSocket;
use seedbed::{Client, Cluster, Manifest, NoArgs, Phase, RunOptions, Scenario, System, node, time};

use super::*;

struct Served;

#[derive(Clone, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
struct Params {
    path: PathBuf,
    how: String,
}

impl System for Served {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("served", "A register in a program.").client_role("client").ops::<Op>();
        m.role("server", async |it: Rc<Params>| Program::new(&it.path).args(["register", &it.how]).serve().await);
        m.workload("write", async |cx, _: NoArgs| ask(&cx, Op::Write { value: 7 }, &7_i64.to_le_bytes()).await);
        m.workload("read", async |cx, _: NoArgs| ask(&cx, Op::Read, &[]).await).check::<Linearizable<Register>>();
        m.suggest_on(Phase::Main, "write", "client").suggest_on(Phase::Final, "read", "client");
    }

    fn build(&self, _: &Params, cluster: &mut Cluster) {
        cluster.nodes("server", 1).nodes("client", 1);
    }
}

async fn ask(cx: &Client<Params>, op: Op, request: &[u8]) {
    time::sleep(SECOND / 10).await;
    let socket = UdpSocket::bind(1).unwrap();
    let call = cx.invoke(op.clone());
    socket.send_to(request, node::lookup("server-0").unwrap().port(1));
    if let Ok(reply) = time::timeout(SECOND / 10, socket.recv_from()).await {
        let value = reply.payload[..].try_into().ok().map(i64::from_le_bytes);
        call.ok(if op == Op::Read { Ret::Value(value) } else { Ret::Done });
    }
}

#[test]
fn a_program_that_renames_before_it_syncs_is_found_and_the_mended_one_passes_on_all_states() {
    let run = |how: &str| {
        let text = format!(
            "[system]\nname = 'served'\npath = {:?}\nhow = '{how}'\n[run]\nmain = '1s'\n\
             [crash_states]\nof = 'server'\nenumerate = 100",
            built("subject")
        );
        seedbed::run(&Served, &Scenario::parse("served.toml", &text).unwrap(), 1, RunOptions::default()).unwrap()
    };
    let mended = run("syncs");
    assert_eq!((mended.failure, mended.counters["crash_states.complete"]), (None, 1));
    let failure = run("forgets").failure.unwrap();
    assert!(failure.signature == "linearizable" && failure.explanation.contains("after a restart"), "{failure:?}");
}
