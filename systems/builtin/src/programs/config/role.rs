//! The keys of a role.

use std::collections::BTreeMap;

use check::jepsen::Model;
use schemars::JsonSchema;
use seedbed::program::Executable;
use seedbed::scenario::Diagnostic;
use serde::{Deserialize, Serialize};

use super::connect::Connect;
use super::disk::Entry;
use super::events::Pattern;
use super::history::CheckSettings;
use super::operations::Operations;
use super::request::Requests;
use crate::programs::base::template::Template;

/// A role: a set of nodes that run the same program.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Role {
    /// The number of nodes with this role.
    #[serde(default = "one")]
    #[schemars(range(min = 1, max = 100))]
    pub count: usize,
    /// The executable: a name to look up in `PATH`, or a path relative to the working directory.
    command: Option<String>,
    /// A binary of a Cargo workspace, as an alternative to `command`. `dst` builds it with instrumented atomics, so
    /// that threads can also be preempted at locks.
    bin: Option<String>,
    /// The directory of the Cargo workspace that contains `bin`. The default is the working directory.
    workspace: Option<String>,
    /// A directory on the host from which the role's nodes take their whole root file system, such as an exported
    /// container image. The node's disk is the writable layer above it. All commands on these nodes are looked up
    /// there.
    pub root: Option<String>,
    /// The program's command-line arguments.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub args: Vec<Template>,
    /// The program's environment variables. None are inherited from the host.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub env: BTreeMap<String, Template>,
    /// Read-only files, such as configuration files. Each entry maps an absolute path to the file's text.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub files: BTreeMap<String, Template>,
    /// The initial files and directories on a server's disk, by absolute path.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub disk: BTreeMap<String, Entry>,
    /// Commands that run on a server before its first start, and again after its disk is wiped.
    #[serde(default, skip_serializing_if = "Requests::is_empty")]
    pub init: Requests,
    /// Steps that run on a server after each of its starts, as soon as it is ready. Each is repeated until it succeeds.
    #[serde(default, skip_serializing_if = "Requests::is_empty")]
    pub after_start: Requests,
    /// Steps that run on a server after the heal, and whose last reply lists its data. In the end, all servers with
    /// this key must print the same lines, in any order. A server whose reply matches `fail` is left out.
    #[serde(default, skip_serializing_if = "Requests::is_empty")]
    pub dump: Requests,
    /// Directories or files on the host that the program can read. Write `"PATH"`, or `"PATH:AT"` to make `PATH` appear
    /// at the absolute path `AT`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub mounts: Vec<Mount>,
    /// Ports that other nodes can reach even though the program binds them to the loopback address.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub publish: Vec<u16>,
    /// How to detect that a server is ready. The main phase begins when all servers are ready.
    pub ready: Option<Ready>,
    /// Known causes of exits. Each entry maps a name to a text. If a server exits and its last output contains the
    /// text, the name is appended to the failure's signature.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub exit_causes: BTreeMap<String, String>,
    /// Whether to treat a Rust or Go panic, or an uncaught Java exception, as ordinary output. By default, one in any
    /// thread or task fails the node.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_panics: bool,
    /// Whether to restart the server 100 ms after it exits, as a supervisor would. A panic, a fatal signal or an
    /// exit with one of the `exit_causes` still fails the run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restart_on_exit: bool,
    /// Whether standard output is a terminal, which makes most programs flush each line. The default is true.
    pub terminal: Option<bool>,
    /// Other releases of the server, by name. The fault `restart_as` switches a node to one of them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub versions: BTreeMap<String, Version>,
    /// For the role `client`: the model against which the history of operations is checked.
    pub history: Option<CheckSettings>,
    /// For the role `client`: how the built-in client and the steps reach the servers. A client that has neither
    /// `operations` nor a program only opens connections.
    pub connect: Option<Connect>,
    /// For the role `client`: the requests that the built-in client sends for each operation of the model. Use this
    /// instead of a client program.
    #[serde(default, skip_serializing_if = "Operations::is_empty")]
    pub operations: Operations,
    /// The number of keys that `operations` use. Set it if the keys must exist beforehand. By default, the workload
    /// chooses its keys, and may retire them.
    #[schemars(range(min = 1, max = 1000))]
    pub keys: Option<u64>,
    /// The greatest length of `{value}` in `operations`, in bytes, rounded down to a multiple of 4. The default is 24.
    /// If a request states a length, as in `$8\r\n{value}`, all values have this one length, and the default is 8.
    #[schemars(range(min = 8, max = 16_777_216))]
    pub value_bytes: Option<usize>,
    /// For the model `mutex`: whether the servers free a lock whose owner has gone, as with a lease or a session. By
    /// default, the final workload releases such a lock before it requires that the lock can be acquired.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub leases: bool,
}

