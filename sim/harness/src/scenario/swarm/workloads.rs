//! Chooses the workloads of a swarm, and draws their arguments.

use schemars::Schema;
use seedbed_core::base::Phase;
use seedbed_core::base::collections::Set;
use toml::{Table, Value};

use super::{ConfiguredSystem, Generator, InvalidScenario, underlay};
use crate::document;
use crate::scenario::plan::WorkloadTable;
use crate::system::{Description, Suggested};

impl Generator<'_> {
    /// Gives the main and the final phase their workloads, unless they are among the specified `phases`, and completes
    /// the arguments of all. `schemas` has those of each workload's arguments. A main workload takes the `preferred`
    /// arguments that it has, instead of drawing them.
    pub(super) fn add_workloads(
        &mut self,
        system: &ConfiguredSystem<'_>,
        schemas: &[(String, Schema)],
        preferred: &Table,
        phases: &mut Set<Phase>,
    ) -> Result<(), InvalidScenario> {
        for phase in [Phase::Main, Phase::Final] {
            let is_specified = !phases.insert(phase);
            if is_specified {
                continue;
            }
            for Suggested { workload, on, .. } in self.choose_workloads(system, phase) {
                let phase = Value::try_from(phase).expect("a phase has a name");
                let mut entry = toml::toml! { name = workload phase = phase };
                entry.extend(on.map(|on| ("on".to_owned(), on.into())));
                self.push("workload", document::with_span(entry.into(), &self.span));
            }
        }
        let workloads: Vec<WorkloadTable> = self.read("workload")?;
        let mut sizes = Table::new();
        for phase in [Phase::Main, Phase::Final] {
            for (index, workload) in workloads.iter().enumerate().filter(|(_, workload)| workload.phase == phase) {
                let (_, schema) =
                    schemas.iter().find(|(name, _)| name == workload.name.get_ref()).ok_or(InvalidScenario)?;
                let mut keys = Table::new();
                let args = if phase == Phase::Main {
                    keys.extend(system.swarm.client_restarts.then(|| ("restart".to_owned(), true.into())));
                    let args = self.draw_args(system, index, workload, schema, preferred);
                    sizes.extend(args.clone().into_iter().filter(|(_, value)| value.is_integer()));
                    args
                } else {
                    // A final workload reads what the main ones have written, so it needs sizes such as their number of
                    // keys.
                    args_with(system, workload, schema, &sizes)
                };
                keys.extend((!args.is_empty()).then(|| ("args".to_owned(), args.into())));
                let list = self.tree.get_mut("workload").ok_or(InvalidScenario)?;
                let document::Value::Array(entries) = list.get_mut() else { return Err(InvalidScenario) };
                let entry = entries[index].get_mut().as_table_mut().ok_or(InvalidScenario)?;
                underlay(entry, keys, &self.span);
            }
        }
        Ok(())
    }

    /// One of the swarm's workloads that can run with these parameters, or else those that the system suggests.
    fn choose_workloads(&mut self, system: &ConfiguredSystem<'_>, phase: Phase) -> Vec<Suggested> {
        let can_run = |name: &&String| system.instance.admits(name, system.clients().count(), &Table::new()).is_ok();
        let candidates: Vec<&String> = system.main_workloads().into_iter().filter(can_run).collect();
        match self.choose("swarm.workload", &candidates).filter(|_| phase == Phase::Main) {
            Some(&name) => {
                self.made.push(("swarm.workload".to_owned(), Value::from(name.as_str()).to_string()));
                vec![Suggested { phase, workload: name.clone(), on: None }]
            }
            None => system.description.suggested.iter().filter(|it| it.phase == phase).cloned().collect(),
        }
    }

    fn draw_args(
        &mut self,
        system: &ConfiguredSystem<'_>,
        index: usize,
        workload: &WorkloadTable,
        schema: &Schema,
        preferred: &Table,
    ) -> Table {
        let path = format!("workload[{}].args", index + 1);
        self.draw_settings(&path, schema, args_with(system, workload, schema, preferred), &|args| {
            !system.admits(workload, args)
        })
    }
}

impl ConfiguredSystem<'_> {
    /// The candidates for the main phase. None stands for the system's suggestion alone.
    fn main_workloads(&self) -> Vec<&String> {
        if !self.swarm.workloads.is_empty() {
            return self.swarm.workloads.iter().collect();
        }
        let Description { workloads, suggested, .. } = self.description;
        let others: Vec<&String> =
            workloads.iter().filter(|name| suggested.iter().all(|it| it.workload != **name)).collect();
        let usual = suggested.iter().filter(|it| it.phase == Phase::Main).map(|it| &it.workload);
        usual.cycle().take(others.len()).chain(others).collect()
    }

    /// Whether the preconditions of a workload hold with these arguments.
    fn admits(&self, workload: &WorkloadTable, args: &Table) -> bool {
        let clients = self.clients().filter(|node| workload.runs_on(node));
        !self.instance.admits(workload.name.get_ref(), clients.count(), args).is_err_and(|error| error.is_objection())
    }
}

/// The given arguments of a workload, and those of the `offered` ones that it has under the same name and admits.
fn args_with(system: &ConfiguredSystem<'_>, workload: &WorkloadTable, schema: &Schema, offered: &Table) -> Table {
    let mut args = workload.given_args();
    for (key, value) in offered.iter().filter(|(key, _)| schema.as_value()["properties"].get(key).is_some()) {
        let mut changed = args.clone();
        changed.entry(key).or_insert_with(|| value.clone());
        // The workload may mean something of another type by that name.
        let read = system.instance.workload_args(workload.name.get_ref(), changed.clone());
        if read.is_err_and(|error| error.missing_key().is_none()) {
            continue;
        }
        if system.admits(workload, &changed) {
            args = changed;
        }
    }
    args
}
