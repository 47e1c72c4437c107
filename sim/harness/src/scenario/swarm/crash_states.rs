//! Makes some runs of a swarm enumerate crash states, which finds bugs that random crashes are unlikely to trigger.
//!
//! A crash state is what a disk could contain after a power loss. It is tested by a check of the system if there is
//! one, and otherwise by restarting the node on it, which is far more expensive.

use seedbed_core::base::Phase;
use toml::Value;

use super::{ConfiguredSystem, Generator, InvalidScenario, RunKind};
use crate::document::from_toml;
use crate::scenario::plan::WorkloadTable;
use crate::scenario::target::Targets;

impl Generator<'_> {
    /// Draws whether this run enumerates crash states. If so, it adds `[crash_states]` and a short main phase.
    pub(super) fn choose_crash_states(&mut self, system: &ConfiguredSystem<'_>) -> Result<RunKind, InvalidScenario> {
        // Validation and the tests of extreme values enable all usual faults, which crash states would displace.
        if !system.swarm.crash_states || self.tree.contains_key("crash_states") || self.choices.enables_all_entries() {
            return Ok(RunKind::Usual);
        }

        let roles = system.roles_surviving_power_loss();
        let mut checks = Vec::new();
        for (check, role) in system.description.crash_state_checks.iter() {
            if roles.contains(&role.as_str()) {
                checks.push(check.as_str());
            }
        }

        // Without a check, only a final workload can tell what a restart on a crash state has lost.
        let workloads: Vec<WorkloadTable> = self.read("workload")?;
        let has_final_workload = workloads.iter().any(|workload| workload.phase == Phase::Final);
        let has_check = !checks.is_empty();
        if !has_check && !has_final_workload {
            return Ok(RunKind::Usual);
        }
        let template = system.template();
        let settings = if has_check { &template.checked_crash_states } else { &template.restarts_on_crash_states };
        let candidates = if has_check { checks } else { roles };

        // "images" is a former name of crash states. It seeds these draws, so renaming it would change every swarm.
        let is_enabled = self.resolve("images.enabled", settings.enabled.clone()) == Value::Boolean(true);
        if !is_enabled {
            return Ok(RunKind::Usual);
        }
        let Some(&check_or_role) = self.choose("images", &candidates) else { return Ok(RunKind::Usual) };

        self.set("crash_states", "of", check_or_role.into());
        self.set("crash_states", "enumerate", settings.enumerate.clone());
        // No random states are drawn in addition to the enumerated ones.
        self.add("crash_states", toml::toml! { count = 0 });

        let run: toml::Table = self.read("run")?;
        if !run.contains_key("main") {
            self.set("run", "main", system.scaled(settings.main.clone()));
        }
        Ok(RunKind::CrashStates)
    }
}

impl ConfiguredSystem<'_> {
    /// The roles in which every node survives a power loss.
    fn roles_surviving_power_loss(&self) -> Vec<&str> {
        let with_clients = false;
        let target = self.nodes_of(&self.swarm.crashes, with_clients);
        let Some(Ok(target)) = target.map(from_toml::<Targets>) else {
            return Vec::new();
        };
        let survives = |role: &&str| self.nodes.iter().all(|node| node.role != *role || target.names(node));
        self.server_roles().into_iter().filter(survives).collect()
    }
}
