//! The table `[system.roles.NAME]`: what the nodes of a role run, and which of its keys can be combined.

use std::collections::BTreeMap;

use crate::environment::EnvFile;
use check::jepsen::Model;
use schemars::JsonSchema;
use seedbed::Time;
use seedbed::scenario::Diagnostic;
use seedbed_linux::program::{BuildOptions, Executable};
use serde::{Deserialize, Serialize};

use super::connect::Connect;
use super::dependencies::Condition;
use super::events::Pattern;
use super::files::Entry;
use super::history::CheckSettings;
use super::operations::{Kind, Operations};
use super::request::{Request, Requests};
use super::source::Source;
use super::suite::Suite;
use super::{UnusedKey, first_set, no_effect};
use crate::servers::base::template::Template;

/// The longest host name that Linux accepts (`HOST_NAME_MAX`).
const MAX_HOSTNAME_BYTES: usize = 64;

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
    /// A binary of a Cargo workspace, as an alternative to `command`: `"NAME"` in the working directory, or
    /// `"DIRECTORY/NAME"`. `dst` builds it with instrumented atomics, so that threads can also be preempted at locks.
    bin: Option<String>,
    /// The Cargo features with which `bin` is built.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    features: Vec<String>,
    /// Whether `bin` is built without its default features.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    no_default_features: bool,
    /// The Cargo profile with which `bin` is built, such as `"release"`. The default is `"dev"`.
    profile: Option<String>,
    /// The container image that lies below the disk of each node, and in which all commands on the node are looked up.
    /// A value that begins with `.` or `/` is the path of an OCI layout, an archive or a plain root directory. Any
    /// other is a reference for Docker, Podman or Skopeo. `command` replaces the image's entry point and its command,
    /// and `args` replaces only its command.
    pub image: Option<String>,
    /// The user of the program and of all commands on its node, as `USER` or `USER:GROUP`, by name or number. The
    /// default is that of the image.
    pub user: Option<String>,
    /// The working directory on the node. The default is that of the image, or else `/`.
    pub working_dir: Option<String>,
    /// The host name that programs see, which is also an alias. The default is the name of the node.
    pub hostname: Option<String>,
    /// Further names that resolve to those nodes of the role that have started a program.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub aliases: Vec<String>,
    /// The roles for which a server waits before its first start.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub depends_on: BTreeMap<String, Condition>,
    /// The program's command-line arguments.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub args: Vec<Template>,
    /// The program's environment variables. None are inherited from the host.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub env: BTreeMap<String, Template>,
    /// Files with further variables, in the syntax of Docker Compose. They are read at each run, and their values are
    /// masked in all output. A later file overrides an earlier one, and `env` overrides all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub env_file: Vec<EnvFile>,
    /// The files and directories with which a node begins, by absolute path. A string is the text of a read-only file,
    /// and `{}` is an empty directory on a server's disk.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub files: BTreeMap<String, Entry>,
    /// The directories that stand for shared volumes: the name of each volume, by its path. Each node still has its own
    /// copy, and a run says so if a node asks for a file that only another one has.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub shared_volumes: BTreeMap<String, String>,
    /// Commands that run on a server before its first start, and again after its disk is wiped.
    #[serde(default, skip_serializing_if = "Requests::is_empty")]
    pub init: Requests,
    /// Commands that run on a server before each of its starts but the first, such as a repair of its log. If one fails,
    /// they begin again after a second.
    #[serde(default, skip_serializing_if = "Requests::is_empty")]
    pub before_restart: Requests,
    /// Steps that run on a server after each of its starts, as soon as it is ready. Each is repeated until it succeeds.
    #[serde(default, skip_serializing_if = "Requests::is_empty")]
    pub after_start: Requests,
    /// Steps that run on a server after the heal, and whose last reply lists its data. In the end, all servers with
    /// this key must have the same lines, in any order. A server is left out if its reply matches `fail`, or if a
    /// `call` returns null. If the client is a test suite, the dump shows the effects of its requests instead, and each
    /// line is the name of a table, a tab or a space, and a row.
    #[serde(default, skip_serializing_if = "Requests::is_empty")]
    pub dump: Requests,
    /// Ports that other nodes can reach even though the program binds them to the loopback address.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub publish: Vec<u16>,
    /// How to detect that a server is ready. The main phase begins when all servers are ready.
    pub ready: Option<Ready>,
    /// Known causes of exits. Each entry maps a name to a text. If a server exits and its last output contains the
    /// text, the name is appended to the failure's signature.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub exit_causes: BTreeMap<String, String>,
    /// Whether to restart the server 100 ms after it exits, as a supervisor would. A panic, a fatal signal or an
    /// exit with one of the `exit_causes` still fails the run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restart_on_exit: bool,
    /// Whether standard output is a terminal, on which most programs flush each line, or else a pipe. The default is
    /// true, except for a test suite.
    pub terminal: Option<bool>,
    /// The executables of other releases of the server, by name, each in the form of a `command`. The key `version`
    /// selects one of them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub versions: BTreeMap<String, String>,
    /// For the role `client`: the model against which the history of operations is checked.
    pub history: Option<CheckSettings>,
    /// For the role `client`: makes its command a test suite, in which each failing test is a bug.
    pub tests: Option<Suite>,
    /// For the role `client`: how the built-in client and the steps reach the servers. A client that has neither
    /// `operations` nor a program only opens connections.
    pub connect: Option<Connect>,
    /// For the role `client`: the requests that the built-in client sends for each operation of the model. If the
    /// role has a program, this is the list of the operations that it performs on request.
    #[serde(default, skip_serializing_if = "Operations::is_empty")]
    pub operations: Operations,
    /// Further operations of the client program, which are not a part of the model. The program makes their choices
    /// and checks their results itself.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub custom: Vec<String>,
    /// Whether one process of the client program serves all sessions of its node at the same time.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub concurrent: bool,
    /// The number of keys that `operations` use. Set it if the keys must exist beforehand. By default, the workload
    /// chooses its keys, and may retire them.
    #[schemars(range(min = 1, max = 1000))]
    pub keys: Option<u64>,
    /// The greatest length of `{value}` in `operations`, in bytes, rounded down to a multiple of 4. The default is 24.
    /// If a request states a length, as in `$8\r\n{value}`, all values have this one length, and the default is 8.
    #[schemars(range(min = 8, max = 16_777_216))]
    pub value_bytes: Option<usize>,
    /// The most bytes that the servers keep under one key. After the heal, a key that an append could take beyond
    /// this limit is replaced with `put` first. By default, every key must accept appends.
    pub size_limit: Option<usize>,
    /// For the model `mutex`: the duration of a lease, after which the servers may give the lock to another client. It
    /// is `true` if they free a lock only when its owner has gone, as with a session. By default they never do, so the
    /// final workload releases such a lock before it requires that the lock can be acquired.
    #[serde(default, skip_serializing_if = "Leases::is_never")]
    pub leases: Leases,
}

