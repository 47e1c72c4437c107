//! Makes some runs of a swarm enumerate crash states, which finds bugs that random crashes are unlikely to trigger.

use seedbed_core::base::Phase;
use toml::Value;

use super::{ConfiguredSystem, Generator};
use crate::document::from_toml;
use crate::scenario::plan::WorkloadTable;
use crate::scenario::target::Targets;

impl Generator<'_> {
    /// Adds `[crash_states]` and a short main phase to some runs. Returns whether this run is one of them.
    pub(super) fn add_crash_states(&mut self, system: &ConfiguredSystem<'_>) -> Option<bool> {
        // A run with all entries is there for its faults.
        if !system.swarm.crash_states || self.tree.contains_key("crash_states") || self.choices.enables_all_entries() {
            return Some(false);
        }
        let roles = system.roles_surviving_power_loss();
        let checks = system.description.crash_state_checks.iter().filter(|(_, role)| roles.contains(&role.as_str()));
        let checks: Vec<&str> = checks.map(|(check, _)| check.as_str()).collect();
        // Only a final workload can tell what a restart on a crash state has lost.
        let is_read = self.read::<Vec<WorkloadTable>>("workload")?.iter().any(|it| it.phase == Phase::Final);
        let (template, names) = match (checks.is_empty(), is_read) {
            (false, _) => (&system.template().checked_crash_states, checks),
            (true, true) => (&system.template().restarts_on_crash_states, roles),
            (true, false) => return Some(false),
        };
        // The paths seed the draws, so renaming them would change every swarm.
        let is_enabled = self.resolve("images.enabled", template.enabled.clone()) == Value::Boolean(true);
        let Some(&name) = self.choose("images", &names).filter(|_| is_enabled) else { return Some(false) };
        self.set("crash_states", "of", name.into());
        self.set("crash_states", "enumerate", template.enumerate.clone());
        self.add("crash_states", toml::toml! { count = 0 });
        if !self.read::<toml::Table>("run")?.contains_key("main") {
            self.set("run", "main", system.scaled(template.main.clone()));
        }
        Some(true)
    }
}

impl ConfiguredSystem<'_> {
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
