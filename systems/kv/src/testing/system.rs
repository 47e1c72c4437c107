//! The system as `seedbed` sees it.

use rsm::testing::operator;
use seedbed::check::Linearizable;
use seedbed::models::{self, StoreOp};
use seedbed::system::Swarm;
use seedbed::{DynSystem, Manifest, Phase, System, Topology};

use super::workload::boundaries;
use super::{bugs, workload};
use crate::{Params, server};

/// A key/value store on Raft.
pub fn system() -> Box<dyn DynSystem> {
    Box::new(Kv)
}

struct Kv;

impl System for Kv {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("kv", "A key/value store on Raft").ops::<StoreOp>();
        m.workload("mixed", workload::mixed)
            .workload("registers", workload::registers)
            .workload("boundaries", boundaries::boundaries)
            .precondition("boundaries", boundaries::fits_the_model)
            .excludes("boundaries", &["boundaries", "mixed", "registers"])
            .workload("read-all", workload::read_all)
            .suggest(Phase::Main, "mixed")
            .suggest(Phase::Final, "read-all");
        operator::declare(m, "kv", &[rsm::SERVER]);
        rsm::testing::declare(m, server::replica);
        m.check::<Linearizable<models::Store>>();
        bugs::declare(m);
    }

    fn build(&self, params: &Params, cluster: &mut Topology) {
        cluster.nodes(rsm::SERVER, params.replicas()).nodes("client", params.clients);
    }

    fn swarm(&self, params: &Params) -> Swarm {
        // With spares, a minority of the servers may be a majority of the voters.
        let swarm = Swarm { permanent_failures: (params.spares == 0).into(), ..rsm::testing::swarm(&params.raft) };
        rsm::testing::with_corruption(swarm, "kv", params.servers, params.spares)
    }
}
