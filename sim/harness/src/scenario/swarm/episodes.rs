//! Episodes: sequences of faults that take most of a run, and that other faults would usually spoil.
//!
//! Independent rules almost never keep one server behind for seconds while the others work undisturbed. So a few runs
//! have an episode from `template.toml` in place of their usual faults.

use seedbed_core::base::Time;
use toml::{Table, Value};

use super::{Generator, PREFIX, Subject, scale};

/// An entry of `[[episode]]` in the template.
#[derive(Clone, Copy)]
pub(super) struct Episode(&'static Value);

impl Episode {
    /// The arguments that the main workloads get, as far as they have arguments of these names.
    pub(super) fn args(self, subject: &Subject<'_>) -> Table {
        let args = self.0.get("args").map(|args| subject.scaled(args.clone()));
        args.and_then(|args| args.try_into().ok()).unwrap_or_default()
    }
}

impl Generator<'_> {
    /// Draws the episode of the run, if it has one, and makes the main phase long enough for it.
    pub(super) fn choose_episode(&mut self, subject: &Subject<'_>) -> Option<Episode> {
        // A run with all entries is there for its other faults.
        if self.choices.enables_all_entries() || self.tree.contains_key("images") {
            return None;
        }
        let given_main: Option<Time> = self.read::<Table>("run")?.remove("main").and_then(|main| main.try_into().ok());
        for episode in subject.template()["episode"].as_array().expect("the template has episodes") {
            let name = format!("{PREFIX}{}", episode["name"].as_str().expect("each episode has a name"));
            let main = subject.scaled(episode["main"].clone());
            let fits = given_main.is_none_or(|given| main.clone().try_into().is_ok_and(|needed: Time| given >= needed));
            if self.is_enabled(&name, episode, 1.0) && fits && self.has_values(subject, &name, &episode["needs"]) {
                if given_main.is_none() {
                    self.set("run", "main", main);
                }
                return Some(Episode(episode));
            }
        }
        None
    }

    /// Appends the faults of an episode, and in some runs the usual faults as well.
    pub(super) fn add_episode(&mut self, subject: &Subject<'_>, Episode(episode): Episode) {
        for rule in episode["fault"].as_array().expect("each episode has faults") {
            let name = format!("{PREFIX}{}", rule["name"].as_str().expect("each rule has a name"));
            let mut rule = rule.as_table().expect("a rule is a table").clone();
            rule.insert("paced".to_owned(), false.into());
            let Some(Value::Integer(steps)) = rule.remove("steps") else {
                self.add_rule(subject, &name, rule.into());
                continue;
            };
            for step in 1..=steps {
                let mut rule = Value::Table(rule.clone());
                scale(&mut rule, step as f64);
                self.add_rule(subject, &format!("{name}-{step}"), rule);
            }
        }
        let has_others = self.resolve("swarm.with_episode", subject.template()["mix"]["with_episode"].clone());
        if has_others == Value::Boolean(true) {
            self.add_faults(subject);
        }
    }
}
