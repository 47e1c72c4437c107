//! The system's roles and nodes, which are the same in the simulator and for real processes.

use seedbed::scenario::Diagnostic;
use seedbed::{Manifest, System, Topology};

use crate::{Params, server};

/// A sequencer on Raft.
pub struct Sequencer;

impl System for Sequencer {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("sequencer", "Consecutive numbers from a replicated state machine")
            .role(rsm::SERVER, server::boot)
            .client_role("client");
        #[cfg(not(seedbed_real))]
        crate::testing::declare(m);
    }

    fn build(&self, params: &Params, cluster: &mut Topology) {
        cluster.nodes(rsm::SERVER, params.replicas()).nodes("client", params.clients);
        if !params.raft.noop {
            cluster.refuse(Diagnostic::error(
                "the sequencer needs `raft.noop = true`: a leader's task waits for an entry of its term",
            ));
        }
        if params.snapshot_bytes == 0 && params.expansion_percent != Params::default().expansion_percent {
            cluster.refuse(
                Diagnostic::error("`expansion_percent` has no effect with `snapshot_bytes = 0`")
                    .help("remove one of them"),
            );
        }
    }

    #[cfg(not(seedbed_real))]
    fn swarm(&self, params: &Params) -> seedbed::system::Swarm {
        crate::testing::swarm(params)
    }
}