fn one() -> usize {
    1
}

/// A directory or a file on the host, and the absolute path at which a program sees it.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct Mount {
    pub host: String,
    pub at: String,
}

impl TryFrom<String> for Mount {
    type Error = String;

    fn try_from(text: String) -> Result<Mount, String> {
        match text.rsplit_once(':').unwrap_or((&text, &text)) {
            (host, at) if !host.is_empty() && at.starts_with('/') && at != "/" => {
                Ok(Mount { host: host.to_owned(), at: at.to_owned() })
            }
            _ => Err(format!("expected an absolute path below `/`, or \"PATH:AT\" as in \"app:/app\", found {text:?}")),
        }
    }
}

impl From<Mount> for String {
    fn from(Mount { host, at }: Mount) -> String {
        if host == at { host } else { format!("{host}:{at}") }
    }
}

/// How to detect that a server is ready.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Ready {
    /// The server is ready when it prints a line that matches this regular expression.
    Line(Pattern),
    /// The server is ready when it accepts connections on this TCP port.
    Port(u16),
}

/// Another release of a role's program. All other keys of the role still apply.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Version {
    /// The executable of this release: a name to look up in `PATH`, or a path relative to the working directory.
    command: Option<String>,
    /// A binary of a Cargo workspace, as an alternative to `command`.
    bin: Option<String>,
    /// The directory of the Cargo workspace that contains `bin`. The default is the working directory.
    workspace: Option<String>,
    /// Command-line arguments that replace the role's `args`.
    pub args: Option<Vec<Template>>,
}

/// An executable is named as it is written, so that two files of one name differ.
pub(crate) fn installed(command: &str) -> Executable {
    Executable::installed(command).named(command)
}

/// The keys that say where an executable comes from.
#[derive(Clone, Copy)]
pub(crate) struct Source<'a> {
    pub command: Option<&'a str>,
    pub bin: Option<&'a str>,
    pub workspace: Option<&'a str>,
}

impl<'a> Source<'a> {
    /// Reads the keys from a table that has not been validated. A value that is not a string counts as absent.
    pub(crate) fn in_table(table: &'a toml::Value) -> Source<'a> {
        let text = |key| table.get(key)?.as_str();
        Source { command: text("command"), bin: text("bin"), workspace: text("workspace") }
    }

    pub(crate) fn executable(self) -> Option<Executable> {
        match self {
            Source { command: Some(command), .. } => Some(installed(command)),
            Source { bin: Some(bin), workspace: Some(directory), .. } => {
                Some(Executable::cargo(directory, bin).named(&format!("{directory}/{bin}")))
            }
            Source { bin, .. } => bin.map(|bin| Executable::cargo(".", bin)),
        }
    }

    /// The key that has no effect, if there is one, and why.
    pub(crate) fn first_error(self) -> Option<(&'static str, &'static str)> {
        match self {
            Source { command: Some(_), bin: Some(_), .. } => Some(("bin", "use either `command` or `bin`")),
            Source { bin: None, workspace: Some(_), .. } => Some(("workspace", "it needs `bin`")),
            _ => None,
        }
    }
}

impl Version {
    fn source(&self) -> Source<'_> {
        Source { command: self.command.as_deref(), bin: self.bin.as_deref(), workspace: self.workspace.as_deref() }
    }

    pub(crate) fn executable(&self) -> Option<Executable> {
        self.source().executable()
    }
}

