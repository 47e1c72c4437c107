//! Fewer nodes: servers, clients, operators, groups.

use std::collections::BTreeSet;

use toml::{Table, Value};

use super::{Context, Pass};
use crate::registry::Entry;
use crate::shrink::case::{Case, unwrap_singletons};

/// Lowers each parameter of the system that says how many nodes there are.
pub struct Nodes;

impl Pass for Nodes {
    fn propose(&self, case: &Case, context: &Context<'_>) -> Vec<Case> {
        let mut params = case.section("system").clone();
        params.remove("name");
        let Some(before) = names(context.entry, &params) else { return Vec::new() };
        let Ok(instance) = context.entry.system.instantiate(params.clone()) else { return Vec::new() };
        let role = instance.client_role();
        let clients: BTreeSet<String> = instance
            .nodes()
            .into_iter()
            .filter(|node| Some(&node.role) == role.as_ref())
            .map(|node| node.name)
            .collect();
        let is_client = |name: &String| clients.contains(name);
        let mut all = Vec::new();
        for (key, value) in instance.params() {
            let Some(count) = value.as_integer() else { continue };
            for fewer in lower(count) {
                let mut params = params.clone();
                params.insert(key.clone(), Value::Integer(fewer));
                let Some(after) = names(context.entry, &params).filter(|after| after.len() < before.len()) else {
                    continue;
                };
                if after.iter().all(|name| !is_client(name)) && before.iter().any(&is_client) {
                    continue;
                }
                let gone: BTreeSet<String> = before.difference(&after).cloned().collect();
                let mut case = without(case, &gone);
                case.section_mut("system").insert(key.clone(), Value::Integer(fewer));
                all.push(case);
            }
        }
        all
    }
}

/// Lower numbers, the lowest first.
fn lower(count: i64) -> Vec<i64> {
    let mut all = vec![0, 1, 2, 3, count / 2, count - 1];
    all.retain(|fewer| (0..count).contains(fewer));
    all.sort_unstable();
    all.dedup();
    all
}

/// The nodes of a case.
pub fn of(case: &Case, entry: &Entry<'_>) -> Option<BTreeSet<String>> {
    let mut params = case.section("system").clone();
    params.remove("name");
    names(entry, &params)
}

/// How many nodes of a case are clients.
pub fn clients(case: &Case, entry: &Entry<'_>) -> usize {
    let mut params = case.section("system").clone();
    params.remove("name");
    entry.system.instantiate(params).map_or(0, |instance| {
        let role = instance.client_role();
        instance.nodes().iter().filter(|node| Some(&node.role) == role.as_ref()).count()
    })
}

/// The nodes that there are with these parameters. None if the system does not take them.
fn names(entry: &Entry<'_>, params: &Table) -> Option<BTreeSet<String>> {
    let instance = entry.system.instantiate(params.clone()).ok()?;
    Some(instance.nodes().into_iter().map(|node| node.name).collect())
}

/// The case without these nodes, and without what only they did.
fn without(case: &Case, gone: &BTreeSet<String>) -> Case {
    let mut case = case.clone();
    let without_nodes = |value: &Value, gone: &BTreeSet<String>| {
        let mut left = without_nodes(value, gone)?;
        unwrap_singletons(&mut left);
        Some(left)
    };
    let keep = |table: &Table| -> Option<Table> {
        let each = table.iter().map(|(key, value)| Some((key.clone(), without_nodes(value, gone)?)));
        each.collect()
    };
    case.faults = case.faults.iter().filter_map(keep).collect();
    case.workloads = case.workloads.iter().filter_map(keep).collect();
    case
}

/// The value without the names of nodes that are gone. None if it makes no sense any more.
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
