//! The system's roles and nodes, which are the same in the simulator and for real processes.

use seedbed::{Manifest, System, Topology};

use crate::{Params, server};

/// A key/value store on Raft.
pub struct Kv;

impl System for Kv {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("kv", "A key/value store on Raft").role(rsm::SERVER, server::boot).client_role("client");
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
