//! How a scenario changes the one that it extends. "Extending a scenario" in the Seedbed book states the rules.

use std::mem;

use super::error::{Diagnostic, suggest};
use super::{draw, entries};
use crate::document::{self, Table, Value};

/// The keys of which a latency distribution has one.
const DISTRIBUTIONS: [&str; 5] = ["constant", "uniform", "exponential", "log_normal", "bimodal"];

/// Removes the key that a string such as `-system.actions.compact` names.
pub(super) fn remove(base: &mut Table, removal: &Value) -> Result<(), Diagnostic> {
    let keys = removal.as_str().and_then(|text| text.strip_prefix('-')).and_then(document::parse_key);
    let Some(keys) = keys else {
        let help = "a scenario has one base, which the keys to omit may follow, as in [\"etcd\", \"-swarm\"]";
        return Err(Diagnostic::error(format!("expected `-` and a key, found {removal}")).help(help));
    };
    let mut table = Some(base);
    for (depth, key) in keys.iter().enumerate() {
        let missing = || Diagnostic::error(format!("the base has no key `{}`", keys[..=depth].join(".")));
        let parent = table.ok_or_else(|| missing().help("only the keys of a table can be omitted"))?;
        if !parent.contains_key(key.as_str()) {
            return Err(missing().help(suggest(key, "keys", parent.keys().map(|key| key.get_ref().as_str()))));
        } else if depth + 1 == keys.len() {
            parent.remove(key.as_str());
            break;
        }
        table = parent.get_mut(key.as_str()).and_then(|value| value.get_mut().as_table_mut());
    }
    Ok(())
}

/// Adds the keys of `own` to `base`. `parent` is the key of both tables, and empty at the top level.
pub(super) fn overlay(base: &mut Table, own: Table, parent: &str) {
    for (key, mut value) in own {
        // The key is inserted again, so that it has the span of the new value.
        if let Some(inherited) = base.remove(&key) {
            let name = key.get_ref().as_str();
            let is_whole = parent == "files" || (parent == "fault" && matches!(name, "do" | "when" | "until"));
            match (inherited.into_inner(), value.get_mut()) {
                (Value::Array(inherited), Value::Array(own)) if parent.is_empty() && !own.is_empty() => {
                    *own = overlay_entries(inherited, mem::take(own), name);
                }
                // A user's own entry must not bring back the failures that a preset knows.
                (Value::Array(inherited), Value::Array(own))
                    if parent == "expect" && name == "known" && !own.is_empty() =>
                {
                    own.extend(inherited)
                }
                (inherited, own) if !is_whole => overlay_value(inherited, own, name),
                _ => {}
            }
        }
        base.insert(key, value);
    }
}

/// Completes `own` with the keys of `inherited`, if both are tables of keys rather than single values.
fn overlay_value(mut inherited: Value, own: &mut Value, key: &str) {
    let is_distribution =
        |table: &Table| table.len() == 1 && DISTRIBUTIONS.iter().any(|kind| table.contains_key(*kind));
    let is_single = |value: &Value| draw::is_draw(value) || value.as_table().is_some_and(is_distribution);
    if !is_single(&inherited)
        && !is_single(own)
        && let (Some(base), Some(own)) = (inherited.as_table_mut(), own.as_table_mut())
    {
        overlay(base, mem::take(own), key);
        mem::swap(base, own);
    }
}

type Entries = Vec<toml::Spanned<Value>>;

/// Combines the entries of `[[fault]]` or `[[workload]]`. The inherited ones keep their positions, and so their draws.
fn overlay_entries(mut all: Entries, own: Entries, list: &str) -> Entries {
    let identity =
        |entry: &Value| Some((entry.get("name")?.get_ref().as_str()?.to_owned(), entries::phase(entry.as_table()?)));
    let mut unchanged: Vec<_> = all.iter().map(|entry| identity(entry.get_ref())).collect();
    for mut entry in own {
        let wanted = identity(entry.get_ref());
        if let Some(at) = unchanged.iter().position(|inherited| inherited.is_some() && *inherited == wanted) {
            unchanged[at] = None;
            overlay_value(all[at].get_ref().clone(), entry.get_mut(), list);
            all[at] = entry;
        } else {
            all.push(entry);
        }
    }
    all
}
