//! The director decides the times and the targets of faults, outside of the scheduler and of every task.
//!
//! Its agenda is asked before the kernel moves time, so a fault wins every tie at its nanosecond. Order on the agenda:
//! time; undoing before applying; then rules in file order (faults in the order in which they were applied). A fault
//! triggered by an event strikes at that very `observe!`, inside the poll.
//!
//! Each resolved fault is recorded with its exact moment. That list replays the run without the rules.

mod agenda;
mod budget;
mod happened;
mod rule;
mod strike;
mod targets;
mod triggers;

use std::cell::{Cell, RefCell};
use std::cmp::Reverse;
use std::rc::Rc;

use crate::base::seed::{Purpose, Seed};
use crate::base::{Failure, NodeId};
use crate::fault::SystemHooks;
use crate::kernel::Stop;
use crate::run::reseed::{Reseed, Stream};
use crate::scenario::Plan;
use crate::scenario::max_down::MaxDown;
use crate::scenario::roster::Roster;
use crate::system::{Instance, NamedSelector, NodeSpec, Protected};
use crate::world::{self, Crash};
use agenda::{Due, State};
pub(crate) use rule::Rule;

/// The sets of nodes of which one each must survive.
type Protections = Rc<dyn Fn() -> Protected>;

/// How long a supervisor waits before it starts a process again: as long as systemd does.
const SUPERVISOR_NS: u64 = 100_000_000;

pub(super) struct Director {
    instance: Rc<dyn Instance>,
    roster: Roster,
    selectors: Vec<NamedSelector>,
    protected: Vec<Protections>,
    max_down: MaxDown,
    frozen: bool,
    seed: Seed,
    /// Other draws, and when they begin.
    reseed: Cell<Option<Reseed>>,
    /// Parameters on top of the scenario's own, by fault and node, oldest first.
    parameters: RefCell<Vec<(u32, NodeId, toml::Table)>>,
    state: RefCell<State>,
}

impl Director {
    pub fn new(
        instance: Rc<dyn Instance>,
        nodes: Vec<NodeSpec>,
        plan: &Plan,
        seed: Seed,
        reseed: Option<Reseed>,
    ) -> Rc<Director> {
        let director = Rc::new(Director {
            selectors: instance.install_selectors(),
            protected: if plan.run.protect { instance.install_protected() } else { Vec::new() },
            instance,
            roster: Roster::new(nodes, plan.run.zones),
            max_down: plan.run.max_down.clone(),
            frozen: plan.frozen.is_some(),
            seed,
            reseed: Cell::new(reseed),
            parameters: RefCell::default(),
            state: RefCell::new(State { rules: Rule::all(&plan.faults, seed), ..State::default() }),
        });
        director.listen();
        director
    }

    fn reseed(&self, reseed: Reseed) {
        self.reseed.set(None);
        let clients = self.instance.client_role();
        world::with(|world| reseed.apply(world, self.seed, clients.as_deref()));
        if reseed.changes(Stream::Faults) {
            let seed = reseed.seed(self.seed);
            for rule in &mut self.state.borrow_mut().rules {
                rule.key = seed.key(Purpose::Nemesis, &rule.name);
            }
        }
    }

    /// The main phase begins, and lasts `main` nanoseconds: times in the file count from now.
    pub fn begin_main(&self, main: u64) {
        let now = world::now();
        let mut state = self.state.borrow_mut();
        state.in_main = true;
        state.main_ends = now.saturating_add(main);
        for index in 0..state.rules.len() {
            let rule = &state.rules[index];
            if let Some(after) = rule.first() {
                state.schedule(now.saturating_add(after), index, None);
            } else if let Some(exact) = rule.rule.exact {
                // Exact faults are scheduled only now, so a fault at the last nanosecond of set-up follows set-up. A
                // fault inside a poll strikes within its nanosecond, or falls back to the next.
                state.schedule(exact.ns.saturating_add(u64::from(exact.observation > 0)), index, None);
            }
        }
    }

