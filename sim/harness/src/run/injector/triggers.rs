//! Matches the triggers of rules, and subscribes them to events and operations.
//!
//! A [`Candidate`] is anything of the kind that a trigger waits for, such as an event with the right name. The rule
//! fires at a candidate that meets all conditions: the *filters* `where`, `node`, `peer`, `loopback` and `group`, the
//! rule's own timing keys, and `nth`. Messages and system calls become candidates in `occurrences`.
//!
//! A rule has up to two triggers, `when` and `until`, which an [`Edge`] tells apart. A `when` is *armed* while the
//! rule's timing keys let it count matches. Each fault is recorded with a trigger that is *narrowed* to its one match,
//! so that a frozen run, which lists the exact faults of a run, can inject it at the same moment.

use std::rc::Rc;

use seedbed_core::api::event::{EVENTS, EventKind, Moment, Scope};
use seedbed_core::base::message_type::MessageType;
use seedbed_core::base::seed::Draw;
use seedbed_core::base::{GroupId, NodeId, glob_matches};
use seedbed_core::observation::event::AnyEvent;
use seedbed_core::world;
use toml::{Table, Value};

use super::Injector;
use super::agenda::{PendingFiring, State};
use super::fire::FiringPoint;
use super::miss::Condition;
use super::references::FieldValues;
use super::targets::Involved;
use crate::scenario::Targets;
use crate::scenario::fields::is_reference;
use crate::scenario::when::{Edge, Trigger, When};

/// Where something has happened that a trigger waits for.
#[derive(Clone, Copy)]
pub(super) struct Site {
    pub node: NodeId,
    /// The group that an event is about. Anything else belongs to the group of its node.
    pub group: Option<GroupId>,
    /// The other end of a message, and its type.
    pub peer: Option<NodeId>,
    pub message_type: Option<MessageType>,
}

/// Something that a trigger waits for, before its other keys have narrowed it.
pub(super) struct Candidate {
    pub site: Site,
    /// The description of the first field that differs from its plain value in `where`, if any does.
    pub wrong_field: Option<String>,
    /// The fields that a `same_as` compares or refers to.
    pub fields: FieldValues,
}

/// An event that a node has reported.
#[derive(Clone, Copy)]
struct ReportedEvent<'a> {
    /// The declaration of the event, if it has one in native code.
    kind: Option<&'a EventKind>,
    event: &'a dyn AnyEvent,
}

/// A field of an event or a message.
pub(super) struct Field {
    pub value: Value,
    /// Whether the value is the index of a node, which `where` may give by name.
    pub is_node: bool,
}

/// A trigger that waits for the invocation of an operation.
struct OperationTrigger {
    rule: usize,
    edge: Edge,
    kind: String,
}

impl Injector {
    /// Subscribes the triggers that wait for events and operations, in the rules from an index on.
    pub(super) fn subscribe_to_events(self: &Rc<Self>, first: usize) {
        let mut state = self.state.borrow_mut();
        let mut operations = Vec::new();
        for (index, rule) in state.rules.iter_mut().enumerate().skip(first) {
            for Trigger { edge, when, .. } in rule.entry.triggers() {
                if let Some(kind) = &when.op {
                    operations.push(OperationTrigger { rule: index, edge, kind: kind.clone() });
                }
                if let Some(name) = &when.event {
                    self.subscribe_to_event(name, index, edge);
                    rule.has_occurred_in_setup |= edge == Edge::When && has_occurred(name);
                }
            }
        }
        if !operations.is_empty() {
            self.subscribe_to_operations(operations);
        }
    }

    fn subscribe_to_event(self: &Rc<Self>, name: &str, rule: usize, edge: Edge) {
        let injector = Rc::downgrade(self);
        let kind = EVENTS.iter().find(|kind| kind.name == name);
        let listener = Rc::new(move |moment: &Moment, event: &dyn AnyEvent| {
            if let Some(injector) = injector.upgrade() {
                injector.handle_event(rule, edge, moment, Some(ReportedEvent { kind, event }));
            }
            Ok(())
        });
        world::subscribe_by_name(name, "scenario", Scope::System, listener);
    }

