//! The system as `seedbed` sees it.

use seedbed::check::Linearizable;
use seedbed::models::{Kv, KvOp};
use seedbed::system::Swarm;
use seedbed::{DynSystem, Manifest, Phase, System, Time, Topology};

use super::checks::{
    Backup, Failover, LastCopy, OneServerPerView, Primary, PrimaryHasState, ReplicasAgree, StateRestored, ViewOrder,
};
use super::metrics::OnBoth;
use super::{bugs, workload};
use crate::events::Applied;
use crate::{Params, server, view_service};

/// Primary/backup replication with a view service.
pub fn system() -> Box<dyn DynSystem> {
    Box::new(PrimaryBackup)
}

struct PrimaryBackup;

impl System for PrimaryBackup {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("primary_backup", "A key/value store on a primary and a backup, with a view service")
            .role("view", view_service::boot)
            .role("server", server::boot)
            .client_role("client")
            .ops::<KvOp>();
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

    fn build(&self, params: &Params, cluster: &mut Topology) {
        cluster.nodes("view", 1).nodes("server", params.servers).nodes("client", params.clients);
    }

    fn swarm(&self, _: &Params) -> Swarm {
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
}
