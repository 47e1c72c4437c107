//! The clients of a run: they start the workloads of each phase, and restart some workloads after a crash.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use seedbed_core::api::arrivals::Arrivals;
use seedbed_core::base::{NodeId, Phase};
use seedbed_core::world;

use super::prepare::{Prepared, Run};
use crate::scenario::ScenarioError;
use crate::scenario::plan::WorkloadTable;
use crate::system::{ClientSlot, Instance, RoleMain};

/// The workloads of one phase: how many still run, and their stop flag.
#[derive(Clone, Default)]
pub(super) struct Running {
    pub left: Rc<Cell<usize>>,
    pub stop: Rc<Cell<bool>>,
    /// The clients that have not finished.
    pub clients: Rc<RefCell<Vec<NodeId>>>,
}

/// Counts a workload as done, however it ends.
struct Done {
    running: Running,
    node: NodeId,
    /// Whether the workload has returned.
    is_over: bool,
}

impl Drop for Done {
    fn drop(&mut self) {
        self.running.left.set(self.running.left.get() - 1);
        let mut clients = self.running.clients.borrow_mut();
        if let Some(at) = clients.iter().position(|client| *client == self.node) {
            clients.remove(at);
        }
        world::try_with(|world| {
            world.kernel.halted = true;
            // At the teardown of the run, all clients are up.
            world.effects.clients_lost += u64::from(!self.is_over && !world.kernel.is_up(self.node));
        });
    }
}

/// A workload of one client.
struct Work {
    instance: Rc<dyn Instance>,
    table: WorkloadTable,
    node: NodeId,
    /// The client's index, and the number of clients.
    index: usize,
    count: usize,
    running: Running,
    arrivals: Option<Rc<Arrivals>>,
    /// The client's incarnation at the last start.
    incarnation: Cell<u32>,
}

impl Work {
    /// Starts the workload, unless its client is down.
    fn start(&self) -> Result<(), crate::system::ReadError> {
        let Work { table, node, index, count, running, .. } = self;
        let slot =
            ClientSlot { index: *index, count: *count, stop: running.stop.clone(), arrivals: self.arrivals.clone() };
        self.incarnation.set(world::with(|world| world.kernel.incarnation(*node)));
        let future = self.instance.workload(table.name.get_ref(), slot, table.given_args())?;
        if let Some(future) = future
            && world::with(|world| world.kernel.is_up(*node))
        {
            running.left.set(running.left.get() + 1);
            running.clients.borrow_mut().push(*node);
            let done = Done { running: running.clone(), node: *node, is_over: false };
            let all = async move {
                let mut done = done;
                future.await;
                done.is_over = true;
                drop(done);
            };
            world::spawn_on(*node, Box::pin(all));
        }
        Ok(())
    }
}

/// The client nodes of a run.
#[derive(Clone)]
pub(super) struct Clients {
    pub nodes: Rc<[NodeId]>,
    /// The workloads that start again when their client boots.
    restartable: Rc<RefCell<Vec<Rc<Work>>>>,
}

impl Clients {
    pub(super) fn new(nodes: Vec<NodeId>) -> Clients {
        Clients { nodes: nodes.into(), restartable: Rc::default() }
    }

    /// The code of a client node: it restarts the node's restartable workloads.
    pub(super) fn main(&self, node: NodeId) -> RoleMain {
        let clients = self.clone();
        Rc::new(move || {
            let clients = clients.clone();
            Box::pin(async move { clients.restart(node) })
        })
    }

    fn restart(&self, node: NodeId) {
        let incarnation = world::with(|world| world.kernel.incarnation(node));
        let is_wanted = |work: &&Rc<Work>| {
            // The first incarnation begins before the first phase, and its code may be polled after.
            work.node == node && work.incarnation.get() < incarnation && !work.running.stop.get()
        };
        let works: Vec<Rc<Work>> = self.restartable.borrow().iter().filter(is_wanted).cloned().collect();
        for work in works {
            work.start().expect("its arguments were read when it began first");
            world::with(|world| world.effects.clients_restarted += 1);
        }
    }

    /// Starts the workloads of a phase, each on its clients.
    pub(super) fn start(&self, when: Phase, prepared: &Prepared<'_>) -> Result<Running, ScenarioError> {
        let Prepared { run: Run { scenario, plan, .. }, instance, nodes, .. } = prepared;
        let running = Running::default();
        for (position, table) in plan.workloads.iter().enumerate().filter(|(_, workload)| workload.phase == when) {
            let on: Vec<NodeId> =
                self.nodes.iter().copied().filter(|node| table.runs_on(&nodes[node.index()])).collect();
            let arrivals = prepared.begin_arrivals(position, &on);
            for (index, &node) in on.iter().enumerate() {
                let work = Work {
                    instance: instance.clone(),
                    table: table.clone(),
                    node,
                    index,
                    count: on.len(),
                    running: running.clone(),
                    arrivals: arrivals.clone(),
                    incarnation: Cell::new(0),
                };
                work.start().map_err(|error| scenario.workload_error(table, &error))?;
                if table.restart {
                    self.restartable.borrow_mut().push(Rc::new(work));
                }
            }
        }
        Ok(running)
    }
}
