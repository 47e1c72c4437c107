//! Chooses the faults and the actions of a swarm. `template.toml` has the rules, and explains their placeholders.

use seedbed_core::base::collections::{Map, Set};
use seedbed_core::base::{Offset, Time};
use toml::{Table, Value};

use super::template::{Actions, Rule};
use super::{Generator, PREFIX, Subject, scale};
use crate::document;
use crate::scenario::draw::Draws;
use crate::scenario::locate::value_at;
use crate::system::{Affected, OPERATOR, Swarm};

/// The kinds of fault by their keys in `[swarm]`, each with whether it affects clients by default.
fn kinds(swarm: &Swarm) -> [(&'static str, &Affected, bool); 11] {
    [
        ("crashes", &swarm.crashes, false),
        ("kills", &swarm.kills, false),
        ("pauses", &swarm.pauses, true),
        ("partitions", &swarm.partitions, true),
        ("bad_links", &swarm.bad_links, true),
        ("slow_disks", &swarm.slow_disks, false),
        ("disk_errors", &swarm.disk_errors, false),
        ("full_disks", &swarm.full_disks, false),
        ("corruption", &swarm.corruption, false),
        ("wipes", &swarm.wipes, false),
        ("permanent_failures", &swarm.permanent_failures, false),
    ]
}

/// The keys of a swarm that name a target, with that target.
pub(super) fn targets(swarm: &Swarm) -> impl Iterator<Item = (&'static str, &str)> {
    kinds(swarm).into_iter().filter_map(|(key, affected, _)| match affected {
        Affected::Only(target) => Some((key, target.as_str())),
        Affected::None | Affected::All => None,
    })
}

/// The keys of the kinds of fault that are off, and the names of the rules that are left out.
pub(super) fn left_out(swarm: &Swarm) -> Vec<String> {
    let of_nodes = kinds(swarm).map(|(key, affected, _)| (key, *affected == Affected::None));
    let others = [
        ("client_restarts", !swarm.client_restarts),
        ("drift_ppm", swarm.drift_ppm == 0),
        ("clock_offset", swarm.clock_offset == Time::ZERO),
    ];
    let keys = of_nodes.into_iter().chain(others).filter(|(_, is_off)| *is_off);
    keys.map(|(key, _)| key.to_owned()).chain(swarm.without.iter().cloned()).collect()
}

/// The values of the placeholders of one rule, by their names without `$`.
type Placeholders = Map<&'static str, Value>;

impl Generator<'_> {
    /// Appends a subset of the template's faults.
    pub(super) fn add_faults(&mut self, subject: &Subject<'_>) {
        let share = self.resolve("swarm.share", subject.template().mix.share.clone());
        // A run of programs is too expensive to go without faults, and a first sweep has only a few seeds.
        if self.add_share(subject, share.as_float().expect("a share")).is_empty() && subject.runs_programs() {
            self.add_share(subject, 1.0);
        }
    }

    /// Appends each rule with its chance times `share`, and returns the names of those that it has added.
    fn add_share(&mut self, subject: &Subject<'_>, share: f64) -> Set<&'static str> {
        let mut added = Set::new();
        for rule in &subject.template().faults {
            let name = rule.name.as_str();
            let names = match rule.copies {
                Some(copies) => (1..=copies).map(|copy| format!("{PREFIX}{name}-{copy}")).collect(),
                None => vec![format!("{PREFIX}{name}")],
            };
            for copy in names {
                let is_enabled = match &rule.after {
                    Some(other) => added.contains(other.as_str()),
                    None => self.is_enabled(&copy, rule.chance.map(|chance| share * chance)),
                };
                if is_enabled && self.add_rule(subject, &copy, rule.clone()) {
                    added.insert(name);
                }
            }
        }
        added
    }

    /// Lets a minority fail forever in some runs, and returns whether this is one of them.
    pub(super) fn add_permanent_failure(&mut self, subject: &Subject<'_>) -> bool {
        let name = format!("{PREFIX}permanent-failure");
        let rule = &subject.template().permanent_failure;
        self.is_enabled(&name, rule.chance) && self.add_rule(subject, &name, rule.clone())
    }

    /// Appends rules for a subset of the actions that are possible with these parameters.
    pub(super) fn add_actions(&mut self, subject: &Subject<'_>, mode: Actions) {
        let Subject { description, instance, nodes, swarm, .. } = subject;
        let actions = swarm.actions.as_ref().unwrap_or(&description.actions);
        for action in actions.iter().filter(|action| swarm.load.as_ref() != Some(action)) {
            let has_group = |roles: &Vec<String>| nodes.iter().any(|node| roles.contains(&node.role));
            let name = format!("{PREFIX}{}", action.replace('.', "-"));
            let is_possible = || {
                description.group_actions.get(action).is_none_or(has_group)
                    && instance.action_args(action, Table::new()).is_ok()
                    && instance.admits(action, 1, &Table::new()).is_ok()
            };
            let is_enabled = mode == Actions::Undisturbed || self.is_enabled(&name, subject.template().action.chance);
            if is_enabled && is_possible() {
                let mut rule = subject.template().action.clone();
                let action = action.as_str();
                let on = format!("random({OPERATOR})");
                let action = toml::toml! { action = { name = action, on = on } };
                rule.keys.insert("do".to_owned(), action.into());
                self.add_rule(subject, &name, rule);
                if mode == Actions::Usual {
                    self.strike_during(subject, &name);
                }
            }
        }
    }

    /// Appends a subset of the faults that are aimed at the action rule of this name.
    fn strike_during(&mut self, subject: &Subject<'_>, action: &str) {
        for rule in &subject.template().during_action {
            let name = format!("{action}-{}", rule.name);
            if self.is_enabled(&name, rule.chance) {
                let action = action.strip_prefix(PREFIX).expect("the rule is a generated one");
                self.add_rule(subject, &name, Rule { after: Some(action.to_owned()), ..rule.clone() });
            }
        }
    }

    /// Draws whether the run has the rule of this name. A rule without a chance does not apply to the system.
    pub(super) fn is_enabled(&mut self, name: &str, chance: Option<f64>) -> bool {
        let Some(chance) = chance else { return false };
        self.resolve(&format!("fault[{name}].enabled"), toml::toml! { chance = chance }.into()) == Value::Boolean(true)
    }

    /// Appends a rule of the template under a name. Returns false if the system survives none of its alternatives.
    pub(super) fn add_rule(&mut self, subject: &Subject<'_>, name: &str, rule: Rule) -> bool {
        if subject.swarm.without.contains(&rule.name) {
            return false;
        }
        let Rule { after, is_paced, mut needs, mut keys, server, .. } = rule;
        let path = format!("fault[{name}]");
        let mix = &subject.template().mix;

        let pace = self.resolve(&format!("{path}#pace"), mix.pace.clone()).as_float().expect("a factor");
        for (key, value) in &mut keys {
            scale(value, subject.time_scale());
            if is_paced && (key == "every" || key == "for") {
                scale(value, pace);
            }
        }
        keys.insert("name".to_owned(), name.into());
        if let Some(other) = after {
            keys.insert("after".to_owned(), format!("{PREFIX}{other}").into());
        }

        // An alternative that lacks a placeholder is dropped, but any other key that lacks one drops the whole rule.
        let mut placeholders = self.draw_placeholders(subject, &path);
        placeholders.extend(server.map(|name| ("server", name.into())));
        if let Some(Value::Array(alternatives)) = keys["do"].get_mut("one_of") {
            alternatives.retain_mut(|alternative| substitute(alternative, &placeholders));
            let Some(one) = self.choose(&format!("{path}#alternative"), alternatives).cloned() else { return false };
            if self.resolve(&format!("{path}#one"), mix.one_alternative.clone()) == Value::Boolean(true) {
                *alternatives = vec![one];
            }
        }
        if let Some(Value::Array(triggers)) = keys.get_mut("when").and_then(|when| when.get_mut("one_of")) {
            triggers.retain_mut(|trigger| substitute(trigger, &placeholders));
        }
        let mut rule = Value::Table(keys);
        if !substitute(&mut needs, &placeholders) || !substitute(&mut rule, &placeholders) {
            return false;
        }

        let mut rule = document::with_span(rule, &self.span);
        let mut draws = Draws::new(self.choices);
        draws.visit_rule(&path, rule.get_mut());
        assert!(draws.problems.is_empty(), "the draws of the template are valid: {:?}", draws.problems);
        self.push("fault", rule);
        true
    }

    /// Whether all placeholders in a part of the rule with this name have values.
    pub(super) fn has_values(&self, subject: &Subject<'_>, name: &str, part: &Value) -> bool {
        substitute(&mut part.clone(), &self.draw_placeholders(subject, &format!("fault[{name}]")))
    }

    fn draw_placeholders(&self, subject: &Subject<'_>, path: &str) -> Placeholders {
        let Subject { description, instance, swarm, .. } = subject;
        let client = instance.client_role().filter(|_| subject.clients().next().is_some());
        let servers = subject.server_roles();
        let roles: Vec<&str> = servers.iter().copied().chain(client.as_deref()).collect();
        let events = description.events.iter().map(|event| event.name.as_str());
        // A crashed node is beyond further faults, and most programs have no assertions.
        let mut events: Vec<&str> =
            events.filter(|name| *name != "sim.crashed" && !name.starts_with("antithesis.")).collect();
        // A native system's own events tell more about an action than its end on the operator.
        events.retain(|name| subject.runs_programs() || !name.starts_with("action."));
        fn names(all: &[String]) -> Vec<&str> {
            all.iter().map(String::as_str).collect()
        }
        let application = names(swarm.application.as_deref().unwrap_or_default());
        let (own, dependencies) = servers.iter().partition(|role| application.contains(role));
        let mut all = Placeholders::new();
        for (name, candidates) in [
            ("role", servers),
            ("own", own),
            ("dependency", dependencies),
            ("from", roles.clone()),
            ("to", roles),
            ("client", client.as_deref().into_iter().collect()),
            ("restarted_clients", client.as_deref().filter(|_| swarm.client_restarts).into_iter().collect()),
            ("selector", names(&description.selectors)),
            ("event", events),
            ("op", names(&description.ops)),
            ("message", description.messages.iter().copied().collect()),
        ] {
            all.extend(self.choose(&format!("{path}#{name}"), &candidates).map(|&chosen| (name, chosen.into())));
        }
        for (name, affected, with_clients) in kinds(swarm) {
            all.extend(subject.nodes_of(affected, with_clients).map(|target| (name, target.into())));
        }
        if let Some(timer) = self.choose(&format!("{path}#timer"), &subject.timers) {
            let percent = |percent| Value::from(Time::from_nanos(timer.nanos() / 100 * percent).to_string());
            all.extend([("before_expiry", percent(80)), ("after_expiry", percent(200))]);
        }
        all.extend(swarm.load.as_deref().map(|action| ("load", action.into())));
        all.extend(swarm.upgrade.clone().map(|keys| ("upgrade", keys.into())));
        let has_actions = !swarm.actions.as_ref().unwrap_or(&description.actions).is_empty();
        all.extend(has_actions.then(|| ("actions", true.into())));
        all.extend((subject.servers().len() > 1).then(|| ("several_servers", true.into())));
        let read_errors = all.get(if subject.runs_programs() { "corruption" } else { "disk_errors" }).cloned();
        all.extend(read_errors.map(|target| ("read_errors", target)));
        let programs = all.get("kills").filter(|_| subject.runs_programs()).cloned();
        all.extend(programs.map(|target| ("programs", target)));
        // Programs mostly talk over TCP. And a scenario that promises FIFO links must not see one message overtaken.
        let is_fifo =
            value_at(self.tree, &["network", "order"]).is_some_and(|it| it.get_ref().as_str() == Some("fifo"));
        all.extend((!subject.runs_programs()).then(|| ("datagrams", true.into())));
        all.extend((!is_fifo).then(|| ("unordered_links", true.into())));
        if swarm.drift_ppm > 0 {
            // Both rules of drift need the same direction, so it is drawn once for the run.
            let drift = i64::from(swarm.drift_ppm) * [-1, 1][self.choices.index("swarm.drift", 2)];
            all.extend([("drift", drift.into()), ("counter_drift", (-2 * drift).into())]);
        }
        if let nanos @ 1.. = i64::try_from(swarm.clock_offset.nanos()).unwrap_or(i64::MAX) {
            let offset = |nanos| Value::from(Offset::from_nanos(nanos).to_string());
            all.extend([("ahead", offset(nanos)), ("behind", offset(-nanos))]);
        }
        all
    }
}

impl Subject<'_> {
    /// The roles that have nodes, except those of clients and operators.
    pub(super) fn server_roles(&self) -> Vec<&str> {
        let client = self.instance.client_role();
        let is_server = |role: &&String| *role != OPERATOR && Some(*role) != client.as_ref();
        let roles = self.description.roles.iter().filter(is_server).map(String::as_str);
        roles.filter(|role| self.nodes.iter().any(|node| node.role == *role)).collect()
    }

    /// The names of the nodes of these roles.
    pub(super) fn servers(&self) -> Vec<&str> {
        let roles = self.server_roles();
        self.nodes.iter().filter(|node| roles.contains(&&*node.role)).map(|node| node.name.as_str()).collect()
    }

    /// The target of a kind of fault, if the system survives it.
    pub(super) fn nodes_of(&self, affected: &Affected, with_clients: bool) -> Option<String> {
        match affected {
            Affected::None => None,
            Affected::Only(target) => Some(target.clone()),
            Affected::All => {
                let operator = (!self.description.actions.is_empty()).then(|| OPERATOR.to_owned());
                let spared = self.instance.client_role().filter(|_| !with_clients).into_iter().chain(operator);
                Some(spared.fold("all".to_owned(), |target, role| format!("{target} & !{role}")))
            }
        }
    }
}

/// Replaces the placeholders in all strings of a value. Returns false if one of them has no value.
fn substitute(value: &mut Value, placeholders: &Placeholders) -> bool {
    match value {
        Value::String(text) => {
            let mut parts = text.split('$');
            let mut replaced = parts.next().unwrap_or_default().to_owned();
            for part in parts {
                let (name, rest) = part.split_at(part.find([' ', ')']).unwrap_or(part.len()));
                match placeholders.get(name) {
                    None => return false,
                    Some(Value::String(word)) => replaced.extend([word, rest]),
                    Some(whole) => {
                        *value = whole.clone();
                        return true;
                    }
                }
            }
            *text = replaced;
            true
        }
        Value::Array(array) => array.iter_mut().all(|value| substitute(value, placeholders)),
        Value::Table(table) => table.iter_mut().all(|(_, value)| substitute(value, placeholders)),
        _ => true,
    }
}
