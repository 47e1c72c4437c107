//! The table `[system]` as the scenario declares it, before any draw.
//!
//! The executables, events and actions of a system must be known before its first run, so they cannot come from the
//! [`Params`] of a run. They are read from the plain TOML table instead. That table has not been validated, so an
//! invalid value counts as absent here. Each run then checks that its parameters agree with what was declared.

use std::collections::BTreeSet;

use seedbed::scenario::Diagnostic;
use seedbed_linux::program::Executable;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use toml::{Table, Value};

use crate::servers::base::template::CLIENT;
use crate::servers::config::operations;
use crate::servers::config::params::Params;
use crate::servers::config::request::Requests;
use crate::servers::config::role::Role;
use crate::servers::config::source::{Source, first_installed, installed};
use crate::servers::wire::SHELL;

/// The system of a scenario with `name = "programs"`; see "Programs" in the Seedbed book. It holds `[system]` as
/// written, before any draw.
#[derive(Default, Deserialize)]
#[serde(transparent)]
pub(crate) struct Programs(Table);

/// A command that runs somewhere in the cluster.
struct PlacedCommand<'a> {
    executable: &'a str,
    /// The name of the role or the node on which it runs.
    on: &'a str,
}

impl Programs {
    /// Whether `[system]` has a key.
    pub(super) fn has(&self, key: &str) -> bool {
        self.0.contains_key(key)
    }

    /// Returns the value of a key, or the default if it is absent or invalid. [`Params`] reports invalid values.
    pub(super) fn read<T: DeserializeOwned + Default>(&self, key: &str) -> T {
        self.0.get(key).and_then(|value| value.clone().try_into().ok()).unwrap_or_default()
    }

    pub(super) fn roles(&self) -> impl Iterator<Item = (&String, &Value)> {
        entries(self.0.get("roles"))
    }

    pub(super) fn role(&self, name: &str) -> Option<&Value> {
        self.0.get("roles")?.get(name)
    }

    pub(super) fn any_role_has(&self, key: &str) -> bool {
        self.roles().any(|(_, role)| role.get(key).is_some())
    }

    /// Whether the client has an operation in some runs or in all. It may be within a draw.
    pub(super) fn may_have_operation(&self, name: &str) -> bool {
        let Some(client) = self.role(CLIENT) else { return false };
        // A client program may have the operations of several models.
        let model = client.get("history").and_then(|history| history.get("model")?.as_str());
        model != Some("list-append") && client.get("operations").is_some_and(|operations| mentions(operations, name))
    }

    /// The names of the client program's custom operations.
    pub(super) fn custom_operations(&self) -> impl Iterator<Item = &str> {
        let list = self.role(CLIENT).and_then(|client| client.get("custom")?.as_array());
        list.into_iter().flatten().filter_map(Value::as_str)
    }

    pub(super) fn actions(&self) -> impl Iterator<Item = (&String, &Value)> {
        entries(self.0.get("actions"))
    }

    /// The entries in the `files` of all roles.
    fn files(&self) -> impl Iterator<Item = &Value> {
        self.roles().flat_map(|(_, role)| entries(role.get("files"))).map(|(_, entry)| entry)
    }

    /// Whether any role may have files or directories that are created on its disks.
    pub(super) fn has_writable_files(&self) -> bool {
        self.files().any(may_be_writable)
    }

    /// Returns the `image` of a role, given the name of the role or of one of its nodes.
    fn image_of(&self, name: &str) -> Option<&str> {
        let role = match self.role(name) {
            Some(role) => role,
            None => {
                let (role_name, _index) = name.rsplit_once('-')?;
                self.role(role_name)?
            }
        };
        role.get("image")?.as_str()
    }

    pub(super) fn images(&self) -> BTreeSet<&str> {
        self.roles().filter_map(|(_, role)| role.get("image")?.as_str()).collect()
    }

    /// The originals of the nodes' files on the host.
    pub(super) fn host_paths(&self) -> BTreeSet<&str> {
        self.files().filter_map(|entry| entry.get("host")?.as_str()).collect()
    }

