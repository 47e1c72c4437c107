//! The system's roles and nodes, which are the same in the simulator and for real processes.

use seedbed::{Manifest, System, Topology};
use std::rc::Rc;

use crate::Params;
use crate::table::Table;

/// A lock service on Raft.
pub struct Lock;

impl System for Lock {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("lock", "A lock service on Raft: leases and fencing tokens")
            .role(rsm::SERVER, boot)
            .client_role("client");
        #[cfg(not(seedbed_real))]
        crate::testing::declare(m);
    }

    fn build(&self, params: &Params, cluster: &mut Topology) {
        cluster.nodes(rsm::SERVER, params.replicas()).nodes("client", params.clients);
    }

    #[cfg(not(seedbed_real))]
    fn swarm(&self, params: &Params) -> seedbed::system::Swarm {
        crate::testing::swarm(params)
    }
}

/// Runs a server.
async fn boot(params: Rc<Params>) {
    rsm::service::run(params.options("lock"), Table::default(), rsm::PORT, |_| ()).await;
}
