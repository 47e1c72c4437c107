//! The system as `seedbed` sees it.

use raft::testing::checks::CertainOutcomes;
use raft::testing::metrics::AppliedByAll;
use raft::testing::operator::{MembershipArgs, TransferArgs};
use seedbed::scenario::Diagnostic;
use seedbed::system::Swarm;
use seedbed::{DynSystem, Manifest, Phase, System, Topology};

use super::checks::{AckedIsApplied, Ordered};
use super::workload;
use super::workload::{GROUP, LogOp};
use crate::events::Acked;
use crate::{Params, server};

/// A replicated log.
pub fn system() -> Box<dyn DynSystem> {
    Box::new(RaftLog)
}

struct RaftLog;

impl System for RaftLog {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("raft", "A log that servers agree on with Raft")
            .role(GROUP, server::boot)
            .client_role("client")
            .ops::<LogOp>();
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

    fn build(&self, params: &Params, cluster: &mut Topology) {
        cluster.nodes(GROUP, params.servers + params.spares).nodes("client", params.clients);
        let tuning = |params: &Params| (params.snapshot_bytes, params.raft.snapshot_chunk);
        if params.snapshot_every == 0 && tuning(params) != tuning(&Params::default()) {
            cluster.refuse(
                Diagnostic::error(
                    "`snapshot_bytes` and `raft.snapshot_chunk` have no effect with `snapshot_every = 0`",
                )
                .help("remove them, or make snapshots"),
            );
        }
    }

    fn swarm(&self, params: &Params) -> Swarm {
        // With spares, a minority of the servers may be a majority of the voters.
        let permanent_failures = (params.spares == 0).into();
        let swarm = Swarm { client_restarts: true, permanent_failures, ..raft::testing::swarm(&params.raft) };
        raft::testing::with_corruption(swarm, "raft", params.servers, params.spares)
    }
}
