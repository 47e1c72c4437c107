//! Rejects windows that are empty in every run, situations that no run has, and a load that multiplies nothing.

use seedbed_core::fault::Fault;

use super::Linter;
use crate::scenario::action::{Action, What};
use crate::scenario::error::{Diagnostic, suggest};
use crate::scenario::fault_rule::{Every, FaultRule};
use crate::scenario::locate::{key_at, value_at};
use crate::scenario::window::{Relation, WindowTable};

impl Linter<'_, '_> {
    pub(super) fn check_windows(&mut self) {
        let tree = self.warnings.tree;
        let Some(whole) = key_at(tree, &["expect"]) else { return };
        let kinds = Vec::from_iter(self.description.ops.iter().map(String::as_str));
        for (index, window) in self.plan.expect.windows.iter().enumerate() {
            let mut errors = vec![("op", window.unknown_operation(&kinds)), ("on", self.error_in_clients(window))];
            errors.extend(
                window.anchor().map(|(relation, fault)| (relation.key(), self.error_in_fault(relation, fault))),
            );
            for (key, error) in errors {
                let value = value_at(tree, &["expect", "window", &index.to_string(), key]);
                self.warnings.record(value.map_or(whole.clone(), |value| value.span()), key, error);
            }
        }
    }

    fn error_in_clients(&self, window: &WindowTable) -> Option<Diagnostic> {
        let on = window.on.as_ref().filter(|on| !self.cluster.selects_client(on))?;
        let help = suggest("", "clients", self.cluster.clients().map(|client| client.name.as_str()));
        Some(Diagnostic::error(format!("`{on}` selects no client")).help(help))
    }

    fn error_in_fault(&self, relation: Relation, fault: &str) -> Option<Diagnostic> {
        if let Some(rule) = self.plan.fault_named(fault) {
            return error_in_rule(relation, fault, rule);
        }
        let counters = self.counters();
        let help = suggest(fault, "named faults", counters.iter().filter_map(|counter| counter.strip_prefix("rule.")));
        (!self.has_rule(fault, &counters)).then(|| Diagnostic::error(format!("unknown fault `{fault}`")).help(help))
    }

    pub(super) fn check_situations(&mut self) {
        for name in self.plan.expect.reaches.keys() {
            let Some(place) = key_at(self.warnings.tree, &["expect", "reaches", name]) else { continue };
            let error = self.plan.fault_named(name).is_none().then(|| {
                let known = self.plan.faults.iter().filter_map(|rule| Some(rule.name.as_ref()?.get_ref().as_str()));
                Diagnostic::error(format!("unknown fault `{name}`")).help(suggest(name, "faults", known))
            });
            self.warnings.record(place, "reaches", error);
        }
    }

    pub(super) fn check_load(&mut self) {
        let has_rate = self.plan.workloads.iter().any(|workload| workload.rate.is_some());
        for rule in &self.plan.faults {
            if rule.what.get_ref().all().iter().any(|what| matches!(what, What::Fault(Fault::Load(_)))) {
                let error = Diagnostic::error("`load` has no effect")
                    .label("no workload has a `rate` to multiply")
                    .help("give a [[workload]] its requests per second, as in: rate = 100");
                self.warnings.record(rule.what.span(), "load", (!has_rate).then_some(error));
            }
        }
    }
}

fn error_in_rule(relation: Relation, name: &str, rule: &FaultRule) -> Option<Diagnostic> {
    let alternatives = rule.what.get_ref().all();
    let is_lasting = |what: &&What| matches!(what, What::Fault(fault) if !fault.is_momentary());
    let has_end = rule.until.is_some() || rule.lasts.is_some_and(|lasts| lasts != Every::Forever);
    let (reason, help) = match relation {
        _ if *rule.what.get_ref() == Action::Nothing => {
            ("injects no fault", "select a part of the main phase with `skip` and `for`")
        }
        Relation::During if alternatives.iter().all(|what| what.is_momentary()) => ("has no duration", "use `after`"),
        Relation::After if !has_end && alternatives.iter().all(is_lasting) => {
            ("does not end within the main phase", "use `during`, or end the fault with `for`")
        }
        _ => return None,
    };
    Some(Diagnostic::error(format!("the window is empty, since `{name}` {reason}")).help(help))
}
