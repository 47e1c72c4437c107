//! What the system declares to the simulator, besides its roles and nodes.

use dfs::events::{
    Acked, Applied, CloneFailed, Cloning, Confirmed, Damaged, Dropped, Excluded, Freezing, GarbageCollected,
    HoldsLease, Joined, Leased, Members, Replicas, Trashed,
};
use dfs::server::MASTER;
use dfs::testing::checks::{
    ChunksStay, DamageHasACause, LastReplica, NothingStaleServed, OnAllMembers, OnePrimary, ReplicasRecover,
};
use rsm::testing::operator;
use seedbed::system::Swarm;
use seedbed::{DynSystem, Manifest, Phase, Time};

use super::checks::{CommittedOnce, Locality, OutputsStay, Run, SameAsSequential};
use super::metrics::Completion;
use super::{bugs, workload};
use crate::events::{Mapped, MappedLocally, Started};
use crate::server::{MACHINE, SCHEDULER};
use crate::{MapReduce, Params};

/// Returns the system, for `dst` and for tests.
pub fn system() -> Box<dyn DynSystem> {
    Box::new(MapReduce)
}

/// Declares the workloads, events, checks, metrics and planted bugs.
pub(crate) fn declare(m: &mut Manifest<MapReduce>) {
    m.ops::<Run>()
        .events_in_module_of::<Started>()
        .event::<Leased>()
        .event::<Members>()
        .event::<Replicas>()
        .event::<Freezing>()
        .event::<Excluded>()
        .event::<Trashed>()
        .event::<Cloning>()
        .event::<CloneFailed>()
        .event::<Joined>()
        .event::<GarbageCollected>()
        .event::<HoldsLease>()
        .event::<Confirmed>()
        .event::<Applied>()
        .event::<Acked>()
        .event::<Damaged>()
        .event::<Dropped>();
    m.workload("jobs", workload::jobs)
        .precondition("jobs", workload::Jobs::suit_jobs)
        .workload("last", workload::last)
        .precondition("last", workload::Jobs::suit_last)
        .suggest(Phase::Main, "jobs")
        .suggest(Phase::Final, "last");
    operator::declare(m, "mapreduce", &[MASTER, SCHEDULER]);
    m.service::<crate::messages::WorkerService>()
        .service::<rsm::service::Service<crate::scheduler::Scheduler>>()
        .service::<dfs::messages::ChunkService>()
        .service::<rsm::service::Service<dfs::master::Master>>();
    rsm::testing::checks::declare(m);
    m.check::<SameAsSequential>()
        .invariant::<CommittedOnce>()
        .invariant::<Locality>()
        .invariant::<OutputsStay>()
        .invariant::<ReplicasRecover>()
        .invariant::<OnAllMembers>()
        .invariant::<OnePrimary>()
        .invariant::<NothingStaleServed>()
        .invariant::<DamageHasACause>()
        .invariant::<ChunksStay>()
        .protected::<LastReplica>()
        .consistency::<Completion>()
        .work::<Mapped>()
        .work::<MappedLocally>()
        .share::<MappedLocally, Mapped>("locality");
    bugs::declare(m);
}

/// Returns the faults that the system survives with these parameters.
pub(crate) fn swarm(params: &Params) -> Swarm {
    Swarm {
        timeout: Time::from_millis(500),
        corruption: MACHINE.into(),
        wipes: MACHINE.into(),
        ..rsm::testing::swarm(&params.dfs.raft)
    }
}
