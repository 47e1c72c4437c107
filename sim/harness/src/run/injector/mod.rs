//! The fault injector decides the times and the targets of faults, outside of the scheduler and of every task.
//!
//! Its agenda is checked before the kernel advances time, so a fault precedes everything else at its nanosecond. Order
//! on the agenda: time; undoing before applying; then rules in file order (faults in the order in which they were
//! applied). A fault that an event triggers fires at that `observe!`, inside the poll. So does one that an occurrence
//! triggers, such as a message or a system call.
//!
//! Each resolved fault is recorded with its time and, if it fired inside a poll, with its trigger narrowed to that very
//! match. These are ordinary rules again, and replay the run without the original ones.

mod agenda;
mod budget;
mod ending;
mod fire;
mod log;
mod miss;
mod occurrences;
mod parameters;
mod references;
mod requested;
mod rule;
mod targets;
mod triggers;

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use agenda::{Due, State};
use fire::Point;
pub(super) use occurrences::watch_of;
pub(super) use rule::Origin;
pub(crate) use rule::Rule;
use seedbed_core::base::seed::{Purpose, Seed};
use seedbed_core::base::{Failure, FailureKind, NodeId};
use seedbed_core::fault::SystemHooks;
use seedbed_core::kernel::Stop;
use seedbed_core::world::{self, Crash};

use crate::run::reseed::{Reseed, Stream};
use crate::run::snapshots;
use crate::scenario::Plan;
use crate::scenario::max_down::MaxDown;
use crate::scenario::roster::Roster;
use crate::system::{Instance, NamedSelector, NodeSpec, Protections, faults};

/// The delay before a supervisor restarts a process: systemd's default `RestartSec`.
const SUPERVISOR_NS: u64 = 100_000_000;

pub(super) struct Injector {
    instance: Rc<dyn Instance>,
    roster: RefCell<Roster>,
    selectors: Vec<NamedSelector>,
    protected: Vec<Protections>,
    max_down: RefCell<MaxDown>,
    restart_budget: Cell<Option<u64>>,
    frozen: Cell<bool>,
    seed: Cell<Seed>,
    /// The pending reseeding, and the one that has been performed.
    reseed: Cell<Option<Reseed>>,
    reseeded: Cell<Option<Reseed>>,
    /// The time at which the run stops for a branch.
    stop_ns: Cell<Option<u64>>,
    /// The parameters that faults have replaced, oldest first.
    reconfigurations: RefCell<Vec<parameters::Reconfiguration>>,
    state: RefCell<State>,
}

impl Injector {
    pub(super) fn new(
        instance: Rc<dyn Instance>,
        nodes: Vec<NodeSpec>,
        plan: &Plan,
        seed: Seed,
        reseed: Option<Reseed>,
    ) -> Rc<Injector> {
        let injector = Rc::new(Injector {
            selectors: instance.install_selectors(),
            protected: if plan.run.protect { instance.install_protected() } else { Vec::new() },
            instance,
            roster: RefCell::new(Roster::new(nodes, plan.run.zones)),
            max_down: RefCell::default(),
            restart_budget: Cell::new(None),
            frozen: Cell::new(false),
            seed: Cell::new(seed),
            reseed: Cell::new(reseed),
            reseeded: Cell::new(None),
            stop_ns: Cell::new(None),
            reconfigurations: RefCell::default(),
            state: RefCell::default(),
        });
        injector.plan(plan, seed);
        injector
    }

    /// Takes the rules of a plan. They have no effect before the main phase, so they can be replaced until then.
    pub(super) fn plan(&self, plan: &Plan, seed: Seed) {
        self.max_down.replace(plan.run.max_down.clone());
        self.restart_budget.set(plan.run.restart_budget);
        self.frozen.set(plan.frozen().is_some());
        self.seed.set(seed);
        self.state.borrow_mut().rules = Rule::all(&plan.faults, seed);
        self.state.borrow_mut().listed_firings.clone_from(&plan.run.firings);
    }

