//! A branch: an execution that leaves its scenario at a moment, so that the user can look inside a node.
//!
//! The run is executed as usual up to a [`BreakAt`]. The caller then gets a [`Branch`], with which it can copy the
//! files of the node, print its stacks, or run a command on it. Such an execution is never judged.

use std::cell::Cell;
use std::io;
use std::path::Path;
use std::rc::Rc;

use seedbed_core::api::event::Scope;
use seedbed_core::base::{Counters, NodeId, Phase};
use seedbed_core::programs::UserStreams;
use seedbed_core::trace::Data;
use seedbed_core::world::{self, Passthrough};

use crate::run::prepare::Prepared;
use crate::scenario::ScenarioError;
use crate::system::OPERATOR;

/// The virtual time after which a branch checks that the node of its command is still up.
const SLICE_NS: u64 = 100_000_000;

/// A moment of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BreakAt {
    /// A time. A branch begins before everything that happens in that nanosecond.
    Time {
        /// Virtual nanoseconds since the run began.
        at_ns: u64,
    },
    /// A protocol event. A branch begins when the task that reports it next waits.
    Event {
        /// The event's name, such as `raft.became_leader`.
        name: String,
        /// The number of the occurrence, from 1.
        nth: u64,
    },
}

/// A run that has ended before the moment of its branch, or does not have the node by then.
#[derive(Debug)]
pub struct Unreached {
    /// The time of its end, in virtual nanoseconds.
    pub end_ns: u64,
    /// The number of its events, by name.
    pub events: Counters,
    /// The names of its nodes.
    pub nodes: Vec<String>,
}

/// The function that receives the branch, on the thread of the run.
pub(in crate::run) type Visit = Box<dyn FnOnce(Result<Branch<'_>, Unreached>) + Send>;

/// See [`RunOptions::branch`](crate::RunOptions::branch).
pub(in crate::run) struct Request {
    pub at: BreakAt,
    pub node: String,
    pub visit: Visit,
}

/// A node of a run that has stopped. The errors of the methods are messages for the user.
pub struct Branch<'a> {
    prepared: &'a Prepared<'a>,
    node: NodeId,
}

impl Prepared<'_> {
    /// Runs the phases up to a moment, and hands the world over.
    pub(in crate::run) fn branch(mut self, Request { at, node, visit }: Request) -> Result<(), ScenarioError> {
        match at {
            BreakAt::Time { at_ns } => self.injector.stop_at(at_ns),
            BreakAt::Event { name, nth } => self.stop_at_event(&name, nth),
        }
        self.run_until_end(crate::run::Scope::AllPhases)?;

        let index = self.nodes.iter().position(|known| known.name == node);
        match index {
            Some(index) if self.injector.has_stopped() => {
                visit(Ok(Branch { prepared: &self, node: NodeId::new(index as u16) }))
            }
            _ => visit(Err(self.describe_unreached())),
        }
        Ok(())
    }

    /// Collects what the user needs in order to choose a moment and a node that the run does have.
    fn describe_unreached(&self) -> Unreached {
        let nodes = self.nodes.iter().map(|node| node.name.clone()).collect();
        world::with(|world| {
            let mut events = world.probes.named_events.clone();
            events.extend(world.probes.event_counts().map(|(name, count)| (name.to_owned(), count)));
            Unreached { end_ns: world.kernel.now, events, nodes }
        })
    }

    fn stop_at_event(&self, name: &str, nth: u64) {
        let injector = self.injector.clone();
        let seen = Cell::new(0);
        let count = move || {
            seen.update(|seen| seen + 1);
            // A forked copy that looks ahead inherits this listener, but must not stop.
            if seen.get() == nth && !world::snapshot::is_child() {
                injector.stop_at(world::now());
            }
            Ok(())
        };
        world::subscribe_by_name(name, "branch", Scope::System, Rc::new(move |_, _| count()));
    }
}

