//! Validation of the names of rules, and of the keys and targets that refer to them.

use std::ops::Range;

use seedbed_core::base::collections::{Map, Set};
use toml::Spanned;

use super::Rules;
use crate::scenario::error::suggest;
use crate::scenario::plan::{FaultRule, What};
use crate::scenario::target::{Party, Targets};
use crate::scenario::when::Until;

impl Rules<'_> {
    /// Checks that names are unique, and that each reference is to a fault that can serve it.
    pub(super) fn references(&mut self) {
        let mut rules: Map<&str, &FaultRule> = Map::new();
        for rule in &self.plan.faults {
            let Some(name) = &rule.name else { continue };
            if rules.insert(name.get_ref(), rule).is_some() {
                let help =
                    "give each fault a unique name; an unnamed fault is named after its position, such as `fault-1`";
                self.report(format!("a second fault named `{name}`"), name.span(), "this name is taken", help);
            }
        }
        for (name, rule) in self.plan.faults.iter().filter_map(|rule| Some((rule.name.as_ref()?, rule))) {
            if let Some(after) = &rule.after {
                self.after(name, after, &rules);
            }
            if let Some(during) = &rule.during {
                self.during(name, during, &rules);
            }
            if let Some(until) = &rule.until
                && let Until::Fault(other) = until.get_ref()
            {
                self.referred_rule(name, &Spanned::new(until.span(), other.clone()), &rules);
            }
            for targets in rule.what.get_ref().all().into_iter().flat_map(What::targets) {
                self.parties(targets, &rule.what.span(), &rules);
            }
            for (_, when, span) in rule.triggers() {
                when.node.iter().chain(&when.peer).for_each(|targets| self.parties(targets, &span, &rules));
            }
        }
    }

    /// Checks targets such as `node(snapshot)`.
    fn parties(&mut self, targets: &Targets, within: &Range<usize>, rules: &Map<&str, &FaultRule>) {
        for target in &targets.0 {
            for (party, name) in target.references() {
                let span = self.span_of(target, within);
                let Some(rule) = rules.get(name) else {
                    self.unknown_fault(name, span, rules.keys().copied());
                    continue;
                };
                let when = rule.when.as_ref().map(Spanned::get_ref);
                let has_victims = || rule.what.get_ref().all().iter().any(|what| !what.targets().is_empty());
                let (title, help) = match party {
                    Party::Node | Party::Peer if self.suppressed.has_lost_triggers() => continue,
                    Party::Node if when.is_none() => {
                        ("has no `when`", "`victims(..)` names the nodes that a fault has hit")
                    }
                    Party::Peer if when.is_none_or(|when| when.message().is_none()) => {
                        ("waits for no message", "only a rule with `sent` or `delivered` has a peer")
                    }
                    Party::Victims if !has_victims() => {
                        ("hits no nodes", "`node(..)` names the node on which a trigger has matched")
                    }
                    _ => continue,
                };
                self.report(format!("`{name}` {title}"), span, "this never matches a node", help);
            }
        }
    }

    /// Checks the `after` of the fault `name`.
    fn after(&mut self, name: &Spanned<String>, after: &Spanned<String>, rules: &Map<&str, &FaultRule>) {
        if self.referred_rule(name, after, rules).is_some() && in_cycle(name.get_ref(), after.get_ref(), rules) {
            let help = "trigger one of them with `at`, `every` or `when`";
            self.report("faults wait for each other", after.span(), "this forms a cycle", help);
        }
    }

    /// Checks the `while` of the fault `name`.
    fn during(&mut self, name: &Spanned<String>, during: &Spanned<String>, rules: &Map<&str, &FaultRule>) {
        let Some(other) = self.referred_rule(name, during, rules) else { return };
        if other.what.get_ref().all().iter().all(|what| what.is_momentary()) {
            let title = format!("`{during}` is never active: it has no duration");
            self.report(title, during.span(), "expected a fault that lasts", "use `after` to follow it");
        } else if in_cycle(name.get_ref(), during.get_ref(), rules) {
            let help = "make one of them independent of the others";
            self.report("faults wait for each other", during.span(), "this forms a cycle", help);
        }
    }

    /// The fault that the fault `name` refers to. A reference to itself or to no fault is reported.
    fn referred_rule<'r>(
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
            self.unknown_fault(other.get_ref(), other.span(), rules.keys().copied().filter(|it| it != name.get_ref()));
        }
        rule
    }

    fn unknown_fault<'k>(&mut self, name: &str, span: Range<usize>, known: impl Iterator<Item = &'k str>) {
        if !self.suppressed.names {
            let help = suggest(name, "other faults", known);
            self.report(format!("no fault is named `{name}`"), span, "not a fault in this file", &help);
        }
    }
}

/// Whether the chain of `after` and `while` from `first` leads back to the fault `name`.
fn in_cycle(name: &str, first: &str, rules: &Map<&str, &FaultRule>) -> bool {
    let (mut seen, mut ahead) = (Set::new(), vec![first]);
    while let Some(at) = ahead.pop() {
        if at == name {
            return true;
        }
        if seen.insert(at)
            && let Some(rule) = rules.get(at)
        {
            ahead.extend([&rule.after, &rule.during].into_iter().flatten().map(|other| other.get_ref().as_str()));
        }
    }
    false
}