    /// The main phase is over: everything is undone, in the order in which it was applied.
    pub fn heal(&self) {
        let ids: Vec<u32> = {
            let mut state = self.state.borrow_mut();
            state.in_main = false;
            // A supervisor's pending restart survives the heal.
            state.agenda.retain(|due| matches!(due.0.1, Due::Restart { .. }));
            state.firings.clear();
            state.strikes.clear();
            state.active.keys().copied().collect()
        };
        world::with(|world| world.strike = None);
        for id in ids {
            self.undo(id);
        }
    }

    /// Lets the world run until `deadline`, or until `done` says so when the kernel halts. False if nothing can happen
    /// any more though it is not done: a deadlock.
    pub fn run_until(&self, deadline: u64, done: &dyn Fn() -> bool) -> bool {
        loop {
            self.supervise();
            if world::has_failed() || done() {
                return true;
            }
            let now = world::with(|world| {
                world.kernel.halted = false;
                world.kernel.now
            });
            if let Some(reseed) = self.reseed.get().filter(|reseed| reseed.at_ns <= now) {
                self.reseed(reseed);
            }
            self.serve(now);
            if world::with(|world| world.kernel.halted) {
                continue;
            }
            let due = self.state.borrow().agenda.peek().map(|due| due.0.0);
            let next = due.into_iter().chain(self.reseed.get().map(|reseed| reseed.at_ns)).min();
            if next.is_none_or(|next| next > deadline) && now >= deadline {
                return true;
            }
            let horizon = next.map_or(deadline, |next| next.min(deadline));
            if world::run_to(horizon) == Stop::Idle {
                if next.is_none() && !done() {
                    return false;
                }
                world::with(|world| world.kernel.advance_to(world.kernel.horizon));
            }
        }
    }

    /// Ends the processes of nodes that panicked, and has them started again.
    fn supervise(&self) {
        let (now, panicked) = world::with(|world| (world.kernel.now, std::mem::take(&mut world.panicked)));
        if panicked.is_empty() {
            return;
        }
        world::crash(&panicked, Crash::Process);
        world::with(|world| world.effects.panics_restarted += panicked.len() as u64);
        let mut state = self.state.borrow_mut();
        panicked.iter().for_each(|&node| state.push(now + SUPERVISOR_NS, Due::Restart { node }));
    }

    /// Everything on the agenda that is due.
    fn serve(&self, now: u64) {
        loop {
            let due = {
                let mut state = self.state.borrow_mut();
                match state.agenda.peek() {
                    Some(Reverse((at, _))) if *at <= now => state.agenda.pop().map(|due| due.0.1),
                    _ => None,
                }
            };
            match due {
                None => return,
                Some(Due::Undo { id }) => self.undo(id),
                // A node that a fault holds down boots at the end of that fault.
                Some(Due::Restart { node }) if self.is_held_down(node) => {}
                Some(Due::Restart { node }) => world::boot(node),
                Some(Due::Step { firing }) => self.step(firing, None),
                Some(Due::Over { firing }) => self.end(firing),
                Some(Due::Fire { rule, about, .. }) => {
                    if self.strike_late(rule) && self.is_due(rule) {
                        self.fire(rule, None, about);
                    }
                    self.again(rule, now);
                }
            }
            self.serve_waiting();
        }
    }

    /// Whether a scheduled rule may fire. A rule with a trigger was checked when its event happened.
    fn is_due(&self, index: usize) -> bool {
        let by_event = {
            let mut state = self.state.borrow_mut();
            let rule = &mut state.rules[index];
            rule.came += 1;
            rule.scheduled = rule.scheduled.saturating_sub(1);
            rule.rule.when.is_some()
        };
        by_event || self.is_time_for(index)
    }

    /// Sets the next time of an `every`.
    fn again(&self, index: usize, now: u64) {
        let mut state = self.state.borrow_mut();
        let rule = &state.rules[index];
        if let Some(later) = rule.again(rule.came)
            && rule.fired < rule.times()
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

/// Fails the run because nothing can happen any more.
pub(super) fn deadlock(pending: usize) {
    world::with(|world| {
        let text = format!("nothing is runnable and no timer is set, but {pending} workloads are not done");
        world.fail(Failure::new("deadlock", world.kernel.now, text));
    });
}
