//! Edits of the parts of a scenario that are TOML values: its settings, and the `do` of its faults.
//!
//! The names of nodes and the numbers can stand anywhere in these, so the edits descend into all arrays and tables.

use std::collections::BTreeMap;

use serde::Serialize;
use serde::de::DeserializeOwned;
use toml::{Table, Value};

/// Returns all variants of `value` in which one part has been replaced. `edit` returns the replacements for a part.
pub(super) fn edited(value: &Value, edit: &dyn Fn(&Value) -> Vec<Value>) -> Vec<Value> {
    let mut all = edit(value);
    match value {
        Value::Array(parts) => {
            for (index, part) in parts.iter().enumerate() {
                all.extend(edited(part, edit).into_iter().map(|part| {
                    let mut parts = parts.clone();
                    parts[index] = part;
                    Value::Array(parts)
                }));
            }
        }
        Value::Table(table) => {
            for (key, part) in table {
                all.extend(edited(part, edit).into_iter().map(|part| {
                    let mut table = table.clone();
                    table.insert(key.clone(), part);
                    Value::Table(table)
                }));
            }
        }
        _ => {}
    }
    all
}

/// Returns the copies of a list that lack one item, beginning with the one that lacks the first.
pub(super) fn without_each<T: Clone>(items: &[T]) -> impl DoubleEndedIterator<Item = Vec<T>> {
    (0..items.len()).map(|index| [&items[..index], &items[index + 1..]].concat())
}

/// Replaces the name of a node everywhere in `value`.
pub(super) fn rename(value: &mut Value, name: &str, by: &str) {
    rename_all(value, &BTreeMap::from([(name, by)]));
}

/// Replaces the names of several nodes at once.
pub(super) fn rename_all(value: &mut Value, names: &BTreeMap<&str, &str>) {
    match value {
        Value::String(text) => {
            if let Some(new) = names.get(text.as_str()) {
                *text = (*new).to_owned();
            }
        }
        Value::Array(parts) => parts.iter_mut().for_each(|part| rename_all(part, names)),
        Value::Table(table) => table.iter_mut().for_each(|(_, part)| rename_all(part, names)),
        _ => {}
    }
}

/// Replaces each list of a single name by that name.
pub(super) fn unwrap_singletons(value: &mut Value) {
    match value {
        Value::Array(names) if names.len() == 1 && names[0].is_str() => *value = names.remove(0),
        Value::Array(parts) => parts.iter_mut().for_each(unwrap_singletons),
        Value::Table(table) => table.iter_mut().for_each(|(_, part)| unwrap_singletons(part)),
        _ => {}
    }
}

/// Removes default values, also from nested tables such as `raft`.
pub(crate) fn drop_defaults(table: &mut Table, defaults: &Table) {
    table.retain(|key, value| match (value, defaults.get(key)) {
        (value, Some(default)) if value == default => false,
        (Value::Table(inner), Some(Value::Table(default))) if inner.keys().all(|key| default.contains_key(key)) => {
            drop_defaults(inner, default);
            !inner.is_empty()
        }
        _ => true,
    });
}

/// The value at a dotted key, such as `raft.tick`.
pub(crate) fn value_at<'t>(table: &'t Table, path: &str) -> Option<&'t Value> {
    match path.split_once('.') {
        Some((outer, inner)) => value_at(table.get(outer)?.as_table()?, inner),
        None => table.get(path),
    }
}

/// Sets the value at a dotted key.
pub(crate) fn set_at(table: &mut Table, path: &str, value: Value) {
    let Some((outer, inner)) = path.split_once('.') else {
        table.insert(path.to_owned(), value);
        return;
    };
    if let Value::Table(table) = table.entry(outer).or_insert_with(|| Table::new().into()) {
        set_at(table, inner, value);
    }
}

/// Removes the value at a dotted key, and the tables that are empty without it.
pub(crate) fn remove_at(table: &mut Table, path: &str) {
    let (outer, inner) = path.split_once('.').map_or((path, None), |(outer, inner)| (outer, Some(inner)));
    if let (Some(Value::Table(nested)), Some(inner)) = (table.get_mut(outer), inner) {
        remove_at(nested, inner);
        if !nested.is_empty() {
            return;
        }
    }
    table.remove(outer);
}

/// The dotted keys of all values in a table that are no tables.
pub(crate) fn leaves(table: &Table) -> Vec<String> {
    let mut all = Vec::new();
    for (key, value) in table {
        match value {
            Value::Table(inner) => all.extend(leaves(inner).iter().map(|leaf| format!("{key}.{leaf}"))),
            _ => all.push(key.clone()),
        }
    }
    all
}

/// Applies an edit of TOML values to a typed part of a scenario. `None` if the edit gives up, or its result is invalid.
pub(super) fn edit_as_value<T: Serialize + DeserializeOwned>(
    part: &T,
    edit: impl FnOnce(Value) -> Option<Value>,
) -> Option<T> {
    edit(Value::try_from(part).ok()?)?.try_into().ok()
}
