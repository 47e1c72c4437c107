//! The system as `sim` sees it.

use rsm::testing::operator;
use sim::check::Linearizable;
use sim::{Cluster, DynSystem, Manifest, Phase, System};

use super::checks::{
    DamageHasACause, FileOp, LastReplica, NameOp, Names, NothingStaleServed, OnAllMembers, OnePrimary, RecordsStay,
    RegularReads,
};
use super::metrics::{Acknowledged, TooFewReplicas};
use super::{bugs, workload};
use crate::events::{Applied, Leased};
use crate::server::MASTER;
use crate::{Params, chunkserver, server};

/// The role of the chunkservers.
const CHUNKSERVER: &str = "chunkserver";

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
            .workload("names", workload::names)
            .workload("restored", workload::restored)
            .workload("settle", workload::settle)
            .suggest(Phase::Main, "mixed")
            .suggest(Phase::Final, "settle");
        operator::declare(m, "dfs", &[MASTER]);
        rsm::testing::checks::declare(m);
        m.check::<RegularReads>()
            .check::<RecordsStay>()
            .check::<Linearizable<Names>>()
            .invariant::<OnAllMembers>()
            .invariant::<OnePrimary>()
            .invariant::<NothingStaleServed>()
            .invariant::<DamageHasACause>()
            .protected::<LastReplica>()
            .consistency::<Acknowledged>()
            .recovery::<TooFewReplicas>("replicas")
            .work::<Applied>();
        bugs::declare(m);
    }

    fn build(&self, params: &Params, cluster: &mut Cluster) {
        if let Some(problem) = params.problem() {
            cluster.refuse(problem);
        }
        cluster
            .nodes(MASTER, params.replicas())
            .nodes(CHUNKSERVER, params.chunkservers)
            .nodes("client", params.clients);
    }
}
