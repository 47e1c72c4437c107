//! One `[[fault]]` entry of the scenario during a run: its draws and its counters.
//!
//! Each occasion on which a rule may fire is a *round*. The draws of a rule depend only on the seed, the rule's name,
//! and the number of the round. A plan can therefore predict when an `every` fires.
//!
//! A rule with `when` counts matches only while it is *armed*. `at` arms it once, `every` again after each interval,
//! and `after` at each end or start of the named fault. For example, with `every = "1s"` and `when.sent = "Vote"`, a
//! rule waits for a second, fires at the next `Vote`, and then waits for a second again.

use std::collections::BTreeMap;

use seedbed_core::base::NodeId;
use seedbed_core::base::collections::Map;
use seedbed_core::base::message_type::MessageType;
use seedbed_core::base::seed::{Draw, Key, Purpose, Seed};
use seedbed_core::observation::occurrence::Occurrence;
use twox_hash::XxHash3_64;

use super::miss::{Condition, Miss};
use super::occurrences::Matcher;
use super::targets::Involved;
use crate::scenario::action::{Action, What};
use crate::scenario::fault_rule::{Every, FOREVER_NS, FaultRule};
use crate::scenario::when::{Edge, When};
use crate::system::obligations::Attempts;

/// The index of each draw of a rule. Targets and nemeses use the slots from `TARGETS` on.
mod slot {
    pub(super) const EVERY: u64 = 0;
    pub(super) const LASTS: u64 = 1;
    pub(super) const ACTION: u64 = 2;
    pub(super) const TARGETS: u64 = 3;
}

/// The time of a trigger that is not armed.
const NEVER: u64 = u64::MAX;

/// One period in which a `when` is armed.
#[derive(Clone, Copy)]
pub(super) struct Arming {
    /// The virtual time before which matches are ignored.
    from: u64,
    matches: u64,
    /// The number of earlier armings, which keys the draw of the next interval.
    number: u64,
}

/// One of the things that a rule can do. A rule without `one_of` has only the alternative 0.
#[derive(Clone, Copy)]
pub(super) struct Alternative {
    pub rule: usize,
    pub index: usize,
}

/// Where a rule comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    Scenario,
    /// A cluster test has asked for exactly this fault. No budget applies to it.
    Call,
    /// The rule has the one fault of a fault point. No budget applies to it either.
    Point,
    /// A cluster test has drawn the rule from its n-th swarm or scenario file.
    Draws(u64),
    /// The scenario [lists](crate::scenario::listed) the rule in place of that swarm or file.
    Listed(u64),
}

impl Origin {
    /// The number of the swarm or the file.
    pub(super) fn call(self) -> Option<u64> {
        match self {
            Origin::Draws(call) | Origin::Listed(call) => Some(call),
            Origin::Scenario | Origin::Call | Origin::Point => None,
        }
    }

    /// Whether a frozen run lists the faults. A cluster test asks for the others again.
    pub(super) fn is_frozen_by_fault(self) -> bool {
        self == Origin::Scenario || self.call().is_some()
    }
}