impl Role {
    fn source(&self) -> Source<'_> {
        Source { command: self.command.as_deref(), bin: self.bin.as_deref(), workspace: self.workspace.as_deref() }
    }

    pub(crate) fn executable(&self) -> Option<Executable> {
        self.source().executable()
    }

    /// Whether something happens on its nodes before their first start.
    pub(crate) fn needs_preparation(&self) -> bool {
        !self.disk.is_empty() || !self.init.is_empty()
    }

    /// The first wrong key, with its error. Placeholders and requests are left to [`Params`](super::params::Params).
    pub(crate) fn first_error(&self, is_client: bool) -> Option<(String, Diagnostic)> {
        let unused = |(key, why): (&str, &str)| {
            (key.to_owned(), Diagnostic::error(format!("`{key}` has no effect here")).help(why))
        };
        let in_version = |(name, version): (&String, &Version)| match version.source().first_error().map(unused) {
            None if version.executable().is_none() && version.args.is_none() => {
                Some((format!("versions.{name}"), Diagnostic::error("expected `command`, `bin` or `args`, found none")))
            }
            error => error.map(|(key, problem)| (format!("versions.{name}.{key}"), problem)),
        };
        let relative = |(key, path): (&str, &String)| {
            let problem = || Diagnostic::error(format!("expected an absolute path, found `{path}`"));
            (!path.starts_with('/')).then(|| (key.to_owned(), problem()))
        };
        let mut paths =
            self.files.keys().map(|path| ("files", path)).chain(self.disk.keys().map(|path| ("disk", path)));
        let has_port = self.connect.as_ref().is_some_and(|connect| connect.port.is_some());
        let nothing_runs = self.executable().is_none() && self.operations.is_empty() && !has_port;
        let expected =
            if is_client { "`operations`, `connect.port`, `command` or `bin`" } else { "`command` or `bin`" };
        let is_built = self.bin.is_some() || self.versions.values().any(|version| version.bin.is_some());
        let built_in_root =
            (is_built && self.root.is_some()).then_some(("root", "it needs `command` in place of `bin`"));
        (self.unused_key(is_client).or(self.source().first_error()).or(built_in_root).map(unused))
            .or(nothing_runs.then(|| (String::new(), Diagnostic::error(format!("expected {expected}, found none")))))
            .or_else(|| paths.find_map(relative))
            .or_else(|| self.versions.iter().find_map(in_version))
    }

    /// The first key that would have no effect, and why.
    fn unused_key(&self, is_client: bool) -> Option<(&'static str, &'static str)> {
        let of_program = [
            ("args", !self.args.is_empty()),
            ("publish", !self.publish.is_empty()),
            ("allow_panics", self.allow_panics),
        ];
        let of_server = [
            ("exit_causes", !self.exit_causes.is_empty()),
            ("ready", self.ready.is_some()),
            ("restart_on_exit", self.restart_on_exit),
            ("versions", !self.versions.is_empty()),
            ("disk", !self.disk.is_empty()),
            ("init", !self.init.is_empty()),
            ("after_start", !self.after_start.is_empty()),
            ("dump", !self.dump.is_empty()),
        ];
        let [history, operations, connect, keys, value_bytes] = [
            ("history", self.history.is_some()),
            ("operations", !self.operations.is_empty()),
            ("connect", self.connect.is_some()),
            ("keys", self.keys.is_some()),
            ("value_bytes", self.value_bytes.is_some()),
        ];
        let has_program = self.executable().is_some();
        let of_output = self.history.as_ref().and_then(CheckSettings::key_of_programs);
        let is_hidden = self.disk.keys().any(|path| self.files.contains_key(path));
        let is_counter = self.history.as_ref().and_then(CheckSettings::model) == Some(Model::Counter);
        let has_locks = operations.1 && self.history.as_ref().and_then(CheckSettings::model) == Some(Model::Lock);
        let rules: [(_, &[_], _); 11] = [
            (
                operations.1,
                &[(of_output.unwrap_or_default(), of_output.is_some())],
                "the built-in client sets it automatically",
            ),
            (is_hidden, &[("disk", true)], "one of its paths is also in `files`, which hides it"),
            (!is_client, &[history, operations, connect, keys, value_bytes], "it applies only to the role `client`"),
            (is_client, &of_server, "it applies only to servers"),
            (has_program, &[operations], "a client can have either a program or `operations`"),
            (is_client && !has_program, &of_program, "it needs `command` or `bin`"),
            (!has_program && !operations.1, &[history], "it needs `operations` or a program"),
            (!self.operations.has_keys(), &[keys], "it needs operations with `{key}`"),
            (!operations.1, &[value_bytes], "it needs `operations`"),
            (is_counter, &[value_bytes], "the `{value}` of a counter is an amount"),
            (!has_locks, &[("leases", self.leases)], "it needs the `operations` of the model `mutex`"),
        ];
        let mut applying = rules.into_iter().filter(|(applies, ..)| *applies);
        applying.find_map(|(_, keys, why)| Some((keys.iter().find(|(_, is_set)| *is_set)?.0, why)))
    }
}