impl Branch<'_> {
    /// Returns the virtual nanoseconds since the run began.
    pub fn now_ns(&self) -> u64 {
        world::now()
    }

    /// Writes the node's disk to a new directory: to `live` in it as its code sees it, and to `power-loss` as a power
    /// loss would leave it.
    ///
    /// # Errors
    ///
    /// Fails if the directory exists, or cannot be written.
    pub fn copy_files(&self, directory: &Path) -> io::Result<()> {
        let _passthrough = Passthrough::begin();
        std::fs::create_dir(directory)?;
        world::with(|world| world.disk_of(self.node).export(&directory.join("live"), &directory.join("power-loss")))
    }

    /// Returns the stacks of all threads of the node's processes, or its tasks if it has no process.
    ///
    /// # Errors
    ///
    /// Fails if the node is down.
    pub fn stacks(&self) -> Result<String, String> {
        self.require_up()?;
        let stacks = String::from_iter(world::programs(self.node).iter().map(|program| program.stacks()));
        if stacks.is_empty() {
            return Ok(world::with(|world| world.kernel.describe_tasks(self.node)));
        }
        Ok(stacks)
    }

    /// Returns the values that the node [exposes](seedbed_core::api::node::expose), each with its name.
    pub fn state(&self) -> Vec<(&'static str, Data)> {
        let with_names = |data: Data| data.with_node_names(NodeId::name);
        world::exposed_by(self.node).into_iter().map(|(name, data)| (name, with_names(data))).collect()
    }

    /// Runs a command beside the node's program, and returns its exit code, or 128 plus the number of its signal.
    ///
    /// # Errors
    ///
    /// Fails if the node is down, is paused or has no program, and if the command does not start or does not end.
    pub fn run_command(self, command: Vec<String>, user: Rc<dyn UserStreams>) -> Result<i32, String> {
        let runtime = self.prepared.run.description.runtime();
        let runtime = runtime.ok_or("the node is native, so it has no commands; look at its tasks or its files")?;
        self.require_up()?;
        if world::with(|world| world.kernel.is_paused(self.node)) {
            return Err("the node is paused; choose another moment, or look at its stacks or its files".to_owned());
        }
        self.leave_scenario();

        let result = Rc::new(Cell::new(None));
        let running = runtime.run_command(command, user.clone());
        let ended = result.clone();
        let task = async move {
            ended.set(Some(running.await));
            world::with(|world| world.kernel.halted = true);
        };
        world::spawn_on(self.node, Box::pin(task));

        while world::with(|world| world.kernel.is_up(self.node) && world.host.error.is_none()) {
            world::with(|world| world.kernel.halted = false);
            world::run_to(world::now() + SLICE_NS);

            // A failure would end an ordinary run. Here it is only mentioned, and the command continues.
            let failures = world::with(|world| std::mem::take(&mut world.failures.found));
            for failure in failures {
                user.note(&format!("on this branch, {}", failure.explanation.lines().next().unwrap_or_default()));
            }
            if let Some(result) = result.take() {
                return result;
            }
        }
        Err("the node went down while the command was running; choose an earlier moment, or copy its files".to_owned())
    }

    fn require_up(&self) -> Result<(), String> {
        let is_up = world::with(|world| world.kernel.is_up(self.node));
        if is_up { Ok(()) } else { Err("the node is down; choose another moment, or copy its files".to_owned()) }
    }

    /// Holds the clients back, and turns off triggers, invariants and random faults. The active faults stay.
    fn leave_scenario(&self) {
        let clients = self.prepared.instance.client_role();
        self.prepared.injector.end_main();
        world::begin_phase(Phase::Final);
        // Dropping a listener runs code under test, which may use the world. So they are dropped after this borrow.
        let _listeners = world::with(|world| {
            for node in &world.nodes {
                if Some(&node.role) == clients.as_ref() || node.role == OPERATOR {
                    world.kernel.hold_tasks(node.id);
                }
            }
            // The user's command may compute for as long as it likes.
            world.kernel.livelock_polls = u32::MAX;
            world.probes.disable_failpoints();
            world.failures.found.clear();
            std::mem::take(&mut world.listeners)
        });
    }
}
