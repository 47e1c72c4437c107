//! The system's roles and nodes, which are the same in the simulator and for real processes.

use seedbed::{Manifest, System, Topology};

use crate::{Params, coordinator, groups, termination};

/// Distributed transactions.
pub struct Txns;

impl System for Txns {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("txn", "Distributed transactions: two-phase and three-phase commit over participants on Raft")
            .role(groups::COORDINATOR, coordinator::boot)
            .role(groups::PARTICIPANT, termination::boot)
            .client_role("client");
        #[cfg(not(seedbed_real))]
        crate::testing::declare(m);
    }

    fn build(&self, params: &Params, cluster: &mut Topology) {
        if let Some(conflict) = params.conflict() {
            cluster.refuse(conflict);
        }
        cluster.nodes(groups::COORDINATOR, params.replicas());
        for number in 1..=params.participants {
            cluster.group(&format!("{}-{number}", groups::PARTICIPANT), groups::PARTICIPANT, params.replicas());
        }
        cluster.nodes("client", params.clients);
    }

    #[cfg(not(seedbed_real))]
    fn swarm(&self, params: &Params) -> seedbed::system::Swarm {
        crate::testing::swarm(params)
    }
}
