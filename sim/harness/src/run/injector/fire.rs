//! Firing a rule: choosing its fault, applying that fault, and undoing it later.
//!
//! Applying or undoing a fault can cause events whose triggers call back into the injector. The state is therefore
//! never borrowed during `fault::apply` and `fault::undo`.
//!
//! A *rule* is one `[[fault]]` entry of the scenario. Each *firing* of a rule injects a fault, or starts a *nemesis*,
//! which injects a series of faults. A *frozen run* is a scenario that lists the exact faults of one run, in order to
//! repeat it.

use seedbed_core::base::{NodeId, Stamp};
use seedbed_core::fault::{self, Fault, SystemHooks};
use seedbed_core::kernel::BoxFuture;
use seedbed_core::trace::Kind;
use seedbed_core::world;

use super::agenda::{ActiveFault, Due, InjectedFault};
use super::ending::Endable;
use super::rule::{Alternative, Origin};
use super::targets::{FiringMatch, Involved};
use super::{Injector, budget};
use crate::scenario::action::What;
use crate::scenario::fault_rule::FOREVER_NS;
use crate::scenario::permanent;
use crate::system::{OPERATOR, RoleMain, faults, of_role};

/// Where in a run a fault fires.
#[derive(Clone, Copy)]
pub(super) enum FiringPoint<'a> {
    /// Before everything else of its nanosecond.
    BetweenSteps,
    /// Inside a step, at a match. The table is a trigger that finds this match again within its nanosecond.
    Match(&'a toml::Table),
}

/// The reason why a fault is injected.
#[derive(Clone, Copy)]
pub(super) struct Cause<'a> {
    pub alternative: Alternative,
    pub point: FiringPoint<'a>,
    pub matched: Option<&'a FiringMatch>,
    /// The nemesis of which the fault is a step. Without one, the rule's firing ends with this fault.
    pub nemesis: Option<u32>,
    /// The node between the sides, if the fault is the partition of a `bridge`.
    pub bridge: Option<NodeId>,
}

impl Injector {
    /// Fires a rule: draws the fault, resolves its targets, checks the budget, applies and records it.
    pub(super) fn fire(&self, index: usize, point: FiringPoint<'_>, matched: Option<&FiringMatch>) {
        let mut state = self.state.borrow_mut();
        if !state.rules[index].may_fire() {
            return;
        }

        // The number of the round selects the draws. A saved cluster test may admit only some rounds.
        let round = state.rules[index].begin_round();
        let is_admitted = state.admits_firing(index, round);

        let rule = &mut state.rules[index];
        let drawn = if is_admitted { rule.alternative(round) } else { None };
        let Some((position, what)) = drawn else {
            // A firing without a fault still counts for the rules that follow it or refer to its match.
            rule.fired += 1;
            rule.involved.matched = matched.cloned();
            state.note_start_of_firing(index);
            state.note_end_of_firing(index);
            return;
        };
        let what = what.clone();
        let lasts = rule.lasts(round);
        let involved = Involved { matched: matched.cloned(), ..rule.involved.clone() };
        let has_precedence = rule.origin == Origin::Call && matches!(point, FiringPoint::BetweenSteps);
        drop(state);

        if has_precedence && let What::Fault(fault) = &what {
            self.boot_victims(fault);
        }

        let alternative = Alternative { rule: index, index: position };
        let cause = Cause { alternative, point, matched, nemesis: None, bridge: None };
        match what {
            What::Fault(fault) => match self.resolve_fault(fault, round, &involved) {
                Ok(fault) => self.inject(cause, fault, lasts),
                Err(why) => self.note_missed(alternative, why),
            },
            What::Nemesis(nemesis) => self.begin_nemesis(nemesis, cause, round, lasts, &involved),
        }
    }

    /// Records that a fault was skipped because it found nothing to act on.
    pub(super) fn note_missed(&self, alternative: Alternative, why: String) {
        world::with(|world| world.effects.missed += 1);
        self.state.borrow_mut().rules[alternative.rule].skip(alternative.index, why);
    }

    /// Records that the fault budget has refused a fault.
    fn note_refused(&self, alternative: Alternative, fault: &Fault<Vec<NodeId>>, why: String) {
        world::with(|world| {
            world.effects.refused += 1;
            world.record(NodeId::HOST, Kind::Fault, |world| {
                format!("refused: {} ({why})", fault::describe(world, fault))
            });
        });
        self.state.borrow_mut().rules[alternative.rule].skip(alternative.index, why);
    }

