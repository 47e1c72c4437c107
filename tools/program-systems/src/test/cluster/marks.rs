//! The marks of a cluster test: the end of its setup, the parts with [fault points](seedbed::fault_points), and the
//! futures that may be cancelled.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use seedbed::attempt::fail_as_vacuous;
use seedbed::control::{self, Awaits, Rules, between_steps};
use seedbed::existing_tests::{AWAIT, FAULT_POINTS_BEGAN, SETUP_ENDED};
use seedbed::fault_points::{self, Await, Settings};
use seedbed::{NodeId, event, node, time};
use toml::Table;

use super::nodes::{PORT_TIMEOUT, await_condition};
use super::{TestCluster, message_names};

/// The time in which a fault has its last effects: a late message is handled, a node exits, or its peers notice that.
const SETTLING_TIME: Duration = Duration::from_secs(1);

/// How long a node that had no port at the mark may take to open one. It may have been starting, or may never have one.
const FIRST_PORT_TIMEOUT: Duration = Duration::from_secs(10);

/// How long the heal waits for a node that is stopping after its disk error. Kubernetes grants 30 seconds by default.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(300);

/// A part with fault points that has not ended yet.
pub(super) struct MarkedPart {
    /// The number by which the test refers to its fault.
    pub number: usize,
    nodes: BTreeMap<NodeId, NodeAtMark>,
}

/// The default is a node that did not exist yet.
#[derive(Clone, Copy, Default)]
struct NodeAtMark {
    incarnation: Option<u32>,
    /// The number of its open ports. The ports themselves may be ephemeral.
    ports: usize,
}

impl NodeAtMark {
    fn of(id: NodeId) -> NodeAtMark {
        NodeAtMark { incarnation: control::incarnation(id), ports: control::open_ports(id).len() }
    }

    /// Whether the node has had a disk error, and has stopped taking requests, so that it will probably exit.
    fn is_draining(self, id: NodeId) -> bool {
        let awaits_input = || control::threads(id).iter().any(|thread| thread.awaits == Awaits::Input);
        let is_serving = || control::open_ports(id).len() >= self.ports && awaits_input();
        fault_points::has_had_disk_error(id) && self.ports > 0 && !is_serving()
    }

    /// If the node has stopped since the mark, or is about to stop, waits until it is ready again.
    async fn await_restart(self, id: NodeId) {
        if self.is_draining(id) {
            let is_over = || control::incarnation(id).is_some() && !self.is_draining(id);
            await_condition(DRAIN_TIMEOUT, is_over).await;
        }
        if control::incarnation(id).is_none_or(|running| Some(running) == self.incarnation) {
            return;
        }
        let timeout = if self.ports == 0 { FIRST_PORT_TIMEOUT } else { PORT_TIMEOUT };
        await_condition(timeout, || control::open_ports(id).len() >= self.ports.max(1)).await;
        // A database may open its port before it has replayed its log.
        time::sleep(SETTLING_TIME).await;
    }
}

impl TestCluster {
    pub(super) async fn end_setup(&self) -> Result<(), String> {
        if !self.active_draws.borrow().is_empty() {
            let problem = "expected no active swarm or scenario, since the seeds of a setup would all share its faults";
            return Err(format!("{problem}; start it after `end_setup`"));
        }
        event::observe_named(SETUP_ENDED, Table::new());
        // The runs of fault points must stay equal up to their faults.
        if !self.params.fault_points {
            between_steps(|control| control.end_setup()).await;
        }
        Ok(())
    }

    /// Begins a part with fault points, and returns its index in `injected`.
    pub(super) async fn begin_marked_part(self: &Rc<Self>, settings: Settings) -> Result<usize, String> {
        event::observe_named(FAULT_POINTS_BEGAN, Table::new());
        if !self.params.fault_points {
            // This is how `dst test` learns of the call. It then starts over with another scenario.
            fail_as_vacuous("the scenario is from before the test called `fault_points`; run the test again");
            return std::future::pending().await;
        }

        let client = node::this();
        let begun = between_steps(move |control| control.begin_fault_points(settings, client, message_names::of));
        let rules = begun.await?;
        let number = self.injected.borrow().len();
        self.injected.borrow_mut().push(rules);
        let nodes = self.server_ids().into_iter().map(|id| (id, NodeAtMark::of(id))).collect();
        self.marked_part.replace(Some(MarkedPart { number, nodes }));
        Ok(number)
    }

    /// Heals the fault of a part, and waits until the assertions that follow can rely on the nodes.
    pub(super) async fn end_marked_part(&self, part: MarkedPart, rules: Rules) {
        between_steps(move |control| {
            control.end_fault_points();
            control.heal(&rules);
        })
        .await;
        // The baseline waits too, so that a test which cannot bear the wait fails without a fault.
        time::sleep(SETTLING_TIME).await;

        for id in self.server_ids() {
            part.nodes.get(&id).copied().unwrap_or_default().await_restart(id).await;
        }
    }
}

/// Returns whether a fault drops a future at this await.
pub(super) fn is_cancelled(at: Await) -> bool {
    fault_points::announce_await(at, || event::observe_named(AWAIT, Table::new()))
}
