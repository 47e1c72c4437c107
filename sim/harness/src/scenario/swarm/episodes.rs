//! Episodes: sequences of faults that take most of a run, and that other faults would usually spoil.
//!
//! Independent rules almost never keep one server behind for seconds while the others work undisturbed. So a few runs
//! have an episode from `template.toml` in place of their usual faults.

use seedbed_core::base::{Phase, Time};
use toml::{Spanned, Table, Value};

use super::template::{Actions, Episode, Rule};
use super::{Generator, PREFIX, Subject, scale};
use crate::document;
use crate::scenario::entries;

impl Generator<'_> {
    /// Draws the episode of the run, if it has one, and makes the main phase long enough for it.
    pub(super) fn choose_episode(&mut self, subject: &Subject<'_>) -> Option<&'static Episode> {
        // A run with all entries is there for its other faults.
        if self.choices.enables_all_entries() {
            return None;
        }

        for episode in subject.template().episodes.iter().filter(|it| !subject.swarm.without.contains(&it.name)) {
            let name = format!("{PREFIX}{}", episode.name);
            let fits = self.has_room_for(subject, episode);
            let applies = fits && episode.workload.iter().all(|it| subject.description.workloads.contains(it));
            if applies && self.is_enabled(&name, episode.chance) && self.has_values(subject, &name, &episode.needs) {
                if self.given_main().is_none() {
                    self.set("run", "main", subject.scaled(episode.main.clone()));
                }
                return Some(episode);
            }
        }
        None
    }

    /// The length of the main phase, if the scenario sets it.
    fn given_main(&self) -> Option<Time> {
        self.read::<Table>("run")?.remove("main")?.try_into().ok()
    }

    /// Whether the scenario's own keys allow an episode.
    pub(super) fn has_room_for(&self, subject: &Subject<'_>, episode: &Episode) -> bool {
        let needed = || subject.scaled(episode.main.clone()).try_into::<Time>().expect("a duration");
        !self.tree.contains_key("crash_states") && self.given_main().is_none_or(|given| given >= needed())
    }

    /// Gives the main phase the workload of an episode, in place of any other. It may take all servers down together.
    pub(super) fn replace_main_workloads(&mut self, workload: &str) {
        let is_main = |entry: &document::Table| entries::phase(entry) == Some(Phase::Main);
        if let Some(document::Value::Array(entries)) = self.tree.get_mut("workload").map(Spanned::get_mut) {
            entries.retain(|entry| !entry.get_ref().as_table().is_some_and(is_main));
        }
        self.made.push(("swarm.workload".to_owned(), Value::from(workload).to_string()));
        self.push("workload", document::with_span(toml::toml! { name = workload }.into(), &self.span));
        self.add("run", toml::toml! { max_down = "all" });
    }

    /// Appends the faults of an episode, and in some runs the usual faults as well.
    pub(super) fn add_episode(&mut self, subject: &Subject<'_>, episode: &Episode) {
        for rule in &episode.faults {
            let name = format!("{PREFIX}{}", rule.name);
            if rule.chance.is_some() && !self.is_enabled(&name, rule.chance) {
                continue;
            }
            // The faults of an episode depend on each other's times.
            let rule = Rule { is_paced: false, ..rule.clone() };
            if rule.is_rolling {
                self.add_for_each_server(subject, &name, &rule);
                continue;
            }
            let Some(steps) = rule.steps else {
                self.add_rule(subject, &name, rule);
                continue;
            };
            for step in 1..=steps {
                let mut rule = rule.clone();
                rule.keys.iter_mut().for_each(|(_, value)| scale(value, step as f64));
                self.add_rule(subject, &format!("{name}-{step}"), rule);
            }
        }
        if let Some(mode) = episode.actions {
            self.add_actions(subject, mode);
        }
        let has_others = self.resolve("swarm.with_episode", subject.template().mix.with_episode.clone());
        if has_others == Value::Boolean(true) && episode.actions != Some(Actions::Undisturbed) {
            self.add_faults(subject);
        }
    }

    /// Appends a rule for each server, beginning with any of them. The times are spread evenly up to that of the rule.
    fn add_for_each_server(&mut self, subject: &Subject<'_>, name: &str, rule: &Rule) {
        let mut servers = subject.servers();
        let first = self.choices.index(&format!("fault[{name}]#first"), servers.len().max(1));
        servers.rotate_left(first);
        for (server, position) in servers.iter().zip(1..) {
            let mut rule = Rule { server: Some((*server).to_owned()), ..rule.clone() };
            scale(&mut rule.keys["at"], f64::from(position) / servers.len() as f64);
            self.add_rule(subject, &format!("{name}-{position}"), rule);
        }
    }
}
