//! Lets a workload add nodes and faults to its run, which is what a cluster test does.
//!
//! A task cannot do that in its own poll. It leaves a request, which the run carries out between two steps. Faults are
//! requested as scenarios, so they are drawn, validated and injected like all others.

use std::cell::RefCell;
use std::ops::Range;

use seedbed_core::api::sync::oneshot;
use seedbed_core::base::seed::{Purpose, Seed};
use seedbed_core::base::{Diagnostic, NodeId};
use seedbed_core::devices::disk::FileSystem;
pub use seedbed_core::observation::occurrence::Occurrence;
use seedbed_core::world::{self, Crash, Passthrough, RoleMain};
pub use seedbed_core::world::{Awaits, Connection, ThreadState};

pub use super::forks::epilogue::set_epilogue;
use super::injector::Origin;
use super::prepare::Prepared;
use crate::scenario::{self, FaultRule, Scenario, ScenarioError, WindowTable};
use crate::system::{DynSystem, Excuse, NodeSpec, note_excuse};

type Request = Box<dyn FnOnce(&Control<'_>)>;

thread_local! {
    // Each run has a thread of its own.
    static REQUESTS: RefCell<Vec<Request>> = const { RefCell::new(Vec::new()) };
}

/// Access to a run between two of its steps.
pub struct Control<'a> {
    pub(super) prepared: &'a Prepared<'a>,
}

/// The rules of one call of [`Control::inject`].
#[derive(Clone)]
pub struct Rules(pub(super) Range<usize>);

/// Who has chosen the faults of a request.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Choice {
    /// The workload has asked for exactly these faults. The budget does not apply, and shrinking keeps them.
    Workload,
    /// The faults are drawn from the seed, unless the scenario of the run lists others in their place. The number
    /// counts such requests within the run.
    Seed(u64),
}

/// Does some work after the current poll, and returns its result.
pub async fn between_steps<T: 'static>(work: impl FnOnce(&Control<'_>) -> T + 'static) -> T {
    let (sender, result) = oneshot::channel();
    let request: Request = Box::new(|control| _ = sender.send(work(control)));
    REQUESTS.with_borrow_mut(|requests| requests.push(request));
    // Halting the kernel returns control to the harness, which then calls `serve_requests`.
    world::with(|world| world.kernel.halted = true);
    result.await.expect("a request is dropped only when no task is polled any more")
}

/// The ports of a node on which a TCP socket listens, or to which a UDP socket is bound.
pub fn open_ports(node: NodeId) -> Vec<u16> {
    world::with(|world| world.open_ports(node))
}

/// One line, after a line break, for each delay that has outlasted its fault for long enough to explain a wait.
pub fn describe_lingering_delays() -> String {
    world::with(|world| world.describe_lingering_delays())
}

/// The threads of all programs on a node.
pub fn threads(node: NodeId) -> Vec<ThreadState> {
    world::programs(node).iter().flat_map(|program| program.threads()).collect()
}

/// What the programs on a node are doing, with their stacks.
pub fn describe_programs(node: NodeId) -> Vec<String> {
    world::programs(node).iter().filter_map(|program| program.describe(node)).collect()
}

/// The TCP connections to other nodes that the processes of a node hold.
pub fn connections(node: NodeId) -> Vec<Connection> {
    world::with(|world| world.held_connections(node))
}

/// The number of packets that a node has sent to other nodes.
pub fn packets_sent(node: NodeId) -> u64 {
    let sent = world::with(|world| world.net.sent()).swap_remove(node.index());
    sent.iter().sum::<u64>() - sent[node.index()]
}

/// A measure of the CPU time that the run has used, which is the same on every host.
pub fn work() -> u64 {
    world::with(|world| world.work())
}

/// The incarnation of a node, if it is up.
pub fn incarnation(node: NodeId) -> Option<u32> {
    world::with(|world| world.kernel.is_up(node).then(|| world.kernel.incarnation(node)))
}

pub(super) fn has_requests() -> bool {
    REQUESTS.with_borrow(|requests| !requests.is_empty())
}

impl Prepared<'_> {
    /// Carries out the pending requests, or drops them if the run has failed.
    pub(super) fn serve_requests(&self) {
        for request in REQUESTS.take() {
            if !world::has_failed() {
                request(&Control { prepared: self });
            }
        }
    }
}