    /// Whether the fault budget applies to a rule. It does not if the exact faults are prescribed.
    fn has_budget(&self, rule: usize) -> bool {
        match self.state.borrow().rules[rule].origin {
            Origin::Scenario | Origin::Listed(_) => !self.is_frozen.get(),
            Origin::Call | Origin::Point => false,
            Origin::Draws(_) => true,
        }
    }

    /// Injects a fault for `lasts` nanoseconds, or else until the heal, unless the budget refuses it.
    pub(super) fn inject(&self, cause: Cause<'_>, fault: Fault<Vec<NodeId>>, lasts: Option<u64>) {
        let rule = cause.alternative.rule;
        // The `for` of a rule may be meant for its other alternatives.
        let lasts = if fault.is_momentary() { None } else { lasts };
        if self.has_budget(rule)
            && let Some(why) = self.over_budget(&fault, lasts == Some(FOREVER_NS))
        {
            self.note_refused(cause.alternative, &fault, why);
            return;
        }

        let text = world::with(|world| fault::describe(world, &fault));
        let id = world::with(|world| {
            world.faults.injected += 1;
            world.faults.injected
        });
        self.count_injection(cause, &fault);
        self.record_injection(cause, &fault, &text, lasts);
        if !fault.is_momentary() {
            self.activate(id, cause, &fault, lasts);
        }
        self.apply(id, cause, &fault, &text);

        // The firing of a nemesis ends with the nemesis, and not with one of its steps.
        if cause.nemesis.is_some() {
            return;
        }
        // `until` begins to wait only now, so that the fault's own events, such as `sim.crashed`, do not end it.
        let mut state = self.state.borrow_mut();
        if !fault.is_momentary() && state.rules[rule].entry.until.is_some() {
            state.await_until(rule, Endable::Fault(id));
        } else if lasts.is_none() {
            // Nothing ends this fault before the heal, so the rules that name it in `after` follow at once.
            state.note_end_of_firing(rule);
        }
    }

    /// Updates the counters of the rule, and the nodes to which other rules can refer.
    fn count_injection(&self, cause: Cause<'_>, fault: &Fault<Vec<NodeId>>) {
        let mut state = self.state.borrow_mut();
        let rule = &mut state.rules[cause.alternative.rule];

        // The fault counts as effective until its end shows otherwise.
        let attempts = rule.attempts.entry(cause.alternative.index).or_default();
        attempts.made += 1;
        attempts.effective += 1;
        rule.injected += 1;
        rule.note_injected(fault.name());

        rule.involved.victims = permanent::disabled(fault.targets());
        if cause.nemesis.is_none() {
            rule.fired += 1;
            rule.involved.matched = cause.matched.cloned();
            state.note_start_of_firing(cause.alternative.rule);
        }
    }

    /// Appends a fault to the log from which the report and the frozen run are made.
    fn record_injection(&self, cause: Cause<'_>, fault: &Fault<Vec<NodeId>>, text: &str, lasts: Option<u64>) {
        let text = match cause.bridge {
            Some(node) => format!("{text} via {}", self.roster.borrow().nodes[node.index()].name),
            None => text.to_owned(),
        };
        let when = match cause.point {
            FiringPoint::Match(when) => Some(when.clone()),
            FiringPoint::BetweenSteps => None,
        };

        let selected = if self.notes_selectors.get() { self.selections() } else { Vec::new() };

        let mut state = self.state.borrow_mut();
        let rule = &state.rules[cause.alternative.rule];
        let record = InjectedFault {
            rule: cause.alternative.rule,
            origin: rule.origin,
            name: rule.name.clone(),
            fault: fault.clone(),
            text,
            at_ns: world::now(),
            zero_ns: rule.began_ns,
            selected,
            when,
            lasts,
            planned: lasts,
        };
        state.injected.push(record);
    }

    /// Adds the fault that was recorded last to the active faults, and schedules its end.
    fn activate(&self, id: u32, cause: Cause<'_>, fault: &Fault<Vec<NodeId>>, lasts: Option<u64>) {
        let mut state = self.state.borrow_mut();
        let ends = lasts.map(|lasts| state.between_polls(world::now().saturating_add(lasts)));
        // `count_if_idle` compares this counter, such as that of blocked messages, with its value at the end.
        let effects_before = match fault.evidence() {
            Some((count_effects, _)) => world::with(|world| count_effects(&world.effects)),
            None => 0,
        };
        let active = ActiveFault {
            alternative: cause.alternative,
            fault: fault.clone(),
            nemesis: cause.nemesis,
            injected: state.injected.len() - 1,
            effects_before,
            ends,
        };
        let replaced = state.active.insert(id, active);
        assert!(replaced.is_none(), "two active faults have the id {id}");

        if lasts == Some(FOREVER_NS) {
            faults::note_permanent_failures(&budget::disabled_by(fault));
        } else if let Some(ends) = ends {
            state.push(ends, Due::Undo { id });
        }
    }

