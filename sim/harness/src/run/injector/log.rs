//! The log of injected faults, for the counters, the report and the frozen file, and the reasons why others were
//! skipped.
//!
//! A *rule* is one `[[fault]]` entry of the scenario. Each *firing* of a rule injects a fault, or starts a *nemesis*,
//! which injects a series of faults. A *frozen run* is a scenario that lists the exact faults of one run, in order to
//! repeat it.

use std::ops::Range;

use seedbed_core::base::collections::Set;
use seedbed_core::base::message_type::MessageType;
use seedbed_core::base::{Counters, NodeId, Stamp, Time};
use seedbed_core::fault::Fault;
use seedbed_core::world;

use super::agenda::InjectedFault;
use super::occurrences::Matcher;
use super::{Injector, Rule};
use crate::metric::FaultSpan;
use crate::run::obligations::Obligation;
use crate::scenario::action::Action;
use crate::scenario::counters::counted_as;
use crate::scenario::fault_rule::{Every, FOREVER_NS};
use crate::scenario::freeze::FrozenFault;
use crate::scenario::is_occurrence_of;
use crate::scenario::when::{Edge, Until};
use crate::system::ObligationKind;
use crate::system::obligations::Attempts;

impl Injector {
    /// Adds the number of injected faults to the counters, both by kind and by rule.
    pub(crate) fn add_to(&self, counters: &mut Counters) {
        let state = self.state.borrow();
        for injected in &state.injected {
            *counters.entry(injected.fault.name().to_owned()).or_default() += 1;
        }
        for rule in state.rules.iter().filter(|rule| rule.injected > 0) {
            if let Some(name) = counted_as(self.original_name(&rule.name)) {
                *counters.entry(name).or_default() += rule.injected;
            }
        }
    }

