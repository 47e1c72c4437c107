//! The system as `sim` sees it.

use sim::{Cluster, Manifest, Phase, System};

use super::checks::MutualExclusion;
use super::events::Acquired;
use super::table::Table;
use super::workload::{self, Acquire};
use super::{Params, bugs};
use crate::rsm::{self, operator};

/// A lock service on Raft.
pub struct Lock;

impl System for Lock {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("lock", "A lock service on Raft: leases and fencing tokens")
            .ops::<Acquire>()
            .events_in_module_of::<Acquired>();
        m.workload("mixed", workload::mixed).suggest(Phase::Main, "mixed");
        m.workload("each", workload::each).suggest(Phase::Final, "each");
        operator::declare(m, "lock", &[rsm::SERVER]);
        rsm::declare(m, |params| (params.options("lock"), Table::default()));
        m.invariant::<MutualExclusion>();
        bugs::declare(m);
    }

    fn build(&self, params: &Params, cluster: &mut Cluster) {
        cluster.nodes(rsm::SERVER, params.replicas()).nodes("client", params.clients);
    }
}
