//! The points of a run at which crash states are taken.
//!
//! Whether a crash state is correct depends on the disk and on what the node has acknowledged, so a change of either is
//! a crash point. A check learns of acknowledgements from its events. Without a check, the node's messages and the
//! clients' results count as acknowledgements.
//!
//! A point yields states in two ways. After each `every`-th disk change, `count` states are *drawn* at random. If the
//! scenario sets `enumerate`, the states of all points are also *enumerated*, and a [`Sample`] of them is kept.
//!
//! A run without a check is [executed several times](super::restart). Its first execution notes the states, and each
//! later one passes the same points, and *strikes* at one of them: the node really loses power there.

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
use super::{CrashState, Enumeration, PowerLoss};
use crate::run::forks::reseed::{Reseed, Stream};
use crate::run::injector::Injector;
use crate::run::prepare::Run;
use crate::scenario::plan::CrashStatesTable;
use crate::system::{Instance, MakeOpener, NodeSpec, Opener, of_role};

/// A power loss, with the data that a check needs to open its crash state.
pub(super) struct TakenState {
    pub loss: PowerLoss,
    pub for_check: Option<(Rc<dyn Opener>, Disk)>,
}

/// What an execution does at its points.
enum Mode {
    /// It takes crash states for a check.
    Check(MakeOpener),
    /// It notes the crash states for later executions.
    Note,
    /// It loses power at one of them, or lets a child do so at each of several.
    Strike(Strike),
}

/// A crash point at which states are being taken.
struct CurrentPoint {
    /// The number of the point, from 1.
    number: u64,
    node: NodeId,
    /// Whether the disk has unsynced data.
    can_lose: bool,
    /// The copy of the check that the states share. It is made on demand, since it may be large.
    opener: OnceCell<Rc<dyn Opener>>,
}

/// The points and crash states of an execution so far.
pub(in crate::run) struct Points {
    table: CrashStatesTable,
    mode: Mode,
    /// The nodes whose disks are examined.
    nodes: Vec<NodeId>,
    injector: Rc<Injector>,
    /// The key of the random draws.
    key: Key,
    /// The time from which crash states are drawn with another key.
    reseeded: Option<(u64, Key)>,
    /// The number of points so far.
    points: Cell<u64>,
    /// The number of disk changes so far, plus a random offset.
    changes: Cell<u64>,
    /// The number of events that the check has seen.
    events: Cell<u64>,
    has_struck: Cell<bool>,
    /// The power loss for which this process was forked.
    forked_for: OnceCell<PowerLoss>,
    drawn: RefCell<Vec<TakenState>>,
    /// Present if the scenario sets `enumerate`.
    enumerated: Option<RefCell<Sample<TakenState>>>,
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

        // `of` names either a check, which may be disabled, or a role whose nodes are restarted.
        let role_of_check = self.description.crash_state_checks.get(&table.of);
        if role_of_check.is_some() && !world::with(|world| world.is_checked(&table.of)) {
            return None;
        }
        let role = role_of_check.unwrap_or(&table.of);
        let mode = if role_of_check.is_some() {
            let make_opener = instance.install_crash_state_check(&table.of)?;
            Mode::Check(make_opener)
        } else {
            strike.map_or(Mode::Note, Mode::Strike)
        };

        let key = |name| Seed(self.seed).key(Purpose::CrashStates, name);
        let reseed = reseed.filter(|reseed| reseed.changes(Stream::Disk));
        let points = Rc::new(Points {
            nodes: of_role(nodes, Some(role)),
            mode,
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
            enumerated: table.enumerate.map(|bound| RefCell::new(Sample::new(bound as usize, key("states")))),
            table,
        });
        if let Mode::Check(_) = points.mode {
            points.follow_changes();
            points.follow_events(&points.table.of);
        }
        Some(points)
    }
}

impl Points {
    /// Makes each change of an examined disk a point.
    fn follow_changes(self: &Rc<Self>) {
        let this = self.clone();
        let listener = move |node: NodeId| {
            if this.nodes.contains(&node) {
                this.changes.update(|changes| changes + 1);
                let is_draw_due = this.changes.get().is_multiple_of(this.table.every);
                this.visit(node, is_draw_due);
            }
        };
        world::with(|world| {
            world.listeners.disk = Some(Rc::new(listener));
            world.disks.has_changed = false;
        });
    }