    /// Gives the world draws of the run's own seed, in place of those that it has shared with other seeds.
    pub(super) fn leave_shared_setup(&self) {
        let own = Reseed { at_ns: world::now(), number: Reseed::AFTER_SHARED_SETUP, only: None };
        // A reseeding in the setup phase must last.
        for reseed in [own].into_iter().chain(self.reseeded.get()) {
            self.reseed_world(reseed);
        }
    }

    pub(super) fn reseed_world(&self, reseed: Reseed) {
        let clients = self.instance.client_role();
        world::with(|world| reseed.apply(world, self.seed.get(), clients.as_deref()));
    }

    /// Performs the pending reseeding, if it is due.
    fn reseed(&self, now: u64) {
        let is_due = |reseed: &Reseed| reseed.at_ns <= now;
        let Some(due) = self.reseed.get().filter(is_due) else { return };
        self.reseed.set(Some(snapshots::at_reseeding(due)));
        let Some(reseed) = self.reseed.get().filter(is_due) else { return };
        self.reseeded.set(self.reseed.take());
        self.reseed_world(reseed);
        if reseed.changes(Stream::Faults) {
            let seed = reseed.seed(self.seed.get());
            for rule in &mut self.state.borrow_mut().rules {
                rule.key = seed.key(Purpose::Nemesis, &rule.name);
            }
        }
    }

    /// Starts the main phase, which lasts `main` nanoseconds: times in the file count from now.
    pub(super) fn begin_main(self: &Rc<Self>, main: u64) {
        let now = world::now();
        {
            let mut state = self.state.borrow_mut();
            state.in_main = true;
            state.main_begins = now;
            state.main_ends = now.saturating_add(main);
        }
        self.begin_rules(0);
    }

    /// Subscribes and schedules the rules from an index on. Their times count from now.
    fn begin_rules(self: &Rc<Self>, first: usize) {
        self.listen(first);
        self.watch();
        let now = world::now();
        let mut state = self.state.borrow_mut();
        for index in first..state.rules.len() {
            let rule = &mut state.rules[index];
            if rule.rule.when.is_some() {
                rule.begin_waiting(now);
            } else if let Some(after) = rule.first() {
                state.schedule(now.saturating_add(after), index, None);
            }
        }
    }

    /// Ends the main phase, at its planned time or earlier. From now on no event triggers a fault.
    pub(super) fn end_main(&self) {
        let mut state = self.state.borrow_mut();
        state.in_main = false;
        state.main_ends = state.main_ends.min(world::now());
        world::stop_watching_messages();
    }

    /// Ends the main phase: undoes all faults but the permanent ones, in the order in which they were applied.
    pub(super) fn heal(&self) {
        self.end_main();
        let ids: Vec<u32> = {
            let mut state = self.state.borrow_mut();
            // A supervisor's pending restart survives the heal.
            state.agenda.retain(|due| matches!(due.0.1, Due::Restart { .. }));
            state.firings.clear();
            state.endings.clear();
            state.active.iter().filter(|(_, active)| !active.is_permanent()).map(|(id, _)| *id).collect()
        };
        if ids.len() < self.state.borrow().active.len() {
            faults::note_change(!ids.is_empty());
        }
        for id in ids {
            self.undo(id);
        }
    }

    /// Runs the world until `deadline`, or until `done` is true when the kernel halts. False on a deadlock: it is not
    /// done, and nothing more can happen.
    pub(super) fn run_until(&self, deadline: u64, done: &dyn Fn() -> bool) -> bool {
        loop {
            self.supervise();
            self.stop_if_due();
            if world::has_failed() || done() {
                return true;
            }
            let now = world::with(|world| {
                world.kernel.halted = false;
                world.kernel.now
            });
            self.reseed(now);
            self.run_due(now);
            if world::with(|world| world.kernel.halted) {
                continue;
            }
            let next = self.next_due();
            if next.is_none_or(|next| next > deadline) && now >= deadline {
                return true;
            }
            let horizon = next.map_or(deadline, |next| next.min(deadline));
            if world::run_to(self.before_stop(horizon)) == Stop::Idle {
                // An event may have triggered a fault meanwhile, whose end is on the agenda now.
                if self.next_due().is_none() && !done() {
                    return false;
                }
                world::with(|world| world.kernel.advance_to(world.kernel.horizon));
            }
        }
    }

