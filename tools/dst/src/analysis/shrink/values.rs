//! Edits of the parts of a scenario that are TOML values: its settings, and the `do` of its faults.
//!
//! The names of nodes and the numbers can stand anywhere in these, so the edits descend into all arrays and tables.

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
    match value {
        Value::String(text) if text == name => by.clone_into(text),
        Value::Array(parts) => parts.iter_mut().for_each(|part| rename(part, name, by)),
        Value::Table(table) => table.iter_mut().for_each(|(_, part)| rename(part, name, by)),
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
pub(super) fn drop_defaults(table: &mut Table, defaults: &Table) {
    table.retain(|key, value| match (value, defaults.get(key)) {
        (value, Some(default)) if value == default => false,
        (Value::Table(inner), Some(Value::Table(default))) if inner.keys().all(|key| default.contains_key(key)) => {
            drop_defaults(inner, default);
            !inner.is_empty()
        }
        _ => true,
    });
}

/// Applies an edit of TOML values to a typed part of a scenario. `None` if the edit gives up, or its result is invalid.
pub(super) fn edit_as_value<T: Serialize + DeserializeOwned>(
    part: &T,
    edit: impl FnOnce(Value) -> Option<Value>,
) -> Option<T> {
    edit(Value::try_from(part).ok()?)?.try_into().ok()
}
