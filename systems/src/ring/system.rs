//! The system as `sim` sees it.

use sim::{Cluster, Manifest, Phase, System};

use super::checks::{FreshReads, NothingLost, ReplacedStaysReplaced, RingOp, SessionGuarantees};
use super::client::NODE;
use super::events::Stored;
use super::params::Params;
use super::visible::OnOwners;
use super::{bugs, operator, server, workload};

/// A key/value store on a ring of equal nodes.
pub struct RingStore;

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
        .events_in_module_of::<Stored>();
        m.workload("registers", workload::registers)
            .workload("mixed", workload::mixed)
            .workload("settle", workload::settle)
            .action("ring.join", operator::join)
            .action("ring.leave", operator::leave)
            .action("ring.remove", operator::remove)
            .suggest(Phase::Main, "mixed")
            .suggest(Phase::Final, "settle");
        m.check::<NothingLost>()
            .check::<ReplacedStaysReplaced>()
            .check::<SessionGuarantees>()
            .check::<FreshReads>()
            .consistency::<OnOwners>()
            .work::<Stored>();
        bugs::declare(m);
    }

    fn build(&self, params: &Params, cluster: &mut Cluster) {
        if let Some(problem) = params.problem() {
            cluster.refuse(problem);
        }
        cluster.nodes(NODE, params.nodes + params.spares).nodes("client", params.clients);
    }
}
