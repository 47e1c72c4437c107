//! Validation of the names of rules, and of the keys and targets that refer to them.
//!
//! A rule can refer to another one in `after`, `while` and `until`, in a target such as `victims(cut)`, and in a
//! `same_as`. The other rule must exist and have what is asked of it, and rules must not wait for each other in a
//! cycle.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use toml::Spanned;

use super::Validator;
use crate::scenario::after::After;
use crate::scenario::error::suggest;
use crate::scenario::fault_rule::FaultRule;
use crate::scenario::locate::Item;
use crate::scenario::target::{Party, Targets};
use crate::scenario::when::{Edge, Trigger, Until, When};

impl Validator<'_> {
    /// Checks that names are unique, and that each reference is to a fault that can serve it.
    pub(super) fn check_references(&mut self) {
        let mut by_name = BTreeMap::new();
        for rule in &self.plan.faults {
            let Some(name) = &rule.name else { continue };
            let earlier = by_name.insert(name.get_ref().as_str(), rule);
            if earlier.is_some() {
                let help =
                    "give each fault a unique name; an unnamed fault is named after its position, such as `fault-1`";
                self.report(format!("a second fault named `{name}`"), name.span(), "this name is taken", help);
            }
        }

        let rules = Rules::new(by_name);
        for rule in &self.plan.faults {
            let Some(name) = &rule.name else { continue };
            if let Some(after) = &rule.after {
                self.check_after(name, after, &rules);
            }
            if let Some(during) = &rule.during {
                self.check_while(name, during, &rules);
            }
            if let Some(until) = &rule.until
                && let Until::Fault(other) = until.get_ref()
            {
                self.check_reference(name, &Spanned::new(until.span(), other.clone()), &rules);
            }
            for (targets, span) in rule.targets() {
                self.check_parties(targets, &span, &rules);
                self.check_fields_in_targets(name.get_ref(), targets, &span, &rules);
            }
            self.check_cycles_of_triggers(name.get_ref(), rule, &rules);
            for Trigger { when, span, .. } in rule.triggers() {
                for (key, other) in when.references() {
                    self.check_has_fields(other, self.places.of_item(Item::Key(key), &span), &rules);
                }
            }
        }
    }

    /// Checks each `field(..)` in the targets of the fault `name`.
    fn check_fields_in_targets(&mut self, name: &str, targets: &Targets, within: &Range<usize>, rules: &Rules<'_>) {
        for target in &targets.0 {
            for field in target.fields() {
                self.check_has_fields(field.rule.as_deref().unwrap_or(name), self.span_of(target, within), rules);
            }
        }
    }

    /// Checks that the fault with this name fires at something that has fields.
    fn check_has_fields(&mut self, name: &str, span: Range<usize>, rules: &Rules<'_>) {
        let Some(rule) = rules.by_name.get(name) else {
            self.report_unknown_fault(name, span, rules.by_name.keys().copied());
            return;
        };
        let has_fields = rule.when.as_ref().is_some_and(|when| when.get_ref().has_fields());
        if !has_fields && !self.suppressed.has_lost_triggers() {
            let help = "refer to a fault whose `when` has `event`, `sent` or `delivered`";
            self.report(format!("`{name}` matches no fields"), span, "this never has a value", help);
        }
    }

    /// Checks that the `when` and the `until` of the fault `name` do not wait for their own consequences.
    fn check_cycles_of_triggers(&mut self, name: &str, rule: &FaultRule, rules: &Rules<'_>) {
        if let Some(when) = &rule.when
            && awaited_by_fields(rule, Edge::When).into_iter().any(|first| depends_on(first, Stage::Begin(name), rules))
        {
            let help = "`same_as` in `when` must name another fault, which can fire before this one";
            self.report("faults wait for each other", when.span(), "this forms a cycle", help);
        }

        // An `until` that names its own fault has an error already.
        let end = Stage::End(name);
        if let Some(until) = &rule.until
            && awaited_by_until(rule).into_iter().any(|first| first != end && depends_on(first, end, rules))
        {
            let help = "limit this fault with `for`, or end it at something else";
            self.report("faults wait for each other", until.span(), "this forms a cycle", help);
        }
    }

    /// Checks the targets that name a *party* to a firing of a rule: `node(cut)`, `peer(cut)` and `victims(cut)`.
    fn check_parties(&mut self, targets: &Targets, within: &Range<usize>, rules: &Rules<'_>) {
        for target in &targets.0 {
            for (party, name) in target.references() {
                let span = self.span_of(target, within);
                let Some(rule) = rules.by_name.get(name) else {
                    self.report_unknown_fault(name, span, rules.by_name.keys().copied());
                    continue;
                };
                self.check_party(party, name, rule, span);
            }
        }
    }

    /// Checks that the firings of `rule`, which has this name, involve such a party.
    fn check_party(&mut self, party: Party, name: &str, rule: &FaultRule, span: Range<usize>) {
        let when = rule.when.as_ref().map(Spanned::get_ref);
        let label = "this never matches a node";
        match party {
            // The rule's `when` may have been removed because of another error.
            Party::Node | Party::Peer if self.suppressed.has_lost_triggers() => {}
            Party::Node if when.is_none() => {
                let help = "`victims(..)` names the nodes that a fault has hit";
                self.report(format!("`{name}` has no `when`"), span, label, help);
            }
            Party::Peer if when.and_then(When::message).is_none() => {
                let help = "only a rule with `sent` or `delivered` has a peer";
                self.report(format!("`{name}` waits for no message"), span, label, help);
            }
            Party::Victims if rule.what.get_ref().all().iter().all(|what| what.targets().is_empty()) => {
                let help = "`node(..)` names the node on which a trigger has matched";
                self.report(format!("`{name}` hits no nodes"), span, label, help);
            }
            _ => {}
        }
    }

    /// Checks the `after` of the fault `name`.
    fn check_after(&mut self, name: &Spanned<String>, after: &Spanned<After>, rules: &Rules<'_>) {
        let other = self.check_reference(name, &Spanned::new(after.span(), after.get_ref().rule().to_owned()), rules);
        if other.is_some() && depends_on(Stage::of(after.get_ref()), Stage::Begin(name.get_ref()), rules) {
            let help = "trigger one of them with `at`, `every` or `when`";
            self.report("faults wait for each other", after.span(), "this forms a cycle", help);
        }
    }

    /// Checks the `while` of the fault `name`.
    fn check_while(&mut self, name: &Spanned<String>, during: &Spanned<String>, rules: &Rules<'_>) {
        let Some(other) = self.check_reference(name, during, rules) else { return };
        if other.what.get_ref().all().iter().all(|what| what.is_momentary()) {
            let title = format!("`{during}` is never active: it has no duration");
            self.report(title, during.span(), "expected a fault that lasts", "use `after` to follow it");
        } else if depends_on(Stage::Begin(during.get_ref()), Stage::Begin(name.get_ref()), rules) {
            let help = "make one of them independent of the others";
            self.report("faults wait for each other", during.span(), "this forms a cycle", help);
        }
    }

    /// The fault that the fault `name` refers to. A reference to itself or to no fault is reported.
    fn check_reference<'r>(
        &mut self,
        name: &Spanned<String>,
        other: &Spanned<String>,
        rules: &Rules<'r>,
    ) -> Option<&'r FaultRule> {
        if other == name {
            self.report("a fault waits for itself", other.span(), "expected the name of another fault", "");
            return None;
        }
        let rule = rules.by_name.get(other.get_ref().as_str()).copied();
        if rule.is_none() {
            let others = rules.by_name.keys().copied().filter(|known| known != name.get_ref());
            self.report_unknown_fault(other.get_ref(), other.span(), others);
        }
        rule
    }

    fn report_unknown_fault<'k>(&mut self, name: &str, span: Range<usize>, known: impl Iterator<Item = &'k str>) {
        if !self.suppressed.names {
            let help = suggest(name, "other faults", known);
            self.report(format!("no fault is named `{name}`"), span, "not a fault in this file", &help);
        }
    }
}