    fn subscribe_to_operations(self: &Rc<Self>, triggers: Vec<OperationTrigger>) {
        let injector = Rc::downgrade(self);
        let listener = Rc::new(move |moment: &Moment, kind: &'static str| {
            let Some(injector) = injector.upgrade() else { return };
            for trigger in triggers.iter().filter(|trigger| trigger.kind == kind) {
                injector.handle_event(trigger.rule, trigger.edge, moment, None);
            }
        });
        world::with(|world| Rc::make_mut(&mut world.listeners.ops).push(listener));
    }

    /// Handles an event that a trigger waits for or, if `reported` is `None`, the invocation of an operation.
    fn handle_event(&self, index: usize, edge: Edge, moment: &Moment, reported: Option<ReportedEvent<'_>>) {
        let mut state = self.state.borrow_mut();
        if !state.is_listening(index, edge) {
            return;
        }

        let rule = &mut state.rules[index];
        let site = Site { node: moment.node, group: Some(moment.group), peer: None, message_type: None };
        let wrong_field = reported.and_then(|reported| reported.wrong_field(&rule.trigger(edge).fields));
        rule.matchers[edge as usize].note(site, moment.at_ns);
        let fields = rule.compared_fields(edge, |name| reported?.event.fields().remove(name));
        let candidate = Candidate { site, wrong_field, fields };
        drop(state);

        let must_fire = self.match_candidate(index, edge, &candidate, moment.at_ns);
        if must_fire {
            self.tell_listener(index, moment.node, None);
            self.fire_at_event(index, candidate, moment);
        }
    }

    /// Fires a rule whose `when` has matched an event or an operation: in the current poll if possible, or else later.
    fn fire_at_event(&self, index: usize, candidate: Candidate, moment: &Moment) {
        let mut state = self.state.borrow_mut();
        let site = candidate.site;
        let matched = state.rules[index].remember(candidate);

        // The fault goes through the agenda in three cases: it has a delay, no task has reported the event, or the
        // event stems from a fault that is acting on a message or a system call. The agenda gives the faults of one
        // nanosecond the same order as a frozen run does.
        let delay = state.rules[index].entry.delay.nanos();
        if delay > 0 || !moment.is_in_poll || state.is_at_occurrence {
            state.schedule_triggered(moment.at_ns + delay, index, matched);
            return;
        }

        // Suppose that rule A crashes a node at `elected`, and this rule fires at the resulting `sim.crashed`. Both are
        // then recorded with A's trigger, so that this fault still happens if the shrinker removes A.
        let trigger_of_cause = match state.injected.last() {
            Some(cause) if state.is_applying => cause.when.clone(),
            _ => None,
        };
        let narrowed = trigger_of_cause.unwrap_or_else(|| state.rules[index].narrowed_to(None, site));
        state.pending.push(PendingFiring { rule: index, matched, narrowed });
        drop(state);

        self.fire_pending();
    }

    /// Tests and counts a candidate, and returns whether the rule must fire at it. A match of `until` ends faults
    /// instead.
    pub(super) fn match_candidate(&self, index: usize, edge: Edge, candidate: &Candidate, now: u64) -> bool {
        if edge == Edge::Until {
            self.match_until(index, candidate);
            return false;
        }

        // Resolving targets is expensive, and most triggers of a swarm are unarmed most of the time. An unarmed trigger
        // is tested only if the candidate could improve the explanation of why the rule never fired.
        let is_armed = self.state.borrow_mut().rules[index].is_armed(candidate.site.message_type, now);
        if !is_armed && !self.state.borrow().rules[index].is_nearest_miss(edge, Condition::Armed) {
            return false;
        }

        let result = self.match_when(index, candidate, is_armed, now);
        if let Err(unmet) = result {
            self.state.borrow_mut().rules[index].note_miss(edge, unmet, candidate);
        }
        result.is_ok()
    }

    /// Tests all conditions of a rule's `when`, and fails with the first that the candidate does not meet.
    fn match_when(&self, index: usize, candidate: &Candidate, is_armed: bool, now: u64) -> Result<(), Condition> {
        let state = self.state.borrow();
        let rule = &state.rules[index];
        self.check_filters(rule.trigger(Edge::When), &rule.involved, candidate)?;
        drop(state);

        if !is_armed {
            return Err(Condition::Armed);
        }
        self.check_while(index)?;

        // `nth` comes last, so that it counts only the candidates that meet all other conditions.
        self.state.borrow_mut().rules[index].count_match(candidate.site.message_type, now)
    }

    /// Tests the filters of a trigger, and fails with the first that the candidate does not pass.
    pub(super) fn check_filters(
        &self,
        when: &When,
        involved: &Involved,
        candidate: &Candidate,
    ) -> Result<(), Condition> {
        if candidate.wrong_field.is_some() || !self.state.borrow().references_hold(when, involved, candidate) {
            return Err(Condition::Where);
        }

        // The targets of a trigger have no random parts, so no draw is used.
        let resolve = |targets: &Targets| self.resolve(targets, &[], involved, &mut || Draw(0));
        let site = candidate.site;
        if let Some(wanted) = &when.node
            && !resolve(wanted).contains(&site.node)
        {
            return Err(Condition::Node);
        }
        if let Some(wanted) = &when.peer
            && let Some(peer) = site.peer
            && !resolve(wanted).contains(&peer)
        {
            return Err(Condition::Peer);
        }
        let is_loopback = site.peer == Some(site.node);
        if when.loopback.is_some_and(|wanted| wanted != is_loopback) {
            return Err(Condition::Loopback);
        }

        let Some(wanted) = &when.group else { return Ok(()) };
        let group = match site.group {
            Some(group) => group.name(),
            None => self.roster.borrow().nodes[site.node.index()].group.clone(),
        };
        if glob_matches(wanted, &group) { Ok(()) } else { Err(Condition::Group) }
    }

    /// Fails if the rule has `while` and that fault is not active. Such failures are counted for the report.
    pub(super) fn check_while(&self, index: usize) -> Result<(), Condition> {
        let mut state = self.state.borrow_mut();
        let Some(during) = &state.rules[index].entry.during else { return Ok(()) };
        if state.rule_named(during.get_ref()).is_some_and(|other| state.is_active(other)) {
            return Ok(());
        }
        state.rules[index].outside_while += 1;
        Err(Condition::While)
    }

    /// Performs the pending firings in their order, unless a fault is being applied.
    pub(super) fn fire_pending(&self) {
        loop {
            let mut state = self.state.borrow_mut();
            if state.is_applying || state.pending.is_empty() {
                return;
            }
            let PendingFiring { rule, matched, narrowed } = state.pending.remove(0);
            drop(state);

            self.fire(rule, FiringPoint::Match(&narrowed), Some(matched));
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
    pub(super) fn note_end_of_firing(&mut self, index: usize) {
        if !self.in_main {
            return;
        }
        let now = world::now();
        let name = self.rules[index].name.clone();
        self.end_with(&name);

        for follower in 0..self.rules.len() {
            let rule = &mut self.rules[follower];
            if rule.entry.after.as_ref().is_none_or(|after| *after.get_ref() != name) {
                continue;
            }
            let at = now + rule.entry.delay.nanos();
            if rule.entry.when.is_some() {
                rule.arm(now);
            } else {
                rule.scheduled += 1;
                self.schedule(at, follower, None);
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

/// Describes the first field that lacks its `wanted` value. `find` looks up a field by name. References are left out,
/// since their values differ between the firings of a rule.
pub(super) fn wrong_field(wanted: &Table, find: impl Fn(&str) -> Option<Field>) -> Option<String> {
    for (name, wanted) in wanted.iter().filter(|(_, wanted)| !is_reference(wanted)) {
        let Some(Field { mut value, is_node }) = find(name) else {
            return Some(format!("it had no field `{name}`"));
        };
        if is_node
            && wanted.is_str()
            && let Value::Integer(index) = value
            && let Ok(index) = u16::try_from(index)
        {
            value = NodeId::new(index).name().into();
        }
        if value != *wanted {
            return Some(format!("`{name}` was {value}"));
        }
    }
    None
}

impl ReportedEvent<'_> {
    /// Describes how the event fails `where`, if it does.
    fn wrong_field(self, wanted: &Table) -> Option<String> {
        if wanted.is_empty() {
            return None;
        }
        let fields = self.event.fields();
        wrong_field(wanted, |name| {
            let value = fields.get(name)?.clone();
            Some(Field { value, is_node: self.kind.is_some_and(|kind| kind.has_node(name)) })
        })
    }
}
