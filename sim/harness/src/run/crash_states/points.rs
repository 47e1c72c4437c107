//! The points of a run at which crash states are taken.
//!
//! Whether a crash state is correct depends on the disk and on what the node has acknowledged, so a change of either is
//! a crash point. A check learns of acknowledgements from its events. Without a check, the node's messages and the
//! clients' results count as acknowledgements.

use std::cell::{Cell, OnceCell, RefCell};
use std::rc::Rc;

use check::sort;
use seedbed_core::base::NodeId;
use seedbed_core::base::seed::{Key, Purpose, Seed};
use seedbed_core::devices::disk::Disk;
use seedbed_core::fault::Fault;
use seedbed_core::trace::{self, FaultClass, Kind, Payload};
use seedbed_core::world::{self, Outputs};

use super::restart::{Forks, Strike};
use super::sample::Sample;
use super::{Enumeration, Leaves, PowerLoss};
use crate::run::injector::Injector;
use crate::run::prepare::Run;
use crate::run::reseed::{Reseed, Stream};
use crate::scenario::plan::CrashStatesTable;
use crate::system::{Instance, MakeOpener, NodeSpec, Opener, of_role};

/// A power loss, with the data that a check needs to open its crash state.
pub(super) struct TakenState {
    pub loss: PowerLoss,
    pub for_check: Option<(Opener, Disk)>,
}

/// What an execution does at its points.
enum Task {
    /// It takes crash states for a check.
    Check(MakeOpener<toml::Table>),
    /// It notes the crash states for later executions.
    Note,
    /// It loses power at one of them, or lets a child do so at each of several.
    Strike(Strike),
}

/// The points and crash states of an execution so far.
pub(in crate::run) struct Points {
    table: CrashStatesTable,
    task: Task,
    nodes: Vec<NodeId>,
    injector: Rc<Injector>,
    key: Key,
    /// The time from which crash states are drawn with another key.
    reseeded: Option<(u64, Key)>,
    points: Cell<u64>,
    changes: Cell<u64>,
    /// The number of events that the check has seen.
    events: Cell<u64>,
    has_struck: Cell<bool>,
    /// The power loss for which this process was forked.
    forked_for: OnceCell<PowerLoss>,
    drawn: RefCell<Vec<TakenState>>,
    states: Option<RefCell<Sample<TakenState>>>,
}

impl Run<'_> {
    /// The points of an execution, if the plan asks for crash states. A check gets its crash states from now on.
    pub(in crate::run) fn points(
        &self,
        instance: Rc<dyn Instance>,
        nodes: &[NodeSpec],
        injector: Rc<Injector>,
        reseed: Option<Reseed>,
        strike: Option<Strike>,
    ) -> Option<Rc<Points>> {
        let table = self.plan.crash_states.clone()?;
        let (role, task) = match self.description.crash_state_checks.get(&table.of) {
            Some(_) if !world::with(|world| world.is_checked(&table.of)) => return None,
            Some(role) => (role, Task::Check(instance.install_crash_state_check(&table.of)?)),
            None => (&table.of, strike.map_or(Task::Note, Task::Strike)),
        };
        let key = |name| Seed(self.seed).key(Purpose::CrashStates, name);
        let reseed = reseed.filter(|reseed| reseed.changes(Stream::Disk));
        let points = Rc::new(Points {
            nodes: of_role(nodes, Some(role)),
            task,
            injector,
            key: key("run"),
            reseeded: reseed
                .map(|reseed| (reseed.at_ns, reseed.seed(Seed(self.seed)).key(Purpose::CrashStates, "run"))),
            points: Cell::new(0),
            // The offset lets other seeds look at other steps of a fixed sequence, such as the creation of a database.
            changes: Cell::new(key("run").draw(0, 0).below(table.every)),
            events: Cell::new(0),
            has_struck: Cell::new(false),
            forked_for: OnceCell::new(),
            drawn: RefCell::default(),
            states: table.enumerate.map(|bound| RefCell::new(Sample::new(bound as usize, key("states")))),
            table,
        });
        if let Task::Check(_) = points.task {
            points.follow_changes();
            points.follow_events(&points.table.of);
        }
        Some(points)
    }
}