impl Control<'_> {
    /// Adds a node without code, in the group of its role.
    pub fn add_node(&self, name: &str, role: &str) -> NodeId {
        let mut nodes = self.prepared.injector.nodes();
        let index = nodes.len();
        nodes.push(NodeSpec::new(name, role, role));
        self.prepared.injector.set_nodes(nodes, self.prepared.run.plan.run.zones);

        let id = world::with(|world| world.add_node(name, role, role));
        assert_eq!(id.index(), index, "the world and the injector number their nodes alike");
        id
    }

    /// Chooses the file system of a node that has never booted, unless the options of the run prescribe one.
    pub fn format(&self, node: NodeId, model: FileSystem) {
        if self.prepared.run.variant.model.is_none() {
            let now = world::now();
            world::with(|world| world.disk_of(node).format(now, model));
        }
    }

    /// Kills what runs on a node, and boots it with this code.
    pub fn start(&self, node: NodeId, main: RoleMain) {
        world::set_main(node, main);
        world::crash(&[node], Crash::Process);
        self.boot(node);
    }

    /// Boots a node, even if a fault holds it down. Returns false if it is running.
    pub fn boot(&self, node: NodeId) -> bool {
        self.prepared.injector.boot(node)
    }

    /// Lets a node restart after an exit or a panic, which would otherwise fail the run.
    pub fn supervise(&self, node: NodeId) {
        world::with(|world| world.node(node).is_supervised = true);
    }

    /// Lets the programs of a node handle their own panics, as `panics = "allow"` does for all nodes.
    pub fn allow_panics(&self, node: NodeId) {
        // The excuse counts runs, and not nodes.
        if !world::with(|world| world.nodes.iter().any(|node| node.allows_panics)) {
            note_excuse(Excuse::AllowedPanics);
        }
        world::with(|world| world.node(node).allows_panics = true);
    }

    /// Starts the faults of a scenario, whose times count from now. `system` has the roles and the events that the
    /// scenario may name. `number` is mixed into the seed, so that two calls with the same text draw different faults.
    ///
    /// # Errors
    ///
    /// If the scenario is invalid, or has a trigger at a function.
    pub fn inject(
        &self,
        system: &dyn DynSystem,
        text: &str,
        number: usize,
        choice: Choice,
    ) -> Result<Rules, ScenarioError> {
        let injector = &self.prepared.injector;
        // Faults within a shared setup must not depend on the run's own seed.
        let seed = world::with(|world| world.seed).key(Purpose::Nemesis, "request").draw(0, number as u64).0;

        // Planning normally precedes the run, and must not see or disturb the simulated C library.
        let passthrough = Passthrough::begin();
        let (listed, origin) = match choice {
            Choice::Workload => (None, Origin::Call),
            Choice::Seed(call) => match self.prepared.run.plan.faults_of_call(call) {
                Some(listed) => (Some(listed), Origin::Listed(call)),
                None => (None, Origin::Draws(call)),
            },
        };
        let scenario = Scenario::parse_open_ended("request", listed.as_deref().unwrap_or(text))?;
        let description = system.description();
        let mut plan = scenario.plan_for(system, &description, seed)?;
        scenario::check(&scenario, &plan, &description, &injector.nodes())?;

        // A trigger at a function needs a breakpoint, which can only be set when a program is loaded. Such a rule is an
        // error if the user has written it, and is dropped if the swarm has generated it.
        let needs_breakpoint = |rule: &FaultRule| rule.triggers().any(|trigger| trigger.when.function.is_some());
        let without_swarm = scenario.plan(seed)?;
        if without_swarm.faults.iter().any(needs_breakpoint) {
            let problem = Diagnostic::error("a cluster test cannot wait for a `function`");
            return Err(scenario.error(vec![problem.help("wait for an event or a system call")]));
        }
        plan.faults.retain(|rule| !needs_breakpoint(rule));

        // As in a sweep, only the entries that the user has written must take effect. The others have the swarm's span.
        let swarm = scenario.draft().span_of(&["swarm"]);
        for rule in &mut plan.faults {
            rule.optional |= rule.name.as_ref().is_some_and(|name| Some(name.span()) == swarm);
        }
        drop(passthrough);

        Ok(Rules(injector.add_rules(&plan, Seed(seed), origin)))
    }

    /// Calls a function at the next match of the first of these rules, within the step of that match. It receives the
    /// node, and the message or the system call unless the trigger is an event.
    pub fn on_match(&self, rules: &Rules, listener: impl FnOnce(NodeId, Option<Occurrence<'_>>) + 'static) {
        self.prepared.injector.listen_to_match(rules.0.start, Box::new(listener));
    }

    /// If none of these rules has fired, says why.
    pub fn why_not_fired(&self, rules: &Rules) -> Option<String> {
        self.prepared.injector.why_not_fired(rules.0.clone())
    }

    /// Returns when a fault last began or ended, in virtual nanoseconds, or 0 without one. Returns `None` if one is
    /// still scheduled to begin or to end.
    pub fn faults_unchanged_since(&self) -> Option<u64> {
        self.prepared.injector.unchanged_since()
    }

    /// The description of each fault so far, with its virtual time in nanoseconds.
    pub fn injected_faults(&self) -> Vec<(u64, String)> {
        self.prepared.injector.descriptions()
    }

    /// Checks the bounds of a window around the faults of `rules`, on the operations of these `kinds` so far. A bound
    /// that is broken or cannot be decided ends the run.
    ///
    /// # Errors
    ///
    /// If the window is invalid.
    pub fn check_window(&self, table: &WindowTable, rules: Option<&Rules>, kinds: &[&str]) -> Result<(), Diagnostic> {
        if let Some((_, problem)) = table.problems().pop() {
            return Err(problem);
        }
        if let Some(problem) = table.unknown_operation(kinds) {
            return Err(problem);
        }
        let history = world::with(|world| world.history.clone());
        let mut samples = self.prepared.samples(&history, &[]);
        samples.retain(|sample| sample.kind().is_some_and(|kind| kinds.contains(&kind)));
        let rules = Vec::from_iter(rules.into_iter().flat_map(|rules| rules.0.clone()));
        for failure in self.prepared.check_window(table, &rules, &samples) {
            world::with(|world| world.report_violation(failure));
        }
        Ok(())
    }

    /// Ends these rules, and undoes their faults, except for those with `for = "forever"`.
    pub fn heal(&self, rules: &Rules) {
        self.prepared.injector.heal_rules(rules.0.clone());
    }
}
