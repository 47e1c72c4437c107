//! The system's roles and nodes, which are the same in the simulator and for real processes.

use seedbed::{Manifest, System, Topology};

use crate::directory::DIRECTORY;
use crate::look_aside::{CACHE, DATABASE, GUTTER, cluster_name};
use crate::write_back::{LOCKS, STORAGE};
use crate::{Params, Protocol, directory, look_aside, write_back};

/// Coherent caches.
pub struct Caches;

impl System for Caches {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("cache", "Coherent caches: with a directory, write-back with logs, or look-aside")
            .role(DIRECTORY, directory::server::boot)
            .role(LOCKS, write_back::boot_locks)
            .role(STORAGE, write_back::boot_storage)
            .role(DATABASE, look_aside::server::boot_database)
            .role(CACHE, look_aside::server::boot)
            .client_role("client");
        #[cfg(not(seedbed_real))]
        crate::testing::declare(m);
    }

    fn build(&self, params: &Params, cluster: &mut Topology) {
        if let Some(conflict) = params.conflict() {
            cluster.refuse(conflict);
        }
        match params.protocol {
            Protocol::Directory => drop(cluster.nodes(DIRECTORY, 1)),
            Protocol::WriteBack => drop(cluster.nodes(LOCKS, params.replicas()).nodes(STORAGE, params.replicas())),
            Protocol::LookAside => {
                cluster.nodes(DATABASE, params.replicas());
                for nth in 0..params.clusters {
                    cluster.group(&cluster_name(nth), CACHE, params.cache_servers);
                }
                if params.gutters > 0 {
                    cluster.group(GUTTER, CACHE, params.gutters);
                }
            }
        }
        cluster.nodes("client", params.clients);
    }

    #[cfg(not(seedbed_real))]
    fn swarm(&self, params: &Params) -> seedbed::system::Swarm {
        crate::testing::swarm(params)
    }
}
