//! What the system declares to the simulator, besides its roles and nodes.

use seedbed::check::Linearizable;
use seedbed::models::{Kv, KvOp};
use seedbed::system::Swarm;
use seedbed::{DynSystem, Manifest, Phase, Time};

use super::checks::{
    Backup, Failover, LastCopy, OneServerPerView, Primary, PrimaryHasState, ReplicasAgree, StateRestored, ViewOrder,
};
use super::metrics::OnBoth;
use super::{bugs, workload};
use crate::events::Applied;
use crate::{Params, PrimaryBackup};

/// Returns the system, for `dst` and for tests.
pub fn system() -> Box<dyn DynSystem> {
    Box::new(PrimaryBackup)
}

/// Declares the workloads, events, checks, metrics and planted bugs.
pub(crate) fn declare(m: &mut Manifest<PrimaryBackup>) {
    m.ops::<KvOp>();
    m.workload("mixed", workload::mixed)
        .precondition("mixed", workload::Mixed::is_consistent)
        .workload("read-all", workload::read_all)
        .workload("settle", workload::settle)
        .suggest_on(Phase::Setup, "settle", "client-0")
        .suggest(Phase::Main, "mixed")
        .suggest(Phase::Final, "read-all");
    m.events_in_module_of::<Applied>().event::<storage::BackingOff>();
    m.selector::<Primary>().selector::<Backup>().protected::<LastCopy>();
    m.check::<Linearizable<Kv>>()
        .invariant::<OneServerPerView>()
        .invariant::<ViewOrder>()
        .invariant::<PrimaryHasState>()
        .invariant::<ReplicasAgree>()
        .invariant::<StateRestored>()
        .invariant::<Failover>();
    m.consistency::<OnBoth>();
    // Most datagrams are pings, and go to the view service; what servers are there for is to apply operations.
    m.work::<Applied>();
    m.service::<crate::messages::Service>().service::<crate::messages::ViewService>();
    bugs::declare(m);
}

/// Returns the faults that the system survives with these parameters.
pub(crate) fn swarm(_: &Params) -> Swarm {
    Swarm {
        full_disks: "view".into(),
        wipes: "server".into(),
        client_restarts: true,
        // No guarantee depends on a clock.
        drift_ppm: 250_000,
        clock_offset: Time::from_secs(60),
        ..Swarm::default()
    }
}