/// A vertex in the graph of what waits for what: the first beginning or the first end of the fault with a name.
///
/// One vertex for each fault would give false cycles. If `a` has `until = "b"`, and `b` has `while = "a"`, each names
/// the other. Yet nothing is stuck: `a` begins, `b` begins, `b` ends, and `a` ends.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Stage<'a> {
    Begin(&'a str),
    End(&'a str),
}

impl Stage<'_> {
    fn of(after: &After) -> Stage<'_> {
        match after {
            After::End(name) => Stage::End(name),
            After::Start { start_of } => Stage::Begin(start_of),
        }
    }
}

/// Whether `first` cannot be reached without `needed`. This is a depth-first search through all that `first` waits for.
fn depends_on<'a>(first: Stage<'a>, needed: Stage<'a>, rules: &Rules<'a>) -> bool {
    let mut seen = BTreeSet::new();
    let mut to_visit = vec![first];
    while let Some(stage) = to_visit.pop() {
        if stage == needed {
            return true;
        }
        if rules.stuck.contains(&stage) && seen.insert(stage) {
            to_visit.extend(rules.awaited_by(stage));
        }
    }
    false
}

/// The faults that have names.
struct Rules<'a> {
    by_name: BTreeMap<&'a str, &'a FaultRule>,
    /// The stages that are in a cycle or wait for one. Searching only these keeps a long chain of faults cheap.
    stuck: BTreeSet<Stage<'a>>,
}

