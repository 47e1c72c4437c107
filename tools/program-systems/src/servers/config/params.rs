//! The table `[system]` with the values that one run has drawn, and the nodes that follow from it.
//!
//! The nodes of a run share one [`Params`], so it also records the progress of the setup.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::{BTreeMap, VecDeque};

use crate::environment::Resolved;
use schemars::JsonSchema;
use seedbed::scenario::Diagnostic;
use seedbed::system::{Release, note_release, refuse, setup_time_left};
use seedbed::{NodeId, node, rand};
use serde::{Deserialize, Serialize};

use super::connect::Connect;
use super::events::{self, Event, Pattern};
use super::folds::{Invariant, Selector};
use super::history::CheckSettings;
use super::operations::Operations;
use super::request::Requests;
use super::role::Role;
use crate::servers::base::search;
use crate::servers::base::template::{self, CLIENT, Node, Scope, Settings, Values};

/// The version that a role's own keys describe.
pub(crate) const BASE: &str = "base";

/// The number of keys with which the built-in client begins, unless the role sets `keys`.
const DEFAULT_KEYS: u64 = 3;

/// The settings of the system `programs`, which runs unmodified executables.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Params {
    /// The roles of the nodes, by name. Workloads run on the role `client`, and all other roles are servers.
    pub(crate) roles: BTreeMap<String, Role>,
    /// User-defined placeholders, by name. Use a setting to draw a value that is part of a longer string, and a table
    /// of settings to draw several values together. `{ include = PATH }` is the text of a file, without placeholders.
    #[serde(default, deserialize_with = "template::read_settings", skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(with = "BTreeMap<String, template::Setting>")]
    pub(crate) settings: Settings,
    /// Placeholders whose values come from the environment at each run, and are masked in all output. With
    /// `token = "${TOKEN}"` or `token = "${TOKEN:-default}"`, a text can use `{variables.token}`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) variables: BTreeMap<String, String>,
    /// A file such as `.env`, with the variables that the environment lacks. The path is relative to the working
    /// directory, and the file may be missing.
    pub(crate) variables_file: Option<String>,
    /// The keys that each run draws for itself, even if it shares its setup with others: `settings.NAME`,
    /// `roles.client.env.NAME` and `roles.client.value_bytes`. They are absent during the setup. A client program then
    /// receives its further variables with a request.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) per_run: Vec<String>,
    /// The packages that provide the executables and the host's files. They are listed in the error if one of those is
    /// missing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) packages: Vec<String>,
    /// An executable that shell lines start, as a list of candidates of which the first that exists is used. Each is a
    /// name to look up in `PATH`, or a path that may contain `*`. All nodes see its installation, and have its
    /// directory in their `PATH`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) installation: Vec<String>,
    /// How the servers print their releases: for the name of each software, a regular expression whose first group is
    /// the version. The summary of a sweep then names the release and its guarantees.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) releases: BTreeMap<String, Pattern>,
    /// Steps that run once, in order, after all servers are ready.
    #[serde(default, skip_serializing_if = "Requests::is_empty")]
    pub(crate) setup: Requests,
    /// Whether the setup ends with a smoke test of the client's `operations`. Without it, the faults meet servers that
    /// have served no operation yet, and the smoke test takes place only if the run does not pass.
    #[serde(default = "yes")]
    #[schemars(extend("chance" = 0.25))]
    pub(crate) smoke_test: bool,
    /// Named lists of steps, which the fault `action` can run.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) actions: BTreeMap<String, Requests>,
    /// The entry of `versions` that the nodes run, until the fault `reconfigure` changes it. A role without that entry
    /// runs its own executable, which is the version `"base"`.
    #[serde(default = "base")]
    pub(crate) version: String,
    /// Events that are recognized in the programs' output. Triggers and expectations refer to an event `leader` as
    /// `program.leader`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) events: BTreeMap<String, Event>,
    /// Named fault targets, whose nodes are determined by events.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) selectors: BTreeMap<String, Selector>,
    /// Properties that the events must satisfy. A violation of `one-leader` has the signature `invariant:one-leader`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) invariants: BTreeMap<String, Invariant>,
    /// The progress of each server during the setup. The first incarnations of all nodes share this map.
    #[serde(skip)]
    pub(crate) starts: RefCell<BTreeMap<NodeId, Start>>,
    /// Whether the workload `ready` has begun.
    #[serde(skip)]
    pub(crate) has_set_up: Cell<bool>,
    /// Whether the smoke test has begun. It tries the operations without faults, to find mistakes in the scenario.
    #[serde(skip)]
    pub(crate) has_smoke_test_begun: Cell<bool>,
    /// Whether the smoke test has found that the servers close a connection after one operation.
    #[serde(skip)]
    pub(crate) has_single_use_connections: Cell<bool>,
    /// The cached result of [`Params::outside`].
    #[serde(skip)]
    pub(super) outside: OnceCell<Result<Resolved, Diagnostic>>,
    /// The cached result of [`Params::nodes`].
    #[serde(skip)]
    nodes: OnceCell<Vec<Node>>,
    /// The cached result of [`Params::operations`].
    #[serde(skip)]
    operations: OnceCell<Operations>,
    /// The result of [`Params::connect`] if the role `client` has no table `connect`.
    #[serde(skip)]
    default_connect: Connect,
}