/// See [`Control::on_match`](crate::run::control::Control::on_match).
pub(crate) type MatchListener = Box<dyn FnOnce(NodeId, Option<Occurrence<'_>>)>;

pub(crate) struct Rule {
    pub origin: Origin,
    pub name: String,
    /// The rule as the scenario has written it.
    pub entry: FaultRule,
    /// The key of the rule's random draws.
    pub key: Key,

    /// The virtual time from which its times count.
    pub began_ns: u64,
    /// How often the rule has come up on the agenda.
    pub times_due: u64,
    /// The number of firings on the agenda that a trigger or `after` has scheduled.
    pub scheduled: u64,
    /// How often the rule has tried to fire, including the tries whose fault was skipped.
    pub tried: u64,
    /// The number of tries that were not skipped. `times` limits it.
    pub fired: u64,
    /// The number of faults. A nemesis injects several in one firing.
    pub injected: u64,
    /// The number of firings that `until` has ended.
    pub ended_early: u64,
    /// The number of times that the rule was due while its `while` fault was not active.
    pub outside_while: u64,
    /// The number of faults without a counted effect, and the explanation.
    pub idle: u64,
    pub idle_reason: &'static str,
    /// Why the fault was skipped although its trigger fired, and how often.
    pub skipped: BTreeMap<String, u64>,
    /// The faults that each alternative has attempted, by its index.
    pub(super) attempts: BTreeMap<usize, Attempts>,

    /// The virtual time before which `when` cannot match: that of `at`, or the start of the main phase.
    pub(super) armed_from: u64,
    /// The state of `when`. With `every`, each type of message has its own. All other matches share the key `None`.
    armings: Map<Option<MessageType>, Arming>,
    /// Whether the moment that `after` names has come.
    pub(super) has_followed: bool,
    /// The state of both triggers, indexed by [`Edge`].
    pub(super) matchers: [Matcher; 2],
    pub(super) misses: [Option<Miss>; 2],
    /// Whether the event of `when` has occurred before the rule could match it.
    pub(super) has_occurred_in_setup: bool,

    /// The nodes of the latest firing, to which targets can refer.
    pub(super) involved: Involved,
    /// Whether a condition or a target of the rule needs the fields of a candidate.
    pub(super) reads_fields: bool,
    pub(super) listener: Option<MatchListener>,
}

impl Rule {
    /// Creates the rules for the `[[fault]]` entries of a plan.
    pub(crate) fn from_entries(entries: &[FaultRule], seed: Seed) -> Vec<Rule> {
        entries.iter().enumerate().map(|(index, entry)| Rule::new(index, entry, seed)).collect()
    }

    /// Creates the rule at `index`.
    fn new(index: usize, entry: &FaultRule, seed: Seed) -> Rule {
        let name = match &entry.name {
            Some(name) => name.get_ref().clone(),
            None => format!("fault-{}", index + 1),
        };
        Rule {
            origin: Origin::Scenario,
            key: seed.key(Purpose::Nemesis, &name),
            name,
            entry: entry.clone(),
            began_ns: 0,
            times_due: 0,
            scheduled: 0,
            tried: 0,
            fired: 0,
            injected: 0,
            ended_early: 0,
            outside_while: 0,
            idle: 0,
            idle_reason: "",
            skipped: BTreeMap::new(),
            attempts: BTreeMap::new(),
            armed_from: NEVER,
            armings: Map::new(),
            has_followed: false,
            matchers: Default::default(),
            misses: Default::default(),
            has_occurred_in_setup: false,
            involved: Involved { rule: index, matched: None, victims: Vec::new() },
            reads_fields: entry.reads_fields(),
            listener: None,
        }
    }

    /// Counts a try to fire, and returns the number of its round.
    pub(super) fn begin_round(&mut self) -> u64 {
        assert!(self.may_fire(), "`{}` would exceed its `times`", self.name);
        // For a timed rule, the rounds that `while` has suppressed count too, so that a plan can predict the draws.
        let round = if self.entry.when.is_some() { self.tried } else { self.times_due.saturating_sub(1) };
        self.tried += 1;
        round
    }

    /// The draws for the targets and the nemesis of a round.
    pub(super) fn target_draws(&self, round: u64) -> impl FnMut() -> Draw + use<> {
        let key = self.key;
        let mut next = slot::TARGETS;
        move || {
            next += 1;
            key.draw(next, round)
        }
    }

    /// The `when` or the `until` of a rule that has a trigger there.
    pub(super) fn trigger(&self, edge: Edge) -> &When {
        self.entry.trigger(edge).expect("the rule has a trigger").when
    }

    /// Whether the fault may happen once more. One that the budget refuses or that matches no node does not count.
    pub(super) fn may_fire(&self) -> bool {
        self.fired < self.max_firings()
    }

    fn draw_duration(&self, every: &Every, slot: u64, round: u64) -> u64 {
        match every {
            Every::Fixed(time) => time.nanos(),
            Every::Drawn { draw: (low, high) } => self.key.draw(slot, round).between(low.nanos(), high.nanos()),
            Every::Forever => FOREVER_NS,
        }
    }

    /// The first due time of a timed rule, from the beginning of the main phase.
    pub(crate) fn first_due(&self) -> Option<u64> {
        if self.entry.when.is_some() {
            return None;
        }
        let due = if let Some(at) = &self.entry.at {
            at.get_ref().nanos()
        } else {
            let every = self.entry.every.as_ref()?;
            self.draw_duration(every.get_ref(), slot::EVERY, 0)
        };
        Some(due.saturating_add(self.entry.delay.nanos()))
    }

    /// The interval of an `every` after this many rounds.
    pub(crate) fn interval_after(&self, round: u64) -> Option<u64> {
        if self.entry.when.is_some() {
            return None;
        }
        let every = self.entry.every.as_ref()?;
        Some(self.draw_duration(every.get_ref(), slot::EVERY, round).max(1))
    }

    /// Starts the main phase, for a rule with `when`.
    pub(super) fn begin_waiting(&mut self, now: u64) {
        let at = self.entry.at.as_ref().map_or(0, |at| at.get_ref().nanos());
        self.armed_from = now.saturating_add(at);
    }

    /// Arms `when`, because the moment that `after` names has come.
    pub(super) fn arm(&mut self, now: u64) {
        self.has_followed = true;
        self.armings.insert(None, Arming { from: now, matches: 0, number: 0 });
    }

    /// Whether `when` counts matches now. `message_type` is `None` unless the match is a message with a type.
    pub(super) fn is_armed(&mut self, message_type: Option<MessageType>, now: u64) -> bool {
        self.may_fire() && now >= self.armed_from && now >= self.arming(message_type).from
    }

    /// Counts a match of an armed `when`. Fails if the rule waits for a later match.
    pub(super) fn count_match(&mut self, message_type: Option<MessageType>, now: u64) -> Result<(), Condition> {
        let nth = self.trigger(Edge::When).nth.unwrap_or(1);
        let arming = self.arming(message_type);
        assert!(arming.from <= now, "an unarmed trigger counts a match");
        arming.matches += 1;
        if arming.matches < nth {
            return Err(Condition::Nth(arming.matches));
        }

        // With `every` or `after`, the trigger must be armed again. Otherwise it fires at each further match.
        let number = arming.number + 1;
        if let Some(interval) = self.arming_interval(message_type, number) {
            *self.arming(message_type) = Arming { from: now.saturating_add(interval), matches: 0, number };
        } else if self.entry.after.is_some() {
            *self.arming(message_type) = Arming { from: NEVER, matches: 0, number };
        }
        Ok(())
    }

    /// Returns the current arming for a type of message, which is created at its first use.
    fn arming(&mut self, message_type: Option<MessageType>) -> &mut Arming {
        let key = if self.entry.every.is_some() { message_type } else { None };
        if !self.armings.contains_key(&key) {
            // With `after`, only `arm` ends the wait. With `every`, the first interval must pass, unless `at` replaces
            // it.
            let first_interval = self.arming_interval(key, 0).filter(|_| self.entry.at.is_none());
            let wait = if self.entry.after.is_some() { NEVER } else { first_interval.unwrap_or(0) };
            self.armings.insert(key, Arming { from: self.armed_from.saturating_add(wait), matches: 0, number: 0 });
        }
        self.armings.get_mut(&key).expect("it was just inserted")
    }

    /// The interval of an `every` before an arming of `when`. The types of message have independent draws, so that a
    /// rare one is hit as often as a frequent one.
    fn arming_interval(&self, message_type: Option<MessageType>, number: u64) -> Option<u64> {
        let every = self.entry.every.as_ref()?.get_ref();
        let of_type = message_type.map_or(0, |known| XxHash3_64::oneshot(known.name().as_bytes()));
        Some(self.draw_duration(every, slot::EVERY, of_type.wrapping_add(number)))
    }

    /// The duration of a round's fault; `None` lasts to the end of the main phase.
    pub(crate) fn lasts(&self, round: u64) -> Option<u64> {
        self.entry.lasts.as_ref().map(|lasts| self.draw_duration(lasts, slot::LASTS, round))
    }

    /// The action of a round, with its index among the alternatives, unless the rule does nothing.
    pub(crate) fn alternative(&self, round: u64) -> Option<(usize, &What)> {
        match self.entry.what.get_ref() {
            Action::Nothing => None,
            Action::Always(what) => Some((0, what)),
            Action::OneOf(choices) => {
                let total = choices.iter().map(|choice| choice.weight).sum();
                let mut at = self.key.draw(slot::ACTION, round).below(total);
                for (index, choice) in choices.iter().enumerate() {
                    if at < choice.weight {
                        return Some((index, &choice.what));
                    }
                    at -= choice.weight;
                }
                unreachable!("the draw is below the sum of the weights")
            }
        }
    }

    /// How often the fault may happen.
    pub(crate) fn max_firings(&self) -> u64 {
        self.entry.times.unwrap_or(if self.entry.every.is_some() { u64::MAX } else { 1 })
    }

    /// Notes why the fault of an alternative is skipped.
    pub(super) fn skip(&mut self, alternative: usize, why: String) {
        self.attempts.entry(alternative).or_default().made += 1;
        *self.skipped.entry(why).or_default() += 1;
    }
}
