//! Chooses the faults and the actions of a swarm. `template.toml` has the rules, and explains their placeholders.
//!
//! A rule of the template is a `[[fault]]` entry with a chance and with placeholders, as in `crash =
//! "random($crashes)"`. A placeholder has no value if it does not apply to the system. Each draw is identified by a
//! path such as `fault[NAME]#pace`, and depends only on that path and the seed.

use seedbed_core::base::Time;
use seedbed_core::base::collections::Set;
use toml::Value;

use super::placeholders::substitute;
use super::template::{Actions, Rule};
use super::{ConfiguredSystem, Generator, PERMANENT_FAILURE, PREFIX, scale};
use crate::document;
use crate::scenario::draw::Draws;
use crate::system::{Affected, OPERATOR, Swarm};

/// A kind of fault that `[swarm]` can turn off, or restrict to some nodes.
pub(super) struct FaultKind<'a> {
    /// The key in `[swarm]`, which is also the name of a placeholder.
    pub key: &'static str,
    pub affected: &'a Affected,
    /// Whether [`Affected::All`] includes the clients.
    pub includes_clients: bool,
}

pub(super) fn kinds(swarm: &Swarm) -> [FaultKind<'_>; 11] {
    [
        FaultKind { key: "crashes", affected: &swarm.crashes, includes_clients: false },
        FaultKind { key: "kills", affected: &swarm.kills, includes_clients: false },
        FaultKind { key: "pauses", affected: &swarm.pauses, includes_clients: true },
        FaultKind { key: "partitions", affected: &swarm.partitions, includes_clients: true },
        FaultKind { key: "bad_links", affected: &swarm.bad_links, includes_clients: true },
        FaultKind { key: "slow_disks", affected: &swarm.slow_disks, includes_clients: false },
        FaultKind { key: "disk_errors", affected: &swarm.disk_errors, includes_clients: false },
        FaultKind { key: "full_disks", affected: &swarm.full_disks, includes_clients: false },
        FaultKind { key: "corruption", affected: &swarm.corruption, includes_clients: false },
        FaultKind { key: "wipes", affected: &swarm.wipes, includes_clients: false },
        FaultKind { key: "permanent_failures", affected: &swarm.permanent_failures, includes_clients: false },
    ]
}

/// The keys of the kinds of fault that are off, and the names of the rules that are left out.
pub(super) fn left_out(swarm: &Swarm) -> Vec<String> {
    let of_nodes = kinds(swarm).map(|kind| (kind.key, *kind.affected == Affected::None));
    let others = [
        ("client_restarts", !swarm.client_restarts),
        ("drift_ppm", swarm.drift_ppm == 0),
        ("clock_offset", swarm.clock_offset == Time::ZERO),
    ];
    let keys = of_nodes.into_iter().chain(others).filter(|(_, is_off)| *is_off);
    keys.map(|(key, _)| key.to_owned()).chain(swarm.without.iter().cloned()).collect()
}

