//! The keys of `[system]`, and what the nodes of a run share.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use schemars::JsonSchema;
use seedbed::check::transactions::{Isolation, Level, Order};
use seedbed::program::Executable;
use seedbed::scenario::{Diagnostic, suggest};
use seedbed::{NodeId, Time};
use serde::{Deserialize, Serialize};

use super::services::Services;
use super::topology::Topology;
use crate::programs::Source;

/// The node, and what its clients ask of it.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "MaelstromParams")]
pub(crate) struct Params {
    /// The requests of the clients, and their check.
    pub(super) workload: Workload,
    /// The node's executable: a name in PATH, or a path from the working directory.
    command: Option<String>,
    /// In place of `command`: a binary of a Cargo workspace, which is built with counted atomics.
    bin: Option<String>,
    /// The folder of that workspace, if it is not the working directory.
    workspace: Option<String>,
    /// The node's arguments.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) args: Vec<String>,
    /// The variables of the node's environment. Nothing is inherited.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) env: BTreeMap<String, String>,
    /// Absolute paths of this machine that the node can read, such as a script and its interpreter's library.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) mounts: Vec<String>,
    /// The number of nodes.
    #[serde(default = "five")]
    #[schemars(range(min = 1, max = 100))]
    pub(super) nodes: usize,
    /// The number of clients. They are assigned to the nodes in turn.
    #[serde(default = "five")]
    #[schemars(range(min = 1, max = 500))]
    pub(super) clients: usize,
    /// How long a client waits for a reply: 1s for lin-kv, and otherwise 5s.
    pub(super) timeout: Option<Time>,
    /// The least share of the operations of the main phase that must succeed, 0 to 1.
    #[schemars(range(min = 0, max = 1))]
    pub(super) availability: Option<f64>,
    /// For broadcast: the neighbours that are suggested to each node; grid by default.
    pub(super) topology: Option<Topology>,
    /// For transactions: the isolation level, by its name in Elle; strict-serializable by default.
    consistency_model: Option<String>,
    /// The number of keys in use at a time: 3 for lin-kv, 4 for kafka, and 10 for transactions.
    #[schemars(range(min = 1, max = 1000))]
    key_count: Option<u64>,
    /// The most reads and writes of a transaction; 4 by default.
    #[schemars(range(min = 1, max = 1000))]
    max_txn_length: Option<u64>,
    /// The number of writes after which a new key takes the place of a key: 16 for transactions, and 1024 for kafka.
    #[schemars(range(min = 1))]
    max_writes_per_key: Option<u64>,
    /// All nodes of a run share its parameters.
    #[serde(skip)]
    pub(super) shared: Rc<RefCell<Shared>>,
    #[serde(skip)]
    pub(super) services: Rc<RefCell<Services>>,
}

fn five() -> usize {
    5
}

/// A workload of Maelstrom.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "MaelstromWorkload")]
pub(super) enum Workload {
    Echo,
    UniqueIds,
    Broadcast,
    GSet,
    GCounter,
    PnCounter,
    Kafka,
    LinKv,
    TxnListAppend,
    TxnRwRegister,
}

/// The memory of the test, which no fault erases.
#[derive(Default)]
pub(super) struct Shared {
    /// For each node that has booted, the request of its initialization that it has yet to answer.
    pub unanswered: BTreeMap<NodeId, Option<&'static str>>,
    /// The number of values that clients have made up.
    pub values: u64,
    /// For each place among the keys in use, the number of writes to all keys that have had it.
    pub writes: BTreeMap<u64, u64>,
    /// For kafka: the highest offset that each key has acknowledged.
    pub ends: BTreeMap<String, i64>,
    /// The operations that have ended, and those that have succeeded.
    pub ended: u64,
    pub succeeded: u64,
    /// Whether an operation other than a read has succeeded.
    pub has_changed: bool,
}

impl Params {
    fn source(&self) -> Source<'_> {
        Source { command: self.command.as_deref(), bin: self.bin.as_deref(), workspace: self.workspace.as_deref() }
    }

    pub(super) fn executable(&self) -> Option<Executable> {
        self.source().executable()
    }

    pub(super) fn level(&self) -> Level {
        let named = self.consistency_model.as_deref().and_then(Level::named);
        named.unwrap_or(Isolation::Serializable.with(Order::RealTime))
    }

    pub(super) fn key_count(&self) -> u64 {
        self.key_count.unwrap_or(match self.workload {
            Workload::LinKv => 3,
            Workload::Kafka => 4,
            _ => 10,
        })
    }

    pub(super) fn max_txn_length(&self) -> u64 {
        self.max_txn_length.unwrap_or(4)
    }

    pub(super) fn max_writes_per_key(&self) -> u64 {
        self.max_writes_per_key.unwrap_or(if self.workload == Workload::Kafka { 1024 } else { 16 })
    }

    /// The first key that is wrong or has no effect, as a diagnostic.
    pub(super) fn mistake(&self) -> Option<Diagnostic> {
        let is_txn = matches!(self.workload, Workload::TxnListAppend | Workload::TxnRwRegister);
        let (is_kv, is_broadcast) = (self.workload == Workload::LinKv, self.workload == Workload::Broadcast);
        let has_new_keys = is_txn || self.workload == Workload::Kafka;
        let txn = "it is for the workloads with transactions";
        let in_vain = [
            ("topology", self.topology.is_some() && !is_broadcast, "it is for the workload broadcast"),
            (
                "key_count",
                self.key_count.is_some() && !has_new_keys && !is_kv,
                "it is for lin-kv, kafka and transactions",
            ),
            ("consistency_model", self.consistency_model.is_some() && !is_txn, txn),
            ("max_txn_length", self.max_txn_length.is_some() && !is_txn, txn),
            (
                "max_writes_per_key",
                self.max_writes_per_key.is_some() && !has_new_keys,
                "it is for kafka and transactions",
            ),
        ];
        let in_vain = in_vain.into_iter().find_map(|(key, is_in_vain, why)| is_in_vain.then_some((key, why)));
        if let Some((key, why)) = self.source().mistake().or(in_vain) {
            Some(Diagnostic::error(format!("`{key}` has no effect here")).key(key).help(why))
        } else if let Some(name) = self.consistency_model.as_deref().filter(|name| Level::named(name).is_none()) {
            let names: Vec<String> = Level::all().map(Level::name).collect();
            let help = suggest(name, "models", names.iter().map(String::as_str));
            Some(Diagnostic::error(format!("unknown consistency model `{name}`")).key("consistency_model").help(help))
        } else if let Some(path) = self.mounts.iter().find(|path| !path.starts_with('/')) {
            Some(Diagnostic::error(format!("expected an absolute path, found `{path}`")).key("mounts"))
        } else {
            self.executable()
                .is_none()
                .then(|| Diagnostic::error("the node has no executable").help("set `command` or `bin`"))
        }
    }
}
