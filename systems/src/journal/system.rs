//! The system as `sim` sees it.

use sim::{Cluster, Manifest, Phase, System};

use super::answers::Answers;
use super::checks::{Durable, ReadBack, TheOnlyDisk};
use super::events::Asked;
use super::findings::Findings;
use super::images::Reopens;
use super::marked::Marked;
use super::model::Model;
use super::ordered::Ordered;
use super::params::Params;
use super::redundant::Redundant;
use super::tidy::Tidy;
use super::visible::OnDisk;
use super::workload::JournalOp;
use super::{bugs, server, workload};

/// A journal on one disk.
pub struct Journal;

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
        m.events_in_module_of::<Asked>();
        m.protected::<TheOnlyDisk>();
        m.check::<Ordered>().invariant::<Durable>().invariant::<ReadBack>().invariant::<Redundant>();
        m.invariant::<Model>().invariant::<Findings>().invariant::<Marked>().invariant::<Tidy>().invariant::<Answers>();
        m.image_check::<Reopens>("journal");
        m.consistency::<OnDisk>();
        bugs::declare(m);
    }

    fn build(&self, params: &Params, cluster: &mut Cluster) {
        cluster.nodes("journal", 1).nodes("client", params.clients);
    }
}
