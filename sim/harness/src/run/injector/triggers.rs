//! The triggers of rules: events, operations and other faults.

use std::rc::Rc;

use seedbed_core::api::event::{EVENTS, EventKind, Moment, Scope};
use seedbed_core::base::message_type::MessageType;
use seedbed_core::base::seed::Draw;
use seedbed_core::base::{GroupId, NodeId, glob_matches};
use seedbed_core::observation::event::AnyEvent;
use seedbed_core::world;
use toml::{Table, Value};

use super::Injector;
use super::agenda::State;
use super::fire::Point;
use super::miss::Condition;
use super::references::FieldValues;
use super::targets::Involved;
use crate::scenario::Targets;
use crate::scenario::fields::is_reference;
use crate::scenario::when::{Edge, When};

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

/// Something that a trigger waits for, before its other keys have narrowed it.
pub(super) struct Candidate {
    pub found: Match,
    /// How it fails the plain values of `where`, if it does.
    pub wrong_field: Option<String>,
    /// The fields that have a part in references.
    pub fields: FieldValues,
}

impl Injector {
    /// Subscribes the triggers that wait for events and operations, in the rules from an index on.
    pub(super) fn listen(self: &Rc<Self>, first: usize) {
        let mut state = self.state.borrow_mut();
        let mut ops: Vec<(usize, Edge, String)> = Vec::new();
        for (index, rule) in state.rules.iter_mut().enumerate().skip(first) {
            for (edge, when, _) in rule.rule.triggers() {
                ops.extend(when.op.clone().map(|op| (index, edge, op)));
                let Some(name) = &when.event else { continue };
                let injector = Rc::downgrade(self);
                let kind = EVENTS.iter().find(|kind| kind.name == name.as_str());
                let listener = Rc::new(move |moment: &Moment, event: &dyn AnyEvent| {
                    if let Some(injector) = injector.upgrade() {
                        injector.observed(index, edge, moment, Some((kind, event)));
                    }
                    Ok(())
                });
                world::subscribe_by_name(name, "scenario", Scope::System, listener);
                rule.has_occurred_in_setup |= edge == Edge::When && has_occurred(name);
            }
        }
        if !ops.is_empty() {
            let injector = Rc::downgrade(self);
            let listener = Rc::new(move |moment: &Moment, kind: &'static str| {
                let Some(injector) = injector.upgrade() else { return };
                for (index, edge, _) in ops.iter().filter(|(.., op)| op == kind) {
                    injector.observed(*index, *edge, moment, None);
                }
            });
            world::with(|world| Rc::make_mut(&mut world.listeners.ops).push(listener));
        }
    }

    /// Handles an event or an operation that a trigger waits for.
    fn observed(&self, index: usize, edge: Edge, moment: &Moment, event: Option<(Option<&EventKind>, &dyn AnyEvent)>) {
        let found = Match { node: moment.node, group: Some(moment.group), peer: None, message_type: None };
        let candidate = {
            let mut state = self.state.borrow_mut();
            if !state.is_listening(index, edge) {
                return;
            }
            let rule = &mut state.rules[index];
            let wanted = &rule.trigger(edge).fields;
            let wrong_field = event.filter(|_| !wanted.is_empty()).and_then(|(kind, event)| {
                let fields = event.fields();
                wrong_field(wanted, |name| Some((fields.get(name)?.clone(), kind.is_some_and(|it| it.has_node(name)))))
            });
            rule.matchers[edge as usize].note(found, moment.at_ns);
            let fields = rule.compared_fields(edge, |name| event.and_then(|(_, event)| event.fields().remove(name)));
            Candidate { found, wrong_field, fields }
        };
        if !self.is_triggered(index, edge, &candidate, moment.at_ns) {
            return;
        }
        {
            let mut state = self.state.borrow_mut();
            let matched = state.rules[index].remember(candidate);
            let delay = state.rules[index].rule.delay.nanos();
            // Outside of a poll the fault goes through the agenda, which gives all faults of this nanosecond the same
            // order as in a frozen run. The crash that a fault at an occurrence causes has no place in its poll either.
            if delay > 0 || !moment.is_in_poll || state.is_at_occurrence {
                return state.schedule_triggered(moment.at_ns + delay, index, matched);
            }
            // An event that a fault causes, such as `sim.crashed`, has the moment of that fault. With the same trigger,
            // each of the two faults can be removed from a frozen run without the other.
            let of_cause = state.injected.last().filter(|_| state.applying).and_then(|cause| cause.when.clone());
            let narrowed = of_cause.unwrap_or_else(|| state.rules[index].narrowed_to(None, found));
            state.waiting.push((index, matched, narrowed));
            if state.applying {
                return;
            }
        }
        self.fire_waiting();
    }

    /// Narrows a candidate by the other keys of the rule, counts it, and returns whether the rule fires at it. A match
    /// of `until` ends faults instead.
    pub(super) fn is_triggered(&self, index: usize, edge: Edge, candidate: &Candidate, now: u64) -> bool {
        if edge == Edge::Until {
            self.match_until(index, candidate);
            return false;
        }
        let message_type = candidate.found.message_type;
        let is_armed = self.state.borrow_mut().rules[index].is_armed(message_type, now);
        let unmet = {
            let state = self.state.borrow();
            let rule = &state.rules[index];
            // Resolving targets is expensive, and most triggers of a swarm are unarmed most of the time.
            if !is_armed && !rule.is_nearest_miss(edge, Condition::Armed) {
                return false;
            }
            self.unmet_filter(rule.trigger(edge), &rule.involved, candidate)
        };
        // `nth` counts only matches while the other fault is active.
        let unmet = unmet
            .or((!is_armed).then_some(Condition::Armed))
            .or_else(|| (!self.is_while_active(index)).then_some(Condition::While))
            .or_else(|| self.state.borrow_mut().rules[index].count_match(message_type, now).map(Condition::Nth));
        unmet.inspect(|unmet| self.state.borrow_mut().rules[index].note_miss(edge, *unmet, candidate)).is_none()
    }

    /// The first key of the trigger itself that a candidate fails.
    pub(super) fn unmet_filter(&self, when: &When, about: &Involved, candidate: &Candidate) -> Option<Condition> {
        let Match { node, group, peer, .. } = candidate.found;
        let is_among = |nodes: &Option<Targets>, node: Option<NodeId>| match (nodes, node) {
            (Some(nodes), Some(node)) => self.resolve(nodes, &[], about, &mut || Draw(0)).contains(&node),
            _ => true,
        };
        let group = || group.map_or_else(|| self.roster.borrow().nodes[node.index()].group.clone(), GroupId::name);
        let is_as_before = when.field_references().all(|reference| {
            let state = self.state.borrow();
            let found = candidate.fields.get(reference.key);
            found.is_some() && found == state.referred_value(reference, about)
        });
        if candidate.wrong_field.is_some() || !is_as_before {
            Some(Condition::Where)
        } else if !is_among(&when.node, Some(node)) {
            Some(Condition::Node)
        } else if !is_among(&when.peer, peer) {
            Some(Condition::Peer)
        } else {
            when.group.as_ref().filter(|wanted| !glob_matches(wanted, &group())).map(|_| Condition::Group)
        }
    }

    /// Whether the rule's `while` fault is active.
    pub(super) fn is_while_active(&self, index: usize) -> bool {
        let mut state = self.state.borrow_mut();
        let Some(during) = &state.rules[index].rule.during else { return true };
        let is_time = state.rule_named(during.get_ref()).is_some_and(|other| state.is_active(other));
        if !is_time {
            state.rules[index].outside += 1;
        }
        is_time
    }

    pub(super) fn fire_waiting(&self) {
        loop {
            let next = {
                let mut state = self.state.borrow_mut();
                if state.applying || state.waiting.is_empty() { None } else { Some(state.waiting.remove(0)) }
            };
            let Some((rule, matched, narrowed)) = next else { return };
            self.fire(rule, Point::Match(&narrowed), Some(matched));
        }
    }
}

