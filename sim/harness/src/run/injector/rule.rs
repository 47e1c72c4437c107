//! One `[[fault]]` of the scenario in a run: its draws and its counters.
//!
//! The draws of a rule depend only on the seed, the rule's name, and the number of its occurrence. So a plan can
//! predict when an `every` fires.

use std::collections::BTreeMap;

use seedbed_core::base::collections::Map;
use seedbed_core::base::message_type::MessageType;
use seedbed_core::base::seed::{Draw, Key, Purpose, Seed};
use twox_hash::XxHash3_64;

use super::miss::Miss;
use super::occurrences::Matcher;
use super::references::FieldValues;
use super::targets::Involved;
use crate::scenario::plan::{Action, Every, FOREVER_NS, FaultRule, What};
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

/// A trigger that counts its matches.
#[derive(Clone, Copy)]
pub(super) struct Arming {
    /// The virtual time before which it ignores them.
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
    /// It belongs to the n-th swarm or file of a cluster test, and is subject to `firings` in `[run]`.
    Draws(u64),
}

pub(crate) struct Rule {
    pub origin: Origin,
    pub name: String,
    pub rule: FaultRule,
    pub key: Key,
    /// The numbers of due times, and of pending delayed firings.
    pub times_due: u64,
    pub scheduled: u64,
    /// The numbers of attempts, of firings, and of resulting faults.
    pub tried: u64,
    pub fired: u64,
    pub injected: u64,
    /// The number of firings that `until` has ended.
    pub ended_early: u64,
    /// The number of times that the rule was due while its `while` fault was not active.
    pub outside: u64,
    /// The number of faults without a counted effect, and the explanation.
    pub idle: u64,
    pub idle_means: &'static str,
    /// Why the fault was skipped although its trigger fired, and how often.
    pub skipped: BTreeMap<String, u64>,
    /// The faults that each alternative has attempted, by its index.
    pub(super) attempts: BTreeMap<usize, Attempts>,
    /// The virtual time before which `when` cannot match: that of `at`, or the start of the main phase.
    pub(super) armed_from: u64,
    /// The state of `when`. With `every`, each type of message has its own.
    armings: Map<Option<MessageType>, Arming>,
    /// The state of both triggers, indexed by [`Edge`].
    pub(super) matchers: [Matcher; 2],
    pub(super) misses: [Option<Miss>; 2],
    /// Whether the event of `when` has occurred before the rule could match it.
    pub(super) has_occurred_in_setup: bool,
    /// The nodes of the latest firing, to which targets can refer.
    pub(super) involved: Involved,
    /// The fields of `when` that triggers refer to, and their values in each match that has triggered the rule.
    pub(super) referred_fields: Vec<String>,
    pub(super) remembered: Vec<FieldValues>,
}

impl Rule {
    /// The rules of a plan. Planning has given each a name.
    pub(crate) fn all(rules: &[FaultRule], seed: Seed) -> Vec<Rule> {
        let triggers = rules.iter().flat_map(FaultRule::triggers);
        let references = Vec::from_iter(triggers.flat_map(|(_, when, _)| when.field_references()));
        let one = |(i, rule): (usize, &FaultRule)| {
            let name = rule.name.as_ref().map_or_else(|| format!("fault-{}", i + 1), |name| name.get_ref().clone());
            let referring = references.iter().filter(|reference| reference.rule == name);
            let referred_fields = referring.map(|reference| reference.field.to_owned()).collect();
            Rule {
                origin: Origin::Scenario,
                key: seed.key(Purpose::Nemesis, &name),
                name,
                rule: rule.clone(),
                times_due: 0,
                scheduled: 0,
                tried: 0,
                fired: 0,
                injected: 0,
                ended_early: 0,
                outside: 0,
                idle: 0,
                idle_means: "",
                skipped: BTreeMap::new(),
                attempts: BTreeMap::new(),
                armed_from: NEVER,
                armings: Map::new(),
                matchers: Default::default(),
                misses: Default::default(),
                has_occurred_in_setup: false,
                involved: Involved { rule: i, matched: None, victims: Vec::new() },
                referred_fields,
                remembered: Vec::new(),
            }
        };
        rules.iter().enumerate().map(one).collect()
    }

    /// The draws for the targets and the nemesis of the i-th occurrence.
    pub(super) fn target_draws(&self, i: u64) -> impl FnMut() -> Draw + use<> {
        let key = self.key;
        let mut next = slot::TARGETS;
        move || {
            next += 1;
            key.draw(next, i)
        }
    }

    /// The `when` or the `until` of a rule that has a trigger there.
    pub(super) fn trigger(&self, edge: Edge) -> &When {
        self.rule.trigger(edge).expect("the rule has a trigger").0
    }

    /// Whether the fault may happen once more. One that the budget refuses or that matches no node does not count.
    pub(super) fn may_fire(&self) -> bool {
        self.fired < self.times()
    }

