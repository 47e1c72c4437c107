//! A `dst` whose servers run a program: `tests/program/ticker.rs`, which the tests put into a package in the directory
//! `program`. That path is relative, so a process with another working directory cannot build it.

use std::process::ExitCode;
use std::time::Duration;

use seedbed::models::{RegisterOp, RegisterRet};
use seedbed::{Client, Manifest, NoArgs, System, Topology};
use seedbed_programs::program::Executable;
use serde::{Deserialize, Serialize};

struct Ticking;

#[derive(Clone, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
struct Params {
    /// The arguments of the program.
    #[serde(default)]
    args: Vec<String>,
    /// Whether the client, which is native, prints a line.
    #[serde(default)]
    prints: bool,
}

impl System for Ticking {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("ticking", "Servers that print ticks.").executable(Executable::cargo("program", "ticker"));
        m.client_role("client").ops::<RegisterOp>().workload("read", read);
        #[cfg(all(target_os = "linux", target_env = "gnu"))]
        m.role("server", async |params: std::rc::Rc<Params>| {
            let ticker = seedbed_programs::program::Program::new("ticker").args(&params.args);
            ticker.mount(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/program"), "/etc/ticker").serve().await;
        });
    }

    fn build(&self, _: &Params, cluster: &mut Topology) {
        cluster.nodes("server", 2);
        cluster.nodes("client", 1);
    }
}

/// A run without an operation would be vacuous.
async fn read(cx: Client<Params>, _: NoArgs) {
    if cx.params.prints {
        eprintln!("the client reads");
    }
    cx.invoke(RegisterOp::Read).ok(RegisterRet::Value(None));
}

fn main() -> ExitCode {
    seedbed_tools::set_omitted_systems(&["tocking"], "build it with `make tocking`");
    seedbed_tools::set_shortest_hang(Duration::from_millis(200));
    seedbed_tools::plug_in(&seedbed_programs::Plugin);
    seedbed_tools::main(vec![Box::new(Ticking)])
}