impl State {
    /// Whether a match of the trigger could have an effect now.
    pub(super) fn is_listening(&self, index: usize, edge: Edge) -> bool {
        match edge {
            Edge::When => self.in_main && self.rules[index].may_fire(),
            Edge::Until => self.in_main && self.endings.iter().any(|ending| ending.involved.rule == index),
        }
    }

    /// Notes the end of a rule's firing, for the rules that name it in `after` or `until`.
    pub(super) fn over(&mut self, index: usize) {
        if !self.in_main {
            return;
        }
        let now = world::now();
        let name = self.rules[index].name.clone();
        self.end_with(&name);
        for i in 0..self.rules.len() {
            let rule = &mut self.rules[i];
            if rule.rule.after.as_ref().is_none_or(|after| *after.get_ref() != name) {
                continue;
            }
            let at = now + rule.rule.delay.nanos();
            if rule.rule.when.is_some() {
                rule.arm(now);
            } else {
                rule.scheduled += 1;
                self.schedule(at, i, None);
            }
        }
    }
}

/// Whether the event with this name has occurred in the run so far.
fn has_occurred(event: &str) -> bool {
    world::with(|world| {
        world.probes.named_events.contains_key(event) || world.probes.event_counts().any(|(name, _)| name == event)
    })
}

/// Describes the first field that lacks its `wanted` value. `find` returns a field, and whether it holds a node, which
/// may be wanted by name. References are left out, since their values differ between the faults of a rule.
pub(super) fn wrong_field(wanted: &Table, find: impl Fn(&str) -> Option<(Value, bool)>) -> Option<String> {
    wanted.iter().filter(|(_, wanted)| !is_reference(wanted)).find_map(|(name, wanted)| {
        let found = match find(name) {
            None => return Some(format!("it had no field `{name}`")),
            Some((Value::Integer(index), true)) if wanted.is_str() => {
                u16::try_from(index).map_or(index.into(), |index| NodeId::new(index).name().into())
            }
            Some((found, _)) => found,
        };
        (found != *wanted).then(|| format!("`{name}` was {found}"))
    })
}
