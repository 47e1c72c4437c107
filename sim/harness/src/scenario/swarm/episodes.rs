//! Episodes: sequences of faults that take most of a run, and that other faults would usually spoil.
//!
//! Independent rules almost never keep one server behind for seconds while the others work undisturbed. So a few runs
//! have an episode from `template.toml` in place of their usual faults.

use seedbed_core::base::{Phase, Time};
use toml::{Spanned, Table, Value};

use super::template::{Episode, Rule};
use super::{ConfiguredSystem, Generator, PREFIX, scale};
use crate::document;
use crate::scenario::entries;

impl ConfiguredSystem<'_> {
    /// The time to which the durations of a run with this episode are proportional. The faults of an episode that needs
    /// a lease must outlast that lease, however long it is.
    pub(super) fn timeout_in(&self, episode: &Episode) -> Time {
        match self.swarm.lease {
            Some(lease) if episode.needs("$lease") => lease.max(self.swarm.timeout),
            _ => self.swarm.timeout,
        }
    }

    /// The length of the main phase in a run with this episode.
    fn main_in(&self, episode: &Episode) -> Value {
        let mut main = episode.main.clone();
        scale(&mut main, self.timeout_in(episode).duration().as_secs_f64());
        main
    }
}

impl Generator<'_> {
    /// Draws the episode of the run, if it has one, and makes the main phase long enough for it.
    pub(super) fn choose_episode(&mut self, system: &ConfiguredSystem<'_>) -> Option<&'static Episode> {
        // Validation and the tests of extreme values enable all usual faults, which an episode would displace.
        if self.choices.enables_all_entries() {
            return None;
        }

        // With the storm, episodes take most seeds of a cluster test. A permanent failure would then be too rare.
        if self.is_for_cluster_test() && self.draws_permanent_failure(system) {
            return None;
        }

        for episode in &system.template().episodes {
            if !self.is_possible(system, episode) {
                continue;
            }
            let name = format!("{PREFIX}{}", episode.name);
            let is_drawn = self.draw_enabled(&name, episode.chance);
            if is_drawn && self.has_values(system, &name, &episode.needs) {
                if self.given_main().is_none() {
                    self.set("run", "main", system.main_in(episode));
                }
                return Some(episode);
            }
        }
        None
    }

    /// Whether the scenario allows an episode, and the system has the workload that the episode needs.
    fn is_possible(&self, system: &ConfiguredSystem<'_>, episode: &Episode) -> bool {
        let has_workload = episode.workload.as_ref().is_none_or(|name| system.description.workloads.contains(name));
        has_workload && !system.swarm.without.contains(&episode.name) && self.has_room_for(system, episode)
    }

    /// The length of the main phase, if the scenario sets it.
    fn given_main(&self) -> Option<Time> {
        let mut run: Table = self.read("run").ok()?;
        run.remove("main")?.try_into().ok()
    }

    /// Whether the scenario's own keys allow an episode.
    pub(super) fn has_room_for(&self, system: &ConfiguredSystem<'_>, episode: &Episode) -> bool {
        let needed = || system.main_in(episode).try_into::<Time>().expect("a duration");
        !self.tree.contains_key("crash_states") && self.given_main().is_none_or(|given| given >= needed())
    }

    /// Gives the main phase the workload of an episode, in place of any other.
    pub(super) fn replace_main_workloads(&mut self, workload: &str) {
        let is_main = |entry: &document::Table| entries::phase(entry) == Some(Phase::Main);
        if let Some(document::Value::Array(entries)) = self.tree.get_mut("workload").map(Spanned::get_mut) {
            entries.retain(|entry| !entry.get_ref().as_table().is_some_and(is_main));
        }
        self.made.push(("swarm.workload".to_owned(), Value::from(workload).to_string()));
        self.push("workload", document::with_span(toml::toml! { name = workload }.into(), &self.span));

        // Such an episode may take all servers down together.
        self.add("run", toml::toml! { max_down = "all" });
    }

    /// Appends the faults of an episode, and in some runs the usual faults as well.
    pub(super) fn add_episode(&mut self, system: &ConfiguredSystem<'_>, episode: &Episode) {
        for rule in &episode.faults {
            let name = format!("{PREFIX}{}", rule.name);
            if rule.chance.is_some() && !self.draw_enabled(&name, rule.chance) {
                continue;
            }
            // The faults of an episode depend on each other's times, so no random pace may stretch them.
            let rule = Rule { is_paced: false, ..rule.clone() };
            if rule.is_rolling {
                self.add_for_each_server(system, &name, &rule);
            } else if let Some(steps) = rule.steps {
                self.add_steps(system, &name, &rule, steps);
            } else if let Some(calls) = &rule.calls {
                self.add_for_each_call(system, &name, &rule, calls);
            } else {
                self.add_rule(system, &name, rule);
            }
        }

        if let Some(mode) = episode.actions {
            self.add_actions(system, mode);
        }

        let has_others = self.resolve("swarm.with_episode", system.template().mix.with_episode.clone());
        if has_others == Value::Boolean(true) && !episode.is_alone {
            self.add_faults(system);
        }
    }

    /// Appends several copies of a rule. All durations of the n-th copy are multiplied by n.
    fn add_steps(&mut self, system: &ConfiguredSystem<'_>, name: &str, rule: &Rule, steps: i64) {
        for step in 1..=steps {
            let mut rule = rule.clone();
            for (_, value) in &mut rule.keys {
                scale(value, step as f64);
            }
            self.add_rule(system, &format!("{name}-{step}"), rule);
        }
    }

    /// Appends a rule for each system call.
    fn add_for_each_call(&mut self, system: &ConfiguredSystem<'_>, name: &str, rule: &Rule, calls: &[String]) {
        for (call, number) in calls.iter().zip(1..) {
            let rule = Rule { own_placeholder: Some(("call", call.clone())), ..rule.clone() };
            self.add_rule(system, &format!("{name}-{number}"), rule);
        }
    }

    /// Appends a rule for each server, beginning with any of them. The times are spread evenly up to that of the rule.
    /// With `at = "3s"` and three servers, they are hit after 1, 2 and 3 seconds.
    fn add_for_each_server(&mut self, system: &ConfiguredSystem<'_>, name: &str, rule: &Rule) {
        let mut servers = system.servers();
        let first = self.choices.index(&format!("fault[{name}]#first"), servers.len().max(1));
        servers.rotate_left(first);
        for (server, position) in servers.iter().zip(1..) {
            let mut rule = Rule { own_placeholder: Some(("server", (*server).to_owned())), ..rule.clone() };
            scale(&mut rule.keys["at"], f64::from(position) / servers.len() as f64);
            self.add_rule(system, &format!("{name}-{position}"), rule);
        }
    }
}
