//! The system's roles and nodes, which are the same in the simulator and for real processes.

use seedbed::{Manifest, System, Topology};

use crate::{Params, server, view_service};

/// Primary/backup replication with a view service.
pub struct PrimaryBackup;

impl System for PrimaryBackup {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("primary_backup", "A key/value store on a primary and a backup, with a view service")
            .role("view", view_service::boot)
            .role("server", server::boot)
            .client_role("client");
        #[cfg(not(seedbed_real))]
        crate::testing::declare(m);
    }

    fn build(&self, params: &Params, cluster: &mut Topology) {
        cluster.nodes("view", 1).nodes("server", params.servers).nodes("client", params.clients);
    }

    #[cfg(not(seedbed_real))]
    fn swarm(&self, params: &Params) -> seedbed::system::Swarm {
        crate::testing::swarm(params)
    }
}
