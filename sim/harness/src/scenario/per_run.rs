//! The key `per_run` of `[system]`, which lists the parameters that the setup phase does not read.
//!
//! Seeds that share a setup draw these for themselves, and a snapshot of the setup serves all their values. The system
//! must keep the promise: it takes them from [`per_run_params`](crate::system::per_run_params) after the setup.

use toml::Value;

use super::locate::value_at;
use super::plan::Plan;
use crate::document::{self, Table};

const KEY: &str = "per_run";

/// The key paths of these parameters in the tree of a scenario, such as `system.settings.isolation`.
pub(super) fn paths(tree: &Table) -> Vec<String> {
    let listed = value_at(tree, &["system", KEY]).and_then(|list| document::from_value::<Vec<String>>(list).ok());
    listed.into_iter().flatten().map(|path| format!("system.{path}")).collect()
}

impl Plan {
    /// Whether the scenario lists any such parameter.
    pub(crate) fn has_per_run_params(&self) -> bool {
        self.system.get_ref().contains_key(KEY)
    }

    /// Returns `[system]` without these parameters.
    pub(crate) fn system_of_setup(&self) -> toml::Table {
        let system = self.system.get_ref();
        let mut of_setup = system.clone();
        for path in system.get(KEY).and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str) {
            remove(&mut of_setup, path);
        }
        of_setup
    }
}

fn remove(table: &mut toml::Table, path: &str) {
    let Some((first, rest)) = path.split_once('.') else {
        table.remove(path);
        return;
    };
    if let Some(Value::Table(table)) = table.get_mut(first) {
        remove(table, rest);
    }
}