    /// Applies a fault to the world. Rules that its events trigger do not fire meanwhile.
    fn apply(&self, id: u32, cause: Cause<'_>, fault: &Fault<Vec<NodeId>>, text: &str) {
        let mut state = self.state.borrow_mut();
        state.is_applying = true;
        state.stepping_nemesis = cause.nemesis;
        faults::note_fault(fault, state.has_active_fault());
        drop(state);

        fault::apply(id, fault, text, self);

        let mut state = self.state.borrow_mut();
        state.is_applying = false;
        state.stepping_nemesis = None;
    }

    /// Asserts that a fault ends at its planned time. Otherwise the report would not describe what the run has tested.
    fn assert_ends_now(&self, id: u32, ends: Option<u64>) {
        let state = self.state.borrow();
        let now = world::now();
        let planned = ends.unwrap_or(u64::MAX).min(state.main_ends);
        assert!(now == planned, "fault {id} ends at {}, but was planned to end at {}", Stamp(now), Stamp(planned));
    }

    /// Undoes a fault, unless it has ended already.
    pub(super) fn undo(&self, id: u32) {
        let Some(active) = self.state.borrow_mut().active.remove(&id) else { return };
        self.state.borrow_mut().prune_endings();
        self.assert_ends_now(id, active.ends);
        faults::note_change(self.state.borrow().has_active_fault());
        self.count_if_idle(&active);

        self.state.borrow_mut().is_applying = true;
        fault::undo(id, &active.fault, self);
        world::drop_deferred();
        self.state.borrow_mut().is_applying = false;

        if active.nemesis.is_none() {
            self.state.borrow_mut().note_end_of_firing(active.alternative.rule);
        }
    }

    /// Counts a fault as idle if it ends without having had an effect, like a partition that has stopped no message.
    fn count_if_idle(&self, active: &ActiveFault) {
        let Some((count_effects, reason)) = active.fault.evidence() else { return };
        if world::with(|world| count_effects(&world.effects)) != active.effects_before {
            return;
        }
        world::with(|world| world.effects.idle_faults += 1);

        let mut state = self.state.borrow_mut();
        let rule = &mut state.rules[active.alternative.rule];
        let attempts = rule.attempts.entry(active.alternative.index).or_default();
        assert!(attempts.effective > 0, "an active fault has been counted as effective");
        attempts.effective -= 1;
        rule.idle += 1;
        rule.idle_reason = reason;
    }
}

impl SystemHooks for Injector {
    fn reconfigure(&self, node: NodeId) -> Option<RoleMain> {
        let with = self.update_parameters(node);
        // Bad values were reported when the scenario was checked, and bad combinations are reported after the run.
        self.instance.boot(&self.roster.borrow().nodes[node.index()].role, Some(&with)).ok().flatten()
    }

    fn is_held_down(&self, node: NodeId) -> bool {
        self.state.borrow().active.values().any(|active| active.fault.stops().contains(&node))
    }

    fn action(&self, name: &str, args: &toml::Table, on: Option<&[NodeId]>) -> Option<(NodeId, BoxFuture)> {
        let operator = self.operator(on)?;
        let action = self.instance.action(name, args.clone()).ok().flatten()?;
        Some((operator, action))
    }
}

impl Injector {
    /// Whether an active fault has stopped the node, or makes it unusable although it may be running.
    pub(super) fn is_taken_down(&self, node: NodeId) -> bool {
        self.state.borrow().active.values().any(|active| active.fault.takes_down().contains(&node))
    }

    /// Whether the supervisor leaves the restart of a node to the end of a fault. A process that has exited on an
    /// aborted file system would only exit again.
    pub(super) fn awaits_end_of_fault(&self, node: NodeId) -> bool {
        self.is_held_down(node) || (self.is_taken_down(node) && seedbed_core::api::fs::aborted(node))
    }

    /// Returns the node on which an action runs: the first operator that is up, among `on` if that is given.
    pub(super) fn operator(&self, on: Option<&[NodeId]>) -> Option<NodeId> {
        let is_up = |id: &NodeId| world::with(|world| world.kernel.is_up(*id));
        let wanted = |id: &NodeId| on.is_none_or(|on| on.contains(id));
        of_role(&self.roster.borrow().nodes, Some(OPERATOR)).into_iter().filter(wanted).find(is_up)
    }
}
