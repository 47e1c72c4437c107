//! Makes some runs of a swarm enumerate crash states, which finds bugs that random crashes are unlikely to trigger.

use seedbed_core::base::Phase;
use toml::Value;

use super::{Generator, Subject};
use crate::document::from_toml;
use crate::scenario::plan::WorkloadTable;
use crate::scenario::target::Targets;

impl Generator<'_> {
    /// Adds `[crash_states]` and a short main phase to some runs. Returns whether this run is one of them.
    pub(super) fn add_images(&mut self, subject: &Subject<'_>) -> Option<bool> {
        // A run with all entries is there for its faults.
        if !subject.swarm.crash_states || self.tree.contains_key("crash_states") || self.choices.enables_all_entries() {
            return Some(false);
        }
        let roles = subject.roles_surviving_power_loss();
        let checks = subject.description.image_checks.iter().filter(|(_, role)| roles.contains(&role.as_str()));
        let checks: Vec<&str> = checks.map(|(check, _)| check.as_str()).collect();
        // Only a final workload can tell what a restart on a crash state has lost.
        let is_read = self.read::<Vec<WorkloadTable>>("workload")?.iter().any(|it| it.phase == Phase::Final);
        let (template, names) = match (checks.is_empty(), is_read) {
            (false, _) => (&subject.template().checked_images, checks),
            (true, true) => (&subject.template().restarts_on_images, roles),
            (true, false) => return Some(false),
        };
        let is_enabled = self.resolve("images.enabled", template.enabled.clone()) == Value::Boolean(true);
        let Some(&name) = self.choose("images", &names).filter(|_| is_enabled) else { return Some(false) };
        self.set("crash_states", "of", name.into());
        self.set("crash_states", "enumerate", template.enumerate.clone());
        self.add("crash_states", toml::toml! { count = 0 });
        if !self.read::<toml::Table>("run")?.contains_key("main") {
            self.set("run", "main", subject.scaled(template.main.clone()));
        }
        Some(true)
    }
}

impl Subject<'_> {
    /// The roles in which every node survives a power loss.
    fn roles_surviving_power_loss(&self) -> Vec<&str> {
        let target = self.nodes_of(&self.swarm.crashes, false);
        let Some(Ok(target)) = target.map(from_toml::<Targets>) else {
            return Vec::new();
        };
        let survives = |role: &&str| self.nodes.iter().all(|node| node.role != *role || target.names(node));
        self.server_roles().into_iter().filter(survives).collect()
    }
}
