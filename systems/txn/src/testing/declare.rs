//! What the system declares to the simulator, besides its roles and nodes.

use rsm::testing::operator;
use seedbed::check::Isolated;
use seedbed::check::transactions::Txn;
use seedbed::system::Swarm;
use seedbed::{DynSystem, Manifest, Phase};

use super::checks::{AtomicCommit, Bank, Conserved, LocksHeld, NonBlocking, OldestFirst, Placement, TwoPhaseLocking};
use super::metrics::{Blocked, Installed};
use super::workload::Mixed;
use super::{bugs, workload};
use crate::events::{Committed, Decided};
use crate::variants::{Protocol, Timestamps};
use crate::{Params, Txns, groups};

/// Returns the system, for `dst` and for tests.
pub fn system() -> Box<dyn DynSystem> {
    Box::new(Txns)
}

/// Declares the workloads, events, checks, metrics and planted bugs.
pub(crate) fn declare(m: &mut Manifest<Txns>) {
    m.ops::<Txn>().ops::<Bank>().events_in_module_of::<Committed>();
    m.workload("lists", workload::lists)
        .workload("registers", workload::registers)
        .workload("bank", workload::bank)
        .workload("settle", workload::settle)
        .precondition("lists", |cx, args: Mixed| args.fits(cx.count, true))
        .precondition("registers", |cx, args: Mixed| args.fits(cx.count, false))
        .precondition("bank", workload::has_audits)
        .suggest(Phase::Main, "lists")
        .suggest(Phase::Final, "settle");
    operator::declare(m, "txn", &[groups::COORDINATOR, groups::PARTICIPANT]);
    m.service::<crate::messages::Coordination>()
        .service::<rsm::service::Service<crate::decisions::Decisions>>()
        .service::<rsm::service::Service<crate::participant::Participant>>();
    rsm::testing::checks::declare(m);
    m.check::<Isolated>()
        .check::<Conserved>()
        .invariant::<AtomicCommit>()
        .invariant::<LocksHeld>()
        .invariant::<Placement>()
        .invariant::<OldestFirst>()
        .invariant::<NonBlocking>()
        .consistency::<Installed>()
        .recovery::<Blocked>("in-doubt")
        .work::<Decided>();
    m.per_group().invariant::<TwoPhaseLocking>();
    bugs::declare(m);
}

/// Returns the faults that the system survives with these parameters.
pub(crate) fn swarm(params: &Params) -> Swarm {
    let swarm = rsm::testing::swarm(&params.raft);
    match (params.protocol, params.timestamps) {
        // It assumes a synchronous network, and servers that are either up and quick or down.
        (Protocol::ThreePhase, _) => Swarm {
            pauses: false.into(),
            partitions: false.into(),
            bad_links: false.into(),
            slow_disks: false.into(),
            disk_errors: false.into(),
            full_disks: false.into(),
            failpoints: false,
            actions: Some(Vec::new()),
            ..swarm
        },
        // Drift would add to the error of the wall clocks.
        (_, Timestamps::Clocks) => Swarm { drift_ppm: 0, clock_offset: params.clock_error, ..swarm },
        (_, Timestamps::Oracle) => swarm,
    }
}