impl<'a> Rules<'a> {
    fn new(by_name: BTreeMap<&'a str, &'a FaultRule>) -> Rules<'a> {
        let mut rules = Rules { by_name, stuck: BTreeSet::new() };
        // Kahn's algorithm: a stage is free once all that it waits for are.
        let mut blockers: BTreeMap<Stage<'a>, usize> = BTreeMap::new();
        let mut waiters: BTreeMap<Stage<'a>, Vec<Stage<'a>>> = BTreeMap::new();
        for stage in rules.by_name.keys().flat_map(|name| [Stage::Begin(name), Stage::End(name)]) {
            for awaited in rules.awaited_by(stage) {
                *blockers.entry(stage).or_default() += 1;
                waiters.entry(awaited).or_default().push(stage);
            }
        }
        let mut free = Vec::from_iter(waiters.keys().copied().filter(|stage| !blockers.contains_key(stage)));
        while let Some(stage) = free.pop() {
            for waiter in waiters.remove(&stage).unwrap_or_default() {
                let left = blockers.entry(waiter).or_default();
                *left -= 1;
                free.extend((*left == 0).then_some(waiter));
            }
        }
        rules.stuck.extend(blockers.into_iter().filter(|(_, left)| *left > 0).map(|(stage, _)| stage));
        rules
    }

    /// The stages that must come before this one.
    fn awaited_by(&self, stage: Stage<'a>) -> Vec<Stage<'a>> {
        let (Stage::Begin(name) | Stage::End(name)) = stage;
        let Some(&rule) = self.by_name.get(name) else { return Vec::new() };
        match stage {
            Stage::Begin(_) => {
                let after = rule.after.iter().map(|other| Stage::of(other.get_ref()));
                let during = rule.during.iter().map(|other| Stage::Begin(other.get_ref()));
                after.chain(during).chain(awaited_by_fields(rule, Edge::When)).collect()
            }
            Stage::End(_) => [Stage::Begin(name)].into_iter().chain(awaited_by_until(rule)).collect(),
        }
    }
}

/// What must have happened before the `where` of a trigger can match.
fn awaited_by_fields(rule: &FaultRule, edge: Edge) -> Vec<Stage<'_>> {
    let Some(Trigger { when, .. }) = rule.trigger(edge) else { return Vec::new() };
    when.references().map(|(_, rule)| Stage::Begin(rule)).collect()
}

/// What must have happened before a fault ends, if nothing but its `until` can end it.
fn awaited_by_until(rule: &FaultRule) -> Vec<Stage<'_>> {
    if rule.lasts.is_some() || rule.what.get_ref().all().iter().any(|what| what.is_momentary()) {
        return Vec::new();
    }
    match rule.until.as_ref().map(Spanned::get_ref) {
        Some(Until::Fault(other)) => vec![Stage::End(other)],
        _ => awaited_by_fields(rule, Edge::Until),
    }
}
