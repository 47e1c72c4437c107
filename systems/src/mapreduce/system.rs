//! The system as `sim` sees it.

use sim::{Cluster, Manifest, Phase, System};

use super::checks::{CommittedOnce, Run, SameAsSequential};
use super::events::{Mapped, MappedLocally, Started};
use super::params::Params;
use super::server::{self, MACHINE, SCHEDULER};
use super::visible::Completion;
use super::{bugs, workload};
use crate::dfs::checks::{DamageHasACause, NothingStaleServed, OnAllMembers, OneOfEach, OnePrimary};
use crate::dfs::events::{
    Acked, Applied, Confirmed, Copies, Damaged, Dropped, Forgot, Joined, Leads, Leased, Members, Replicas,
};
use crate::dfs::server::MASTER;
use crate::rsm::{self, operator};

/// MapReduce on a distributed file system.
pub struct MapReduce;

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
            .event::<Copies>()
            .event::<Joined>()
            .event::<Forgot>()
            .event::<Leads>()
            .event::<Confirmed>()
            .event::<Applied>()
            .event::<Acked>()
            .event::<Damaged>()
            .event::<Dropped>();
        m.workload("jobs", workload::jobs)
            .workload("last", workload::last)
            .suggest(Phase::Main, "jobs")
            .suggest(Phase::Final, "last");
        operator::declare(m, "mapreduce", &[MASTER, SCHEDULER]);
        rsm::checks::declare(m);
        m.check::<SameAsSequential>()
            .invariant::<CommittedOnce>()
            .invariant::<OnAllMembers>()
            .invariant::<OnePrimary>()
            .invariant::<NothingStaleServed>()
            .invariant::<DamageHasACause>()
            .protected::<OneOfEach>()
            .consistency::<Completion>()
            .work::<Mapped>()
            .work::<MappedLocally>()
            .share::<MappedLocally, Mapped>("locality");
        bugs::declare(m);
    }

    fn build(&self, params: &Params, cluster: &mut Cluster) {
        if let Some(problem) = params.problem() {
            cluster.refuse(problem);
        }
        cluster
            .nodes(MASTER, params.dfs.replicas())
            .nodes(SCHEDULER, params.dfs.replicas())
            .nodes(MACHINE, params.machines)
            .nodes("client", params.dfs.clients);
    }
}