impl Generator<'_> {
    /// Appends a subset of the template's faults.
    pub(super) fn add_faults(&mut self, system: &ConfiguredSystem<'_>) {
        let template = system.template();
        let share = self.resolve("swarm.share", template.mix.share.clone()).as_float().expect("the share is a number");
        let added = self.add_share(system, &template.faults, share);
        // A run of programs is too expensive to go without faults, and a first sweep has only a few seeds.
        if added.is_empty() && system.runs_programs() {
            self.add_share(system, &template.faults, 1.0);
        }
        self.add_share(system, &template.transport_faults, share);
    }

    /// Appends each rule with its chance times `share`, and returns the names of those that it has added.
    fn add_share(&mut self, system: &ConfiguredSystem<'_>, rules: &'static [Rule], share: f64) -> Set<&'static str> {
        let mut added = Set::new();
        for rule in rules {
            let name = rule.name.as_str();
            let names = match rule.copies {
                Some(copies) => (1..=copies).map(|copy| format!("{PREFIX}{name}-{copy}")).collect(),
                None => vec![format!("{PREFIX}{name}")],
            };
            for copy in names {
                let is_enabled = match &rule.after {
                    Some(other) => added.contains(other.as_str()),
                    None => self.draw_enabled(&copy, rule.chance.map(|chance| share * chance)),
                };
                if !is_enabled {
                    continue;
                }
                let is_added = self.add_rule(system, &copy, rule.clone());
                if is_added {
                    added.insert(name);
                }
            }
        }
        added
    }

    /// Lets a minority fail forever in some runs, and returns whether this is one of them.
    pub(super) fn add_permanent_failure(&mut self, system: &ConfiguredSystem<'_>) -> bool {
        let rule = &system.template().permanent_failure;
        self.draws_permanent_failure(system)
            && self.add_rule(system, &format!("{PREFIX}{PERMANENT_FAILURE}"), rule.clone())
    }

    /// Whether the seed asks for a permanent failure, and the system survives one.
    pub(super) fn draws_permanent_failure(&mut self, system: &ConfiguredSystem<'_>) -> bool {
        let chance = system.template().permanent_failure.chance;
        system.swarm.permanent_failures != Affected::None
            && self.draw_enabled(&format!("{PREFIX}{PERMANENT_FAILURE}"), chance)
    }

    /// Appends rules for a subset of the actions that are possible with these parameters.
    pub(super) fn add_actions(&mut self, system: &ConfiguredSystem<'_>, mode: Actions) {
        let template = &system.template().action;
        for action in system.actions() {
            // The rules of the template start this action themselves, through `$load`.
            if system.swarm.load.as_ref() == Some(action) {
                continue;
            }
            let name = format!("{PREFIX}{}", action.replace('.', "-"));
            let is_enabled = mode == Actions::Undisturbed || self.draw_enabled(&name, template.chance);
            if !is_enabled || !system.can_perform(action) {
                continue;
            }

            let action = action.as_str();
            let on = format!("random({OPERATOR})");
            let fault = toml::toml! { action = { name = action, on = on } };
            let mut rule = template.clone();
            rule.keys.insert("do".to_owned(), fault.into());
            self.add_rule(system, &name, rule);
            if mode == Actions::Usual {
                self.add_faults_during(system, &name);
            }
        }
    }

    /// Appends a subset of the faults that are aimed at the action rule of this name.
    fn add_faults_during(&mut self, system: &ConfiguredSystem<'_>, action: &str) {
        for rule in &system.template().during_action {
            let name = format!("{action}-{}", rule.name);
            if self.draw_enabled(&name, rule.chance) {
                let action = action.strip_prefix(PREFIX).expect("the rule is a generated one");
                self.add_rule(system, &name, Rule { after: Some(action.to_owned()), ..rule.clone() });
            }
        }
    }

    /// Draws whether the run has the rule of this name. A rule without a chance does not apply to the system.
    pub(super) fn draw_enabled(&mut self, name: &str, chance: Option<f64>) -> bool {
        let Some(chance) = chance else { return false };
        let draw = toml::toml! { chance = chance };
        self.resolve(&format!("fault[{name}].enabled"), draw.into()) == Value::Boolean(true)
    }

    /// Appends a rule of the template under a name. Returns false if the system survives none of its alternatives.
    pub(super) fn add_rule(&mut self, system: &ConfiguredSystem<'_>, name: &str, rule: Rule) -> bool {
        if system.swarm.without.contains(&rule.name) {
            return false;
        }
        let Rule { after, is_paced, mut needs, mut keys, own_placeholder, may_narrow, .. } = rule;
        let path = format!("fault[{name}]");
        let mix = &system.template().mix;

        // The durations are scaled to the system's timeout, and then by a random pace for this rule.
        let pace = self.resolve(&format!("{path}#pace"), mix.pace.clone()).as_float().expect("a factor");
        for (key, value) in &mut keys {
            scale(value, system.time_scale());
            if is_paced && (key == "every" || key == "for") {
                scale(value, pace);
            }
        }
        keys.insert("name".to_owned(), name.into());
        if let Some(other) = after {
            keys.insert("after".to_owned(), format!("{PREFIX}{other}").into());
        }

        // An alternative that lacks a placeholder is dropped, but any other key that lacks one drops the whole rule.
        let mut placeholders = self.draw_placeholders(system, &path);
        if let Some((name, value)) = own_placeholder {
            placeholders.insert(name, value.into());
        }
        if let Some(Value::Array(alternatives)) = keys["do"].get_mut("one_of") {
            alternatives.retain_mut(|alternative| substitute(alternative, &placeholders));
            if alternatives.is_empty() {
                return false;
            }
            if may_narrow {
                self.narrow_alternatives(system, &path, alternatives);
            }
        }
        if let Some(Value::Array(triggers)) = keys.get_mut("when").and_then(|when| when.get_mut("one_of")) {
            triggers.retain_mut(|trigger| substitute(trigger, &placeholders));
        }
        let mut rule = Value::Table(keys);
        let is_complete = substitute(&mut needs, &placeholders) && substitute(&mut rule, &placeholders);
        if !is_complete {
            return false;
        }

        // The scenario's own draws have been made already, so those of the new rule are made here.
        let mut rule = document::with_span(rule, &self.span);
        let mut draws = Draws::new(self.choices);
        draws.visit_rule(&path, rule.get_mut());
        assert!(draws.problems.is_empty(), "the draws of the template are valid: {:?}", draws.problems);
        self.push("fault", rule);
        true
    }

    /// In some runs, keeps only one alternative of the rule at `path`, so that it injects the same kind of fault each
    /// time.
    fn narrow_alternatives(&mut self, system: &ConfiguredSystem<'_>, path: &str, alternatives: &mut Vec<Value>) {
        let Some(chosen) = self.choose(&format!("{path}#alternative"), alternatives).cloned() else { return };
        let keeps_one = self.resolve(&format!("{path}#one"), system.template().mix.one_alternative.clone());
        if keeps_one == Value::Boolean(true) {
            *alternatives = vec![chosen];
        }
    }
}
