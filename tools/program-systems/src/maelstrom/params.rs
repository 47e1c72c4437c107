//! The keys of `[system]`, and what the nodes of a run share.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use schemars::JsonSchema;
use seedbed::check::transactions::{Isolation, Level, Order};
use seedbed::scenario::{Diagnostic, suggest};
use seedbed::{NodeId, Time};
use seedbed_linux::program::{BuildOptions, Executable};
use serde::{Deserialize, Serialize};

use super::services::Services;
use super::topology::Topology;
use crate::servers::config::source::Source;

/// The settings of the system `maelstrom`: the node's executable, and the requests that clients send to it.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "MaelstromParams")]
pub(crate) struct Params {
    /// The Maelstrom workload, which determines the clients' requests and how they are checked.
    pub(super) workload: Workload,
    /// The node's executable: a name to look up in `PATH`, or a path relative to the working directory.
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
    /// The node's command-line arguments.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) args: Vec<String>,
    /// The node's environment variables. None are inherited from the host.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) env: BTreeMap<String, String>,
    /// Absolute paths on the host that the node can read, such as a script and its interpreter's library.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) mounts: Vec<String>,
    /// The number of nodes.
    #[serde(default = "five")]
    #[schemars(range(min = 1, max = 100))]
    pub(super) nodes: usize,
    /// The number of clients. They are assigned to the nodes round-robin.
    #[serde(default = "five")]
    #[schemars(range(min = 1, max = 500))]
    pub(super) clients: usize,
    /// How long a client waits for a reply. The default is 1s for `lin-kv`, and 5s for other workloads.
    pub(super) timeout: Option<Time>,
    /// The minimum fraction of the operations in the main phase that must succeed, from 0 to 1.
    #[schemars(range(min = 0, max = 1))]
    pub(super) availability: Option<f64>,
    /// For `broadcast`: the topology that is suggested to the nodes. The default is `grid`.
    pub(super) topology: Option<Topology>,
    /// For transactions: the isolation level to check, as Elle names it. The default is `strict-serializable`.
    consistency_model: Option<String>,
    /// The number of keys in use at a time. The default is 3 for `lin-kv`, 4 for `kafka`, and 10 for transactions.
    #[schemars(range(min = 1, max = 1000))]
    key_count: Option<u64>,
    /// The maximum number of reads and writes in a transaction. The default is 4.
    #[schemars(range(min = 1, max = 1000))]
    max_txn_length: Option<u64>,
    /// The number of writes after which a key is replaced by a new one. The default is 16 for transactions, and 1024
    /// for `kafka`.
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

/// A Maelstrom workload.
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

/// The state of the test itself, which no fault erases.
#[derive(Default)]
pub(super) struct Shared {
    /// For each node that has booted, the initialization request that it has yet to answer, or `None` if it is ready.
    pub unanswered: BTreeMap<NodeId, Option<&'static str>>,
    /// The number of messages that have been sent, which is the `id` of the next.
    pub messages: u64,
    /// The number of unique values that clients have generated.
    pub values: u64,
    /// For each slot among the keys in use, the total number of writes to the keys that have occupied it.
    pub writes: BTreeMap<u64, u64>,
    /// For kafka: the highest acknowledged offset of each key.
    pub ends: BTreeMap<String, i64>,
    /// The numbers of operations of the main phase that have ended, and that have succeeded.
    pub ended: u64,
    pub succeeded: u64,
    /// Whether an operation other than a read has succeeded.
    pub has_changed: bool,
}

impl Params {
    /// The `id` of a new message. As in Maelstrom, no two messages of a run have the same.
    pub(super) fn next_message_id(&self) -> u64 {
        let mut shared = self.shared.borrow_mut();
        shared.messages += 1;
        shared.messages - 1
    }

    fn source(&self) -> Source<'_> {
        let options = BuildOptions {
            features: self.features.clone(),
            no_default_features: self.no_default_features,
            profile: self.profile.clone(),
        };
        Source { command: self.command.as_deref(), bin: self.bin.as_deref(), options }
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
    pub(super) fn first_error(&self) -> Option<Diagnostic> {
        if let Some((key, why)) = self.source().first_error().or(self.unused_key()) {
            return Some(Diagnostic::error(format!("`{key}` has no effect here")).key(key).help(why));
        }
        if let Some(name) = &self.consistency_model
            && Level::named(name).is_none()
        {
            let names: Vec<String> = Level::all().map(Level::name).collect();
            let help = suggest(name, "models", names.iter().map(String::as_str));
            let error = Diagnostic::error(format!("unknown consistency model `{name}`"));
            return Some(error.key("consistency_model").help(help));
        }
        if let Some(path) = self.mounts.iter().find(|path| !path.starts_with('/')) {
            return Some(Diagnostic::error(format!("expected an absolute path, found `{path}`")).key("mounts"));
        }
        if self.executable().is_none() {
            return Some(Diagnostic::error("the node has no executable").help("set `command` or `bin`"));
        }
        None
    }

    /// The first key that does not apply to the workload, and why.
    fn unused_key(&self) -> Option<(&'static str, &'static str)> {
        let is_txn = matches!(self.workload, Workload::TxnListAppend | Workload::TxnRwRegister);
        let retires_keys = is_txn || self.workload == Workload::Kafka;
        let has_keys = retires_keys || self.workload == Workload::LinKv;
        let only_txn = "it applies only to the workloads with transactions";
        if self.topology.is_some() && self.workload != Workload::Broadcast {
            Some(("topology", "it applies only to the workload `broadcast`"))
        } else if self.key_count.is_some() && !has_keys {
            Some(("key_count", "it applies only to `lin-kv`, `kafka` and transactions"))
        } else if self.consistency_model.is_some() && !is_txn {
            Some(("consistency_model", only_txn))
        } else if self.max_txn_length.is_some() && !is_txn {
            Some(("max_txn_length", only_txn))
        } else if self.max_writes_per_key.is_some() && !retires_keys {
            Some(("max_writes_per_key", "it applies only to `kafka` and transactions"))
        } else {
            None
        }
    }
}
