//! Rejects bounds on counters that no run can have. The count would always be 0, so a maximum could never fail.

use std::ops::Range;

use seedbed_core::api::event::EVENTS;
use seedbed_core::api::probe::{PROBES, ProbeKind};
use seedbed_core::base::glob_matches;

use super::Linter;
use crate::scenario::action::Action;
use crate::scenario::bounds::Bounds;
use crate::scenario::counters::{Availability, counted, counted_as, help_for_metric, wrong_unit};
use crate::scenario::error::{Diagnostic, nearest, suggest, suggest_closest};
use crate::scenario::locate::{Item, key_at, value_at};
use crate::scenario::plan::{DECLARED, KNOWN};
use crate::scenario::{is_occurrence_of, swarm};

/// The tables that bound counters.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    Run,
    Sweep,
    /// The table `needs` of a known failure.
    Needs,
}

/// In which scopes a counter has its value.
enum Counted {
    Always,
    /// A run computes it only if `[expect.run]` or `[expect.sweep]` names it.
    OnRequest,
    /// It follows from the verdict of a run, which therefore cannot depend on it.
    AfterVerdict,
    Never,
}

impl Linter<'_, '_> {
    pub(super) fn check_counters(&mut self) {
        let expect = &self.plan.expect;
        let tree = self.warnings.tree;
        let Some(whole) = key_at(tree, &["expect"]) else { return };
        let counters = self.counters();
        let tables = [
            (Scope::Run, "run", Vec::from_iter(&expect.run)),
            (Scope::Sweep, "sweep", Vec::from_iter(&expect.sweep)),
            (Scope::Needs, "known", expect.known.iter().flat_map(|known| &known.needs).collect()),
        ];
        for (scope, key, bounded) in tables {
            let table = value_at(tree, &["expect", key]).map_or(whole.clone(), |table| table.span());
            for (name, bounds) in bounded {
                let place = self.place_of_counter(key, name, &table);
                let error = self.error_in_bound(scope, name, bounds, &counters);
                self.warnings.record(place, "counter", error);
            }
        }
    }

    /// The span of a counter's name below a key of `[expect]`. It may lie in a list or a draw, or in a base file.
    fn place_of_counter(&self, key: &str, name: &str, table: &Range<usize>) -> Range<usize> {
        let search = |start| self.warnings.places.first_from(start, Item::Key(name));
        let direct = key_at(self.warnings.tree, &["expect", key, name]);
        direct.or_else(|| search(table.start)).or_else(|| search(0)).unwrap_or(table.clone())
    }

    fn error_in_bound(&self, scope: Scope, name: &str, bounds: &Bounds, counters: &[String]) -> Option<Diagnostic> {
        let expect = &self.plan.expect;
        let is_requested = expect.run.contains_key(name) || expect.sweep.contains_key(name);
        let uncounted = || Diagnostic::error(format!("`{name}` is not counted here"));
        let error = match self.classify(name, counters) {
            // A scenario without the swarm of its base still inherits the known failures.
            Counted::Never if scope == Scope::Needs && self.is_rule_of_any_swarm(name) => return None,
            Counted::Never => self.unknown_counter(name, counters),
            Counted::OnRequest if !is_requested => {
                uncounted().help("it is counted only if [expect.run] or [expect.sweep] also has a bound on it")
            }
            Counted::AfterVerdict if scope != Scope::Sweep => {
                uncounted().help("it counts the verdicts of runs; move the bound to [expect.sweep]")
            }
            _ => return wrong_unit(name, bounds),
        };
        Some(error.label("its count would always be 0"))
    }

    fn unknown_counter(&self, name: &str, counters: &[String]) -> Diagnostic {
        let help = match Availability::parse(name) {
            Some(Availability::During { rule, clients }) if self.has_rule(rule, counters) => {
                suggest(clients, "clients", self.cluster.clients().map(|node| node.name.as_str()))
            }
            Some(Availability::During { rule, .. }) => {
                suggest(rule, "named faults", counters.iter().filter_map(|counter| counter.strip_prefix("rule.")))
            }
            _ => {
                let others = "see \"Expectations\" in the Seedbed book, and the events in `dst list SYSTEM`";
                let known = Vec::from_iter(counters.iter().map(String::as_str).chain(native_probes()));
                // A misspelt counter may contain the name of a metric too.
                let for_metric = help_for_metric(name).filter(|_| nearest(name, &known).is_none());
                for_metric.unwrap_or_else(|| suggest_closest(name, "counters", known, others))
            }
        };
        Diagnostic::error(format!("unknown counter `{name}`")).help(help)
    }

    /// The counters that the simulator, the system and the scenario declare.
    pub(super) fn counters(&self) -> Vec<String> {
        let mut names = counted(&self.description.ops);
        names.push(DECLARED.to_owned());
        names.extend(self.description.events.iter().map(|event| event.name.clone()));
        let rules = self.plan.faults.iter().filter(|rule| *rule.what.get_ref() != Action::Nothing);
        names.extend(rules.filter_map(|rule| counted_as(rule.name.as_ref()?.get_ref())));

        // A rule that is seldom enabled may be missing from all samples.
        let optional = self.warnings.entries("fault").filter(|entry| entry.get("enabled").is_some());
        names.extend(optional.filter_map(|entry| counted_as(entry.get("name")?.get_ref().as_str()?)));
        names
    }

    fn classify(&self, name: &str, counters: &[String]) -> Counted {
        if name == DECLARED || (name.starts_with(KNOWN) && !self.plan.expect.known.is_empty()) {
            return Counted::AfterVerdict;
        }
        let is_on_request = match Availability::parse(name) {
            Some(Availability::Unavailable) => true,
            Some(Availability::During { rule, clients }) => {
                let has_clients = self.cluster.roster.nodes.iter().any(|node| glob_matches(clients, &node.name));
                has_clients && self.has_rule(rule, counters)
            }
            None => self.description.may_have_probe(name) || native_probes().any(|probe| probe == name),
        };
        if is_on_request {
            return Counted::OnRequest;
        }

        // An event that the system did not declare is counted too.
        let exists = counters.iter().any(|counter| counter == name)
            || EVENTS.iter().any(|event| event.name == name)
            || name.strip_prefix("rule.").is_some_and(|rule| self.is_generated(rule));
        if exists { Counted::Always } else { Counted::Never }
    }

    pub(super) fn has_rule(&self, rule: &str, counters: &[String]) -> bool {
        counted_as(rule).is_some_and(|counter| counters.iter().any(|known| is_occurrence_of(known, &counter)))
            || self.is_generated(rule)
    }

    fn is_rule_of_any_swarm(&self, counter: &str) -> bool {
        counter.strip_prefix("rule.").is_some_and(|rule| swarm::may_generate(rule, self.description))
    }

    fn is_generated(&self, rule: &str) -> bool {
        self.warnings.tree.get("swarm").is_some() && swarm::may_generate(rule, self.description)
    }
}

/// The names of the `sometimes!` and `reachable!` probes in native code.
fn native_probes<'a>() -> impl Iterator<Item = &'a str> {
    let probes = PROBES.iter().filter(|probe| matches!(probe.kind, ProbeKind::Sometimes | ProbeKind::Reachable));
    probes.map(|probe| probe.name)
}
