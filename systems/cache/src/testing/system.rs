//! The system as `seedbed` sees it.

use rsm::testing::operator;
use seedbed::check::Linearizable;
use seedbed::models::{self, StoreOp};
use seedbed::system::Swarm;
use seedbed::{DynSystem, Manifest, Phase, System, Topology};

use super::checks::{
    BoundedStaleness, CopiesListed, LatestValue, LocksCover, OneServer, ReplayedOnce, SingleWriter, UniqueNumbers,
    ValidReads,
};
use super::metrics::Coherent;
use super::workload::CacheOp;
use super::{bugs, workload};
use crate::directory::DIRECTORY;
use crate::directory::events::{Granted, Read, Wrote};
use crate::events::Holds;
use crate::look_aside::events::{Hit, Missed};
use crate::look_aside::{CACHE, DATABASE, GUTTER, cluster_name};
use crate::write_back::events::Changed;
use crate::write_back::{LOCKS, STORAGE};
use crate::{Params, Protocol, directory, look_aside, write_back};

/// Coherent caches.
pub fn system() -> Box<dyn DynSystem> {
    Box::new(Caches)
}

struct Caches;

impl System for Caches {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("cache", "Coherent caches: with a directory, write-back with logs, or look-aside")
            .role(DIRECTORY, directory::server::boot)
            .role(LOCKS, write_back::boot_locks)
            .role(STORAGE, write_back::boot_storage)
            .role(DATABASE, look_aside::server::boot_database)
            .role(CACHE, look_aside::server::boot)
            .client_role("client")
            .ops::<CacheOp>()
            .ops::<StoreOp>()
            .events_in_module_of::<Granted>()
            .events_in_module_of::<Changed>()
            .events_in_module_of::<Hit>()
            .events_in_module_of::<Holds>();
        m.workload("mixed", workload::mixed)
            .workload("each", workload::each)
            .precondition("mixed", |cx, _: workload::Mixed| workload::has_unique_values(cx))
            .precondition("each", |cx, _: workload::Each| workload::has_unique_values(cx))
            .suggest(Phase::Main, "mixed")
            .suggest(Phase::Final, "each");
        operator::declare(m, "cache", &[LOCKS, STORAGE, DATABASE]);
        m.service::<crate::directory::messages::Directory>()
            .service::<crate::directory::messages::Cache>()
            .service::<crate::look_aside::messages::CacheServer>()
            .service::<crate::write_back::messages::Holder>()
            .service::<rsm::service::Service<crate::look_aside::database::Database>>()
            .service::<rsm::service::Service<crate::write_back::locks::Locks>>()
            .service::<rsm::service::Service<crate::write_back::storage::Storage>>();
        rsm::testing::checks::declare(m);
        m.check::<Linearizable<models::Store>>()
            .check::<ValidReads>()
            .invariant::<LatestValue>()
            .invariant::<SingleWriter>()
            .invariant::<ReplayedOnce>()
            .invariant::<BoundedStaleness>()
            .invariant::<CopiesListed>()
            .invariant::<LocksCover>()
            .invariant::<OneServer>()
            .invariant::<UniqueNumbers>()
            .consistency::<Coherent>()
            .work::<Read>()
            .work::<Wrote>()
            .work::<Changed>()
            .work::<Hit>()
            .share::<Hit, Missed>("hit rate");
        bugs::declare(m);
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

    fn swarm(&self, params: &Params) -> Swarm {
        // Only the servers on Raft need their disks.
        let wipes = match params.protocol {
            Protocol::Directory => DIRECTORY.into(),
            Protocol::WriteBack => false.into(),
            Protocol::LookAside => CACHE.into(),
        };
        Swarm { wipes, ..rsm::testing::swarm(&params.raft) }
    }
}
