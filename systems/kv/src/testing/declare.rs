//! What the system declares to the simulator, besides its roles and nodes.

use rsm::testing::operator;
use seedbed::check::Linearizable;
use seedbed::models::{self, StoreOp};
use seedbed::system::Swarm;
use seedbed::{DynSystem, Manifest, Phase};

use super::workload::boundaries;
use super::{bugs, workload};
use crate::{Kv, Params};

/// Returns the system, for `dst` and for tests.
pub fn system() -> Box<dyn DynSystem> {
    Box::new(Kv)
}

/// Declares the workloads, events, checks, metrics and planted bugs.
pub(crate) fn declare(m: &mut Manifest<Kv>) {
    m.ops::<StoreOp>();
    m.workload("mixed", workload::mixed)
        .workload("registers", workload::registers)
        .workload("boundaries", boundaries::boundaries)
        .precondition("boundaries", boundaries::fits_the_model)
        .excludes("boundaries", &["boundaries", "mixed", "registers"])
        .workload("read-all", workload::read_all)
        .suggest(Phase::Main, "mixed")
        .suggest(Phase::Final, "read-all");
    operator::declare(m, "kv", &[rsm::SERVER]);
    operator::declare_replacement(m, "kv", &[rsm::SERVER]);
    rsm::testing::declare::<_, crate::store::Store>(m);
    m.check::<Linearizable<models::Store>>();
    bugs::declare(m);
}

/// Returns the faults that the system survives with these parameters.
pub(crate) fn swarm(params: &Params) -> Swarm {
    // With spares, a minority of the servers may be a majority of the voters.
    let permanent_failures = (params.spares == 0).into();
    // A replacement needs a lost server and a spare, so it has a scenario of its own.
    let actions = Some(vec!["kv.transfer".to_owned(), "kv.members".to_owned()]);
    let swarm = Swarm { permanent_failures, actions, ..rsm::testing::swarm(&params.raft) };
    rsm::testing::with_corruption(swarm, "kv", params.servers, params.spares)
}
