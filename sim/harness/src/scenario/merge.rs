//! Merges a scenario with the *base* that it extends. "Extending a scenario" in the Seedbed book states the rules.
//!
//! In short, tables are merged key by key, and the scenario's *own* values replace the *inherited* ones. An entry of
//! `[[fault]]` or `[[workload]]` is merged with the inherited entry of the same name, and is otherwise appended.

use std::mem;

use super::error::{Diagnostic, suggest};
use super::{draw, entries};
use crate::document::{self, Table, Value};

/// The keys of which a latency distribution has one.
const DISTRIBUTIONS: [&str; 5] = ["constant", "uniform", "exponential", "log_normal", "bimodal"];

/// Stands for the key of the root table, which has none.
pub(super) const TOP_LEVEL: &str = "";

/// Removes the key that a string such as `-system.actions.compact` names.
pub(super) fn remove(base: &mut Table, removal: &Value) -> Result<(), Diagnostic> {
    let keys = removal.as_str().and_then(|text| text.strip_prefix('-')).and_then(document::parse_key);
    let Some(keys) = keys else {
        let help = "a scenario has one base, which the keys to omit may follow, as in [\"etcd\", \"-swarm\"]";
        return Err(Diagnostic::error(format!("expected `-` and a key, found {removal}")).help(help));
    };

    // Descend to the table that has the last key. `table` is `None` if the previous key has led to another type.
    let mut table = Some(base);
    for (depth, key) in keys.iter().enumerate() {
        let missing = || Diagnostic::error(format!("the base has no key `{}`", keys[..=depth].join(".")));
        let parent = table.ok_or_else(|| missing().help("only the keys of a table can be omitted"))?;
        if !parent.contains_key(key.as_str()) {
            return Err(missing().help(suggest(key, "keys", parent.keys().map(|key| key.get_ref().as_str()))));
        }
        if depth + 1 == keys.len() {
            parent.remove(key.as_str());
            break;
        }
        table = parent.get_mut(key.as_str()).and_then(|value| value.get_mut().as_table_mut());
    }
    Ok(())
}

/// Adds the keys of `own` to `base`. `parent` is the key of both tables, or [`TOP_LEVEL`].
pub(super) fn overlay(base: &mut Table, own: Table, parent: &str) {
    for (key, mut value) in own {
        // The key is inserted again, so that it has the span of the new value.
        if let Some(inherited) = base.remove(&key) {
            inherit(inherited.into_inner(), value.get_mut(), parent, key.get_ref());
        }
        base.insert(key, value);
    }
}

/// Adds to `own` what it keeps of the inherited value of `key`, in the table `parent`.
fn inherit(inherited: Value, own: &mut Value, parent: &str, key: &str) {
    // A file, a fault and a trigger are replaced as a whole.
    if parent == "files" || (parent == "fault" && matches!(key, "do" | "when" | "until")) {
        return;
    }

    match (inherited, own) {
        // Most lists replace the inherited one, and an empty list always does. These are the exceptions.
        (Value::Array(inherited), Value::Array(own)) if !own.is_empty() => {
            // The lists at the top level are `[[fault]]` and `[[workload]]`.
            if parent == TOP_LEVEL {
                *own = overlay_entries(inherited, mem::take(own), key);
            } else if parent == "expect" && matches!(key, "known" | "window") {
                // A user's own entry must not bring back the failures that a base knows, or lift its bounds.
                own.extend(inherited);
            }
        }
        (inherited, own) => overlay_value(inherited, own, key),
    }
}

/// Completes `own` with the keys of `inherited`, if both are tables of keys rather than single values.
fn overlay_value(mut inherited: Value, own: &mut Value, key: &str) {
    if is_single_value(&inherited) || is_single_value(own) {
        return;
    }
    let Some(merged) = inherited.as_table_mut() else { return };
    let Some(own) = own.as_table_mut() else { return };
    overlay(merged, mem::take(own), key);
    *own = mem::take(merged);
}

/// Whether a table stands for one value, as a draw and a latency distribution do.
fn is_single_value(value: &Value) -> bool {
    let is_distribution =
        |table: &Table| table.len() == 1 && DISTRIBUTIONS.iter().any(|kind| table.contains_key(*kind));
    draw::is_draw(value) || value.as_table().is_some_and(is_distribution)
}

type Entries = Vec<toml::Spanned<Value>>;

/// Combines the entries of `[[fault]]` or `[[workload]]`. The inherited ones keep their positions, and so their draws.
fn overlay_entries(mut all: Entries, own: Entries, list: &str) -> Entries {
    // The positions of the inherited entries that no own entry has changed yet.
    let mut unchanged: Vec<usize> = (0..all.len()).collect();
    for mut entry in own {
        let found = unchanged.iter().position(|&at| is_same_entry(all[at].get_ref(), entry.get_ref()));
        if let Some(found) = found {
            let at = unchanged.remove(found);
            overlay_value(all[at].get_ref().clone(), entry.get_mut(), list);
            all[at] = entry;
        } else {
            all.push(entry);
        }
    }
    all
}

/// Whether two entries have the same name and phase. An entry without a name equals no other.
fn is_same_entry(a: &Value, b: &Value) -> bool {
    let phase = |entry: &Value| entry.as_table().and_then(entries::phase);
    name_of(a).is_some() && name_of(a) == name_of(b) && phase(a) == phase(b)
}

fn name_of(entry: &Value) -> Option<&str> {
    entry.get("name")?.get_ref().as_str()
}
