//! The system as `seedbed` sees it.

use rsm::testing::operator;
use seedbed::system::Swarm;
use seedbed::{DynSystem, Manifest, Phase, System, Topology};

use super::checks::{MutualExclusion, TokensAscend};
use super::workload::Acquire;
use super::{bugs, workload};
use crate::Params;
use crate::events::Acquired;
use crate::table::Table;

/// A lock service on Raft.
pub fn system() -> Box<dyn DynSystem> {
    Box::new(Lock)
}

struct Lock;

impl System for Lock {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("lock", "A lock service on Raft: leases and fencing tokens")
            .ops::<Acquire>()
            .events_in_module_of::<Acquired>();
        m.workload("mixed", workload::mixed).suggest(Phase::Main, "mixed");
        m.workload("each", workload::each).suggest(Phase::Final, "each");
        operator::declare(m, "lock", &[rsm::SERVER]);
        rsm::testing::declare(m, |params| (params.options("lock"), Table::default()));
        m.invariant::<MutualExclusion>().check::<TokensAscend>();
        bugs::declare(m);
    }

    fn build(&self, params: &Params, cluster: &mut Topology) {
        cluster.nodes(rsm::SERVER, params.replicas()).nodes("client", params.clients);
    }

    fn swarm(&self, params: &Params) -> Swarm {
        rsm::testing::swarm(&params.raft)
    }
}
