//! The state of the injector, and its *agenda*: the queue of the work that is scheduled for a later virtual time.
//!
//! The agenda is separate from the kernel's timers, so that faults are applied outside of every task.
//!
//! A *rule* is one `[[fault]]` entry of the scenario. Each *firing* of a rule injects a fault, or starts a *nemesis*,
//! which injects a series of faults. A *frozen run* is a scenario that lists the exact faults of one run, in order to
//! repeat it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

use seedbed_core::base::NodeId;
use seedbed_core::base::collections::Map;
use seedbed_core::fault::Fault;
use seedbed_core::fault::nemesis::NemesisRun;
use seedbed_core::world;

use super::ending::Ending;
use super::rule::{Alternative, Origin, Rule};
use super::targets::FiringMatch;
use crate::scenario::fault_rule::FOREVER_NS;
use crate::scenario::max_down::MaxDown;

/// An entry of the agenda. Entries with the same time are performed in the order of the variants and their fields: for
/// example, faults are undone before new ones are applied, and rules fire in the order of the file.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Due {
    /// A fault ends.
    Undo { id: u32 },
    /// A supervisor starts a node again.
    Restart { node: NodeId },
    /// A nemesis takes its next step.
    Step { nemesis: u32 },
    /// A nemesis ends.
    EndNemesis { nemesis: u32 },
    /// A rule is due.
    Fire { rule: usize, sequence: u64 },
}

/// A fault that has been applied and not yet undone.
pub(super) struct ActiveFault {
    pub alternative: Alternative,
    pub fault: Fault<Vec<NodeId>>,
    /// The nemesis of which this fault is a step. Without one, the rule's firing ends with this fault.
    pub nemesis: Option<u32>,
    /// The fault's index in [`State::injected`].
    pub injected: usize,
    /// The value that the counter of this fault's effects had when the fault began.
    pub effects_before: u64,
    /// The virtual time at which it must end, unless the main phase ends earlier; `None` if it lasts to the heal,
    /// and [`FOREVER_NS`] if it outlasts that too.
    pub ends: Option<u64>,
}

/// A running nemesis.
pub(super) struct RunningNemesis {
    pub alternative: Alternative,
    pub progress: NemesisRun,
    /// The virtual time at which it ends.
    pub ends: u64,
    /// Whether `until` has ended it, so that it takes no further step.
    pub is_cut_short: bool,
}

/// The record of a fault, for the report and the frozen run.
pub(super) struct InjectedFault {
    /// The index of its rule.
    pub rule: usize,
    pub origin: Origin,
    /// The name of the rule.
    pub name: String,
    pub fault: Fault<Vec<NodeId>>,
    /// The description of the fault.
    pub text: String,
    pub at_ns: u64,
    /// The virtual time from which the times of its rule count.
    pub zero_ns: u64,
    /// The nodes that each selector found just before, if the run is to be frozen.
    pub selected: Vec<(String, Vec<NodeId>)>,
    /// If the fault fired at a match, a trigger that finds exactly that match again.
    pub when: Option<toml::Table>,
    /// The duration in nanoseconds, or `None` if the fault is momentary or lasts until the heal.
    pub lasts: Option<u64>,
    /// The duration that it would have had if no cluster test had ended it. The test does so again in a frozen run.
    pub planned: Option<u64>,
}

/// A firing whose trigger has matched in the current poll.
pub(super) struct PendingFiring {
    pub rule: usize,
    pub matched: FiringMatch,
    /// A trigger that finds exactly this match again.
    pub narrowed: toml::Table,
}

/// The mutable part of the injector. All times are virtual nanoseconds since the run began.
#[derive(Default)]
pub(super) struct State {
    pub rules: Vec<Rule>,
    /// The rules with `after` that have begun, by the name of the rule that they follow.
    pub followers: BTreeMap<String, BTreeSet<usize>>,
    /// The scheduled entries with their times, earliest first.
    pub agenda: BinaryHeap<Reverse<(u64, Due)>>,
    /// The number of firings that have been scheduled. It orders the firings of one rule at the same time.
    pub sequence: u64,
    /// The matches of the triggers that have scheduled a firing, by its sequence number.
    pub scheduled_matches: Map<u64, FiringMatch>,

    /// The active faults by their ids, which ascend in the order of injection.
    pub active: Map<u32, ActiveFault>,
    /// The running nemeses by their ids.
    pub nemeses: Map<u32, RunningNemesis>,
    pub last_nemesis_id: u32,
    /// The faults and nemeses that wait for their `until`.
    pub endings: Vec<Ending>,
    /// All faults so far, in the order of injection.
    pub injected: Vec<InjectedFault>,

    /// The key `firings` of `[run]`. If it names firings of drawn rules, as in format 1 to 3, they have no others.
    pub listed_firings: Option<Vec<String>>,
    /// The fault budget of the swarms and files that a cluster test has started, if there are any.
    pub max_down_of_calls: Option<MaxDown>,

