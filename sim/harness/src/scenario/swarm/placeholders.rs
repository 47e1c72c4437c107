//! Gives values to the placeholders in the rules of a template, such as `$role` in `crash = "random($role)"`.
//!
//! `template.toml` lists the placeholders. Each rule draws its own values. A placeholder that does not apply to the
//! system gets no value, and the parts of the rule that use it are then left out.

use seedbed_core::base::collections::Map;
use seedbed_core::base::{Offset, Time};
use toml::Value;

use super::faults::kinds;
use super::{ConfiguredSystem, Generator};
use crate::scenario::locate::value_at;

/// The values of the placeholders of one rule, by their names without `$`.
pub(super) type Placeholders = Map<&'static str, Value>;

impl Generator<'_> {
    /// Whether all placeholders in a part of the rule with this name have values.
    pub(super) fn has_values(&self, system: &ConfiguredSystem<'_>, name: &str, part: &Value) -> bool {
        substitute(&mut part.clone(), &self.draw_placeholders(system, &format!("fault[{name}]")))
    }

    /// Returns the placeholders of one rule. `path` identifies the rule's draws.
    pub(super) fn draw_placeholders(&self, system: &ConfiguredSystem<'_>, path: &str) -> Placeholders {
        let mut all = Placeholders::new();
        self.insert_names(system, path, &mut all);
        insert_targets(system, &mut all);
        self.insert_times(system, path, &mut all);
        self.insert_features(system, &mut all);
        all
    }

    /// Draws the placeholders that name a role, a selector, an event, an operation or a message of the system.
    fn insert_names(&self, system: &ConfiguredSystem<'_>, path: &str, all: &mut Placeholders) {
        let ConfiguredSystem { description, swarm, .. } = system;
        let mut draw = |name: &'static str, candidates: &[&str]| {
            if let Some(&chosen) = self.choose(&format!("{path}#{name}"), candidates) {
                all.insert(name, chosen.into());
            }
        };

        let servers = system.server_roles();
        let application = as_strs(swarm.application.as_deref().unwrap_or_default());
        let (own, dependencies): (Vec<&str>, Vec<&str>) = servers.iter().partition(|role| application.contains(role));
        draw("role", &servers);
        draw("own", &own);
        draw("dependency", &dependencies);

        let mut roles = servers;
        if let Some(client) = system.clients().next() {
            let role = client.role.as_str();
            roles.push(role);
            draw("client", &[role]);
            if swarm.client_restarts {
                draw("restarted_clients", &[role]);
            }
        }
        draw("from", &roles);
        draw("to", &roles);

        draw("selector", &as_strs(&description.selectors));
        draw("event", &trigger_events(system));
        draw("op", &as_strs(&description.ops));
        draw("message", &Vec::from_iter(description.messages.iter().copied()));
    }

    /// Draws the placeholders for leases and clocks.
    fn insert_times(&self, system: &ConfiguredSystem<'_>, path: &str, all: &mut Placeholders) {
        if let Some(timer) = self.choose(&format!("{path}#timer"), &system.timers) {
            let percent = |percent: u64| Value::from(Time::from_nanos(timer.nanos() / 100 * percent).to_string());
            all.insert("before_expiry", percent(80));
            all.insert("after_expiry", percent(200));
        }

        if system.swarm.drift_ppm > 0 {
            // `$counter_drift` in one rule must oppose `$drift` in another, so the direction is drawn once for the run.
            let sign: i64 = if self.choices.index("swarm.drift", 2) == 0 { -1 } else { 1 };
            let drift = sign * i64::from(system.swarm.drift_ppm);
            all.insert("drift", Value::Integer(drift));
            all.insert("counter_drift", Value::Integer(-2 * drift));
        }

        let offset_ns = i64::try_from(system.swarm.clock_offset.nanos()).unwrap_or(i64::MAX);
        if offset_ns > 0 {
            all.insert("ahead", Offset::from_nanos(offset_ns).to_string().into());
            all.insert("behind", Offset::from_nanos(-offset_ns).to_string().into());
        }
    }

    /// Sets the placeholders that exist only if the system or the scenario has some feature.
    fn insert_features(&self, system: &ConfiguredSystem<'_>, all: &mut Placeholders) {
        if let Some(action) = &system.swarm.load {
            all.insert("load", action.as_str().into());
        }
        if let Some(keys) = &system.swarm.upgrade {
            all.insert("upgrade", keys.clone().into());
        }
        if system.swarm.lease.is_some() {
            all.insert("lease", true.into());
        }
        if !system.actions().is_empty() {
            all.insert("actions", true.into());
        }
        if system.servers().len() > 1 {
            all.insert("several_servers", true.into());
        }

        if !system.runs_programs() {
            all.insert("native", true.into());
        }
        if self.is_for_cluster_test() {
            all.insert("cluster_test", true.into());
        }
        // The fault budget does not apply to faults after which a node is back at once.
        let max_down = value_at(self.tree, &["run", "max_down"]).and_then(|limit| limit.get_ref().as_str());
        if max_down == Some("all") {
            all.insert("all_at_once", "all".into());
        }
        // In a scenario that promises FIFO links, no message may be overtaken.
        let order = value_at(self.tree, &["network", "order"]).and_then(|order| order.get_ref().as_str());
        if order != Some("fifo") {
            all.insert("unordered_links", true.into());
        }
    }
}

/// Sets the placeholders for the nodes that each kind of fault may hit.
fn insert_targets(system: &ConfiguredSystem<'_>, all: &mut Placeholders) {
    for kind in kinds(&system.swarm) {
        if let Some(target) = system.nodes_of(kind.affected, kind.includes_clients) {
            all.insert(kind.key, target.into());
        }
    }

    // Programs treat unreadable data as damaged.
    let kind_of_read_errors = if system.runs_programs() { "corruption" } else { "disk_errors" };
    if let Some(target) = all.get(kind_of_read_errors).cloned() {
        all.insert("read_errors", target);
    }
    if system.runs_programs()
        && let Some(target) = all.get("kills").cloned()
    {
        all.insert("programs", target);
    }
}

/// The events of the system at which a fault is worth injecting.
fn trigger_events<'a>(system: &ConfiguredSystem<'a>) -> Vec<&'a str> {
    let mut events: Vec<&str> = system.description.events.iter().map(|event| event.name.as_str()).collect();
    // A crashed node cannot suffer further faults, and most programs have no assertions.
    events.retain(|name| *name != "sim.crashed" && !name.starts_with("antithesis."));
    // A native system's own events tell more about an action than its end on the operator.
    if !system.runs_programs() {
        events.retain(|name| !name.starts_with("action."));
    }
    events
}

fn as_strs(names: &[String]) -> Vec<&str> {
    names.iter().map(String::as_str).collect()
}

/// Replaces the placeholders in all strings of a value. Returns false if one of them has no value.
pub(super) fn substitute(value: &mut Value, placeholders: &Placeholders) -> bool {
    match value {
        Value::String(text) => {
            // `random($role)` splits into `random(` and `role)`. Each part but the first begins with a name.
            let mut parts = text.split('$');
            let mut replaced = parts.next().unwrap_or_default().to_owned();
            for part in parts {
                let name_len = part.find([' ', ')']).unwrap_or(part.len());
                let (name, rest) = part.split_at(name_len);
                match placeholders.get(name) {
                    None => return false,
                    Some(Value::String(word)) => replaced.extend([word, rest]),
                    // A value of another type, such as a number, replaces the whole string.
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
