//! Episodes: sequences of faults that take most of a run, and that other faults would usually spoil.
//!
//! Independent rules almost never keep one server behind for seconds while the others work undisturbed. So a few runs
//! have an episode from `template.toml` in place of their usual faults.

use seedbed_core::base::Time;
use toml::{Table, Value};

use super::template::{Episode, Rule};
use super::{Generator, PREFIX, Subject, scale};

impl Generator<'_> {
    /// Draws the episode of the run, if it has one, and makes the main phase long enough for it.
    pub(super) fn choose_episode(&mut self, subject: &Subject<'_>) -> Option<&'static Episode> {
        // A run with all entries is there for its other faults.
        if self.choices.enables_all_entries() || self.tree.contains_key("crash_states") {
            return None;
        }
        let given_main: Option<Time> = self.read::<Table>("run")?.remove("main").and_then(|main| main.try_into().ok());
        for episode in &subject.template().episodes {
            let name = format!("{PREFIX}{}", episode.name);
            let main = subject.scaled(episode.main.clone());
            let fits = given_main.is_none_or(|given| main.clone().try_into().is_ok_and(|needed: Time| given >= needed));
            if self.is_enabled(&name, episode.chance) && fits && self.has_values(subject, &name, &episode.needs) {
                if given_main.is_none() {
                    self.set("run", "main", main);
                }
                return Some(episode);
            }
        }
        None
    }

    /// Appends the faults of an episode, and in some runs the usual faults as well.
    pub(super) fn add_episode(&mut self, subject: &Subject<'_>, episode: &Episode) {
        for rule in &episode.faults {
            let name = format!("{PREFIX}{}", rule.name);
            // The faults of an episode depend on each other's times.
            let rule = Rule { is_paced: false, ..rule.clone() };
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
        let has_others = self.resolve("swarm.with_episode", subject.template().mix.with_episode.clone());
        if has_others == Value::Boolean(true) {
            self.add_faults(subject);
        }
    }
}