    /// Whether a fault is being applied or undone. This can cause events, which may trigger other rules.
    pub is_applying: bool,
    /// The firings to perform as soon as no fault is being applied.
    pub pending: Vec<PendingFiring>,
    /// The nemesis whose step is being applied.
    pub stepping_nemesis: Option<u32>,
    /// Whether a rule is firing at an occurrence, which is in the middle of a poll or of a delivery.
    pub is_at_occurrence: bool,

    /// Whether the run is in its main phase. Triggers match only then.
    pub in_main: bool,
    pub main_begins: u64,
    pub main_ends: u64,
}

impl ActiveFault {
    pub(super) fn is_permanent(&self) -> bool {
        self.ends == Some(FOREVER_NS)
    }
}

impl State {
    /// The first time from `at` on at which the injector can act.
    ///
    /// An entry of the agenda precedes all polls of its nanosecond, and a frozen run relies on that. Inside a poll or a
    /// delivery it is too late for the current nanosecond, so the earliest time is the next one.
    pub(super) fn between_polls(&self, at: u64) -> u64 {
        let is_in_poll = world::with(|world| world.kernel.current.node != NodeId::HOST);
        if is_in_poll || self.is_at_occurrence { at.max(world::now() + 1) } else { at }
    }

    /// Whether a fault is active. After the heal, the permanent ones are a part of the cluster's normal state.
    pub(super) fn has_active_fault(&self) -> bool {
        self.active.values().any(|active| self.in_main || !active.is_permanent())
    }

    /// Schedules a rule whose trigger has matched on a node.
    pub(super) fn schedule_triggered(&mut self, at: u64, index: usize, matched: FiringMatch) {
        // Scheduled firings count too. Otherwise many matches during the delay would exceed the rule's `times`.
        let rule = &mut self.rules[index];
        if rule.fired + rule.scheduled < rule.max_firings() {
            rule.scheduled += 1;
            self.schedule(at, index, Some(matched));
        }
    }

    /// Schedules a rule for that time.
    pub(super) fn schedule(&mut self, at: u64, rule: usize, matched: Option<FiringMatch>) {
        self.sequence += 1;
        let sequence = self.sequence;
        self.scheduled_matches.extend(matched.map(|matched| (sequence, matched)));
        self.push(at, Due::Fire { rule, sequence });
    }

    /// Adds an entry to the agenda, unless it would start a fault after the main phase.
    pub(super) fn push(&mut self, at: u64, due: Due) {
        let at = self.between_polls(at);
        if matches!(due, Due::Step { .. } | Due::Fire { .. }) && at >= self.main_ends {
            return;
        }
        // The kernel returns control to the injector at its horizon, which must not be later than this entry.
        world::with(|world| world.kernel.horizon = world.kernel.horizon.min(at));
        self.agenda.push(Reverse((at, due)));
    }

    /// Takes the first entry of the agenda, if its time has come.
    pub(super) fn pop_due(&mut self, now: u64) -> Option<Due> {
        let Reverse((at, _)) = self.agenda.peek()?;
        if *at > now {
            return None;
        }
        let Reverse((_, due)) = self.agenda.pop()?;
        Some(due)
    }

    /// The index of the rule with this name. If a cluster test has used it twice, that is the later one.
    pub(super) fn rule_named(&self, name: &str) -> Option<usize> {
        self.rules.iter().rposition(|rule| rule.name == name)
    }

    /// Changes the planned end of an active fault, and the duration in its record.
    pub(super) fn set_end(&mut self, id: u32, at: u64) {
        let active = self.active.get_mut(&id).expect("the fault is active");
        active.ends = Some(at);

        let injected = &mut self.injected[active.injected];
        assert!(at >= injected.at_ns, "fault {id} would end before it began");
        injected.lasts = Some(at - injected.at_ns);
    }

    /// As [`State::set_end`], for an end that a rule has decided.
    pub(super) fn plan_end(&mut self, id: u32, at: u64) {
        self.set_end(id, at);
        let injected = &mut self.injected[self.active[&id].injected];
        injected.planned = injected.lasts;
    }

    /// Returns the ids of the active faults that satisfy a condition, in the order of injection.
    pub(super) fn active_ids(&self, condition: impl Fn(&ActiveFault) -> bool) -> Vec<u32> {
        self.active.iter().filter(|(_, active)| condition(active)).map(|(id, _)| *id).collect()
    }

    /// Whether a fault or a nemesis of that rule is active.
    pub(super) fn is_active(&self, rule: usize) -> bool {
        self.active.values().any(|active| active.alternative.rule == rule)
            || self.nemeses.values().any(|nemesis| nemesis.alternative.rule == rule)
    }
}
