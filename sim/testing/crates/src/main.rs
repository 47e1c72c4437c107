//! A `dst` with one system, whose server uses the crate that its scenario names.

use std::rc::Rc;
use std::time::Duration;

use seedbed::check::Linearizable;
use seedbed::models::{Register, RegisterOp, RegisterRet};
use seedbed::{Client, Manifest, NoArgs, System, Topology, time};

struct Ordinary;

#[derive(Clone, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
struct Params {
    /// The name of the crate.
    uses: String,
}

impl System for Ordinary {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("ordinary", "Uses an ordinary crate.").role("server", server).client_role("client");
        m.ops::<RegisterOp>().workload("mixed", client).check::<Linearizable<Register>>();
    }

    fn build(&self, _: &Params, cluster: &mut Topology) {
        cluster.nodes("server", 1).nodes("client", 1);
    }
}

async fn server(params: Rc<Params>) {
    time::sleep(Duration::from_millis(300)).await;
    ordinary_crates::fail_sometimes(&params.uses).await;
}

/// Only keeps the run from being vacuous.
async fn client(cx: Client<Params>, _: NoArgs) {
    while cx.running() {
        cx.invoke(RegisterOp::Write { value: 1 }).ok(RegisterRet::Done);
        cx.invoke(RegisterOp::Read).ok(RegisterRet::Value(Some(1)));
        time::sleep(Duration::from_millis(200)).await;
    }
}

fn main() -> std::process::ExitCode {
    seedbed_tools::main(vec![Box::new(Ordinary)])
}
