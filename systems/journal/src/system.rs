//! The system's roles and nodes, which are the same in the simulator and for real processes.

use seedbed::{Manifest, System, Topology};

use crate::{Params, server};

/// A journal on one disk.
pub struct Journal;

impl System for Journal {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("journal", "A journal on one disk: appends are acknowledged when they would survive a crash")
            .role("journal", server::boot)
            .client_role("client");
        #[cfg(not(seedbed_real))]
        crate::testing::declare(m);
    }

    fn build(&self, params: &Params, cluster: &mut Topology) {
        cluster.nodes("journal", 1).nodes("client", params.clients);
    }

    #[cfg(not(seedbed_real))]
    fn swarm(&self, params: &Params) -> seedbed::system::Swarm {
        crate::testing::swarm(params)
    }
}