    /// Lets the time pass in a world in which nothing can happen.
    pub(super) fn idle_until(&self, deadline: u64) {
        world::with(|world| world.kernel.advance_to(self.before_stop(deadline)));
        self.stop_if_due();
    }

    /// Stops the run at a time, before its faults and events, or after the current poll if that time has come.
    pub(super) fn stop_at(&self, at_ns: u64) {
        self.stop_ns.set(Some(at_ns));
        self.stop_if_due();
    }

    /// Lets a lookahead run past the moment of a branch.
    pub(super) fn cancel_stop(&self) {
        self.stop_ns.set(None);
    }

    pub(super) fn has_stopped(&self) -> bool {
        self.stop_ns.get().is_some_and(|stop| stop <= world::now())
    }

    fn before_stop(&self, time: u64) -> u64 {
        self.stop_ns.get().map_or(time, |stop| stop.min(time))
    }

    fn stop_if_due(&self) {
        if self.has_stopped() {
            // All phases end at a failure, and leave the world as it is. This one is never reported.
            world::with(|world| world.fail(Failure::new(FailureKind::Host, world.kernel.now, "stopped for a branch")));
        }
    }

    /// The next time at which the injector has something to do.
    fn next_due(&self) -> Option<u64> {
        let due = self.state.borrow().agenda.peek().map(|due| due.0.0);
        due.into_iter().chain(self.reseed.get().map(|reseed| reseed.at_ns)).min()
    }

    /// Kills the supervised nodes that have panicked or exited, and schedules their restarts.
    fn supervise(&self) {
        let (now, stopped) = world::with(|world| (world.kernel.now, std::mem::take(&mut world.halts.to_restart)));
        if stopped.is_empty() {
            return;
        }
        world::crash(&stopped, Crash::Process);
        let mut state = self.state.borrow_mut();
        faults::note_change(state.has_active_fault());
        for node in stopped {
            state.push(now + SUPERVISOR_NS, Due::Restart { node });
        }
    }

    /// Performs all due entries of the agenda.
    fn run_due(&self, now: u64) {
        loop {
            let Some(due) = self.state.borrow_mut().pop_due(now) else { return };
            match due {
                Due::Undo { id } => self.undo(id),
                // A node that a fault holds down boots at the end of that fault.
                Due::Restart { node } if self.is_held_down(node) => {}
                Due::Restart { node } => world::boot(node),
                Due::Step { firing } => self.step(firing, Point::BetweenSteps),
                Due::Over { firing } => self.end(firing),
                Due::Fire { rule, about, .. } => {
                    if self.is_due(rule) {
                        self.fire(rule, Point::BetweenSteps, about);
                    }
                    self.again(rule, now);
                }
            }
            self.fire_waiting();
        }
    }

    /// Whether a scheduled rule may fire. A rule with a trigger was checked when its event happened.
    fn is_due(&self, index: usize) -> bool {
        let by_event = {
            let mut state = self.state.borrow_mut();
            let rule = &mut state.rules[index];
            rule.times_due += 1;
            rule.scheduled = rule.scheduled.saturating_sub(1);
            rule.rule.when.is_some()
        };
        by_event || self.is_while_active(index)
    }

    /// Sets the next time of an `every`.
    fn again(&self, index: usize, now: u64) {
        let mut state = self.state.borrow_mut();
        let rule = &state.rules[index];
        if let Some(later) = rule.again(rule.times_due)
            && rule.may_fire()
            && state.in_main
        {
            state.schedule(now + later, index, None);
        }
    }
}

/// The node with that position in the roster.
fn id(index: usize) -> NodeId {
    NodeId::new(index as u16)
}
