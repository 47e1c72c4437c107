//! What the system declares to the simulator, besides its roles and nodes.

use seedbed::system::Swarm;
use seedbed::{DynSystem, Manifest, Phase, Time};

use super::checks::{
    Availability, Compaction, DamageClassified, Durable, MarksDurable, Model, Ordered, ReadBack, Reopens,
    SnapshotRedundancy,
};
use super::metrics::OnDisk;
use super::workload::JournalOp;
use super::{bugs, workload};
use crate::events::Asked;
use crate::{Journal, Params};

/// Returns the system, for `dst` and for tests.
pub fn system() -> Box<dyn DynSystem> {
    Box::new(Journal)
}

/// Declares the workloads, events, checks, metrics and planted bugs.
pub(crate) fn declare(m: &mut Manifest<Journal>) {
    m.ops::<JournalOp>();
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

/// Returns the faults that the system survives with these parameters.
pub(crate) fn swarm(_: &Params) -> Swarm {
    // With one copy, damage loses records. The journal promises to notice that, and to serve the others.
    Swarm {
        timeout: Time::from_millis(300),
        full_disks: true.into(),
        corruption: true.into(),
        client_restarts: true,
        ..Swarm::default()
    }
}
