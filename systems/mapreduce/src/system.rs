//! The system's roles and nodes, which are the same in the simulator and for real processes.

use dfs::server::MASTER;
use seedbed::{Manifest, System, Topology};

use crate::server::{MACHINE, SCHEDULER};
use crate::{Params, server};

/// MapReduce on a distributed file system.
pub struct MapReduce;

impl System for MapReduce {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("mapreduce", "MapReduce on the distributed file system: a scheduler on Raft, and workers")
            .role(MASTER, server::boot_master)
            .role(SCHEDULER, server::boot_scheduler)
            .role(MACHINE, server::boot_machine)
            .client_role("client");
        #[cfg(not(seedbed_real))]
        crate::testing::declare(m);
    }

    fn build(&self, params: &Params, cluster: &mut Topology) {
        if let Some(problem) = params.problem() {
            cluster.refuse(problem);
        }
        cluster
            .nodes(MASTER, params.dfs.replicas())
            .nodes(SCHEDULER, params.dfs.replicas())
            .nodes(MACHINE, params.machines)
            .nodes("client", params.dfs.clients);
    }

    #[cfg(not(seedbed_real))]
    fn swarm(&self, params: &Params) -> seedbed::system::Swarm {
        crate::testing::swarm(params)
    }
}
