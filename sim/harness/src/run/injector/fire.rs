//! From a due rule to an applied fault, and to its undoing.

use seedbed_core::base::{NodeId, Stamp};
use seedbed_core::fault::nemesis::{NemesisRun, Step};
use seedbed_core::fault::{self, Fault, Nemesis, SystemHooks};
use seedbed_core::kernel::BoxFuture;
use seedbed_core::trace::Kind;
use seedbed_core::world;

use super::agenda::{Active, Due, Firing, InjectedFault};
use super::ending::Subject;
use super::rule::{Alternative, Origin};
use super::targets::{Involved, Matched};
use super::{Injector, budget, targets};
use crate::scenario::plan::{FOREVER_NS, What};
use crate::scenario::target::Targets;
use crate::system::{OPERATOR, RoleMain, faults, of_role};

/// Where in a run a fault fires.
#[derive(Clone, Copy)]
pub(super) enum Point<'a> {
    /// Before everything else of its nanosecond.
    BetweenSteps,
    /// At the match that this `when` finds from the current nanosecond on.
    Match(&'a toml::Table),
}

/// The origin of a fault.
struct Cause<'a> {
    of: Alternative,
    point: Point<'a>,
    matched: Option<Matched>,
    /// The nemesis of which the fault is a step. Without one, the rule's firing ends with this fault.
    firing: Option<u32>,
    /// The node between the sides, if the fault is the partition of a `bridge`.
    bridge: Option<NodeId>,
}

impl Injector {
    /// Fires a rule: draws the fault, resolves its targets, checks the budget, applies and records it.
    pub(super) fn fire(&self, index: usize, point: Point<'_>, matched: Option<Matched>) {
        let mut state = self.state.borrow_mut();
        let rule = &mut state.rules[index];
        if !rule.may_fire() {
            return;
        }
        // A timed rule draws by the number of its occurrence, so that a plan can predict the draws.
        let i = if rule.rule.when.is_some() { rule.tried } else { rule.times_due.saturating_sub(1) };
        rule.tried += 1;
        let is_admitted = state.admit_firing(index, i);
        let rule = &mut state.rules[index];
        let Some((alternative, what)) = rule.alternative(i).filter(|_| is_admitted) else {
            rule.fired += 1;
            rule.involved.matched = matched;
            return state.over(index);
        };
        let what = what.clone();
        let lasts = rule.lasts(i);
        let about = Involved { matched, ..rule.involved.clone() };
        drop(state);

        let of = Alternative { rule: index, index: alternative };
        let cause = Cause { of, point, matched, firing: None, bridge: None };
        match what {
            What::Fault(fault) => match self.resolve_fault(fault, i, &about) {
                Ok(fault) => self.inject(cause, fault, lasts),
                Err(why) => self.missed(of, why),
            },
            What::Nemesis(nemesis) => self.begin(nemesis, cause, i, lasts, &about),
        }
    }

    fn missed(&self, of: Alternative, why: String) {
        world::with(|world| world.effects.missed += 1);
        self.state.borrow_mut().rules[of.rule].skip(of.index, why);
    }

    /// Starts a nemesis. Its first step may happen now; later steps are on the agenda.
    fn begin(&self, nemesis: Nemesis<Targets>, cause: Cause<'_>, i: u64, lasts: Option<u64>, about: &Involved) {
        let mut draw = self.state.borrow().rules[cause.of.rule].target_draws(i);
        let name = nemesis.name();
        let wanted = nemesis.nodes().to_string();
        let nemesis = nemesis.map(|targets| self.resolve(&targets, &[], about, &mut draw));
        let found = nemesis.nodes().len();
        let now = world::now();
        let ends = lasts.map_or(self.state.borrow().main_ends, |lasts| now.saturating_add(lasts));
        let Some(mut progress) =
            NemesisRun::new(nemesis, ends.saturating_sub(now), self.roster.borrow().nodes.len(), &mut draw)
        else {
            return self.missed(cause.of, format!("`{name}` needs more nodes: `{wanted}` named {found}"));
        };
        if progress.is_one_fault() {
            return self.inject(Cause { bridge: progress.bridge(), ..cause }, progress.next_step().fault, lasts);
        }
        let (firing, first) = {
            let mut state = self.state.borrow_mut();
            state.begun += 1;
            let firing = state.begun;
            let first = progress.first();
            let rule = &mut state.rules[cause.of.rule];
            rule.fired += 1;
            rule.involved = Involved { victims: Vec::new(), ..about.clone() };
            state.firings.insert(firing, Firing { of: cause.of, progress, ends, is_cut_short: false });
            if lasts.is_some() {
                state.push(ends, Due::Over { firing });
            }
            if first > 0 {
                state.push(now.saturating_add(first), Due::Step { firing });
            }
            (firing, first)
        };
        if first == 0 {
            self.step(firing, cause.point);
        }
        self.state.borrow_mut().await_until(cause.of.rule, Subject::Nemesis(firing));
    }

