//! Validation of the names of rules, and of the keys and targets that refer to them.
//!
//! A rule can refer to another one in `after`, `while` and `until`, in a target such as `victims(cut)`, and in a
//! `same_as`. The other rule must exist and have what is asked of it, and rules must not wait for each other in a
//! cycle.

use std::ops::Range;

use seedbed_core::base::collections::{Map, Set};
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
        let mut rules: Map<&str, &FaultRule> = Map::new();
        for rule in &self.plan.faults {
            let Some(name) = &rule.name else { continue };
            let earlier = rules.insert(name.get_ref(), rule);
            if earlier.is_some() {
                let help =
                    "give each fault a unique name; an unnamed fault is named after its position, such as `fault-1`";
                self.report(format!("a second fault named `{name}`"), name.span(), "this name is taken", help);
            }
        }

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
    fn check_fields_in_targets(
        &mut self,
        name: &str,
        targets: &Targets,
        within: &Range<usize>,
        rules: &Map<&str, &FaultRule>,
    ) {
        for target in &targets.0 {
            for field in target.fields() {
                self.check_has_fields(field.rule.as_deref().unwrap_or(name), self.span_of(target, within), rules);
            }
        }
    }

    /// Checks that the fault with this name fires at something that has fields.
    fn check_has_fields(&mut self, name: &str, span: Range<usize>, rules: &Map<&str, &FaultRule>) {
        let Some(rule) = rules.get(name) else {
            self.report_unknown_fault(name, span, rules.keys().copied());
            return;
        };
        let has_fields = rule.when.as_ref().is_some_and(|when| when.get_ref().has_fields());
        if !has_fields && !self.suppressed.has_lost_triggers() {
            let help = "refer to a fault whose `when` has `event`, `sent` or `delivered`";
            self.report(format!("`{name}` matches no fields"), span, "this never has a value", help);
        }
    }

    /// Checks that the `when` and the `until` of the fault `name` do not wait for their own consequences.
    fn check_cycles_of_triggers(&mut self, name: &str, rule: &FaultRule, rules: &Map<&str, &FaultRule>) {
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
    fn check_parties(&mut self, targets: &Targets, within: &Range<usize>, rules: &Map<&str, &FaultRule>) {
        for target in &targets.0 {
            for (party, name) in target.references() {
                let span = self.span_of(target, within);
                let Some(rule) = rules.get(name) else {
                    self.report_unknown_fault(name, span, rules.keys().copied());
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
    fn check_after(&mut self, name: &Spanned<String>, after: &Spanned<After>, rules: &Map<&str, &FaultRule>) {
        let other = self.check_reference(name, &Spanned::new(after.span(), after.get_ref().rule().to_owned()), rules);
        if other.is_some() && depends_on(Stage::of(after.get_ref()), Stage::Begin(name.get_ref()), rules) {
            let help = "trigger one of them with `at`, `every` or `when`";
            self.report("faults wait for each other", after.span(), "this forms a cycle", help);
        }
    }

    /// Checks the `while` of the fault `name`.
    fn check_while(&mut self, name: &Spanned<String>, during: &Spanned<String>, rules: &Map<&str, &FaultRule>) {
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
        rules: &Map<&str, &'r FaultRule>,
    ) -> Option<&'r FaultRule> {
        if other == name {
            self.report("a fault waits for itself", other.span(), "expected the name of another fault", "");
            return None;
        }
        let rule = rules.get(other.get_ref().as_str()).copied();
        if rule.is_none() {
            let others = rules.keys().copied().filter(|known| known != name.get_ref());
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
fn depends_on<'a>(first: Stage<'a>, needed: Stage<'a>, rules: &Map<&'a str, &'a FaultRule>) -> bool {
    let mut seen = Set::new();
    let mut to_visit = vec![first];
    while let Some(stage) = to_visit.pop() {
        if stage == needed {
            return true;
        }
        let is_new = seen.insert(stage);
        if !is_new {
            continue;
        }

        let (Stage::Begin(name) | Stage::End(name)) = stage;
        let Some(&rule) = rules.get(name) else { continue };
        match stage {
            Stage::Begin(_) => {
                to_visit.extend(rule.after.iter().map(|other| Stage::of(other.get_ref())));
                to_visit.extend(rule.during.iter().map(|other| Stage::Begin(other.get_ref())));
                to_visit.extend(awaited_by_fields(rule, Edge::When));
            }
            Stage::End(_) => {
                to_visit.push(Stage::Begin(name));
                to_visit.extend(awaited_by_until(rule));
            }
        }
    }
    false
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
