//! The queue of scheduled faults, outside of the scheduler and of every task.
//!
//! Order at one nanosecond: undoing before applying, faults in the order in which they were applied; then supervisors;
//! then nemeses that are in progress; then rules, in file order.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use seedbed_core::base::NodeId;
use seedbed_core::base::collections::Map;
use seedbed_core::fault::Fault;
use seedbed_core::fault::nemesis::NemesisRun;
use seedbed_core::world;

use super::ending::Ending;
use super::rule::{Alternative, Origin, Rule};
use super::targets::Matched;
use crate::scenario::plan::FOREVER_NS;

#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Due {
    /// A fault ends.
    Undo { id: u32 },
    /// A supervisor starts a node again.
    Restart { node: NodeId },
    /// A nemesis takes its next step.
    Step { firing: u32 },
    /// A nemesis ends.
    Over { firing: u32 },
    /// A rule is due. `about` is where its trigger has matched.
    Fire { rule: usize, sequence: u64, about: Option<Matched> },
}

/// An active fault.
pub(super) struct Active {
    pub of: Alternative,
    pub fault: Fault<Vec<NodeId>>,
    /// The nemesis of which it is a step. Without one, the rule's firing ends with this fault.
    pub firing: Option<u32>,
    /// Its index among the injected faults.
    pub injected: usize,
    /// The counter of the fault's effects at its beginning.
    pub before: u64,
    /// The virtual time at which it must end, unless the main phase ends earlier; `None` if it lasts to the heal,
    /// and [`FOREVER_NS`] if it outlasts that too.
    pub ends: Option<u64>,
}

/// A running nemesis.
pub(super) struct Firing {
    pub of: Alternative,
    pub progress: NemesisRun,
    /// The virtual time at which it ends.
    pub ends: u64,
    /// Whether `until` has ended it, so that it takes no further step.
    pub is_cut_short: bool,
}

/// An injected fault.
pub(super) struct InjectedFault {
    pub origin: Origin,
    pub name: String,
    pub fault: Fault<Vec<NodeId>>,
    /// The description of the fault.
    pub text: String,
    pub at_ns: u64,
    /// The trigger that finds the match at which it fired.
    pub when: Option<toml::Table>,
    pub lasts: Option<u64>,
}

#[derive(Default)]
pub(super) struct State {
    pub rules: Vec<Rule>,
    pub agenda: BinaryHeap<Reverse<(u64, Due)>>,
    pub sequence: u64,
    pub active: Map<u32, Active>,
    pub firings: Map<u32, Firing>,
    pub begun: u32,
    /// The faults and nemeses that wait for their `until`.
    pub endings: Vec<Ending>,
    pub injected: Vec<InjectedFault>,
    /// The rules that matched while a fault was being applied, each with the node and the narrowed trigger of its
    /// match. They fire afterwards.
    pub waiting: Vec<(usize, Matched, toml::Table)>,
    /// The key `firings` of `[run]`, and the firings of that kind which the run has had.
    pub listed_firings: Option<Vec<String>>,
    pub drawn_firings: Vec<String>,
    pub applying: bool,
    /// The nemesis whose step is being applied.
    pub stepping: Option<u32>,
    /// Whether a rule is firing at an occurrence, which is in the middle of a poll or of a delivery.
    pub is_at_occurrence: bool,
    pub in_main: bool,
    /// When the main phase begins and ends.
    pub main_begins: u64,
    pub main_ends: u64,
}

impl Active {
    pub(super) fn is_permanent(&self) -> bool {
        self.ends == Some(FOREVER_NS)
    }
}

impl State {
    /// The first time from `at` on at which the injector can act.
    ///
    /// In the middle of a poll other polls of this nanosecond may follow. The next moment that is surely between two
    /// steps, and the same in a frozen run, is then the next nanosecond.
    pub(super) fn between_polls(&self, at: u64) -> u64 {
        let (is_in_poll, now) = world::with(|world| (world.kernel.current.node != NodeId::HOST, world.kernel.now));
        if is_in_poll || self.is_at_occurrence { at.max(now + 1) } else { at }
    }

    /// Whether a fault is active. After the heal, the permanent ones are a part of the cluster's normal state.
    pub(super) fn has_active_fault(&self) -> bool {
        self.active.values().any(|active| self.in_main || !active.is_permanent())
    }

    /// Schedules a rule whose trigger has matched on a node.
    pub(super) fn schedule_triggered(&mut self, at: u64, index: usize, about: Matched) {
        // Counted now, so that a storm of matches before the delay is over fires it no more often than `times`.
        let rule = &mut self.rules[index];
        if rule.fired + rule.scheduled < rule.times() {
            rule.scheduled += 1;
            self.schedule(at, index, Some(about));
        }
    }

    /// Schedules a rule for that time.
    pub(super) fn schedule(&mut self, at: u64, rule: usize, about: Option<Matched>) {
        self.sequence += 1;
        let sequence = self.sequence;
        self.push(at, Due::Fire { rule, sequence, about });
    }

    /// Adds an entry to the agenda, unless it would start a fault after the main phase.
    pub(super) fn push(&mut self, at: u64, due: Due) {
        let at = self.between_polls(at);
        if matches!(due, Due::Step { .. } | Due::Fire { .. }) && at >= self.main_ends {
            return;
        }
        // The kernel may be running towards a later horizon.
        world::with(|world| world.kernel.horizon = world.kernel.horizon.min(at));
        self.agenda.push(Reverse((at, due)));
    }

    /// Takes the first entry of the agenda, if its time has come.
    pub(super) fn pop_due(&mut self, now: u64) -> Option<Due> {
        let Reverse((at, _)) = self.agenda.peek()?;
        if *at <= now { self.agenda.pop().map(|Reverse((_, due))| due) } else { None }
    }

    /// The index of the rule with this name. If a cluster test has used it twice, that is the later one.
    pub(super) fn rule_named(&self, name: &str) -> Option<usize> {
        self.rules.iter().rposition(|rule| rule.name == name)
    }

    /// Whether a fault or a nemesis of that rule is active.
    pub(super) fn is_active(&self, rule: usize) -> bool {
        self.active.values().any(|active| active.of.rule == rule)
            || self.firings.values().any(|firing| firing.of.rule == rule)
    }
}
