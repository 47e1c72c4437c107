//! The system as `seedbed` sees it.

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
use seedbed::{DynSystem, Manifest, Phase, System, Time, Topology};

use super::checks::{CommittedOnce, Locality, OutputsStay, Run, SameAsSequential};
use super::metrics::Completion;
use super::{bugs, workload};
use crate::events::{Mapped, MappedLocally, Started};
use crate::server::{MACHINE, SCHEDULER};
use crate::{Params, server};

/// MapReduce on a distributed file system.
pub fn system() -> Box<dyn DynSystem> {
    Box::new(MapReduce)
}

struct MapReduce;

impl System for MapReduce {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("mapreduce", "MapReduce on the distributed file system: a scheduler on Raft, and workers")
            .role(MASTER, server::boot_master)
            .role(SCHEDULER, server::boot_scheduler)
            .role(MACHINE, server::boot_machine)
            .client_role("client")
            .ops::<Run>()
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

    fn swarm(&self, params: &Params) -> Swarm {
        Swarm {
            timeout: Time::from_millis(500),
            corruption: MACHINE.into(),
            wipes: MACHINE.into(),
            ..rsm::testing::swarm(&params.dfs.raft)
        }
    }
}