    /// Returns the executables that the host must provide for the roles, their versions, the steps and the requests.
    /// Each is listed once. A role with an image needs none.
    pub(super) fn executables(&self) -> Vec<Executable> {
        let mut all = Vec::new();
        all.extend(first_installed(&self.read::<Vec<String>>("installation")));
        for (name, role) in self.roles() {
            if self.image_of(name).is_none() {
                all.extend(role.as_table().and_then(|table| Source::in_table(table).executable()));
                let versions = entries(role.get("versions")).filter_map(|(_, command)| command.as_str());
                all.extend(versions.map(installed));
            }
        }

        // A shell line copies the host's files to the disk.
        if self.files().any(|entry| entry.get("host").is_some() && may_be_writable(entry)) {
            all.push(installed(SHELL));
        }
        for command in self.commands() {
            if self.image_of(command.on).is_none() {
                all.push(installed(command.executable));
            }
        }

        let mut names = BTreeSet::new();
        all.retain(|executable| names.insert(executable.name().to_owned()));
        all
    }

    /// Returns the commands that the requests of the roles, the actions and the setup run.
    fn commands(&self) -> Vec<PlacedCommand<'_>> {
        let mut commands = Vec::new();
        for (name, role) in self.roles() {
            for requests in requests_of(role) {
                add_commands(requests, name, &mut commands);
            }
        }
        for (_, steps) in self.actions() {
            add_commands(steps, CLIENT, &mut commands);
        }
        if let Some(steps) = self.0.get("setup") {
            add_commands(steps, CLIENT, &mut commands);
        }
        commands
    }

    /// Returns the first error in the parameters of a run, which includes any disagreement with the declared table.
    pub(super) fn first_error(&self, params: &Params) -> Option<Diagnostic> {
        if let Err(error) = params.validate() {
            return Some(error);
        }
        let key = self.first_changed_key(params)?;
        let help =
            "executables, events and keys that depend on them cannot be drawn or changed by a fault; see `versions`";
        Some(Diagnostic::error(format!("`{key}` is not the same in every run")).key(key).help(help))
    }

    /// Returns the first key that a draw or a fault has changed, although it is declared once for all runs.
    fn first_changed_key(&self, params: &Params) -> Option<String> {
        let declared = self.executables();
        for (name, role) in &params.roles {
            if !self.is_role_unchanged(name, role, &declared) {
                return Some(format!("roles.{name}"));
            }
        }

        let action_names: BTreeSet<&String> = self.actions().map(|(name, _)| name).collect();
        let are_actions_unchanged = params.actions.keys().eq(action_names)
            && params.actions.values().all(|steps| self.are_commands_declared(steps, &declared));
        let key = if !self.are_commands_declared(&params.setup, &declared) {
            "setup"
        } else if !are_actions_unchanged {
            "actions"
        } else if self.differs("installation", &params.installation) {
            "installation"
        } else if self.differs("events", &params.events) {
            "events"
        } else if self.differs("selectors", &params.selectors) {
            "selectors"
        } else if self.differs("invariants", &params.invariants) {
            "invariants"
        } else {
            return None;
        };
        Some(key.to_owned())
    }

    /// Whether a role of a run agrees with its table in everything from which the manifest was derived.
    fn is_role_unchanged(&self, name: &str, role: &Role, declared: &[Executable]) -> bool {
        let Some(written) = self.role(name) else { return false };

        let mut executables = Vec::from_iter(role.versions.values().map(|command| installed(command)));
        executables.extend(role.executable());
        let mut requests = vec![&role.init, &role.before_restart, &role.after_start, &role.dump];
        requests.extend(role.operations.all());
        if let Some(connect) = &role.connect {
            requests.push(&connect.handshake);
        }
        let runs_same_programs = role.image.as_deref() == self.image_of(name)
            && executables.iter().all(|executable| self.is_declared(executable, declared))
            && requests.iter().all(|requests| self.are_commands_declared(requests, declared));

        // These keys decide which workloads, checks and obligations the manifest has.
        let has_operations = !role.operations.is_empty();
        let has_same_keys = has_operations == written.get("operations").is_some()
            && role.tests.is_some() == written.get("tests").is_some()
            && role.ready.is_some() == written.get("ready").is_some();
        let has_same_custom_operations = name != CLIENT || self.custom_operations().eq(&role.custom);

        runs_same_programs && has_same_keys && has_same_custom_operations
    }

    fn are_commands_declared(&self, requests: &Requests, declared: &[Executable]) -> bool {
        let mut commands = requests.iter().filter_map(|request| request.run.as_ref());
        commands.all(|command| self.is_declared(&installed(command.executable()), declared))
    }

    /// Whether an executable is among the declared ones, or may be in an image.
    fn is_declared(&self, executable: &Executable, declared: &[Executable]) -> bool {
        declared.contains(executable) || self.any_role_has("image")
    }

    /// Whether the value that a run uses for a key differs from the declared one.
    fn differs<T: Serialize + DeserializeOwned + Default>(&self, key: &str, used: &T) -> bool {
        Value::try_from(self.read::<T>(key)).ok() != Value::try_from(used).ok()
    }
}

