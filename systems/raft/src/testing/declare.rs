//! What the system declares to the simulator, besides its roles and nodes.

use raft::testing::checks::CertainOutcomes;
use raft::testing::metrics::AppliedByAll;
use raft::testing::operator::{MembershipArgs, TransferArgs};
use seedbed::system::Swarm;
use seedbed::{DynSystem, Manifest, Phase};

use super::checks::{AckedIsApplied, Ordered};
use super::workload;
use super::workload::LogOp;
use crate::events::Acked;
use crate::server::GROUP;
use crate::{Params, RaftLog};

/// Returns the system, for `dst` and for tests.
pub fn system() -> Box<dyn DynSystem> {
    Box::new(RaftLog)
}

/// Declares the workloads, events, checks, metrics and planted bugs.
pub(crate) fn declare(m: &mut Manifest<RaftLog>) {
    m.ops::<LogOp>();
    m.workload("mixed", workload::mixed)
        .workload("read-all", workload::read_all)
        .group_action("raft.transfer", &[GROUP], workload::transfer)
        .positions("raft.transfer", TransferArgs::POSITIONS)
        .group_action("raft.members", &[GROUP], workload::members)
        .positions("raft.members", MembershipArgs::POSITIONS)
        .precondition("raft.members", |_, args: MembershipArgs| args.check())
        .suggest(Phase::Main, "mixed")
        .suggest(Phase::Final, "read-all");
    m.service::<crate::server::LogService>();
    raft::testing::declare(m);
    m.event::<Acked>();
    m.check::<Ordered>();
    m.per_group().invariant::<AckedIsApplied>().invariant::<CertainOutcomes>().consistency::<AppliedByAll>();
    super::bugs::declare(m);
}

/// Returns the faults that the system survives with these parameters.
pub(crate) fn swarm(params: &Params) -> Swarm {
    // With spares, a minority of the servers may be a majority of the voters.
    let permanent_failures = (params.spares == 0).into();
    let swarm = Swarm { client_restarts: true, permanent_failures, ..raft::testing::swarm(&params.raft) };
    raft::testing::with_corruption(swarm, "raft", params.servers, params.spares)
}
