//! The workloads that have a `rate`, and the requests that still wait for their clients when the main phase ends.

use std::rc::Rc;

use seedbed_core::api::arrivals::Arrivals;
use seedbed_core::api::history::Entry;
use seedbed_core::base::NodeId;
use seedbed_core::base::seed::Seed;
use seedbed_core::world;

use super::prepare::Prepared;
use crate::scenario::{Diagnostic, ScenarioError};

/// The number of waiting requests of one workload that are measured. It bounds the memory of a hopeless overload.
const MAX_BACKLOG: usize = 200_000;

/// The arrivals of a workload, with the clients that serve them.
pub(super) struct OpenLoop {
    /// The index of the workload in the plan.
    workload: usize,
    arrivals: Rc<Arrivals>,
    clients: Vec<NodeId>,
}

impl Prepared<'_> {
    /// Begins the arrivals of the workload with this index, if it has a rate.
    pub(super) fn begin_arrivals(&self, workload: usize, clients: &[NodeId]) -> Option<Rc<Arrivals>> {
        let plan = &self.run.plan;
        let rate = plan.workloads[workload].rate?;
        let mut open_loops = self.open_loops.borrow_mut();
        let period = world::now()..world::now() + plan.run.main.nanos();
        let arrivals = Rc::new(Arrivals::new(Seed(self.run.seed), &open_loops.len().to_string(), rate, period));
        open_loops.push(OpenLoop { workload, arrivals: arrivals.clone(), clients: clients.to_vec() });
        Some(arrivals)
    }

    /// Reports a workload that ignores its rate. Only a run shows that.
    pub(super) fn check_arrivals(&self) -> Result<(), ScenarioError> {
        let main = self.injector.main_phase();
        for OpenLoop { workload, arrivals, clients } in self.open_loops.borrow().iter() {
            // Faults may have kept all of its clients from running.
            let is_of_clients = |entry: &Entry| clients.contains(&entry.node) && main.contains(&entry.invoked);
            if !arrivals.is_used() && world::with(|world| world.history.entries().iter().any(is_of_clients)) {
                let name = &self.run.plan.workloads[*workload].name;
                let problem = Diagnostic::error(format!("the workload `{name}` does not support `rate`"))
                    .label("it sets its own pace")
                    .help("remove `rate`, or let the workload call `Client::await_arrival` before each operation");
                return Err(self.run.scenario.error(vec![problem.at(name.span())]));
            }
        }
        Ok(())
    }

    /// Removes the requests that no client has taken. Returns the time of each, and a client that it waited for.
    pub(super) fn take_backlog(&self) -> Vec<(NodeId, u64)> {
        let mut backlog = Vec::new();
        for OpenLoop { arrivals, clients, .. } in self.open_loops.take() {
            backlog.extend(clients.into_iter().cycle().zip(arrivals.drain()).take(MAX_BACKLOG));
        }
        backlog
    }
}
