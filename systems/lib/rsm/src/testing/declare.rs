//! The declarations of a system whose servers are one group of replicas.

use seedbed::system::Swarm;
use seedbed::{Manifest, System};

use super::{ExecutedByAll, checks};
use crate::{StateMachine, service};

/// Declares the service of the state machine `S`, and the checks and metrics of every system on Raft.
pub fn declare<Sys: System, S: StateMachine>(m: &mut Manifest<Sys>) {
    m.service::<service::Service<S>>();
    checks::declare(m);
    m.per_group().consistency::<ExecutedByAll>();
}

/// The faults that replicas and their clients survive: those of Raft, and restarts of clients.
pub fn swarm(raft: &raft::Config) -> Swarm {
    Swarm { client_restarts: true, ..raft::testing::swarm(raft) }
}