    fn span(&self, every: &Every, slot: u64, i: u64) -> u64 {
        match every {
            Every::Fixed(time) => time.nanos(),
            Every::Drawn { draw: (low, high) } => self.key.draw(slot, i).between(low.nanos(), high.nanos()),
            Every::Forever => FOREVER_NS,
        }
    }

    /// The first due time of a timed rule, from the beginning of the main phase.
    pub(crate) fn first(&self) -> Option<u64> {
        let due = match (&self.rule.when, &self.rule.at, &self.rule.every) {
            (None, Some(at), _) => at.get_ref().nanos(),
            (None, None, Some(every)) => self.span(every.get_ref(), slot::EVERY, 0),
            _ => return None,
        };
        Some(due.saturating_add(self.rule.delay.nanos()))
    }

    /// The interval of an `every` after its i-th occurrence.
    pub(crate) fn again(&self, i: u64) -> Option<u64> {
        let every = self.rule.every.as_ref().filter(|_| self.rule.when.is_none())?;
        Some(self.span(every.get_ref(), slot::EVERY, i).max(1))
    }

    /// Starts the main phase, for a rule with `when`.
    pub(super) fn begin_waiting(&mut self, now: u64) {
        let at = self.rule.at.as_ref().map_or(0, |at| at.get_ref().nanos());
        self.armed_from = now.saturating_add(at);
    }

    /// Arms `when`, because the fault that `after` names has ended.
    pub(super) fn arm(&mut self, now: u64) {
        self.armings.insert(None, Arming { from: now, matches: 0, number: 0 });
    }

    /// Whether `when` now counts its matches with messages of this type, or with anything else.
    pub(super) fn is_armed(&mut self, message_type: Option<MessageType>, now: u64) -> bool {
        self.may_fire() && now >= self.armed_from && now >= self.arming(message_type).from
    }

    /// Counts a match of an armed `when`, and returns its number unless the rule fires at it.
    pub(super) fn count_match(&mut self, message_type: Option<MessageType>, now: u64) -> Option<u64> {
        let nth = self.trigger(Edge::When).nth.unwrap_or(1);
        let arming = *self.arming(message_type);
        let is_due = arming.matches + 1 >= nth;
        let number = arming.number + 1;
        let next_from = match self.interval(message_type, number) {
            Some(interval) => Some(now.saturating_add(interval)),
            None => self.rule.after.as_ref().map(|_| NEVER),
        };
        *self.arming(message_type) = match next_from.filter(|_| is_due) {
            Some(from) => Arming { from, matches: 0, number },
            None => Arming { matches: arming.matches + 1, ..arming },
        };
        (!is_due).then_some(arming.matches + 1)
    }

    fn arming(&mut self, message_type: Option<MessageType>) -> &mut Arming {
        let key = message_type.filter(|_| self.rule.every.is_some());
        if !self.armings.contains_key(&key) {
            let wait = if self.rule.after.is_some() { NEVER } else { self.interval(key, 0).unwrap_or(0) };
            self.armings.insert(key, Arming { from: self.armed_from.saturating_add(wait), matches: 0, number: 0 });
        }
        self.armings.get_mut(&key).expect("it was just inserted")
    }

    /// The interval of an `every` before an arming of `when`. The types of message have independent draws, so that a
    /// rare one is hit as often as a frequent one.
    fn interval(&self, message_type: Option<MessageType>, number: u64) -> Option<u64> {
        let every = self.rule.every.as_ref()?.get_ref();
        let of_type = message_type.map_or(0, |known| XxHash3_64::oneshot(known.name().as_bytes()));
        Some(self.span(every, slot::EVERY, of_type.wrapping_add(number)))
    }

    /// The duration of the i-th fault; `None` lasts to the end of the main phase.
    pub(crate) fn lasts(&self, i: u64) -> Option<u64> {
        self.rule.lasts.as_ref().map(|lasts| self.span(lasts, slot::LASTS, i))
    }

    /// The action of the i-th occurrence, with its index among the alternatives, unless the rule does nothing.
    pub(crate) fn alternative(&self, i: u64) -> Option<(usize, &What)> {
        match self.rule.what.get_ref() {
            Action::Nothing => None,
            Action::Always(what) => Some((0, what)),
            Action::OneOf(choices) => {
                let total = choices.iter().map(|choice| choice.weight).sum();
                let mut at = self.key.draw(slot::ACTION, i).below(total);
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
    pub(crate) fn times(&self) -> u64 {
        self.rule.times.unwrap_or(if self.rule.every.is_some() { u64::MAX } else { 1 })
    }

    /// Notes why the fault of an alternative is skipped.
    pub(super) fn skip(&mut self, alternative: usize, why: String) {
        self.attempts.entry(alternative).or_default().made += 1;
        *self.skipped.entry(why).or_default() += 1;
    }
}
