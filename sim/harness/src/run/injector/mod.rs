//! The fault injector decides the times and the targets of faults, outside of the scheduler and of every task.
//!
//! A *rule* is one `[[fault]]` entry of the scenario. When it *fires*, it injects a fault or starts a nemesis. There
//! are two ways for that to happen:
//!
//! - A timed rule waits on the *agenda*. [`Injector::run_until`] performs the due entries before the kernel runs, so
//!   such a fault precedes everything else at its nanosecond.
//! - A rule with a *trigger* fires inside the poll in which its event, message or system call occurs.
//!
//! Each fault is recorded with its time and, if it fired inside a poll, with a trigger that finds exactly that match.
//! These records become the rules of a frozen run.
//!
//! Since the injector drives the kernel, it also handles two other things that happen at a given time. A *reseeding*
//! switches the run to new random draws. A *stop* ends it early for a [branch](super::forks::branch), on which the user looks
//! inside a node.
//!
//! | files | contents |
//! |---|---|
//! | `agenda`, `rule` | the state of the injector and of each rule |
//! | `triggers`, `occurrences`, `conditions`, `ending` | matching `when` and `until` |
//! | `targets`, `feasibility`, `budget` | which nodes a fault hits, and whether it is skipped |
//! | `fire`, `nemesis`, `parameters` | applying and undoing faults |
//! | `requested` | rules that are added during the run |
//! | `log`, `miss`, `situation`, `strikes` | what the report says about the rules |

mod agenda;
mod budget;
mod conditions;
mod ending;
mod feasibility;
mod fire;
mod log;
mod miss;
mod nemesis;
mod occurrences;
mod parameters;
mod requested;
mod rule;
mod situation;
pub(crate) mod strikes;
mod targets;
mod triggers;

use std::cell::{Cell, RefCell};
use std::cmp::Reverse;
use std::rc::Rc;

use agenda::{Due, State};
use fire::FiringPoint;
pub(super) use occurrences::watch_of;
pub(crate) use requested::DRAWN;
pub(super) use rule::Origin;
pub(crate) use rule::Rule;
use seedbed_core::base::collections::Map;
use seedbed_core::base::seed::{Purpose, Seed};
use seedbed_core::base::{Failure, FailureKind, NodeId};
use seedbed_core::kernel::Stop;
use seedbed_core::observation::occurrence::{OccurrenceListener, Watch};
use seedbed_core::world::{self, Crash};
use targets::FiringMatch;

use crate::run::forks::reseed::{Reseed, Stream};
use crate::run::forks::snapshots;
use crate::scenario::Plan;
use crate::scenario::max_down::MaxDown;
use crate::scenario::roster::Roster;
use crate::system::{Instance, NamedSelector, NodeSpec, Protections, faults};

/// The delay before a supervisor restarts a process: systemd's default `RestartSec`.
const SUPERVISOR_NS: u64 = 100_000_000;

