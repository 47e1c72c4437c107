//! The log of injected faults, for the counters, the report and the frozen file, and the reasons why others were
//! skipped.

use std::ops::Range;

use seedbed_core::base::collections::Set;
use seedbed_core::base::message_type::MessageType;
use seedbed_core::base::{Counters, NodeId, Stamp, Time};
use seedbed_core::fault::Fault;

use super::agenda::InjectedFault;
use super::occurrences::Matcher;
use super::{Injector, Origin, Rule};
use crate::run::obligations::Obligation;
use crate::scenario::counters::counted_as;
use crate::scenario::freeze::FrozenFault;
use crate::scenario::plan::{Action, Every, FOREVER_NS};
use crate::scenario::when::{Edge, Until};
use crate::system::ObligationKind;
use crate::system::obligations::Attempts;

impl Injector {
    pub(crate) fn add_to(&self, counters: &mut Counters) {
        let state = self.state.borrow();
        for injected in &state.injected {
            *counters.entry(injected.fault.name().to_owned()).or_default() += 1;
        }
        for rule in state.rules.iter().filter(|rule| rule.injected > 0) {
            if let Some(name) = counted_as(self.original(&rule.name)) {
                *counters.entry(name).or_default() += rule.injected;
            }
        }
    }

    /// The rule that a fault came from. In a frozen file, a fault's name is that of its rule with a number.
    fn original<'n>(&self, name: &'n str) -> &'n str {
        let numbered = |(rule, number): &(&str, &str)| !rule.is_empty() && number.bytes().all(|b| b.is_ascii_digit());
        match name.rsplit_once('-').filter(numbered) {
            Some((rule, _)) if self.frozen.get() => rule,
            _ => name,
        }
    }

    /// For an expectation that was not met: how often each rule's fault happened, and why it was skipped.
    pub(crate) fn explain(&self) -> String {
        let state = self.state.borrow();
        state.rules.iter().map(summarize).collect::<Vec<_>>().join("; ")
    }

    /// A line for each rule with faults that were skipped (refused by the budget, without a matching node) or never
    /// fired, or whose `until` never matched.
    pub(crate) fn skipped(&self) -> Vec<String> {
        let state = self.state.borrow();
        let is_short = |rule: &&Rule| !rule.skipped.is_empty() || rule.tried == 0 || has_missed_until(rule);
        state.rules.iter().filter(is_short).map(summarize).collect()
    }

    /// The obligations of each rule: its trigger, and those of its alternatives that it has attempted.
    pub(crate) fn obligations(&self) -> Vec<Vec<Obligation>> {
        let of_rule = |rule: &Rule| {
            let obligation = |kind, name: &str, attempts: Attempts| Obligation {
                reason: (attempts.effective == 0).then(|| summarize(rule)),
                ..Obligation::new(kind, name, attempts)
            };
            let faults = rule.attempts.iter().map(|(index, attempts)| match rule.rule.what.get_ref() {
                Action::Always(_) | Action::Nothing => obligation(ObligationKind::Fault, &rule.name, *attempts),
                Action::OneOf(_) => {
                    obligation(ObligationKind::Alternative, &format!("{}.one_of[{index}]", rule.name), *attempts)
                }
            });
            // A nemesis may have begun too late for its first step.
            let is_late = rule.attempts.is_empty() && *rule.rule.what.get_ref() != Action::Nothing;
            let fired = if is_late { 0 } else { rule.tried };
            let trigger = obligation(ObligationKind::Trigger, &rule.name, Attempts { made: fired, effective: fired });
            let until = (rule.rule.until.is_some() && rule.injected > 0).then(|| {
                let attempts = Attempts { made: rule.fired, effective: rule.ended_early };
                obligation(ObligationKind::Trigger, &format!("{}.until", rule.name), attempts)
            });
            [trigger].into_iter().chain(until).chain(faults).collect()
        };
        self.state.borrow().rules.iter().map(of_rule).collect()
    }

    /// The types of the messages that triggers have looked at.
    pub(crate) fn message_types(&self) -> Set<MessageType> {
        self.state.borrow().rules.iter().flat_map(|rule| &rule.matchers).flat_map(Matcher::types_met).collect()
    }

    /// The time at which the main phase began, or 0 if it has not.
    pub(crate) fn main_begins(&self) -> u64 {
        self.state.borrow().main_begins
    }

    /// The kind and the time of each injected fault.
    pub(crate) fn injections(&self) -> Vec<(&'static str, u64)> {
        self.state.borrow().injected.iter().map(|injected| (injected.fault.name(), injected.at_ns)).collect()
    }

    /// The times at which the faults of a rule were active.
    pub(crate) fn spans_of(&self, rule: &str) -> Vec<Range<u64>> {
        let state = self.state.borrow();
        let lasting = state
            .injected
            .iter()
            .filter(|injected| self.original(&injected.name) == rule && !injected.fault.is_momentary());
        let end = |injected: &InjectedFault| {
            injected.at_ns.saturating_add(injected.lasts.unwrap_or(u64::MAX)).min(state.main_ends)
        };
        lasting.map(|injected| injected.at_ns..end(injected)).collect()
    }

    pub(crate) fn frozen_faults(&self) -> Vec<FrozenFault> {
        let name_of = |id: NodeId| self.roster.borrow().nodes[id.index()].name.clone();
        let state = self.state.borrow();
        let with_defaults = |fault| match fault {
            Fault::Action { name, args, on } => {
                let args = self.instance.action_args(&name, args.clone()).unwrap_or(args);
                Fault::Action { name, args, on }
            }
            other => other,
        };
        // A cluster test requests its faults again.
        let of_scenario = state.injected.iter().filter(|injected| injected.origin == Origin::Scenario);
        let each = of_scenario.enumerate().map(|(i, injected)| FrozenFault {
            // In a frozen file the names are unique already.
            name: if self.frozen.get() { injected.name.clone() } else { format!("{}-{}", injected.name, i + 1) },
            fault: with_defaults(injected.fault.clone().map(|nodes| nodes.into_iter().map(name_of).collect())),
            at: Time::from_nanos(injected.at_ns - state.main_begins),
            when: injected.when.clone(),
            lasts: injected.lasts.map(Every::from_nanos),
        });
        each.collect()
    }

    /// One line for each fault that happened.
    pub(crate) fn lines(&self) -> Vec<String> {
        let state = self.state.borrow();
        let line = |InjectedFault { name, fault, text, at_ns, lasts, .. }: &InjectedFault| {
            let lasts = match *lasts {
                Some(FOREVER_NS) => " forever".to_owned(),
                Some(lasts) => format!(" for {}", readable(lasts)),
                None => String::new(),
            };
            // The description has the exact offset of a clock, because it enters the digest.
            let text = match fault {
                Fault::Clock { offset, .. } if !offset.is_zero() => {
                    let size = offset.nanos().unsigned_abs();
                    text.replace(&Time::from_nanos(size).to_string(), &readable(size))
                }
                _ => text.clone(),
            };
            format!("{} {name}: {text}{lasts}", Stamp(*at_ns))
        };
        state.injected.iter().map(line).collect()
    }
}