/// How far a server has come during the setup, and what it has printed last.
#[derive(Clone, Default)]
pub(crate) struct Start {
    /// Whether its program has been started.
    pub has_started: bool,
    /// Whether it has met its key `ready`, unless that is a port.
    pub is_ready: bool,
    /// Why its health check has last failed.
    pub failed_check: Option<String>,
    /// Whether the steps of `after_start` have succeeded.
    pub has_run_steps: bool,
    pub last_lines: VecDeque<String>,
}

fn yes() -> bool {
    true
}

fn base() -> String {
    BASE.to_owned()
}

impl Params {
    /// All nodes in the order of their ids: the servers, sorted by the names of their roles, and then the clients.
    pub(crate) fn nodes(&self) -> &[Node] {
        self.nodes.get_or_init(|| {
            let (clients, servers): (Vec<_>, Vec<_>) = self.roles.iter().partition(|(name, _)| *name == CLIENT);
            let mut nodes = Vec::new();
            for (name, role) in servers.into_iter().chain(clients) {
                for index in 0..role.count {
                    let id = NodeId::new(u16::try_from(nodes.len()).expect("the ids of nodes have 16 bits"));
                    nodes.push(Node { id, name: format!("{name}-{index}"), role: name.clone(), index });
                }
            }
            nodes
        })
    }

    /// The running node, which must be a server or a client.
    pub(crate) fn this(&self) -> &Node {
        let this = node::this();
        self.nodes().iter().find(|node| node.id == this).expect("an operator leaves its steps to other nodes")
    }

    /// The nodes of a name or a role that has been validated.
    pub(crate) fn named(&self, name: &str) -> Vec<&Node> {
        template::named(self.nodes(), name).expect("the name has been validated")
    }

