//! The system as `seedbed` sees it.

use rsm::testing::operator;
use seedbed::check::Linearizable;
use seedbed::system::Swarm;
use seedbed::{DynSystem, Manifest, Phase, System, Time, Topology};

use super::checks::{
    ChunksStay, DamageHasACause, FileOp, LastReplica, NameOp, Names, NothingStaleServed, OnAllMembers, OnePrimary,
    Placement, RecordsStay, RegularReads, ReplicasRecover,
};
use super::metrics::{Acknowledged, TooFewReplicas};
use super::{bugs, workload};
use crate::events::{Applied, Leased, ReadServed};
use crate::server::MASTER;
use crate::{Params, chunkserver, server};

/// The role of the chunkservers.
pub(super) const CHUNKSERVER: &str = "chunkserver";

/// A distributed file system.
pub fn system() -> Box<dyn DynSystem> {
    Box::new(Dfs)
}

struct Dfs;

impl System for Dfs {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("dfs", "A distributed file system after GFS: a master on Raft, and chunks with replicas")
            .role(MASTER, server::boot)
            .role(CHUNKSERVER, chunkserver::boot)
            .client_role("client")
            .ops::<FileOp>()
            .ops::<NameOp>()
            .events_in_module_of::<Leased>();
        m.workload("mixed", workload::mixed)
            .precondition("mixed", workload::Mixed::is_consistent)
            .workload("names", workload::names)
            .workload("restored", workload::restored)
            .workload("settle", workload::settle)
            .suggest(Phase::Main, "mixed")
            .suggest(Phase::Final, "settle");
        operator::declare(m, "dfs", &[MASTER]);
        m.service::<crate::messages::ChunkService>().service::<rsm::service::Service<crate::master::Master>>();
        rsm::testing::checks::declare(m);
        m.check::<RegularReads>()
            .check::<RecordsStay>()
            .check::<Linearizable<Names>>()
            .invariant::<OnAllMembers>()
            .invariant::<OnePrimary>()
            .invariant::<NothingStaleServed>()
            .invariant::<DamageHasACause>()
            .invariant::<ChunksStay>()
            .invariant::<ReplicasRecover>()
            .invariant::<Placement>()
            .protected::<LastReplica>()
            .consistency::<Acknowledged>()
            .recovery::<TooFewReplicas>("replicas")
            .work::<Applied>()
            .work_note::<ReadServed>("dfs.read");
        bugs::declare(m);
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

    fn swarm(&self, params: &Params) -> Swarm {
        Swarm {
            timeout: Time::from_millis(700),
            // Masters are few, and need a majority of intact disks.
            corruption: CHUNKSERVER.into(),
            wipes: CHUNKSERVER.into(),
            // `restored` only watches the chunks that another workload has written.
            workloads: ["mixed", "mixed", "mixed", "names"].map(String::from).into(),
            ..rsm::testing::swarm(&params.raft)
        }
    }
}