impl Points {
    fn follow_changes(self: &Rc<Self>) {
        let this = self.clone();
        let listener = move |node: NodeId| {
            if this.nodes.contains(&node) {
                this.changes.update(|changes| changes + 1);
                this.visit(node, this.changes.get().is_multiple_of(this.table.every));
            }
        };
        world::with(|world| {
            world.listeners.disk = Some(Rc::new(listener));
            world.disks.has_changed = false;
        });
    }

    fn follow_events(self: &Rc<Self>, check: &str) {
        if self.states.is_some() {
            let this = self.clone();
            let listener = Rc::new(move || {
                this.events.update(|events| events + 1);
                this.visit_all();
            });
            world::with(|world| world.listeners.follow(check, "[crash_states]", listener));
        }
    }

    /// Runs the main phase of a scenario that restarts its nodes. Returns whether a power loss has ended it.
    pub(in crate::run) fn run_main(self: &Rc<Self>, ends: u64) -> bool {
        self.follow_changes();
        world::with(|world| world.halts.outputs = self.states.is_some().then(|| Outputs::of(self.nodes.clone())));
        self.injector.run_until(ends, &|| {
            if world::with(|world| world.halts.outputs.as_mut().is_some_and(Outputs::take_due)) {
                self.visit_all();
            }
            self.has_struck.get() || self.forks().is_some_and(Forks::is_done)
        });
        self.visit_all();
        world::with(|world| (world.listeners.disk, world.halts.outputs) = (None, None));
        self.has_struck.get() || self.is_only_for_forks()
    }

    /// A point for the states of each node that is up.
    pub(in crate::run) fn visit_all(&self) {
        for &node in self.nodes.iter().filter(|_| self.states.is_some()) {
            if world::with(|world| world.kernel.is_up(node) && world.failures.found.is_empty()) {
                self.visit(node, false);
            }
        }
    }

    fn visit(&self, node: NodeId, draws: bool) {
        self.points.update(|points| points + 1);
        let point = self.points.get();
        let at_ns = world::now();
        if !draws && self.states.is_none() {
            return;
        }
        world::with(|world| world.sync_if_lossless(node));
        let is_here = |loss: &PowerLoss| (loss.point, loss.node, loss.at_ns) == (point, node, at_ns);
        match &self.task {
            Task::Strike(_) if self.has_struck.get() => return,
            Task::Strike(Strike::At(loss)) if is_here(loss) => return self.strike(loss),
            Task::Strike(Strike::At(_)) => return,
            Task::Strike(Strike::InChildren(forks)) => {
                match forks.fork_while(is_here) {
                    Some(loss) => self.strike(self.forked_for.get_or_init(|| loss)),
                    None => world::with(|world| world.kernel.halted |= forks.is_done()),
                }
                return;
            }
            Task::Check(_) | Task::Note => {}
        }
        let can_lose = world::with(|world| world.before_power_loss(node));
        // A restart is a fault like any other, so it spares the last copy in memory.
        if matches!(self.task, Task::Note) && self.injector.protects_from(&Fault::Crash(vec![node])).is_some() {
            return;
        }
        // A copy of the check's fold may be large, and many points have no crash state.
        let mut opener = None;
        let mut take = |number, leaves| {
            let loss = PowerLoss { point, node, at_ns, number, leaves, can_lose };
            let Task::Check(make_opener) = &self.task else { return TakenState { loss, for_check: None } };
            let opener = opener.get_or_insert_with(|| make_opener(self.injector.parameters_of(node))).clone();
            let disk = world::with(|world| match &loss.leaves {
                Leaves::State(state) => world.disk_of(node).fork(Seed(self.key.draw(!point, number).0), Some(state)),
                Leaves::Drawn(seed) => world.disk_of(node).fork(*seed, None),
            });
            TakenState { loss, for_check: Some((opener, disk)) }
        };
        let mut count = if draws { self.table.count } else { 0 };
        if count > 0 && !can_lose {
            // The only outcome is among the states.
            count = self.states.is_none().into();
        }
        let key = self.reseeded.filter(|(from, _)| *from <= at_ns).map_or(self.key, |(_, key)| key);
        let drawn = (0..count).map(|i| take(i + 1, Leaves::Drawn(Seed(key.draw(self.changes.get(), i).0))));
        self.drawn.borrow_mut().extend(drawn);
        if let Some(mut states) = self.states.as_ref().map(RefCell::borrow_mut) {
            let candidates = world::with(|world| {
                let acknowledged = world.halts.outputs.as_ref().map_or(self.events.get(), |outputs| outputs.count);
                states.candidates(point, node, world.disk_of(node), acknowledged)
            });
            states.add((point, node), candidates, |number, state| take(number, Leaves::State(state)));
        }
    }

