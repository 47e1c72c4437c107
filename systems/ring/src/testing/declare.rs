//! What the system declares to the simulator, besides its roles and nodes.

use seedbed::system::Swarm;
use seedbed::{DynSystem, Manifest, Phase};

use super::checks::{
    AntiEntropy, FreshReads, NoResurrection, NothingLost, OnQuorum, Placement, RestoredState, RingOp, SafeDeletion,
    SessionGuarantees, UniqueWrites,
};
use super::metrics::OnOwners;
use super::{bugs, operator, workload};
use crate::events::Stored;
use crate::notes::Read;
use crate::version::Conflicts;
use crate::{Params, RingStore};

/// Returns the system, for `dst` and for tests.
pub fn system() -> Box<dyn DynSystem> {
    Box::new(RingStore)
}

/// Declares the workloads, events, checks, metrics and planted bugs.
pub(crate) fn declare(m: &mut Manifest<RingStore>) {
    m.ops::<RingOp>().events_in_module_of::<Stored>().event::<storage::BackingOff>();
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

/// Returns the faults that the system survives with these parameters.
pub(crate) fn swarm(params: &Params) -> Swarm {
    let swarm = Swarm {
        // Bad links delay a message for up to three seconds, and tombstones must outlast every message.
        bad_links: (params.grace().as_secs() > 3).into(),
        full_disks: true.into(),
        client_restarts: true,
        // The last writer wins only while the clocks agree.
        drift_ppm: if params.conflicts == Conflicts::Siblings { 50_000 } else { 0 },
        ..Swarm::default()
    };
    // One node may lose data if each write is on another one too.
    if params.spares > 0 || params.write_quorum() < 2 {
        return swarm;
    }
    // A removal would lose a second disk. Only a strict node recovers its view before it acts on it.
    let actions = if params.sloppy { Vec::new() } else { vec!["ring.join".to_owned(), "ring.leave".to_owned()] };
    Swarm { corruption: "node-0".into(), wipes: "node-0".into(), actions: Some(actions), ..swarm }
}
