//! What the system declares to the simulator, besides its roles and nodes.

use rsm::testing::operator;
use seedbed::check::Linearizable;
use seedbed::models::{self, StoreOp};
use seedbed::system::Swarm;
use seedbed::{DynSystem, Manifest, Phase};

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
use crate::look_aside::{CACHE, DATABASE};
use crate::write_back::events::Changed;
use crate::write_back::{LOCKS, STORAGE};
use crate::{Caches, Params, Protocol};

/// Returns the system, for `dst` and for tests.
pub fn system() -> Box<dyn DynSystem> {
    Box::new(Caches)
}

/// Declares the workloads, events, checks, metrics and planted bugs.
pub(crate) fn declare(m: &mut Manifest<Caches>) {
    m.ops::<CacheOp>()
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

/// Returns the faults that the system survives with these parameters.
pub(crate) fn swarm(params: &Params) -> Swarm {
    // Only the servers on Raft need their disks.
    let wipes = match params.protocol {
        Protocol::Directory => DIRECTORY.into(),
        Protocol::WriteBack => false.into(),
        Protocol::LookAside => CACHE.into(),
    };
    Swarm { wipes, ..rsm::testing::swarm(&params.raft) }
}
