//! The triggers of rules: events, operations, other faults, and the exact moments of a frozen file.

use std::cmp::Reverse;
use std::rc::Rc;

use seedbed_core::api::event::{EVENTS, EventKind, Moment, Scope};
use seedbed_core::base::message_type::MessageType;
use seedbed_core::base::seed::Draw;
use seedbed_core::base::{GroupId, NodeId, glob_matches};
use seedbed_core::observation::event::AnyEvent;
use seedbed_core::world;

use super::Injector;
use super::fire::Point;
use crate::scenario::Targets;
use crate::scenario::plan::Exact;

/// Where something has happened that a trigger waits for.
#[derive(Clone, Copy)]
pub(super) struct Match {
    pub node: NodeId,
    /// The group that an event is about. Anything else belongs to the group of its node.
    pub group: Option<GroupId>,
    /// The other end of a message, and its type.
    pub peer: Option<NodeId>,
    pub message_type: Option<MessageType>,
}

impl Injector {
    /// Subscribes the triggers, and the exact faults that fire inside a poll.
    pub(super) fn listen(self: &Rc<Self>) {
        let mut state = self.state.borrow_mut();
        let mut ops: Vec<(usize, String)> = Vec::new();
        for (index, rule) in state.rules.iter().enumerate() {
            let Some(when) = &rule.rule.when else { continue };
            if let Some(name) = &when.get_ref().event {
                let (injector, kind) = (Rc::downgrade(self), EVENTS.iter().find(|kind| kind.name == name.as_str()));
                let listener = Rc::new(move |moment: &Moment, event: &dyn AnyEvent| {
                    if let Some(injector) = injector.upgrade() {
                        injector.matched(index, moment, Some((kind, event)));
                    }
                    Ok(())
                });
                world::subscribe_by_name(name, "scenario", Scope::System, listener);
            }
            ops.extend(when.get_ref().op.clone().map(|op| (index, op)));
        }
        if !ops.is_empty() {
            let injector = Rc::downgrade(self);
            let listener = Rc::new(move |moment: &Moment, kind: &'static str| {
                let Some(injector) = injector.upgrade() else { return };
                for (index, op) in &ops {
                    if op == kind {
                        injector.matched(*index, moment, None);
                    }
                }
            });
            world::with(|world| Rc::make_mut(&mut world.listeners.ops).push(listener));
        }
        let exact = state.rules.iter().enumerate().filter_map(|(i, rule)| Some((rule.rule.exact?, i)));
        let mut exact: Vec<(Exact, usize)> = exact.filter(|(exact, _)| exact.observation > 0).collect();
        if !exact.is_empty() {
            // Earliest last; the faults of one moment in file order.
            exact.sort_by_key(|(exact, i)| Reverse((exact.poll, exact.observation, *i)));
            state.exact_faults = exact;
            state.await_exact_fault();
            let injector = Rc::downgrade(self);
            let listener = Rc::new(move |moment: &Moment| {
                if let Some(injector) = injector.upgrade() {
                    injector.fire_exact(moment);
                }
            });
            world::with(|world| world.listeners.exact_fault = Some(listener));
        }
    }

    /// Handles an event or an operation that may trigger a rule.
    fn matched(&self, index: usize, moment: &Moment, event: Option<(Option<&EventKind>, &dyn AnyEvent)>) {
        {
            let state = self.state.borrow();
            let rule = &state.rules[index];
            if !state.in_main || !rule.may_fire() {
                return;
            }
            let wanted = &rule.when().fields;
            if let Some((kind, event)) = event.filter(|_| !wanted.is_empty()) {
                let fields = event.fields();
                let is_node = |name: &String| kind.is_some_and(|kind| kind.has_node(name));
                let has_field = |(name, wanted)| fields.get(name).is_some_and(|it| same(it, wanted, is_node(name)));
                if !wanted.iter().all(has_field) {
                    return;
                }
            }
        }
        let found = Match { node: moment.node, group: Some(moment.group), peer: None, message_type: None };
        if !self.is_triggered(index, found, moment.at_ns) {
            return;
        }
        {
            let mut state = self.state.borrow_mut();
            let delay = state.rules[index].rule.delay.nanos();
            // Outside of a poll the fault goes through the agenda, which gives all faults of this nanosecond the same
            // order as in a frozen run. The crash that a fault at an occurrence causes has no place in its poll either.
            if delay > 0 || moment.observation == 0 || state.is_at_occurrence {
                return state.schedule_triggered(moment.at_ns + delay, index, moment.node);
            }
            state.waiting.push((index, *moment));
            if state.applying {
                return;
            }
        }
        self.fire_waiting();
    }

    /// Narrows a match by the other keys of the rule, counts it, and returns whether the rule fires at it.
    pub(super) fn is_triggered(&self, index: usize, found: Match, now: u64) -> bool {
        if !self.state.borrow_mut().rules[index].is_armed(found.message_type, now) {
            return false;
        }
        let is_wanted = {
            let state = self.state.borrow();
            let when = state.rules[index].when();
            let is_among = |nodes: &Option<Targets>, node: Option<NodeId>| match (nodes, node) {
                (Some(nodes), Some(node)) => self.resolve(nodes, &[], None, &mut || Draw(0)).contains(&node),
                _ => true,
            };
            let group =
                || found.group.map_or_else(|| self.roster.nodes[found.node.index()].group.clone(), GroupId::name);
            is_among(&when.node, Some(found.node))
                && is_among(&when.peer, found.peer)
                && when.group.as_ref().is_none_or(|wanted| glob_matches(wanted, &group()))
        };
        // `nth` counts only matches while the other fault is active.
        is_wanted
            && self.is_while_active(index)
            && self.state.borrow_mut().rules[index].count_match(found.message_type, now)
    }

    /// Whether the rule's `while` fault is active.
    pub(super) fn is_while_active(&self, index: usize) -> bool {
        let mut state = self.state.borrow_mut();
        let Some(during) = &state.rules[index].rule.during else { return true };
        let other = state.rules.iter().position(|rule| rule.name == *during.get_ref());
        let is_time = other.is_some_and(|other| state.is_active(other));
        if !is_time {
            state.rules[index].outside += 1;
        }
        is_time
    }

    /// Fires the exact faults of this observation. If its time differs, the file or the code has changed, and the fault
    /// fires at its recorded time instead: see [`Injector::is_unfired`].
    fn fire_exact(&self, moment: &Moment) {
        let is_due = |exact: &Exact| (exact.poll, exact.observation) == (moment.poll, moment.observation);
        loop {
            let due = self.state.borrow_mut().exact_faults.pop_if(|(exact, _)| is_due(exact));
            let Some((exact, rule)) = due else { return self.state.borrow_mut().await_exact_fault() };
            if exact.ns == moment.at_ns {
                self.fire(rule, Point::Observation(moment), None);
            }
        }
    }

    /// Called when the time of a rule has come. False for an exact fault that has already fired at its observation.
    pub(super) fn is_unfired(&self, index: usize) -> bool {
        let mut state = self.state.borrow_mut();
        let rule = &state.rules[index];
        if rule.rule.exact.is_none() {
            return true;
        }
        if rule.tried > 0 {
            return false;
        }
        state.exact_faults.retain(|(_, rule)| *rule != index);
        state.await_exact_fault();
        true
    }

    pub(super) fn fire_waiting(&self) {
        loop {
            let next = {
                let mut state = self.state.borrow_mut();
                if state.applying || state.waiting.is_empty() { None } else { Some(state.waiting.remove(0)) }
            };
            let Some((rule, moment)) = next else { return };
            self.fire(rule, Point::Observation(&moment), Some(moment.node));
        }
    }

    /// Schedules or arms the rules that wait for the end of this one, with `after`.
    pub(super) fn over(&self, index: usize) {
        let now = world::now();
        let mut state = self.state.borrow_mut();
        if !state.in_main {
            return;
        }
        let name = state.rules[index].name.clone();
        for i in 0..state.rules.len() {
            let rule = &mut state.rules[i];
            if rule.rule.after.as_ref().is_none_or(|after| *after.get_ref() != name) {
                continue;
            }
            let at = now + rule.rule.delay.nanos();
            if rule.rule.when.is_some() { rule.arm(now) } else { state.schedule(at, i, None) }
        }
    }
}

/// A field's value and the wanted one; a node may be wanted by name.
pub(super) fn same(found: &toml::Value, wanted: &toml::Value, is_node: bool) -> bool {
    match (found, wanted) {
        (toml::Value::Integer(index), toml::Value::String(name)) if is_node => {
            u16::try_from(*index).is_ok_and(|index| NodeId::new(index).name() == *name)
        }
        _ => found == wanted,
    }
}