    /// Returns the name that a rule had in the original scenario. A frozen run numbers its faults: `cut-3` was `cut`.
    fn original_name<'n>(&self, name: &'n str) -> &'n str {
        let Some((rule, suffix)) = name.rsplit_once('-') else { return name };
        let is_numbered = !rule.is_empty() && suffix.bytes().all(|byte| byte.is_ascii_digit());
        if self.is_frozen.get() && is_numbered { rule } else { name }
    }

    /// Describes how often the fault of each rule happened, and why it was skipped. This explains an unmet expectation.
    pub(crate) fn explain(&self) -> String {
        let state = self.state.borrow();
        state.rules.iter().map(summarize).collect::<Vec<_>>().join("; ")
    }

    /// A line for each rule with faults that were skipped (refused by the budget, without a matching node) or never
    /// fired, or whose `until` never matched.
    pub(crate) fn skipped(&self) -> Vec<String> {
        let state = self.state.borrow();
        let needs_explanation = |rule: &&Rule| !rule.skipped.is_empty() || rule.tried == 0 || has_missed_until(rule);
        state.rules.iter().filter(needs_explanation).map(summarize).collect()
    }

    /// Returns the obligations of each rule, in the order of the rules.
    pub(crate) fn obligations(&self) -> Vec<Vec<Obligation>> {
        self.state.borrow().rules.iter().map(obligations_of).collect()
    }

    /// The types of the messages that triggers have looked at.
    pub(crate) fn message_types(&self) -> Set<MessageType> {
        self.state.borrow().rules.iter().flat_map(|rule| &rule.matchers).flat_map(Matcher::types_met).collect()
    }

    /// The time at which the main phase began, or 0 if it has not.
    pub(crate) fn main_begins(&self) -> u64 {
        self.state.borrow().main_begins
    }

    /// The part of the main phase that has passed, in virtual nanoseconds.
    pub(crate) fn main_phase(&self) -> Range<u64> {
        let state = self.state.borrow();
        state.main_begins..state.main_ends.min(world::now())
    }

    /// Whether there are any [`injections`](Self::injections). Unlike that function, this one needs no world.
    pub(crate) fn has_injected(&self) -> bool {
        self.state.borrow().injected.iter().any(|injected| !matches!(injected.fault, Fault::SnapshotDisk(_)))
    }

    /// The faults that were injected so far, in order. Snapshots are left out, since they disturb nothing.
    pub(crate) fn injections(&self) -> Vec<FaultSpan> {
        let span = |injected: &InjectedFault| FaultSpan { kind: injected.fault.name(), active: self.span_of(injected) };
        let injected = &self.state.borrow().injected;
        injected.iter().filter(|injected| !matches!(injected.fault, Fault::SnapshotDisk(_))).map(span).collect()
    }

    /// The indices of the rules with this name. In a frozen or shrunk run, each occurrence has a numbered rule.
    pub(crate) fn rules_named(&self, name: &str) -> Vec<usize> {
        let rules = &self.state.borrow().rules;
        let select =
            |is_named: &dyn Fn(&str) -> bool| Vec::from_iter((0..rules.len()).filter(|&i| is_named(&rules[i].name)));
        let exact = select(&|rule| self.original_name(rule) == name);
        if exact.is_empty() { select(&|rule| is_occurrence_of(rule, name)) } else { exact }
    }

    /// The times at which any fault of these rules was active, in ascending order and without overlaps.
    pub(crate) fn spans_of(&self, rules: &[usize]) -> Vec<Range<u64>> {
        let mut spans: Vec<Range<u64>> = Vec::new();
        for injected in self.state.borrow().injected.iter().filter(|injected| rules.contains(&injected.rule)) {
            let span = self.span_of(injected);
            match spans.last_mut() {
                Some(last) if span.start < last.end => last.end = last.end.max(span.end),
                _ => spans.push(span),
            }
        }
        spans
    }

    fn span_of(&self, injected: &InjectedFault) -> Range<u64> {
        let planned = if injected.fault.is_momentary() { 0 } else { injected.lasts.unwrap_or(u64::MAX) };
        let limit = if injected.lasts == Some(FOREVER_NS) { world::now() } else { self.main_phase().end };
        injected.at_ns..injected.at_ns.saturating_add(planned).min(limit)
    }

    /// Returns the injected faults as the rules of a frozen run.
    pub(crate) fn frozen_faults(&self) -> Vec<FrozenFault> {
        let state = self.state.borrow();
        let mut frozen = Vec::new();
        for injected in state.injected.iter().filter(|injected| injected.origin.is_frozen_by_fault()) {
            // In a run that is frozen already, the names are unique without a number.
            let mut name = injected.name.clone();
            if !self.is_frozen.get() {
                name += &format!("-{}", frozen.len() + 1);
            }
            frozen.push(FrozenFault {
                name,
                fault: self.freeze_fault(injected.fault.clone()),
                call: injected.origin.call(),
                at: Time::from_nanos(injected.at_ns - injected.zero_ns),
                when: injected.when.clone(),
                lasts: injected.planned.map(Every::from_nanos),
            });
        }
        frozen
    }

    /// Replaces the nodes of a fault by their names, and fills in the default arguments of an action.
    fn freeze_fault(&self, fault: Fault<Vec<NodeId>>) -> Fault<Vec<String>> {
        let name_of = |id: NodeId| self.roster.borrow().nodes[id.index()].name.clone();
        let mut fault: Fault<Vec<String>> = fault.map(|nodes| nodes.into_iter().map(name_of).collect());
        if let Fault::Action { name, args, .. } = &mut fault
            && let Ok(with_defaults) = self.instance.action_args(name, args.clone())
        {
            *args = with_defaults;
        }
        fault
    }

    /// One line for each fault that happened.
    pub(crate) fn lines(&self) -> Vec<String> {
        self.state.borrow().injected.iter().map(format_line).collect()
    }
}

