//! The keys of `[system]`.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use schemars::JsonSchema;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};
use sim::NodeId;
use sim::program::Executable;

use super::output::{Event, Pattern, READY};
use super::template::Template;

/// The role on which workloads run.
pub(super) const CLIENT: &str = "client";

/// The programs of a scenario.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Params {
    /// What the nodes run, by role. Workloads run on the role `client`; all others are servers.
    #[serde(deserialize_with = "roles")]
    pub(super) roles: BTreeMap<String, Role>,
    /// Lines of output that are events. `leader` here is `program.leader` in triggers and expectations.
    #[serde(default, deserialize_with = "events", skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) events: BTreeMap<String, Event>,
    /// The nodes that have been ready. All nodes of a run share its parameters.
    #[serde(skip)]
    pub(super) ready: Rc<RefCell<BTreeSet<NodeId>>>,
}

/// The nodes of a role, and their program.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Role {
    /// The number of nodes.
    #[serde(default = "one")]
    #[schemars(range(min = 1, max = 100))]
    pub count: usize,
    /// An executable: a name in PATH, or a path from the working directory.
    command: Option<String>,
    /// In place of `command`: a binary of a Cargo workspace, which is built with counted atomics.
    bin: Option<String>,
    /// The folder of that workspace, if it is not the working directory.
    workspace: Option<String>,
    /// In place of `command`, for the role `client`: the built-in client for Redis' protocol.
    pub redis: Option<Redis>,
    /// The arguments.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub args: Vec<Template>,
    /// The whole environment.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub env: BTreeMap<String, Template>,
    /// Read-only files: the text of each, by its absolute path.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub files: BTreeMap<String, Template>,
    /// Ports that other nodes can reach although the program binds them on loopback.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub publish: Vec<u16>,
    /// The line with which a server says that it is ready. The main phase begins when all have printed it.
    pub ready: Option<Pattern>,
    /// Texts in the last output of a server that exits, each by the name that it adds to the failure's signature.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub exit_causes: BTreeMap<String, String>,
    /// Whether a panic of a Rust program is only output. By default it fails the node, in any thread or task.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_panics: bool,
}

/// The built-in client for Redis' protocol.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Redis {
    /// A node, or a role of which each connection draws a node.
    pub server: String,
    /// Its port.
    #[schemars(range(min = 1))]
    pub port: u16,
    /// The number of keys.
    #[schemars(range(min = 1, max = 100))]
    pub keys: u64,
    /// Whether four in five writes are APPEND, so that a read shows many earlier writes. Otherwise all are SET.
    pub append: bool,
}

impl Default for Redis {
    fn default() -> Redis {
        Redis { server: "server".to_owned(), port: 6379, keys: 3, append: false }
    }
}

fn one() -> usize {
    1
}

pub(super) fn executable(command: Option<&str>, bin: Option<&str>, workspace: Option<&str>) -> Option<Executable> {
    let built = |bin| match workspace {
        Some(folder) => Executable::cargo(folder, bin).named(&format!("{folder}/{bin}")),
        None => Executable::cargo(".", bin),
    };
    command.map(|command| Executable::installed(command).named(command)).or(bin.map(built))
}

impl Role {
    pub(super) fn executable(&self) -> Option<Executable> {
        executable(self.command.as_deref(), self.bin.as_deref(), self.workspace.as_deref())
    }

    /// The first key that would have no effect, and why.
    fn key_in_vain(&self, is_client: bool) -> Option<(&'static str, &'static str)> {
        let of_program = [
            ("command", self.command.is_some()),
            ("bin", self.bin.is_some()),
            ("args", !self.args.is_empty()),
            ("env", !self.env.is_empty()),
            ("files", !self.files.is_empty()),
            ("publish", !self.publish.is_empty()),
            ("allow_panics", self.allow_panics),
        ];
        let of_server = [("ready", self.ready.is_some()), ("exit_causes", !self.exit_causes.is_empty())];
        let rules: [(_, &[_], _); 5] = [
            (!is_client, &[("redis", self.redis.is_some())], "only the role `client` can have it"),
            (is_client, &of_server, "only a server can have it"),
            (self.redis.is_some(), &of_program, "with `redis` no program runs"),
            (self.command.is_some(), &[("bin", self.bin.is_some())], "a role has either `command` or `bin`"),
            (
                self.command.is_some() || self.redis.is_some(),
                &[("workspace", self.workspace.is_some())],
                "it needs `bin`",
            ),
        ];
        let mut applying = rules.into_iter().filter(|(applies, ..)| *applies);
        applying.find_map(|(_, keys, why)| Some((keys.iter().find(|(_, is_set)| *is_set)?.0, why)))
    }
}

/// A role that has something to run. As a type of its own, it gets the caret of its table.
struct Runnable(Role);

impl<'de> Deserialize<'de> for Runnable {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Runnable, D::Error> {
        let role = Role::deserialize(from)?;
        let has_code = role.executable().is_some() || role.redis.is_some();
        if has_code { Ok(Runnable(role)) } else { Err(Error::missing_field("command")) }
    }
}

fn roles<'de, D: Deserializer<'de>>(from: D) -> Result<BTreeMap<String, Role>, D::Error> {
    let roles = BTreeMap::<String, Runnable>::deserialize(from)?;
    for (name, Runnable(role)) in &roles {
        check_name::<D>(name)?;
        if let Some((key, why)) = role.key_in_vain(name == CLIENT) {
            return Err(Error::custom(format!("the role `{name}` cannot have `{key}`\nhelp: {why}")));
        }
    }
    if !roles.contains_key(CLIENT) {
        return Err(Error::missing_field(CLIENT));
    }
    Ok(roles.into_iter().map(|(name, Runnable(role))| (name, role)).collect())
}

fn events<'de, D: Deserializer<'de>>(from: D) -> Result<BTreeMap<String, Event>, D::Error> {
    let events = BTreeMap::<String, Event>::deserialize(from)?;
    for (name, event) in &events {
        check_name::<D>(name)?;
        if name == READY {
            return Err(Error::custom("the event `ready` is built in\nhelp: give a role the key `ready`"));
        } else if event.line.is_none() && event.json.is_none() {
            return Err(Error::missing_field("line"));
        }
    }
    Ok(events)
}

fn check_name<'de, D: Deserializer<'de>>(name: &str) -> Result<(), D::Error> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
    if name.starts_with(|c: char| c.is_ascii_alphabetic()) && name.chars().all(is_plain) {
        return Ok(());
    }
    Err(Error::custom(format!("expected a name of letters, digits, `-` and `_`, found {name:?}")))
}