/// As [`Role::has_program`], for the table of the role `client`.
pub(super) fn has_program(client: &Value) -> bool {
    if client.get("command").is_some() || client.get("bin").is_some() {
        return true;
    }
    // The built-in client can have an image too, in which its commands run.
    let is_built_in = match client.get("operations") {
        Some(operations) => operations.is_table(),
        None => client.get("connect").is_some(),
    };
    client.get("image").is_some() && !is_built_in
}

/// Whether the value of `operations` names an operation, directly or in any alternative of a `one_of`.
fn mentions(operations: &Value, name: &str) -> bool {
    match operations {
        Value::Table(table) => {
            table.contains_key(name) || table.get("one_of").is_some_and(|choices| mentions(choices, name))
        }
        Value::Array(items) => items.iter().any(|item| mentions(item, name)),
        other => other.as_str() == Some(name),
    }
}

/// The entries of a table. There are none if the value is absent, or is not a table.
fn entries(table: Option<&Value>) -> impl Iterator<Item = (&String, &Value)> {
    table.and_then(Value::as_table).into_iter().flatten()
}

/// Whether an entry of `files` is created on the disk, in some runs or in all.
fn may_be_writable(entry: &Value) -> bool {
    let is_directory = entry.as_table().is_some_and(Table::is_empty);
    is_directory || entry.get("writable").is_some_and(|writable| writable.as_bool() != Some(false))
}

/// The values in the table of a role that can run commands.
fn requests_of(role: &Value) -> Vec<&Value> {
    let mut all = Vec::new();
    for key in ["init", "before_restart", "after_start", "dump"] {
        all.extend(role.get(key));
    }
    all.extend(role.get("connect").and_then(|connect| connect.get("handshake")));
    all.extend(role.get("ready").and_then(|ready| ready.get("check")));
    all.extend(entries(role.get("operations")).map(|(_, requests)| requests));
    all
}

/// Adds the commands that a request or a list of requests runs. A request without the key `on` runs on `default_on`.
fn add_commands<'a>(requests: &'a Value, default_on: &'a str, commands: &mut Vec<PlacedCommand<'a>>) {
    let on = requests.get("on").and_then(Value::as_str).unwrap_or(default_on);
    if requests.is_str() {
        commands.push(PlacedCommand { executable: SHELL, on });
    } else if let Some(list) = requests.as_array() {
        for request in list {
            add_commands(request, default_on, commands);
        }
    } else if let Some(run) = requests.get("run") {
        // `run` is either a list that begins with the executable, or a shell line.
        let executable = run.get(0).and_then(Value::as_str).unwrap_or(SHELL);
        commands.push(PlacedCommand { executable, on });
    }
}

/// Whether the history can have operations of this kind, given the table of the role `client`. The result is `true` if
/// the table does not tell.
pub(super) fn may_record(client: &Value, kind: &str) -> bool {
    let names: Vec<&str> = match client.get("operations") {
        Some(Value::Table(requests)) => requests.keys().map(String::as_str).collect(),
        Some(Value::Array(calls)) => calls.iter().filter_map(Value::as_str).collect(),
        _ => return true,
    };
    let history = client.get("history");
    // With `one_of`, the operations or the model are known only after the draw.
    if names.contains(&"one_of") || history.is_some_and(|history| history.get("one_of").is_some()) {
        return true;
    }
    let model = match history.and_then(|history| history.get("model")) {
        None => "kv",
        Some(Value::String(model)) => model,
        Some(_) => return true,
    };
    operations::is_recorded(kind, model, |operation| names.contains(&operation))
}
