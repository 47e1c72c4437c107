//! The interface for a driver: test code that owns a simulation and acts on it from outside, between polls.

pub mod job;
pub mod simulation;

use std::future::Future;
use std::rc::Rc;
use std::time::Duration;

use crate::api::event::{Folds, On, Scope};
use crate::api::time::nanos;
use crate::base::NodeId;
use crate::check::Invariant;
use crate::fault::{self, Fault, SystemHooks};
use crate::kernel::{BoxFuture, Stop};
use crate::world::{self, Crash, RoleMain, boot, crash, set_main};

/// A handle with which test code drives a simulated world from outside, between polls.
///
/// [`Simulation`](crate::driver::simulation::Simulation) creates a world and passes a [`Sim`] to the test, which uses
/// it to add nodes, advance time and inject faults. For example:
///
/// ```
/// use std::time::Duration;
/// use seedbed::{net::UdpSocket, simulate, time};
///
/// let run = simulate(42, |sim| {
///     let server = sim.node("server", || async {
///         let socket = UdpSocket::bind(80).unwrap();
///         loop {
///             let ping = socket.recv_from().await;
///             socket.send_to(b"pong".as_slice(), ping.from);
///         }
///     });
///     sim.node("client", move || async move {
///         let socket = UdpSocket::bind(80).unwrap();
///         loop {
///             socket.send_to(b"ping".as_slice(), server.port(80));
///             let _ = time::timeout(Duration::from_millis(10), socket.recv_from()).await;
///         }
///     });
///     sim.run_for(Duration::from_secs(1));
///     sim.crash(server);
///     sim.run_for(Duration::from_secs(1));
///     sim.received(server)
/// })
/// .unwrap();
/// assert!(run.value > 1_000);
/// assert!(run.failures.is_empty());
/// ```
#[derive(Debug)]
pub struct Sim {
    _private: (),
}

impl Sim {
    /// Adds a node and boots it. `main` runs at each boot; the node stays up when `main` returns.
    #[track_caller]
    pub fn node<F, Fut>(&self, name: &str, main: F) -> NodeId
    where
        F: Fn() -> Fut + 'static,
        Fut: Future<Output = ()> + 'static,
    {
        self.node_in_role(name, name, main)
    }

    /// Like [`Sim::node`], but gives the node a role, by which [`of_role`](crate::api::node::of_role) can find it.
    #[track_caller]
    pub fn node_in_role<F, Fut>(&self, role: &str, name: &str, main: F) -> NodeId
    where
        F: Fn() -> Fut + 'static,
        Fut: Future<Output = ()> + 'static,
    {
        self.node_in_group(role, role, name, main)
    }

    /// Like [`Sim::node_in_role`], but places the node in the given group instead of the group named after its role.
    /// See [`group`](mod@crate::api::group).
    #[track_caller]
    pub fn node_in_group<F, Fut>(&self, group: &str, role: &str, name: &str, main: F) -> NodeId
    where
        F: Fn() -> Fut + 'static,
        Fut: Future<Output = ()> + 'static,
    {
        let id = world::with(|world| world.add_node(name, role, group));
        set_main(id, Rc::new(move || Box::pin(main())));
        boot(id);
        id
    }

    /// Checks an invariant from now on.
    pub fn watch<I: Invariant>(&self) {
        I::subscribe(&mut On::new(Folds::new(Scope::System), I::NAME));
    }

    /// Advances time by `duration`. Returns early if the run fails.
    pub fn run_for(&self, duration: Duration) {
        let deadline = world::with(|world| world.kernel.now.saturating_add(nanos(duration)));
        if world::run_to(deadline) == Stop::Idle {
            world::with(|world| world.kernel.advance_to(deadline));
        }
    }

    /// Advances time until there is nothing left to do or the run fails.
    pub fn run_until_idle(&self) {
        while world::run_to(u64::MAX) == Stop::Horizon {}
    }

    /// The seed of the run.
    pub fn seed(&self) -> u64 {
        world::with(|world| world.seed.0)
    }

    /// Virtual nanoseconds since the run began.
    pub fn now_ns(&self) -> u64 {
        world::now()
    }

    /// Crashes a node, as in a power loss. Does nothing if it is down.
    pub fn crash(&self, node: NodeId) {
        crash(&[node], Crash::Power);
    }

    /// Crashes a node and wipes its disk.
    pub fn wipe(&self, node: NodeId) {
        crash(&[node], Crash::Disk);
    }

    /// Boots a node. Does nothing if it is up.
    pub fn boot(&self, node: NodeId) {
        boot(node);
    }

    /// Injects a fault, which is undone when the returned guard is dropped.
    #[must_use = "the fault is undone when the guard is dropped"]
    pub fn inject(&self, fault: Fault<Vec<NodeId>>) -> Injected {
        let id = world::with(|world| {
            world.faults.injected += 1;
            world.faults.injected
        });
        let text = world::with(|world| fault::describe(world, &fault));
        fault::apply(id, &fault, &text, &NoSystem);
        world::drop_deferred();
        Injected { id, fault }
    }

    /// Whether the node is up.
    pub fn is_up(&self, node: NodeId) -> bool {
        world::with(|world| world.kernel.is_up(node))
    }

    /// Returns the number of datagrams that the node has received.
    pub fn received(&self, node: NodeId) -> u64 {
        world::with(|world| world.node(node).sockets.received.total())
    }

    /// Returns the number of task polls so far.
    pub fn polls(&self) -> u64 {
        world::with(|world| world.kernel.polls)
    }

    /// Returns the number of live tasks.
    pub fn live_tasks(&self) -> usize {
        world::with(|world| world.kernel.live_tasks())
    }

    /// Returns a counter of fault effects by the name that it has in scenario files, such as `net.partitioned`.
    pub fn effect(&self, name: &str) -> u64 {
        let mut counters = crate::base::Counters::new();
        world::with(|world| world.effects.add_to(&mut counters));
        counters.get(name).copied().unwrap_or(0)
    }
}

/// A guard for an active fault. Dropping it undoes the fault.
#[derive(Debug)]
pub struct Injected {
    id: u32,
    fault: Fault<Vec<NodeId>>,
}

impl Drop for Injected {
    fn drop(&mut self) {
        fault::undo(self.id, &self.fault, &NoSystem);
        world::drop_deferred();
    }
}

/// A simulation without a system has no parameters and no actions.
struct NoSystem;

impl SystemHooks for NoSystem {
    fn reconfigure(&self, _: NodeId) -> Option<RoleMain> {
        None
    }

    fn is_held_down(&self, _: NodeId) -> bool {
        false
    }

    fn action(&self, _: &str, _: &toml::Table, _: Option<&[NodeId]>) -> Option<(NodeId, BoxFuture)> {
        None
    }
}
