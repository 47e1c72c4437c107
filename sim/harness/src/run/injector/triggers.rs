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
use std::sync::Arc;

use seedbed_core::api::event::{Moment, Scope};
use seedbed_core::base::message_type::MessageType;
use seedbed_core::base::seed::Draw;
use seedbed_core::base::{GroupId, NodeId, glob_matches};
use seedbed_core::observation::event::AnyEvent;
use seedbed_core::world;

use super::Injector;
use super::agenda::{PendingFiring, State};
use super::fire::FiringPoint;
use super::miss::Condition;
use super::targets::{FiringMatch, Viewpoint};
use crate::scenario::Targets;
use crate::scenario::after::After;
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
    /// What targets and conditions can refer to.
    pub matched: FiringMatch,
    /// Whether it is a system call on the `path` that the trigger asks for.
    pub has_path: bool,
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
        let listener = Rc::new(move |moment: &Moment, event: &dyn AnyEvent| {
            if let Some(injector) = injector.upgrade() {
                injector.handle_event(rule, edge, moment, Some(event));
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

    /// Handles an event that a trigger waits for or, if `event` is `None`, the invocation of an operation.
    fn handle_event(&self, index: usize, edge: Edge, moment: &Moment, event: Option<&dyn AnyEvent>) {
        let mut state = self.state.borrow_mut();
        if !state.is_listening(index, edge) {
            return;
        }

        let rule = &mut state.rules[index];
        let site = Site { node: moment.node, group: Some(moment.group), peer: None, message_type: None };
        rule.matchers[edge as usize].note(site, moment.at_ns);
        let data = || event.map(|event| Arc::new(event.data()));
        let matched = FiringMatch { node: site.node, peer: None, data: rule.reads_fields.then(data).flatten() };
        let mut candidate = Candidate { site, matched, has_path: false };
        drop(state);

        let must_fire = self.match_candidate(index, edge, &candidate, moment.at_ns);
        if must_fire {
            // Other rules may refer to its fields.
            candidate.matched.data = candidate.matched.data.or_else(data);
            self.tell_listener(index, moment.node, None);
            self.fire_at_event(index, candidate, moment);
        }
    }

    /// Fires a rule whose `when` has matched an event or an operation: in the current poll if possible, or else later.
    fn fire_at_event(&self, index: usize, candidate: Candidate, moment: &Moment) {
        let mut state = self.state.borrow_mut();
        let Candidate { site, matched, .. } = candidate;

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
        let from = Viewpoint { firing: &rule.involved, this: Some(&candidate.matched) };
        self.check_filters(rule.trigger(Edge::When), from, candidate)?;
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
        from: Viewpoint<'_>,
        candidate: &Candidate,
    ) -> Result<(), Condition> {
        self.check_where(when, from, candidate)?;

        // The targets of a trigger have no random parts, so no draw is used.
        let resolve = |targets: &Targets| self.resolve(targets, &[], from, &mut || Draw(0));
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

            self.fire(rule, FiringPoint::Match(&narrowed), Some(&matched));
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

    /// Notes the start of a rule's firing, for the rules that name it in `after`.
    pub(super) fn note_start_of_firing(&mut self, index: usize) {
        if self.in_main {
            self.release_followers(&After::Start { start_of: self.rules[index].name.clone() });
        }
    }

    /// Notes the end of a rule's firing, for the rules that name it in `after` or `until`.
    pub(super) fn note_end_of_firing(&mut self, index: usize) {
        if self.in_main {
            let name = self.rules[index].name.clone();
            self.end_with(&name);
            self.release_followers(&After::End(name));
        }
    }

    /// Arms or schedules the rules that follow this moment.
    fn release_followers(&mut self, moment: &After) {
        let now = world::now();
        for follower in self.followers.get(moment.rule()).cloned().unwrap_or_default() {
            let rule = &mut self.rules[follower];
            if rule.entry.after.as_ref().is_none_or(|after| after.get_ref() != moment) {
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