/// Whether the servers free a lock without its release, or how long after the start of its acquire they may do so.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "expected the duration of a lease such as \"10s\", or `true` for a session")]
pub(crate) enum Leases {
    Switch(bool),
    Lasting(Time),
}

impl Default for Leases {
    fn default() -> Leases {
        Leases::Switch(false)
    }
}

impl Leases {
    pub(crate) fn is_never(&self) -> bool {
        *self == Leases::Switch(false)
    }

    pub(crate) fn duration(self) -> Option<Time> {
        if let Leases::Lasting(duration) = self { Some(duration) } else { None }
    }
}

fn one() -> usize {
    1
}

/// How to detect that a server is ready.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Ready {
    /// The server is ready when it prints a line that matches this regular expression.
    Line(Pattern),
    /// The server is ready when it accepts connections on this TCP port.
    Port(u16),
    /// The server is ready when this step first succeeds on its node. Without `run`, `send` or `http`, it runs the
    /// `HEALTHCHECK` of the image.
    Check(Box<Request>),
    /// The program is a job, such as a migration. It is ready when it has exited with code 0, and does not run again.
    Exit,
}

impl Role {
    fn source(&self) -> Source<'_> {
        let options = BuildOptions {
            features: self.features.clone(),
            no_default_features: self.no_default_features,
            profile: self.profile.clone(),
        };
        Source { command: self.command.as_deref(), bin: self.bin.as_deref(), options }
    }

    /// The executable that `command` or `bin` names, if one of them is set.
    pub(crate) fn executable(&self) -> Option<Executable> {
        self.source().executable()
    }

    /// Whether the nodes run a program, which is either an executable or the entry point of an image.
    pub(crate) fn has_program(&self) -> bool {
        self.executable().is_some() || (self.image.is_some() && !self.is_built_in_client())
    }

    /// Whether the role sends requests or only connects. Its image then provides only the commands that it runs.
    fn is_built_in_client(&self) -> bool {
        !self.operations.are_calls() && (self.connect.is_some() || !self.operations.is_empty())
    }

    /// Whether an entry of `files` is written to the disk before the first start. With an image, the disk is an overlay
    /// on that image. Directories and the host's files then join the lower layer, and need no copy.
    pub(crate) fn writes(&self, entry: &Entry) -> bool {
        let lies_below_disk = self.image.is_some() && matches!(entry, Entry::Host { .. } | Entry::Directory {});
        entry.is_writable() && !lies_below_disk
    }

    pub(crate) fn has_writable_files(&self) -> bool {
        self.files.values().any(|entry| self.writes(entry))
    }

    /// Whether its nodes write files or run steps before their first start.
    pub(crate) fn needs_preparation(&self) -> bool {
        self.has_writable_files() || !self.init.is_empty()
    }

    /// Checks the keys of the role whose table is at the key `table`. Placeholders and requests are left to
    /// [`Params`](super::params::Params).
    pub(crate) fn validate(&self, table: &str, is_client: bool) -> Result<(), Diagnostic> {
        if let Some((key, why)) = self.unused_key(is_client).or(self.source().first_error()) {
            return Err(no_effect(key, why).key(format!("{table}.{key}")));
        }
        if self.bin.is_some() && self.image.is_some() {
            return Err(no_effect("image", "it needs `command` in place of `bin`").key(format!("{table}.image")));
        }
        if let Some(name) = self.hostname.as_ref().filter(|name| name.len() > MAX_HOSTNAME_BYTES) {
            let title = format!("expected a host name of at most {MAX_HOSTNAME_BYTES} bytes, found {}", name.len());
            return Err(Diagnostic::error(title).key(format!("{table}.hostname")));
        }

        let has_port = self.connect.as_ref().is_some_and(|connect| connect.port.is_some());
        if !self.has_program() && self.operations.is_empty() && !has_port {
            let expected =
                if is_client { "`operations`, `connect.port`, `command` or `bin`" } else { "`command` or `bin`" };
            return Err(Diagnostic::error(format!("expected {expected}, found none")).key(format!("{table}.")));
        }

        Ok(())
    }

    /// The first key that would have no effect, and why.
    fn unused_key(&self, is_client: bool) -> Option<UnusedKey> {
        if !self.operations.is_empty()
            && let Some(key) = self.history.as_ref().and_then(CheckSettings::key_of_programs)
        {
            return Some((key, "the built-in client sets it automatically"));
        }
        self.key_for_other_role(is_client)
            .or_else(|| self.key_for_other_client(is_client))
            .or_else(|| self.key_for_other_operations())
    }

    /// Finds a key for clients in the role of a server, or a key for servers in the role `client`.
    fn key_for_other_role(&self, is_client: bool) -> Option<UnusedKey> {
        if !is_client && let Some(key) = self.key_of_clients() {
            return Some((key, "it applies only to the role `client`"));
        }
        if is_client && let Some(key) = self.key_of_servers() {
            return Some((key, "it applies only to servers"));
        }
        if is_client && self.has_writable_files() {
            return Some(("files", "only servers can have writable files and empty directories"));
        }

        None
    }

    /// Finds a key that applies only to another kind of client. A client can be a test suite, a program, or the
    /// built-in client that sends requests.
    fn key_for_other_client(&self, is_client: bool) -> Option<UnusedKey> {
        let has_program = self.has_program();
        let has_operations = !self.operations.is_empty();

        if self.tests.is_some() && (!has_program || has_operations || self.history.is_some()) {
            return Some(("tests", "it needs a command, and neither `operations` nor `history`"));
        }
        if has_operations && has_program && !self.operations.are_calls() {
            return Some(("operations", "a client program needs a list of its operations, and no requests"));
        }
        if has_operations && !has_program && self.operations.are_calls() {
            return Some(("operations", "a list of operations needs a client program in `command` or `bin`"));
        }
        if !self.operations.are_calls()
            && let Some(key) = first_set([("custom", !self.custom.is_empty()), ("concurrent", self.concurrent)])
        {
            return Some((key, "it needs a client program with a list of its `operations`"));
        }
        if is_client
            && !has_program
            && let Some(key) = self.key_of_programs()
        {
            return Some((key, "it needs `command` or `bin`"));
        }
        if self.terminal.is_some() && is_client && !has_program {
            return Some(("terminal", "it needs `command` or `bin`"));
        }
        if self.history.is_some() && !has_program && !has_operations {
            return Some(("history", "it needs `operations` or a program"));
        }

        None
    }

    /// Finds a key that applies only to operations or to a model that the role does not have.
    fn key_for_other_operations(&self) -> Option<UnusedKey> {
        let has_operations = !self.operations.is_empty();
        let model = self.history.as_ref().and_then(CheckSettings::model);

        if self.keys.is_some() && !self.operations.has_keys() {
            return Some(("keys", "it needs operations with `{key}`"));
        }
        if self.value_bytes.is_some() && !has_operations {
            return Some(("value_bytes", "it needs `operations`"));
        }
        if self.value_bytes.is_some() && model == Some(Model::Counter) {
            return Some(("value_bytes", "the `{value}` of a counter is an amount"));
        }
        if self.size_limit.is_some() && !(self.operations.has(Kind::Put) && self.operations.has(Kind::Append)) {
            return Some(("size_limit", "it needs the operations `put` and `append`"));
        }
        let has_locks = has_operations && model == Some(Model::Lock);
        if !self.leases.is_never() && !has_locks {
            return Some(("leases", "it needs the `operations` of the model `mutex`"));
        }
        if self.leases.duration() == Some(Time::ZERO) {
            return Some((
                "leases",
                "a lease of zero excludes nobody; give the time for which the servers keep a lock",
            ));
        }
        None
    }

    /// The first key that is set and applies only to the role `client`.
    fn key_of_clients(&self) -> Option<&'static str> {
        first_set([
            ("history", self.history.is_some()),
            ("operations", !self.operations.is_empty()),
            ("connect", self.connect.is_some()),
            ("tests", self.tests.is_some()),
            ("keys", self.keys.is_some()),
            ("value_bytes", self.value_bytes.is_some()),
        ])
    }

    /// The first key that is set and applies only to servers.
    fn key_of_servers(&self) -> Option<&'static str> {
        first_set([
            ("exit_causes", !self.exit_causes.is_empty()),
            ("ready", self.ready.is_some()),
            ("depends_on", !self.depends_on.is_empty()),
            ("restart_on_exit", self.restart_on_exit),
            ("versions", !self.versions.is_empty()),
            ("init", !self.init.is_empty()),
            ("before_restart", !self.before_restart.is_empty()),
            ("after_start", !self.after_start.is_empty()),
            // A client program may embed the store, so a client can have a dump that consists of calls.
            ("dump", self.dump.iter().any(|step| step.call.is_none())),
        ])
    }

    /// The first key that is set and applies only to a role with an executable.
    fn key_of_programs(&self) -> Option<&'static str> {
        first_set([("args", !self.args.is_empty()), ("publish", !self.publish.is_empty())])
    }
}
