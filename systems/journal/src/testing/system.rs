//! The system as `seedbed` sees it.

use seedbed::system::Swarm;
use seedbed::{DynSystem, Manifest, Phase, System, Time, Topology};

use super::checks::{
    Availability, Compaction, DamageClassified, Durable, MarksDurable, Model, Ordered, ReadBack, Reopens,
    SnapshotRedundancy,
};
use super::metrics::OnDisk;
use super::workload::JournalOp;
use super::{bugs, workload};
use crate::events::Asked;
use crate::{Params, server};

/// A journal on one disk.
pub fn system() -> Box<dyn DynSystem> {
    Box::new(Journal)
}

struct Journal;

impl System for Journal {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("journal", "A journal on one disk: appends are acknowledged when they would survive a crash")
            .role("journal", server::boot)
            .client_role("client")
            .ops::<JournalOp>();
        m.workload("append", workload::append)
            .workload("read-all", workload::read_all)
            .suggest(Phase::Main, "append")
            .suggest(Phase::Final, "read-all");
        m.events_in_module_of::<Asked>().event::<storage::BackingOff>();
        m.check::<Ordered>().invariant::<Durable>().invariant::<ReadBack>().invariant::<SnapshotRedundancy>();
        m.invariant::<Model>()
            .invariant::<DamageClassified>()
            .invariant::<MarksDurable>()
            .invariant::<Compaction>()
            .invariant::<Availability>();
        m.crash_state_check::<Reopens>("journal");
        m.consistency::<OnDisk>();
        m.service::<crate::messages::Service>();
        bugs::declare(m);
    }

    fn build(&self, params: &Params, cluster: &mut Topology) {
        cluster.nodes("journal", 1).nodes("client", params.clients);
    }

    fn swarm(&self, _: &Params) -> Swarm {
        // With one copy, damage loses records. The journal promises to notice that, and to serve the others.
        Swarm {
            timeout: Time::from_millis(300),
            full_disks: true.into(),
            corruption: true.into(),
            client_restarts: true,
            ..Swarm::default()
        }
    }
}