/// Returns the parts of a rule that must take effect in some run of a sweep, with their counts: its triggers, and each
/// alternative that it has attempted.
pub(super) fn obligations_of(rule: &Rule) -> Vec<Obligation> {
    let name = &rule.name;
    let action = rule.entry.what.get_ref();

    // A rule that has a fault, but has never attempted it, does not count as triggered. That happens if a nemesis
    // begins so late that the main phase ends before its first step.
    let is_late = rule.attempts.is_empty() && *action != Action::Nothing;
    let fired = if is_late { 0 } else { rule.tried };
    let mut all = vec![Obligation::new(ObligationKind::Trigger, name, Attempts { made: fired, effective: fired })];

    if rule.entry.until.is_some() && rule.injected > 0 {
        let attempts = Attempts { made: rule.fired, effective: rule.ended_early };
        all.push(Obligation::new(ObligationKind::Trigger, &format!("{name}.until"), attempts));
    }

    for (index, attempts) in &rule.attempts {
        assert!(attempts.effective <= attempts.made, "`{name}` has more effects than attempts");
        all.push(match action {
            Action::Always(_) | Action::Nothing => Obligation::new(ObligationKind::Fault, name, *attempts),
            Action::OneOf(_) => {
                Obligation::new(ObligationKind::Alternative, &format!("{name}.one_of[{index}]"), *attempts)
            }
        });
    }

    for obligation in all.iter_mut().filter(|obligation| obligation.effects == 0) {
        obligation.is_skipped = obligation.kind == ObligationKind::Fault && rule.injected == 0;
        obligation.reason = Some(summarize(rule));
    }
    all
}

/// Formats a fault for the report, as in `1.000000000s cut: isolate server-0 for 2s`.
fn format_line(injected: &InjectedFault) -> String {
    let lasts = match injected.lasts {
        Some(FOREVER_NS) => " forever".to_owned(),
        Some(lasts) => format!(" for {}", format_duration(lasts)),
        None => String::new(),
    };

    // The description has the exact offset of a clock, because it enters the digest. The report rounds it.
    let text = match &injected.fault {
        Fault::Clock { offset, .. } if !offset.is_zero() => {
            let size = offset.nanos().unsigned_abs();
            injected.text.replace(&Time::from_nanos(size).to_string(), &format_duration(size))
        }
        _ => injected.text.clone(),
    };
    format!("{} {}: {text}{lasts}", Stamp(injected.at_ns), injected.name)
}

/// A duration as the scenario has it, or rounded if it was drawn to the nanosecond.
fn format_duration(ns: u64) -> String {
    let time = Time::from_nanos(ns);
    if ns.is_multiple_of(1_000) { time.to_string() } else { time.rounded() }
}

/// Whether the rule has injected faults, but its `until` has ended none of them.
fn has_missed_until(rule: &Rule) -> bool {
    rule.entry.until.is_some() && rule.injected > 0 && rule.ended_early == 0
}

/// Describes what a rule has done, as in `cut happened twice, skipped once: server-0 was down`.
pub(super) fn summarize(rule: &Rule) -> String {
    let name = &rule.name;
    let entry = &rule.entry;
    if rule.tried == 0 && rule.scheduled == 0 && entry.when.is_some() {
        return format!("{name} never fired: {}", rule.explain_miss(Edge::When));
    }

    let mut text = if rule.tried > 0 {
        let count = if *entry.what.get_ref() == Action::Nothing { rule.fired } else { rule.injected };
        format!("{name} happened {}", times(count))
    } else if rule.scheduled > 0 {
        format!("{name} never fired: the main phase ended before its `delay` did")
    } else if rule.times_due == 0
        && let Some(after) = &entry.after
    {
        let after = after.get_ref();
        format!("{name} never fired: `{}` did not {} in the main phase", after.rule(), after.verb())
    } else {
        format!("{name} never fired")
    };

    if rule.outside_while > 0
        && let Some(during) = &entry.during
    {
        text += &format!(", skipped {}: `{}` was not active", times(rule.outside_while), during.get_ref());
    }
    for (why, count) in &rule.skipped {
        text += &format!(", skipped {}: {why}", times(*count));
    }
    if rule.idle > 0 {
        text += &format!(", {} without effect: {}", times(rule.idle), rule.idle_reason);
    }
    if has_missed_until(rule)
        && let Some(until) = &entry.until
    {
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
