//! The system as `seedbed` sees it.

use rsm::testing::{ExecutedByAll, operator};
use seedbed::check::Linearizable;
use seedbed::models::{Counter, CounterOp};
use seedbed::scenario::Diagnostic;
use seedbed::system::Swarm;
use seedbed::{DynSystem, Manifest, Phase, System, Topology};

use super::workload::conformance;
use super::{bugs, workload};
use crate::{Params, server};

/// A sequencer on Raft.
pub fn system() -> Box<dyn DynSystem> {
    Box::new(Sequencer)
}

struct Sequencer;

impl System for Sequencer {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("sequencer", "Consecutive numbers from a replicated state machine").ops::<CounterOp>();
        m.role(rsm::SERVER, server::boot).client_role("client");
        m.workload("mixed", workload::mixed).suggest(Phase::Main, "mixed");
        m.workload("read-all", workload::read_all).suggest(Phase::Final, "read-all");
        m.workload("bursts", workload::bursts).workload("conformance", conformance::run);
        m.precondition("conformance", conformance::is_undisturbed);
        m.workload("single-attempts", workload::single_attempts);
        operator::declare(m, "sequencer", &[rsm::SERVER]);
        m.service::<rsm::service::Service<crate::state::Numbers>>();
        rsm::testing::checks::declare(m);
        m.per_group().consistency::<ExecutedByAll>();
        m.check::<Linearizable<Counter>>();
        bugs::declare(m);
    }

    fn build(&self, params: &Params, cluster: &mut Topology) {
        cluster.nodes(rsm::SERVER, params.replicas()).nodes("client", params.clients);
        if !params.raft.noop {
            cluster.refuse(Diagnostic::error(
                "the sequencer needs `raft.noop = true`: a leader's task waits for an entry of its term",
            ));
        }
        if params.snapshot_bytes == 0 && params.expansion_percent != Params::default().expansion_percent {
            cluster.refuse(
                Diagnostic::error("`expansion_percent` has no effect with `snapshot_bytes = 0`")
                    .help("remove one of them"),
            );
        }
    }

    fn swarm(&self, params: &Params) -> Swarm {
        // `conformance` expects a cluster without faults, and `single-attempts` a network without duplicates.
        let workloads = ["mixed", "mixed", "mixed", "mixed", "bursts"].map(String::from).into();
        Swarm { workloads, ..rsm::testing::swarm(&params.raft) }
    }
}
