//! The marks of a cluster test: the end of its setup, the parts with [fault points](seedbed::fault_points), and the
//! futures that may be cancelled.

use std::rc::Rc;
use std::time::Duration;

use seedbed::attempt::fail_as_vacuous;
use seedbed::control::{self, Rules, between_steps};
use seedbed::fault_points::{self, Await, Settings};
use seedbed::{NodeId, event, node, time};
use toml::Table;
use toolchains::test::{AWAIT, FAULT_POINTS_BEGAN, SETUP_ENDED};

use super::nodes::{PORT_TIMEOUT, await_condition};
use super::{TestCluster, message_names};

/// The time in which a fault has its last effects: a late message is handled, a node exits, or its peers notice that.
const SETTLING_TIME: Duration = Duration::from_secs(1);

/// A part with fault points that has not ended yet.
pub(super) struct MarkedPart {
    /// The number by which the test refers to its fault.
    pub number: usize,
    nodes: Vec<NodeAtMark>,
}

struct NodeAtMark {
    id: NodeId,
    incarnation: Option<u32>,
    /// The number of its open ports. The ports themselves may be ephemeral.
    ports: usize,
}

impl NodeAtMark {
    fn new(id: NodeId) -> NodeAtMark {
        NodeAtMark { id, incarnation: control::incarnation(id), ports: control::open_ports(id).len() }
    }

    fn has_restarted(&self) -> bool {
        control::incarnation(self.id).is_some_and(|running| Some(running) != self.incarnation)
    }
}

impl TestCluster {
    pub(super) async fn end_setup(&self) {
        event::observe_named(SETUP_ENDED, Table::new());
        // The runs of fault points must stay equal up to their faults.
        if !self.params.fault_points {
            between_steps(|control| control.end_setup()).await;
        }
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
        let nodes = self.servers.borrow().iter().map(|server| NodeAtMark::new(server.id)).collect();
        self.marked_part.replace(Some(MarkedPart { number, nodes }));
        Ok(number)
    }
}

impl MarkedPart {
    /// Heals the fault of the part, and waits until the assertions that follow can rely on the nodes.
    pub(super) async fn end(self, rules: Rules) {
        between_steps(move |control| {
            control.end_fault_points();
            control.heal(&rules);
        })
        .await;
        // The baseline waits too, so that a test which cannot bear the wait fails without a fault.
        time::sleep(SETTLING_TIME).await;
        fault_points::forbid_exit();

        for node in self.nodes.iter().filter(|node| node.has_restarted()) {
            await_condition(PORT_TIMEOUT, || control::open_ports(node.id).len() >= node.ports).await;
            // A database may open its port before it has replayed its log.
            time::sleep(SETTLING_TIME).await;
        }
    }
}

/// Returns whether a fault drops a future at this await.
pub(super) fn is_cancelled(at: Await) -> bool {
    fault_points::announce_await(at, || event::observe_named(AWAIT, Table::new()))
}