    /// Makes each event that the check sees a point, if states are enumerated.
    fn follow_events(self: &Rc<Self>, check: &str) {
        if self.enumerated.is_some() {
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

        // The kernel halts at each acknowledgement, which it calls an output, and then evaluates the closure below.
        world::with(|world| world.halts.outputs = self.enumerated.is_some().then(|| Outputs::of(self.nodes.clone())));
        self.injector.run_until(ends, &|| {
            let has_new_output = world::with(|world| world.halts.outputs.as_mut().is_some_and(Outputs::take_due));
            if has_new_output {
                self.visit_all();
            }
            self.has_struck.get() || self.forks().is_some_and(Forks::is_done)
        });

        // The end of the phase is the last point.
        self.visit_all();
        world::with(|world| {
            world.listeners.disk = None;
            world.halts.outputs = None;
        });
        self.has_struck.get() || self.is_only_for_forks()
    }

    /// Makes this moment a point for each node that is up, if states are enumerated.
    pub(in crate::run) fn visit_all(&self) {
        if self.enumerated.is_none() {
            return;
        }
        for &node in &self.nodes {
            if world::with(|world| world.kernel.is_up(node) && world.failures.found.is_empty()) {
                self.visit(node, false);
            }
        }
    }

    /// Handles one crash point of a node.
    fn visit(&self, node: NodeId, is_draw_due: bool) {
        self.points.update(|points| points + 1);
        if !is_draw_due && self.enumerated.is_none() {
            return;
        }

        world::with(|world| world.sync_if_lossless(node));
        match &self.mode {
            Mode::Check(_) | Mode::Note => self.take_states(node, is_draw_due),
            Mode::Strike(strike) => self.strike_if_due(strike, node),
        }
    }

    /// Takes the drawn and the enumerated states of the current point.
    fn take_states(&self, node: NodeId, is_draw_due: bool) {
        let can_lose = world::with(|world| world.before_power_loss(node));
        // A restart is a fault like any other, so it must not destroy the last copy of protected data.
        if self.is_noting() && self.injector.protects_from(&Fault::Crash(vec![node])).is_some() {
            return;
        }

        let point = CurrentPoint { number: self.points.get(), node, can_lose, opener: OnceCell::new() };
        if is_draw_due {
            self.draw_states(&point);
        }
        if let Some(sample) = &self.enumerated {
            self.enumerate_states(&point, &mut sample.borrow_mut());
        }
    }

    fn draw_states(&self, point: &CurrentPoint) {
        // A disk without unsynced data has only one state, which an enumeration finds anyway.
        if !point.can_lose && self.enumerated.is_some() {
            return;
        }
        let count = if point.can_lose { self.table.count } else { self.table.count.min(1) };

        let key = match self.reseeded {
            Some((from_ns, key)) if from_ns <= world::now() => key,
            _ => self.key,
        };
        for index in 0..count {
            let seed = Seed(key.draw(self.changes.get(), index).0);
            let taken = self.capture(point, index + 1, CrashState::Drawn(seed));
            self.drawn.borrow_mut().push(taken);
        }
    }

    fn enumerate_states(&self, point: &CurrentPoint, sample: &mut Sample<TakenState>) {
        let candidates = world::with(|world| {
            let acknowledged = match &world.halts.outputs {
                Some(outputs) => outputs.count,
                None => self.events.get(),
            };
            sample.candidates(point.number, point.node, world.disk_of(point.node), acknowledged)
        });
        sample.add(point.number, point.node, candidates, |candidate| {
            self.capture(point, candidate.number, CrashState::Enumerated(candidate.state))
        });
    }

    /// Records the state with this number at a point. For a check, it also copies the disk and the check itself.
    fn capture(&self, point: &CurrentPoint, number: u64, state: CrashState) -> TakenState {
        let CurrentPoint { node, can_lose, .. } = *point;
        let loss = PowerLoss { point: point.number, node, at_ns: world::now(), number, state, can_lose };
        let Mode::Check(make_opener) = &self.mode else { return TakenState { loss, for_check: None } };

        let opener = point.opener.get_or_init(|| make_opener(self.injector.parameters_of(node)));
        let disk = world::with(|world| match &loss.state {
            CrashState::Enumerated(state) => {
                // The bitwise complement keeps this draw apart from those of `draw_states`.
                let seed = Seed(self.key.draw(!point.number, number).0);
                world.disk_of(node).fork(seed, Some(state))
            }
            CrashState::Drawn(seed) => world.disk_of(node).fork(*seed, None),
        });
        TakenState { loss, for_check: Some((opener.clone(), disk)) }
    }

    /// Cuts the power if the current point is the one that this execution tests.
    fn strike_if_due(&self, strike: &Strike, node: NodeId) {
        if self.has_struck.get() {
            return;
        }
        let point = self.points.get();
        let now = world::now();
        let is_here = |loss: &PowerLoss| loss.point == point && loss.node == node && loss.at_ns == now;
        match strike {
            Strike::At(loss) if is_here(loss) => self.cut_power(loss),
            Strike::At(_) => {}
            Strike::InChildren(forks) => match forks.fork_while(is_here) {
                // This process is a new child.
                Some(loss) => self.cut_power(self.forked_for.get_or_init(|| loss)),
                // This process is the parent, which stops after its last child.
                None => world::with(|world| world.kernel.halted |= forks.is_done()),
            },
        }
    }

    /// Ends the main phase, and crashes the node so that its disk is left in the state of `loss`.
    fn cut_power(&self, loss: &PowerLoss) {
        self.has_struck.set(true);
        // The crash must trigger no fault, since a frozen run lists only the faults of the first execution.
        self.injector.end_main();
        let name = world::with(|world| world.name_of(loss.node));
        trace_power_loss(loss, &name);
        world::with(|world| world.kernel.halted = true);

        match &loss.state {
            CrashState::Enumerated(state) => {
                world::crash_into(&[loss.node], world::Crash::Power, Some(state));
            }
            CrashState::Drawn(seed) => {
                world::with(|world| world.disk_of(loss.node).reseed(*seed, &name));
                world::crash_into(&[loss.node], world::Crash::Power, None);
            }
        }
    }

    /// The power loss that this execution tests.
    pub(in crate::run) fn loss(&self) -> Option<&PowerLoss> {
        if let Mode::Strike(Strike::At(loss)) = &self.mode { Some(loss) } else { self.forked_for.get() }
    }

    fn forks(&self) -> Option<&Forks> {
        if let Mode::Strike(Strike::InChildren(forks)) = &self.mode { Some(forks) } else { None }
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
        matches!(self.mode, Mode::Note)
    }

    /// The name of the check that opens the crash states, if there is one.
    pub(in crate::run) fn check(&self) -> Option<&str> {
        matches!(self.mode, Mode::Check(_)).then_some(self.table.of.as_str())
    }

    /// The crash states to open, in the order of the run. There are none unless the run `is_healthy`, which means that
    /// it has not failed before its faults were healed.
    pub(super) fn take(&self, is_healthy: bool) -> (Vec<TakenState>, Option<Enumeration>) {
        let mut taken = Vec::new();
        let mut enumeration = None;
        if let Some(states) = &self.enumerated {
            let mut states = states.borrow_mut();
            taken = states.take();
            let found = is_healthy.then_some(taken.len() as u64);
            enumeration = Some(Enumeration { points: self.points.get(), states: found, is_cut: states.is_cut });
        }
        taken.extend(self.drawn.take());
        if !is_healthy {
            taken.clear();
        }

        // At each point, the enumerated states precede the drawn ones.
        sort::by_key(&mut taken, |TakenState { loss, .. }| (loss.point, !loss.is_enumerated(), loss.number));
        (taken, enumeration)
    }
}

/// Adds a power loss of the node `name` to the trace.
fn trace_power_loss(loss: &PowerLoss, name: &str) {
    world::with(|world| {
        world.record_with(NodeId::HOST, Kind::Fault, |_| {
            let description = format!("crash {name} at {}", loss.describe());
            let fault = trace::Fault {
                class: FaultClass::PowerLoss,
                targets: vec![vec![name.to_owned()]],
                is_instant: false,
                message: None,
                brief: description.clone(),
                description,
            };
            (fault.description.clone(), Payload::Fault(Box::new(fault)))
        });
    });
}
