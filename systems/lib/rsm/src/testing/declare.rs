//! The declarations of a system whose servers are one group of replicas.

use std::rc::Rc;

use seedbed::system::Swarm;
use seedbed::{Manifest, System};

use super::{ExecutedByAll, checks};
use crate::{Options, PORT, SERVER, StateMachine, service};

/// Declares servers that run `replica`, clients, and what every system on Raft declares. `replica` is called on each
/// server at each boot; it returns the options of the replica and the state before the first command.
pub fn declare<Sys: System, S: StateMachine>(
    m: &mut Manifest<Sys>,
    replica: impl Fn(&Sys::Params) -> (Options, S) + 'static,
) {
    let replica = Rc::new(replica);
    let boot = move |params: Rc<Sys::Params>| {
        let replica = replica.clone();
        async move {
            let (options, initial) = replica(&params);
            service::run(options, initial, PORT, |_| ()).await;
        }
    };
    m.role(SERVER, boot).client_role("client").service::<service::Service<S>>();
    checks::declare(m);
    m.per_group().consistency::<ExecutedByAll>();
}

/// The faults that replicas and their clients survive: those of Raft, and restarts of clients.
pub fn swarm(raft: &raft::Config) -> Swarm {
    Swarm { client_restarts: true, ..raft::testing::swarm(raft) }
}
