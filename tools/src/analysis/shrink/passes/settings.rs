//! Default settings, constant latency and the `fifo` schedule.

use toml::{Table, Value};

use super::{Context, Pass, nodes};
use crate::analysis::shrink::case::{Case, SECTIONS};

/// Resets settings to their defaults: whole tables first, then single keys.
pub(crate) struct Settings;

impl Pass for Settings {
    fn propose(&self, case: &Case, context: &Context<'_>) -> Vec<Case> {
        let mut all = Vec::new();
        let nodes = |case: &Case| nodes::of(case, context.entry).map_or(usize::MAX, |nodes| nodes.len());
        let before = nodes(case);
        // Without one of its arguments a program is another system, which may fail for another reason.
        let is_fixed = |name: &str| name == "system" && builtin::names().any(|it| it == context.entry.description.name);
        for (index, name) in SECTIONS.iter().enumerate().filter(|(_, name)| !is_fixed(name)) {
            let with = |table| {
                let mut case = case.clone();
                case.sections[index] = table;
                case
            };
            let table = &case.sections[index];
            let kept: Table = table.iter().filter(|(key, value)| is_pinned(name, key, value)).map(cloned).collect();
            if kept.len() + 1 < table.len() {
                all.push(with(kept));
            }
            all.extend(without_one(name, table).into_iter().map(with));
        }
        // A default may be more servers.
        all.retain(|simpler| nodes(simpler) <= before);
        for index in 0..case.workloads.len() {
            for key in ["restart", "on"].into_iter().filter(|key| case.workloads[index].contains_key(*key)) {
                let mut case = case.clone();
                case.workloads[index].remove(key);
                all.push(case);
            }
            let Some(args) = case.workloads[index].get("args").and_then(Value::as_table) else { continue };
            for args in without_one("args", args) {
                let mut case = case.clone();
                case.workloads[index].insert("args".to_owned(), Value::Table(args.clone()));
                if args.is_empty() {
                    case.workloads[index].remove("args");
                }
                all.push(case);
            }
        }
        all
    }
}

fn cloned((key, value): (&String, &Value)) -> (String, Value) {
    (key.clone(), value.clone())
}

/// Whether a setting is required, or was set by another pass.
fn is_pinned(section: &str, key: &str, value: &Value) -> bool {
    match (section, key) {
        ("system", "name") | ("args", "ops") | ("run", "main" | "spin_loops") => true,
        // The default model permits the most, so a failure under it says less about real file systems.
        ("disk", "model") => true,
        ("run", "schedule") => value.as_str() == Some("fifo"),
        ("network", "latency") => value.get("constant").is_some(),
        _ => false,
    }
}

/// The table with one setting less, in tables of parameters such as `raft` too.
fn without_one(section: &str, table: &Table) -> Vec<Table> {
    let mut all = Vec::new();
    for (key, value) in table.iter().filter(|(key, value)| !is_pinned(section, key, value)) {
        let mut without = table.clone();
        without.remove(key);
        all.push(without);
        if let (Value::Table(inner), "system") = (value, section) {
            for inner in without_one("", inner).into_iter().filter(|inner| !inner.is_empty()) {
                let mut table = table.clone();
                table.insert(key.clone(), Value::Table(inner));
                all.push(table);
            }
        }
    }
    all
}

/// Removes randomness from the latency and the schedule.
pub(crate) struct NoJitter;

impl Pass for NoJitter {
    fn propose(&self, case: &Case, _: &Context<'_>) -> Vec<Case> {
        let constant = Table::from_iter([("constant".to_owned(), Value::String("1ms".to_owned()))]);
        let settings =
            [("network", "latency", Value::Table(constant)), ("run", "schedule", Value::String("fifo".to_owned()))];
        let open = settings.into_iter().filter(|(section, key, value)| {
            case.section(section).get(*key).is_none_or(|found| !is_pinned(section, key, found) && found != value)
        });
        let with = |(section, key, value): (&str, &str, Value)| {
            let mut case = case.clone();
            case.section_mut(section).insert(key.to_owned(), value);
            case
        };
        open.map(with).collect()
    }
}