pub(super) struct Injector {
    instance: Rc<dyn Instance>,
    roster: RefCell<Roster>,
    /// The nodes that each name has in the roster. Triggers ask for the same few names at every message.
    resolved_names: RefCell<Map<String, Vec<NodeId>>>,
    selectors: Vec<NamedSelector>,
    /// The data whose last copy no fault may destroy.
    protected: Vec<Protections>,
    max_down: RefCell<MaxDown>,
    restart_budget: Cell<Option<u64>>,
    /// Whether the scenario is a frozen run, which lists its exact faults.
    is_frozen: Cell<bool>,
    /// Whether each fault is recorded with the nodes that the selectors find at its time.
    pub notes_selectors: Cell<bool>,
    seed: Cell<Seed>,
    /// The switch to another seed that the options ask for, until its time has come.
    pending_reseed: Cell<Option<Reseed>>,
    performed_reseed: Cell<Option<Reseed>>,
    /// The time at which the run stops for a branch.
    stop_ns: Cell<Option<u64>>,
    /// The parameters that faults have replaced, oldest first.
    reconfigurations: RefCell<Vec<parameters::Reconfiguration>>,
    /// A listener for occurrences beside the triggers, with those that it needs.
    observer: RefCell<Option<(Watch, OccurrenceListener)>>,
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
            protected: if plan.run.protect_data { instance.install_protected() } else { Vec::new() },
            instance,
            roster: RefCell::new(Roster::new(nodes, plan.run.zones)),
            resolved_names: RefCell::default(),
            max_down: RefCell::default(),
            restart_budget: Cell::new(None),
            is_frozen: Cell::new(false),
            notes_selectors: Cell::new(false),
            seed: Cell::new(seed),
            pending_reseed: Cell::new(reseed),
            performed_reseed: Cell::new(None),
            stop_ns: Cell::new(None),
            reconfigurations: RefCell::default(),
            observer: RefCell::default(),
            state: RefCell::default(),
        });
        injector.plan(plan, seed);
        injector
    }

    /// Takes the rules of a plan. They have no effect before the main phase, so they can be replaced until then.
    pub(super) fn plan(&self, plan: &Plan, seed: Seed) {
        self.max_down.replace(plan.run.max_down.clone());
        self.restart_budget.set(plan.run.restart_budget);
        self.is_frozen.set(plan.frozen().is_some());
        self.seed.set(seed);
        self.clear_rules();
        self.state.borrow_mut().rules = Rule::from_entries(&plan.faults, seed);
        self.state.borrow_mut().listed_firings.clone_from(&plan.run.firings);
    }

    /// Switches the world from the seed of the shared setup to the run's own seed.
    pub(super) fn leave_shared_setup(&self) {
        let own = Reseed { at_ns: world::now(), number: Reseed::AFTER_SHARED_SETUP, only: None };
        self.reseed_world(own);

        // A reseeding that was performed during the setup must stay in effect.
        if let Some(performed) = self.performed_reseed.get() {
            self.reseed_world(performed);
        }
    }

    /// As [`Injector::leave_shared_setup`], for a cluster test, which may yet add nodes and rules.
    pub(super) fn leave_marked_setup(&self) {
        world::with(|world| world.seed = self.seed.get());
        self.leave_shared_setup();
    }

    /// Replaces the run's own seed, from which nothing has been drawn yet.
    pub(super) fn set_seed(&self, seed: Seed) {
        self.seed.set(seed);
    }

    /// Lets a lookahead run as it would without the reseeding of the options.
    pub(super) fn cancel_reseeding(&self) {
        self.pending_reseed.set(None);
    }

    pub(super) fn reseed_world(&self, reseed: Reseed) {
        let clients = self.instance.client_role();
        world::with(|world| reseed.apply(world, self.seed.get(), clients.as_deref()));
    }

    /// Performs the pending reseeding, if it is due.
    fn reseed_if_due(&self, now: u64) {
        let Some(due) = self.pending_reseed.get().filter(|reseed| reseed.at_ns <= now) else { return };

        // If this process becomes a snapshot here, it continues as another run, whose reseeding may be later.
        let reseed = snapshots::at_reseeding(due);
        if reseed.at_ns > now {
            self.pending_reseed.set(Some(reseed));
            return;
        }

        self.pending_reseed.set(None);
        self.performed_reseed.set(Some(reseed));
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
        self.subscribe_to_events(first);
        self.subscribe_to_occurrences();
        let now = world::now();
        let mut state = self.state.borrow_mut();
        for index in first..state.rules.len() {
            if let Some(after) = &state.rules[index].entry.after {
                let leader = after.get_ref().rule().to_owned();
                state.followers.entry(leader).or_default().insert(index);
            }
            let rule = &mut state.rules[index];
            rule.began_ns = now;
            if rule.entry.when.is_some() {
                rule.begin_waiting(now);
            } else if let Some(after) = rule.first_due() {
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

        let mut state = self.state.borrow_mut();
        // A supervisor's pending restart survives the heal.
        state.agenda.retain(|Reverse((_, due))| matches!(due, Due::Restart { .. }));
        state.nemeses.clear();
        state.endings.clear();
        let temporary = state.active_ids(|active| !active.is_permanent());
        if temporary.len() < state.active.len() {
            // The permanent faults no longer count as active.
            faults::note_change(!temporary.is_empty());
        }
        drop(state);

        for id in temporary {
            self.undo(id);
        }
        assert!(!self.state.borrow().has_active_fault(), "a temporary fault has survived the heal");
    }

    /// Runs the world until `deadline`, until the run fails, or until `done` is true when the kernel halts. Returns
    /// false in a deadlock, where `done` is false and nothing more can happen.
    pub(super) fn run_until(&self, deadline: u64, done: &dyn Fn() -> bool) -> bool {
        loop {
            self.supervise();
            self.stop_if_due();
            if world::has_failed() || done() {
                return true;
            }

            // Faults come first in their nanosecond. If one halts the kernel, the conditions above are checked again.
            world::with(|world| world.kernel.halted = false);
            let now = world::now();
            self.reseed_if_due(now);
            self.run_due(now);
            if world::with(|world| world.kernel.halted) {
                continue;
            }

            // The kernel runs until the injector has work again.
            let next = self.next_due();
            let has_work_left = next.is_some_and(|next| next <= deadline);
            if now >= deadline && !has_work_left {
                return true;
            }
            let horizon = next.map_or(deadline, |next| next.min(deadline));
            let reason = world::run_to(self.limit_to_stop(horizon));
            if reason == Stop::Idle {
                // Only the agenda can wake an idle world. A trigger may have added to it while the kernel ran.
                if self.next_due().is_none() && !done() {
                    return false;
                }
                world::with(|world| world.kernel.advance_to(world.kernel.horizon));
            }
        }
    }

    /// Lets the time pass in a world in which nothing can happen.
    pub(super) fn idle_until(&self, deadline: u64) {
        world::with(|world| world.kernel.advance_to(self.limit_to_stop(deadline)));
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

    fn limit_to_stop(&self, time: u64) -> u64 {
        self.stop_ns.get().map_or(time, |stop| stop.min(time))
    }

    fn stop_if_due(&self) {
        if self.has_stopped() {
            // A failure is the way to make every phase return at once. A branch is not judged, so nobody sees this one.
            world::with(|world| world.fail(Failure::new(FailureKind::Host, world.kernel.now, "stopped for a branch")));
        }
    }

    /// The next time at which the injector has something to do.
    fn next_due(&self) -> Option<u64> {
        let on_agenda = self.state.borrow().agenda.peek().map(|Reverse((at, _))| *at);
        let reseeding = self.pending_reseed.get().map(|reseed| reseed.at_ns);
        [on_agenda, reseeding].into_iter().flatten().min()
    }

    /// Kills the supervised nodes that have panicked or exited, and schedules their restarts.
    fn supervise(&self) {
        let now = world::now();
        let stopped = world::with(|world| std::mem::take(&mut world.halts.to_restart));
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
                Due::Restart { node } if self.awaits_end_of_fault(node) => {}
                Due::Restart { node } => world::boot(node),
                Due::Step { nemesis } => self.step_nemesis(nemesis, FiringPoint::BetweenSteps),
                Due::EndNemesis { nemesis } => self.end_nemesis(nemesis),
                Due::Fire { rule, sequence } => {
                    let matched = self.state.borrow_mut().scheduled_matches.remove(&sequence);
                    self.fire_scheduled(rule, matched);
                    self.schedule_repetition(rule, now);
                }
            }
            self.fire_pending();
        }
    }

    /// Fires a rule whose time on the agenda has come, if its `while` allows that.
    fn fire_scheduled(&self, index: usize, matched: Option<FiringMatch>) {
        let mut state = self.state.borrow_mut();
        let rule = &mut state.rules[index];
        rule.times_due += 1;
        rule.scheduled = rule.scheduled.saturating_sub(1);
        let has_trigger = rule.entry.when.is_some();
        drop(state);

        // With a trigger, `while` was checked at the time of the match.
        let is_allowed = has_trigger || self.check_while(index).is_ok();
        if is_allowed {
            self.fire(index, FiringPoint::BetweenSteps, matched.as_ref());
        }
    }

    /// Sets the next time of an `every`.
    fn schedule_repetition(&self, index: usize, now: u64) {
        let mut state = self.state.borrow_mut();
        let rule = &state.rules[index];
        if let Some(later) = rule.interval_after(rule.times_due)
            && rule.may_fire()
            && state.in_main
        {
            state.schedule(now + later, index, None);
        }
    }
}

/// The node with that position in the roster.
fn node_id(index: usize) -> NodeId {
    NodeId::new(index as u16)
}
