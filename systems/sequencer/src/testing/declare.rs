//! What the system declares to the simulator, besides its roles and nodes.

use rsm::testing::operator;
use seedbed::check::Linearizable;
use seedbed::models::{Counter, CounterOp};
use seedbed::system::Swarm;
use seedbed::{DynSystem, Manifest, Phase};

use super::workload::conformance;
use super::{bugs, workload};
use crate::{Params, Sequencer};

/// Returns the system, for `dst` and for tests.
pub fn system() -> Box<dyn DynSystem> {
    Box::new(Sequencer)
}

/// Declares the workloads, events, checks, metrics and planted bugs.
pub(crate) fn declare(m: &mut Manifest<Sequencer>) {
    m.ops::<CounterOp>();
    m.workload("mixed", workload::mixed).suggest(Phase::Main, "mixed");
    m.workload("read-all", workload::read_all).suggest(Phase::Final, "read-all");
    m.workload("bursts", workload::bursts).workload("conformance", conformance::run);
    m.precondition("conformance", conformance::is_undisturbed);
    m.workload("single-attempts", workload::single_attempts);
    operator::declare(m, "sequencer", &[rsm::SERVER]);
    rsm::testing::declare::<_, crate::state::Numbers>(m);
    m.check::<Linearizable<Counter>>();
    bugs::declare(m);
}

/// Returns the faults that the system survives with these parameters.
pub(crate) fn swarm(params: &Params) -> Swarm {
    // `conformance` expects a cluster without faults, and `single-attempts` a network without duplicates.
    let workloads = ["mixed", "mixed", "mixed", "mixed", "bursts"].map(String::from).into();
    Swarm { workloads, ..rsm::testing::swarm(&params.raft) }
}
