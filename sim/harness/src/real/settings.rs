//! The settings of a cluster, in a form that does not depend on how its file spells them.

use schemars::JsonSchema;
use serde::Serialize;
use serde::de::DeserializeOwned;
use toml::{Table, Value};
use twox_hash::XxHash3_64;

use crate::document::{ReadError, complete, overlay};

/// The path of a setting, as in `["raft", "segment"]`.
type Key = Vec<String>;

/// The valid settings of a cluster.
pub(super) struct Settings {
    /// Every setting, including the defaults, as the system itself would write it.
    pub effective: Table,
    /// The `[system]` table of the cluster file.
    written: Table,
    /// The executable's replacements for the system's defaults.
    defaults: Table,
    complete: fn(Table) -> Result<Table, ReadError>,
}

impl Settings {
    /// Reads the settings of a system whose parameters are `P`.
    pub(super) fn read<P>(defaults: Table, written: Table) -> Result<(P, Settings), ReadError>
    where
        P: Serialize + DeserializeOwned + JsonSchema + 'static,
    {
        let merged = merge(&defaults, &written);
        let params = crate::document::read(merged.clone())?;
        Ok((params, Settings { effective: complete::<P>(merged)?, written, defaults, complete: complete::<P> }))
    }

    /// Describes a setting that had another value in `stored`, if there is one.
    pub(super) fn difference(&self, stored: &Table) -> Option<String> {
        // A setting that the system has gained since then counts with its default.
        let stored = (self.complete)(stored.clone()).unwrap_or_else(|_| stored.clone());
        let mut keys = keys(&stored).into_iter().chain(keys(&self.effective));
        let key = keys.find(|key| get(&stored, key) != get(&self.effective, key))?;
        let name = key.join(".");
        let show = |table| get(table, &key).map_or_else(|| format!("no `{name}`"), |it| format!("`{name} = {it}`"));
        Some(format!("{} instead of {}", show(&stored), show(&self.effective)))
    }

    /// Whether these are the settings of a record of format 1, which has only a hash of them as they were written.
    pub(super) fn match_hash(&self, cluster: &str, system: &str, hash: &str) -> bool {
        let has_hash =
            |written: &Table| format!("{:016x}", fingerprint(cluster, system, &merge(&self.defaults, written))) == hash;
        has_hash(&self.written) || has_hash(&self.written_without_defaults())
    }

    fn written_without_defaults(&self) -> Table {
        let mut needed = self.written.clone();
        for key in keys(&self.written) {
            let mut fewer = needed.clone();
            remove(&mut fewer, &key);
            if (self.complete)(merge(&self.defaults, &fewer)).is_ok_and(|effective| effective == self.effective) {
                needed = fewer;
            }
        }
        needed
    }
}

/// Hashes a cluster's name, its system and its settings. Records of format 1 hold this value, so it must not change.
pub(super) fn fingerprint(cluster: &str, system: &str, settings: &Table) -> u64 {
    XxHash3_64::oneshot(format!("{cluster}\n{system}\n{settings}").as_bytes())
}

fn merge(defaults: &Table, written: &Table) -> Table {
    let mut merged = defaults.clone();
    overlay(&mut merged, written);
    merged
}

/// The paths of all values that are not tables.
fn keys(table: &Table) -> Vec<Key> {
    let mut all = Vec::new();
    for (name, value) in table {
        let below = value.as_table().map_or_else(|| vec![Key::new()], keys);
        all.extend(below.into_iter().map(|rest| [vec![name.clone()], rest].concat()));
    }
    all
}

fn get<'a>(table: &'a Table, key: &[String]) -> Option<&'a Value> {
    let (first, rest) = key.split_first()?;
    rest.iter().try_fold(table.get(first)?, |value, name| value.get(name))
}

/// Removes a value, and the tables that held nothing else.
fn remove(table: &mut Table, key: &[String]) {
    let Some((first, rest)) = key.split_first() else { return };
    if let Some(Value::Table(inner)) = table.get_mut(first) {
        remove(inner, rest);
        if !inner.is_empty() {
            return;
        }
    }
    table.remove(first);
}
