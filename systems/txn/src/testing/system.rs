//! The system as `sim` sees it.

use rsm::testing::operator;
use sim::check::Isolated;
use sim::check::transactions::Txn;
use sim::{Cluster, DynSystem, Manifest, Phase, System};

use super::checks::{AtomicCommit, Bank, Conserved, LocksHeld, NonBlocking, OldestFirst, Placement, TwoPhaseLocking};
use super::metrics::{Blocked, Installed};
use super::{bugs, workload};
use crate::events::{Committed, Decided};
use crate::variants::{Concurrency, Protocol, Timestamps};
use crate::{Params, coordinator, groups, termination};

/// Distributed transactions.
pub fn system() -> Box<dyn DynSystem> {
    Box::new(Txns)
}

struct Txns;

impl System for Txns {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("txn", "Distributed transactions: two-phase and three-phase commit over participants on Raft")
            .role(groups::COORDINATOR, coordinator::boot)
            .role(groups::PARTICIPANT, termination::boot)
            .client_role("client")
            .ops::<Txn>()
            .ops::<Bank>()
            .events_in_module_of::<Committed>();
        m.workload("lists", workload::lists)
            .workload("registers", workload::registers)
            .workload("bank", workload::bank)
            .workload("settle", workload::settle)
            .suggest(Phase::Main, "lists")
            .suggest(Phase::Final, "settle");
        operator::declare(m, "txn", &[groups::COORDINATOR, groups::PARTICIPANT]);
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

    fn build(&self, params: &Params, cluster: &mut Cluster) {
        let has_snapshots = params.concurrency == Concurrency::Snapshot || params.timestamps == Timestamps::Clocks;
        if params.protocol == Protocol::ThreePhase && has_snapshots {
            cluster.refuse("three-phase commit needs `concurrency = \"locking\"` and `timestamps = \"oracle\"`");
        }
        if params.protocol == Protocol::ThreePhase && params.replicas() > 1 {
            cluster.refuse("three-phase commit needs `servers = 1` without `spares`: its participants are single servers that crash");
        }
        if !params.raft.noop {
            cluster.refuse("transactions need `raft.noop = true`: a new coordinator waits for an entry of its term");
        }
        cluster.nodes(groups::COORDINATOR, params.replicas());
        for number in 1..=params.participants {
            cluster.group(&format!("{}-{number}", groups::PARTICIPANT), groups::PARTICIPANT, params.replicas());
        }
        cluster.nodes("client", params.clients);
    }
}
