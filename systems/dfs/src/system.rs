//! The system's roles and nodes, which are the same in the simulator and for real processes.

use seedbed::{Manifest, System, Topology};

use crate::server::{CHUNKSERVER, MASTER};
use crate::{Params, chunkserver, server};

/// A distributed file system.
pub struct Dfs;

impl System for Dfs {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("dfs", "A distributed file system after GFS: a master on Raft, and chunks with replicas")
            .role(MASTER, server::boot)
            .role(CHUNKSERVER, chunkserver::boot)
            .client_role("client");
        #[cfg(not(seedbed_real))]
        crate::testing::declare(m);
    }

    fn build(&self, params: &Params, cluster: &mut Topology) {
        if let Some(problem) = params.problem() {
            cluster.refuse(problem);
        }
        cluster
            .nodes(MASTER, params.replicas())
            .nodes(CHUNKSERVER, params.chunkservers)
            .nodes("client", params.clients);
    }

    #[cfg(not(seedbed_real))]
    fn swarm(&self, params: &Params) -> seedbed::system::Swarm {
        crate::testing::swarm(params)
    }
}
