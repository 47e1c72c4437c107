//! The system as `seedbed` sees it.

use seedbed::system::Swarm;
use seedbed::{DynSystem, Manifest, Phase, System, Topology};

use super::checks::{
    AntiEntropy, FreshReads, NoResurrection, NothingLost, OnQuorum, Placement, RestoredState, RingOp, SafeDeletion,
    SessionGuarantees, UniqueWrites,
};
use super::metrics::OnOwners;
use super::{bugs, operator, workload};
use crate::client::NODE;
use crate::events::Stored;
use crate::notes::Read;
use crate::version::Conflicts;
use crate::{Params, server};

/// A key/value store on a ring of equal nodes.
pub fn system() -> Box<dyn DynSystem> {
    Box::new(RingStore)
}

struct RingStore;

impl System for RingStore {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name(
            "ring",
            "A highly available key/value store: consistent hashing, sloppy quorums, dotted version vectors",
        )
        .role(NODE, server::boot)
        .client_role("client")
        .ops::<RingOp>()
        .events_in_module_of::<Stored>()
        .event::<storage::BackingOff>();
        m.workload("registers", workload::registers)
            .workload("mixed", workload::mixed)
            .workload("settle", workload::settle)
            .action("ring.join", operator::join)
            .action("ring.leave", operator::leave)
            .action("ring.remove", operator::remove)
            .precondition("ring.join", operator::can_join)
            .precondition("ring.leave", operator::can_leave)
            .precondition("ring.remove", operator::can_remove)
            .suggest(Phase::Main, "mixed")
            .suggest(Phase::Final, "settle");
        m.check::<NothingLost>()
            .check::<NoResurrection>()
            .check::<SessionGuarantees>()
            .check::<FreshReads>()
            .invariant::<Placement>()
            .invariant::<RestoredState>()
            .invariant::<UniqueWrites>()
            .invariant::<SafeDeletion>()
            .invariant::<AntiEntropy>()
            .invariant::<OnQuorum>()
            .consistency::<OnOwners>()
            .work::<Stored>()
            .work_note::<Read>("ring.read");
        m.service::<crate::messages::Ring>();
        bugs::declare(m);
    }

    fn build(&self, params: &Params, cluster: &mut Topology) {
        if let Some(problem) = params.problem() {
            cluster.refuse(problem);
        }
        cluster.nodes(NODE, params.nodes + params.spares).nodes("client", params.clients);
    }

    fn swarm(&self, params: &Params) -> Swarm {
        let swarm = Swarm {
            // Bad links delay a message for up to three seconds, and tombstones must outlast every message.
            bad_links: (params.grace().as_secs() > 3).into(),
            full_disks: true.into(),
            client_restarts: true,
            // The last writer wins only while the clocks agree.
            drift_ppm: if params.conflicts == Conflicts::Siblings { 50_000 } else { 0 },
            ..Swarm::default()
        };
        // One node may lose data if each write is on another one too, and no node with a copy leaves. That node still
        // counts for quorums, so the store must not have promised fresh reads.
        match params.spares == 0 && params.write_quorum() >= 2 && !params.is_strict() {
            true => Swarm { corruption: "node-0".into(), actions: Some(Vec::new()), ..swarm },
            false => swarm,
        }
    }
}