    /// Takes the next step of a nemesis.
    pub(super) fn step(&self, firing: u32, point: Point<'_>) {
        let now = world::now();
        let (Step { fault, lasts, then }, of, left, main_ends) = {
            let mut state = self.state.borrow_mut();
            let main_ends = state.main_ends;
            let Some(Firing { of, progress, ends, is_cut_short: false }) = state.firings.get_mut(&firing) else {
                return;
            };
            (progress.next_step(), *of, ends.saturating_sub(now), main_ends)
        };
        // No fault outlasts its nemesis. A fault that lasts to the heal needs no end of its own.
        let lasts = Some(lasts.min(left)).filter(|lasts| now.saturating_add(*lasts) < main_ends);
        match targets::hits(fault) {
            Ok(fault) => {
                self.inject(Cause { of, point, matched: None, firing: Some(firing), bridge: None }, fault, lasts)
            }
            Err(why) => self.missed(of, why),
        }
        let mut state = self.state.borrow_mut();
        match (then, lasts) {
            (Some(then), _) if then < left => state.push(now.saturating_add(then), Due::Step { firing }),
            // A nemesis without a duration ends with its last fault.
            (None, Some(lasts)) if now.saturating_add(left) == main_ends => {
                state.push(now.saturating_add(lasts), Due::Over { firing });
            }
            _ => {}
        }
    }

    /// Ends a nemesis.
    pub(super) fn end(&self, firing: u32) {
        let mut state = self.state.borrow_mut();
        if let Some(firing) = state.firings.remove(&firing) {
            state.prune_endings();
            state.over(firing.of.rule);
        }
    }

    /// Injects a fault, unless the budget refuses it.
    fn inject(&self, cause: Cause<'_>, fault: Fault<Vec<NodeId>>, lasts: Option<u64>) {
        let Cause { of, point, matched, firing, bridge } = cause;
        // The `for` of a rule may be meant for its other alternatives.
        let lasts = lasts.filter(|_| !fault.is_momentary());
        let is_permanent = lasts == Some(FOREVER_NS);
        let origin = self.state.borrow().rules[of.rule].origin;
        let has_budget = match origin {
            Origin::Scenario => !self.frozen.get(),
            Origin::Call => false,
            Origin::Draws(_) => true,
        };
        if has_budget && let Some(why) = self.over_budget(&fault, is_permanent) {
            world::with(|world| {
                world.effects.refused += 1;
                world.record(NodeId::HOST, Kind::Fault, |world| {
                    format!("refused: {} ({why})", fault::describe(world, &fault))
                });
            });
            self.state.borrow_mut().rules[of.rule].skip(of.index, why);
            return;
        }
        let text = world::with(|world| fault::describe(world, &fault));
        let (id, at_ns, before) = world::with(|world| {
            world.faults.injected += 1;
            let before = fault.evidence().map_or(0, |(count, _)| count(&world.effects));
            (world.faults.injected, world.kernel.now, before)
        });
        {
            let mut state = self.state.borrow_mut();
            let rule = &mut state.rules[of.rule];
            let attempts = rule.attempts.entry(of.index).or_default();
            attempts.made += 1;
            attempts.effective += 1;
            rule.injected += 1;
            rule.origin.note_injected(fault.name());
            rule.involved.victims = budget::disabled_by(&fault);
            if firing.is_none() {
                rule.fired += 1;
                rule.involved.matched = matched;
            }
            let name = rule.name.clone();
            let text = match bridge {
                Some(node) => format!("{text} via {}", self.roster.borrow().nodes[node.index()].name),
                None => text.clone(),
            };
            let when = if let Point::Match(when) = point { Some(when.clone()) } else { None };
            state.injected.push(InjectedFault { origin, name, fault: fault.clone(), text, at_ns, when, lasts });
            let ends = lasts.map(|lasts| state.between_polls(at_ns.saturating_add(lasts)));
            if !fault.is_momentary() {
                let injected = state.injected.len() - 1;
                state.active.insert(id, Active { of, fault: fault.clone(), firing, injected, before, ends });
            }
            if is_permanent {
                faults::note_permanent_failures(&budget::disabled_by(&fault));
            } else if let Some(ends) = ends {
                state.push(ends, Due::Undo { id });
            }
            state.applying = true;
            state.stepping = firing;
            faults::note_fault(&fault, state.has_active_fault());
        }
        fault::apply(id, &fault, &text, self);
        let mut state = self.state.borrow_mut();
        state.applying = false;
        state.stepping = None;
        if firing.is_some() {
            return;
        }
        // What the fault itself has caused, such as `sim.crashed`, does not end it.
        if !fault.is_momentary() && state.rules[of.rule].rule.until.is_some() {
            state.await_until(of.rule, Subject::Fault(id));
        } else if lasts.is_none() {
            state.over(of.rule);
        }
    }