    fn strike(&self, loss: &PowerLoss) {
        self.has_struck.set(true);
        // A fault that this crash triggers would not be in the frozen file.
        self.injector.end_main();
        let state = world::with(|world| {
            let name = world.name_of(loss.node);
            world.record_with(NodeId::HOST, Kind::Fault, |_| {
                let description = format!("crash {name} at {}", loss.place());
                let fault = trace::Fault {
                    class: FaultClass::PowerLoss,
                    targets: vec![vec![name.clone()]],
                    is_instant: false,
                    message: None,
                    description,
                };
                (fault.description.clone(), Payload::Fault(Box::new(fault)))
            });
            world.kernel.halted = true;
            match &loss.leaves {
                Leaves::State(state) => return Some(state),
                Leaves::Drawn(seed) => world.disk_of(loss.node).reseed(*seed, &name),
            }
            None
        });
        world::crash_into(&[loss.node], world::Crash::Power, state);
    }

    /// The power loss that this execution tests.
    pub(in crate::run) fn loss(&self) -> Option<&PowerLoss> {
        if let Task::Strike(Strike::At(loss)) = &self.task { Some(loss) } else { self.forked_for.get() }
    }

    fn forks(&self) -> Option<&Forks> {
        if let Task::Strike(Strike::InChildren(forks)) = &self.task { Some(forks) } else { None }
    }

    /// Whether this process is the parent of the ones that lose power, and so needs no phase after the main one.
    pub(in crate::run) fn is_only_for_forks(&self) -> bool {
        self.forks().is_some() && self.forked_for.get().is_none()
    }

    /// Whether the execution has reached its power loss.
    pub(in crate::run) fn has_struck(&self) -> bool {
        self.has_struck.get()
    }

    /// Whether this is the first execution of a run that restarts its nodes on crash states.
    pub(super) fn is_noting(&self) -> bool {
        matches!(self.task, Task::Note)
    }

    /// The name of the check that opens the crash states, if there is one.
    pub(in crate::run) fn check(&self) -> Option<&str> {
        matches!(self.task, Task::Check(_)).then_some(self.table.of.as_str())
    }

    /// The crash states to open, in the order of the run. There are none unless the run `is_sound`.
    pub(super) fn take(&self, is_sound: bool) -> (Vec<TakenState>, Option<Enumeration>) {
        let mut taken = Vec::new();
        let mut enumeration = None;
        if let Some(states) = &self.states {
            let mut states = states.borrow_mut();
            taken = states.take();
            let found = is_sound.then_some(taken.len() as u64);
            enumeration = Some(Enumeration { points: self.points.get(), states: found, is_cut: states.is_cut });
        }
        taken.extend(self.drawn.take());
        if !is_sound {
            taken.clear();
        }
        sort::by_key(&mut taken, |TakenState { loss, .. }| (loss.point, !loss.is_state(), loss.number));
        (taken, enumeration)
    }
}
