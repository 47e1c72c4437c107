//! The passes that remove nodes of any role, together with the faults and workloads that need them.

use std::collections::BTreeSet;

use check::sort;
use seedbed::scenario::{FaultEntry, ScenarioFile, WorkloadEntry};
use seedbed::system::NodeSpec;
use toml::{Table, Value};

use super::Context;
use crate::analysis::shrink::candidate::Candidate;
use crate::analysis::shrink::case::{Case, params};
use crate::analysis::shrink::values::{edit_as_value, rename, unwrap_singletons};
use crate::catalog::registry::Entry;

/// Lowers each parameter that counts nodes. This removes the nodes with the highest numbers.
pub(super) fn fewer(case: &Case, context: &Context<'_>) -> Vec<Candidate> {
    let mut all = Vec::new();
    for (system, gone) in smaller_clusters(case, context.entry) {
        let gone: BTreeSet<String> = gone.into_iter().map(|node| node.name).collect();
        all.push(Candidate::of_file(move |file| {
            file.system.clone_from(&system);
            remove(file, &gone);
        }));
    }
    all
}

/// Removes a node other than the last of its role. The last node takes the number of the removed one, and keeps its own
/// faults.
pub(super) fn renumber(case: &Case, context: &Context<'_>) -> Vec<Candidate> {
    let mut all = Vec::new();
    for (system, gone) in smaller_clusters(case, context.entry) {
        let [last] = &gone[..] else { continue };
        for node in of(&system, context.entry).into_iter().flatten().filter(|node| node.role == last.role) {
            let system = system.clone();
            let last_name = last.name.clone();
            all.push(Candidate::of_file(move |file| {
                file.system.clone_from(&system);
                remove(file, &BTreeSet::from([node.name.clone()]));
                edit_targets(file, &|mut value| {
                    rename(&mut value, &last_name, &node.name);
                    Some(value)
                });
            }));
        }
    }
    all
}

/// The variants of `[system]` with one lower parameter and fewer nodes, each with the removed nodes.
fn smaller_clusters(case: &Case, entry: &Entry<'_>) -> Vec<(Table, Vec<NodeSpec>)> {
    let Ok(instance) = entry.system.instantiate(case.params()) else { return Vec::new() };
    let before = instance.nodes();
    // Without a client the scenario would be vacuous once the bug is fixed.
    let min_clients = clients(&case.file.system, entry).min(1);
    let mut all = Vec::new();
    for system in lowered(&case.file.system, &instance.params()) {
        let Some(after) = of(&system, entry) else { continue };
        if after.len() < before.len() && clients(&system, entry) >= min_clients {
            let gone = before.iter().filter(|node| after.iter().all(|kept| kept.name != node.name));
            all.push((system, gone.cloned().collect()));
        }
    }
    all
}

/// The variants of a table in which one number is lower, also in its inner tables. `complete` is the same table with
/// its default values filled in.
fn lowered(table: &Table, complete: &Table) -> Vec<Table> {
    let mut all = Vec::new();
    for (key, value) in complete {
        let values: Vec<Value> = match (value, table.get(key)) {
            (Value::Integer(count), _) => lower(*count).into_iter().map(Value::Integer).collect(),
            (Value::Table(complete), Some(Value::Table(inner))) => {
                lowered(inner, complete).into_iter().map(Value::Table).collect()
            }
            _ => continue,
        };
        for value in values {
            let mut variant = table.clone();
            variant.insert(key.clone(), value);
            all.push(variant);
        }
    }
    all
}

/// The numbers to try in place of `count`, the lowest first.
fn lower(count: i64) -> Vec<i64> {
    let mut all = vec![0, 1, 2, 3, count / 2, count - 1];
    all.retain(|fewer| (0..count).contains(fewer));
    sort::ascending(&mut all);
    all.dedup();
    all
}

/// The nodes of a table `[system]`. `None` if the system rejects its parameters.
pub(crate) fn of(system: &Table, entry: &Entry<'_>) -> Option<Vec<NodeSpec>> {
    Some(entry.system.instantiate(params(system)).ok()?.nodes())
}

/// The number of clients of a table `[system]`.
pub(crate) fn clients(system: &Table, entry: &Entry<'_>) -> usize {
    entry.system.instantiate(params(system)).map_or(0, |instance| {
        let role = instance.client_role();
        instance.nodes().iter().filter(|node| Some(&node.role) == role.as_ref()).count()
    })
}

/// Removes these nodes from all targets, and the faults and workloads that need them.
fn remove(file: &mut ScenarioFile, gone: &BTreeSet<String>) {
    edit_targets(file, &|value| {
        let mut left = without_nodes(&value, gone)?;
        unwrap_singletons(&mut left);
        Some(left)
    });
}

/// Applies an edit to each part of the faults and workloads that can name nodes. An entry is removed if the edit of one
/// of its parts gives `None`.
fn edit_targets(file: &mut ScenarioFile, edit: &dyn Fn(Value) -> Option<Value>) {
    let edit_fault = |mut fault: FaultEntry| {
        fault.what = edit(fault.what)?;
        if let Some(when) = &mut fault.when {
            *when = edit_as_value(when, edit)?;
        }
        Some(fault)
    };
    let edit_workload = |mut workload: WorkloadEntry| {
        workload.args = edit_as_value(&workload.args, edit)?;
        if let Some(on) = &mut workload.on {
            *on = edit_as_value(on, edit)?;
        }
        Some(workload)
    };
    file.faults = file.faults.drain(..).filter_map(edit_fault).collect();
    file.workloads = file.workloads.drain(..).filter_map(edit_workload).collect();
}

/// The value without the removed nodes. `None` if too few nodes remain in it.
fn without_nodes(value: &Value, gone: &BTreeSet<String>) -> Option<Value> {
    match value {
        Value::String(name) => (!gone.contains(name)).then(|| value.clone()),
        Value::Array(parts) => {
            let left: Vec<Value> = parts.iter().filter_map(|part| without_nodes(part, gone)).collect();
            // A partition needs two sides.
            let is_enough = if parts.iter().all(Value::is_array) { left.len() > 1 } else { !left.is_empty() };
            (is_enough || parts.is_empty()).then_some(Value::Array(left))
        }
        Value::Table(table) => {
            let each = table.iter().map(|(key, part)| Some((key.clone(), without_nodes(part, gone)?)));
            each.collect::<Option<Table>>().map(Value::Table)
        }
        _ => Some(value.clone()),
    }
}