    /// The scope in which templates are filled in on the node `this`. `values` are additional placeholders.
    pub(crate) fn scope<'a>(&'a self, this: &'a Node, values: &'a Values) -> Scope<'a> {
        Scope { nodes: self.nodes(), this, values, settings: &self.settings, variables: self.variable_values() }
    }

    /// The operations of the built-in client in this run. A client program may have more, if its model is drawn.
    pub(crate) fn operations(&self) -> &Operations {
        let client = &self.roles[CLIENT];
        let model = || client.history.clone().unwrap_or_default().model();
        self.operations.get_or_init(|| client.operations.restricted_to(model()))
    }

    /// The nodes whose roles have a `dump`.
    pub(crate) fn replicas(&self) -> impl Iterator<Item = &Node> {
        self.nodes().iter().filter(|node| !self.roles[&node.role].dump.is_empty())
    }

    pub(crate) fn connect(&self) -> &Connect {
        self.roles[CLIENT].connect.as_ref().unwrap_or(&self.default_connect)
    }

    /// The nodes with which the built-in clients connect.
    pub(crate) fn servers(&self) -> Vec<&Node> {
        self.connect().servers(self.nodes()).expect("the name has been validated")
    }

    /// Picks one of the [servers](Params::servers) at random. It is not the `avoided` one, unless there is no other.
    pub(crate) fn draw_server(&self, avoided: Option<&Node>) -> &Node {
        let mut servers = self.servers();
        if servers.len() > 1 {
            servers.retain(|server| avoided.is_none_or(|avoided| server.id != avoided.id));
        }
        servers[rand::below(servers.len() as u64) as usize]
    }

    /// The number of objects with which the built-in client begins.
    pub(crate) fn keys(&self) -> u64 {
        let client = &self.roles[CLIENT];
        client.keys.unwrap_or(if client.operations.has_keys() { DEFAULT_KEYS } else { 1 })
    }

    /// The table `history` of the clients, with the placeholders in its level filled in.
    pub(crate) fn history(&self) -> Result<CheckSettings, Diagnostic> {
        let settings = self.roles[CLIENT].history.clone().unwrap_or_default();
        settings.filled(self.scope(self.named(CLIENT)[0], &Values::new()))
    }

    /// Reports the events and the release that a line of the running node's output shows.
    pub(crate) fn observe(&self, line: &str) {
        for (name, pattern) in &self.releases {
            if let Some(version) = search::captures(&pattern.0, line).and_then(|groups| groups.get(1)) {
                note_release(Release::new(name, version.as_str()));
            }
        }
        events::observe(&self.events, line);
    }

    /// Describes what a server has printed last during the setup.
    pub(crate) fn last_output(&self, server: &Node) -> String {
        let starts = self.starts.borrow();
        let lines = starts.get(&server.id).into_iter().flat_map(|start| &start.last_lines);
        let lines: String = lines.map(|line| format!("\n    {line}")).collect();
        if lines.is_empty() {
            format!("{} printed nothing", server.name)
        } else {
            format!("the last output of {}:{lines}", server.name)
        }
    }

    /// Ends the run with an error of its setup.
    pub(crate) fn refuse_setup(&self, error: Diagnostic) {
        refuse(self.with_last_output(error));
    }

    /// Adds the last output of the first server of each role to the help of an error. A server often knows better than
    /// its client why a request has failed.
    pub(crate) fn with_last_output(&self, error: Diagnostic) -> Diagnostic {
        let mut paragraphs = Vec::from_iter(error.help.clone());
        for server in self.nodes().iter().filter(|node| node.index == 0) {
            let has_printed = self.starts.borrow().get(&server.id).is_some_and(|start| !start.last_lines.is_empty());
            if has_printed {
                paragraphs.push(self.last_output(server));
            }
        }
        let help = (!paragraphs.is_empty()).then(|| paragraphs.join("\n"));
        Diagnostic { help, ..error }
    }

    /// Whether a workload may begin. If the scenario omits its setup, the run ends with an error.
    pub(crate) fn is_set_up(&self) -> bool {
        let client = &self.roles[CLIENT];
        let is_needed = !self.setup.is_empty() || !client.operations.is_empty() || client.tests.is_some();
        let is_skipped = is_needed && !self.has_set_up.get() && setup_time_left().is_none();
        if is_skipped {
            let help = "add a [[workload]] with name = \"ready\", phase = \"setup\" and on = \"client-0\"";
            refuse(Diagnostic::error("the workload `ready`, which sets up the cluster, has not run").help(help));
        }
        !is_skipped
    }
}
