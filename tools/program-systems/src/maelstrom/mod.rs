//! The system `maelstrom`: nodes that were written for Jepsen's Maelstrom, following the documentation of its version
//! 0.2. For the differences, see "Testing a Maelstrom node" in the Seedbed book.
//!
//! | file | contents |
//! |---|---|
//! | `params`, `topology` | the keys of `[system]`, and what the nodes of a run share |
//! | `wire` | ids, messages as datagrams, and violations of the protocol |
//! | `node` | the relay between a program's pipes and the network |
//! | `services` | the key/value stores and the timestamp oracle |
//! | `requests` | the operations of histories as requests and replies |
//! | `client`, `workloads` | the exchange of one request; the choice of the requests |
//! | `kafka`, `consumer` | the operations and the check of that workload, and its clients |
//! | `checks` | the verdicts that `seedbed::check` does not have, and the latency of broadcasts |

mod checks;
mod client;
mod consumer;
mod kafka;
mod node;
mod params;
mod requests;
mod services;
mod topology;
mod wire;
mod workloads;

use seedbed::check::transactions::Txn;
use seedbed::check::{Isolated, Linearizable};
use seedbed::models::{CounterOp, SetOp, Store, StoreOp};
use seedbed::scenario::Diagnostic;
use seedbed::{Manifest, Phase, System, Topology};
use serde::Deserialize;
use toml::{Table, Value};

use params::{Params, Workload};
use requests::{Echo, Generate};
use wire::{CLIENT, NODE, SERVICE};

pub(crate) const NAME: &str = "maelstrom";

/// What a scenario declares for all seeds. Any value is accepted here, since [`Params`] reports the wrong ones.
#[derive(Debug, Default, Deserialize)]
#[serde(transparent)]
pub(crate) struct Maelstrom(Table);

impl Maelstrom {
    fn executable(&self) -> Option<seedbed_linux::program::Executable> {
        crate::servers::config::source::Source::in_table(&self.0).executable()
    }
}

impl System for Maelstrom {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name(NAME, "A node that was written for Jepsen's Maelstrom");
        m.role(NODE, node::serve).role(SERVICE, services::serve);
        m.client_role(CLIENT);
        m.event::<wire::Sent>().named_invariant(NAME, crate::violations::oracle);
        m.workload("init", workloads::init).suggest(Phase::Setup, "init");
        m.workload("requests", workloads::requests).suggest(Phase::Main, "requests");
        m.workload("final", workloads::finish).suggest(Phase::Final, "final");
        m.excludes("requests", &["requests"]);
        m.ops::<Echo>().check::<checks::Echoed>().ops::<Generate>().check::<checks::UniqueIds>();
        m.ops::<SetOp>().ops::<CounterOp>().check::<checks::Converged>();
        m.ops::<seedbed::check::kafka::LogOp>().check::<kafka::Logs>();
        m.ops::<StoreOp>().check::<Linearizable<Store>>().ops::<Txn>().check::<Isolated>();
    }

    fn declare(&self, m: &mut Manifest<Self>) {
        if let Some(executable) = self.executable() {
            m.executable(executable);
        }
        for path in self.0.get("mounts").and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str) {
            m.mount(path);
        }
        let workload = self.0.get("workload").and_then(|value| value.clone().try_into().ok());
        if matches!(workload, Some(Workload::Broadcast | Workload::GSet)) {
            m.consistency::<checks::Stable>();
        }
    }

    fn build(&self, params: &Params, cluster: &mut Topology) {
        cluster.nodes(NODE, params.nodes).nodes(SERVICE, 1).nodes(CLIENT, params.clients);
        if let Some(error) = params.first_error() {
            cluster.refuse(error);
        } else if params.executable() != self.executable() {
            let help = "`command`, `bin` and the options of its build cannot be drawn or changed by a fault";
            cluster.refuse(Diagnostic::error("the executable is not the same in every run").help(help));
        }
    }
}
