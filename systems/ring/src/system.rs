//! The system's roles and nodes, which are the same in the simulator and for real processes.

use seedbed::{Manifest, System, Topology};

use crate::client::NODE;
use crate::{Params, server};

/// A key/value store on a ring of equal nodes.
pub struct RingStore;

impl System for RingStore {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name(
            "ring",
            "A highly available key/value store: consistent hashing, sloppy quorums, dotted version vectors",
        )
        .role(NODE, server::boot)
        .client_role("client");
        #[cfg(not(seedbed_real))]
        crate::testing::declare(m);
    }

    fn build(&self, params: &Params, cluster: &mut Topology) {
        if let Some(problem) = params.problem() {
            cluster.refuse(problem);
        }
        cluster.nodes(NODE, params.nodes + params.spares).nodes("client", params.clients);
    }

    #[cfg(not(seedbed_real))]
    fn swarm(&self, params: &Params) -> seedbed::system::Swarm {
        crate::testing::swarm(params)
    }
}
