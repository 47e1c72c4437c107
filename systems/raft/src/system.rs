//! The system's roles and nodes, which are the same in the simulator and for real processes.

use seedbed::scenario::Diagnostic;
use seedbed::{Manifest, System, Topology};

use crate::server::GROUP;
use crate::{Params, server};

/// A replicated log.
pub struct RaftLog;

impl System for RaftLog {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("raft", "A log that servers agree on with Raft").role(GROUP, server::boot).client_role("client");
        #[cfg(not(seedbed_real))]
        crate::testing::declare(m);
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

    #[cfg(not(seedbed_real))]
    fn swarm(&self, params: &Params) -> seedbed::system::Swarm {
        crate::testing::swarm(params)
    }
}
