//! The system's roles and nodes, which are the same in the simulator and for real processes.

use seedbed::{Manifest, System, Topology};

use crate::{Params, groups, server};

/// A sharded key/value store.
pub struct ShardKv;

impl System for ShardKv {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("shardkv", "A sharded key/value store: replica groups on Raft, and a controller")
            .role(groups::CONTROLLER, server::boot_controller)
            .role(groups::SHARD, server::boot_shard)
            .client_role("client");
        #[cfg(not(seedbed_real))]
        crate::testing::declare(m);
    }

    fn build(&self, params: &Params, cluster: &mut Topology) {
        if let Some(conflict) = params.conflict() {
            cluster.refuse(conflict);
        }
        cluster.nodes(groups::CONTROLLER, params.replicas());
        for gid in 1..=params.groups {
            cluster.group(&format!("{}-{gid}", groups::SHARD), groups::SHARD, params.replicas());
        }
        cluster.nodes("client", params.clients).operators(params.operators);
    }

    #[cfg(not(seedbed_real))]
    fn swarm(&self, params: &Params) -> seedbed::system::Swarm {
        crate::testing::swarm(params)
    }
}