/// A duration as the scenario has it, or rounded if it was drawn to the nanosecond.
fn readable(ns: u64) -> String {
    let time = Time::from_nanos(ns);
    if ns.is_multiple_of(1_000) { time.to_string() } else { time.rounded() }
}

fn has_missed_until(rule: &Rule) -> bool {
    rule.rule.until.is_some() && rule.injected > 0 && rule.ended_early == 0
}

pub(super) fn summarize(rule: &Rule) -> String {
    let name = &rule.name;
    let entry = &rule.rule;
    let mut text = match (rule.tried, &entry.when, &entry.after) {
        (0, ..) if rule.scheduled > 0 => format!("{name} never fired: the main phase ended before its `delay` did"),
        (0, Some(_), _) => return format!("{name} never fired: {}", rule.explain_miss(Edge::When)),
        (0, None, Some(after)) if rule.times_due == 0 => {
            format!("{name} never fired: `{after}` did not end in the main phase")
        }
        (0, ..) => format!("{name} never fired"),
        _ if *entry.what.get_ref() == Action::Nothing => format!("{name} happened {}", times(rule.fired)),
        _ => format!("{name} happened {}", times(rule.injected)),
    };
    if let Some(during) = entry.during.as_ref().filter(|_| rule.outside > 0) {
        text += &format!(", skipped {}: `{}` was not active", times(rule.outside), during.get_ref());
    }
    for (why, count) in &rule.skipped {
        text += &format!(", skipped {}: {why}", times(*count));
    }
    if rule.idle > 0 {
        text += &format!(", {} without effect: {}", times(rule.idle), rule.idle_means);
    }
    if let Some(until) = entry.until.as_ref().filter(|_| has_missed_until(rule)) {
        let reason = match until.get_ref() {
            Until::Fault(other) => format!("`{other}` did not end while it was active"),
            Until::Match(_) => rule.explain_miss(Edge::Until),
        };
        text += &format!(", and its `until` never ended it: {reason}");
    }
    text
}

fn times(n: u64) -> String {
    match n {
        1 => "once".to_owned(),
        2 => "twice".to_owned(),
        n => format!("{n} times"),
    }
}