    /// A fault that ends at another time than the report states would make the run test something else.
    fn assert_ends_now(&self, id: u32, ends: Option<u64>) {
        let state = self.state.borrow();
        let now = world::now();
        let planned = ends.unwrap_or(u64::MAX).min(state.main_ends);
        assert!(now == planned, "fault {id} ends at {}, but was planned to end at {}", Stamp(now), Stamp(planned));
    }

    pub(super) fn undo(&self, id: u32) {
        let Some(Active { of, fault, firing, before, ends, .. }) = self.state.borrow_mut().active.remove(&id) else {
            return;
        };
        self.state.borrow_mut().prune_endings();
        self.assert_ends_now(id, ends);
        faults::note_change(self.state.borrow().has_active_fault());
        if let Some((count, means)) = fault.evidence()
            && world::with(|world| count(&world.effects)) == before
        {
            world::with(|world| world.effects.idle_faults += 1);
            let rule = &mut self.state.borrow_mut().rules[of.rule];
            rule.attempts.entry(of.index).or_default().effective -= 1;
            rule.idle += 1;
            rule.idle_means = means;
        }
        self.state.borrow_mut().applying = true;
        fault::undo(id, &fault, self);
        world::drop_deferred();
        let mut state = self.state.borrow_mut();
        state.applying = false;
        if firing.is_none() {
            state.over(of.rule);
        }
    }
}

impl SystemHooks for Injector {
    fn reconfigure(&self, node: NodeId) -> Option<RoleMain> {
        let with = self.update_parameters(node);
        // Bad values were reported when the scenario was checked, and bad combinations are reported after the run.
        self.instance.boot(&self.roster.borrow().nodes[node.index()].role, Some(&with)).ok().flatten()
    }

    fn is_held_down(&self, node: NodeId) -> bool {
        self.state.borrow().active.values().any(|active| active.fault.takes_down().contains(&node))
    }

    fn action(&self, name: &str, args: &toml::Table, on: Option<&[NodeId]>) -> Option<(NodeId, BoxFuture)> {
        let operator = self.operator(on)?;
        let action = self.instance.action(name, args.clone()).ok().flatten()?;
        Some((operator, action))
    }
}

impl Injector {
    /// The node that an action runs on: the first operator that is up, of these or of all.
    pub(super) fn operator(&self, on: Option<&[NodeId]>) -> Option<NodeId> {
        let is_up = |id: &NodeId| world::with(|world| world.kernel.is_up(*id));
        let wanted = |id: &NodeId| on.is_none_or(|on| on.contains(id));
        of_role(&self.roster.borrow().nodes, Some(OPERATOR)).into_iter().filter(wanted).find(is_up)
    }
}
