//! The parameters of the system: the keys of `[system]` in a scenario or a cluster file.

use raft::config::Config;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The keys of `[system]`.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Params {
    /// The number of servers that vote at the beginning.
    #[schemars(range(min = 1, max = 100))]
    #[schemars(extend("limits" = [1, 5]))]
    pub servers: usize,
    /// The number of further servers, which may become members.
    #[schemars(range(max = 100))]
    #[schemars(extend("limits" = [0, 2]))]
    pub spares: usize,
    /// The number of clients.
    #[schemars(range(min = 1, max = 1_000))]
    #[schemars(extend("limits" = [1, 10]))]
    pub clients: usize,
    /// The configuration of Raft.
    #[serde(deserialize_with = "Config::deserialize_valid")]
    pub raft: Config,
    /// The number of entries between two snapshots; 0 is never.
    #[schemars(extend("limits" = [5, 1_000]))]
    pub snapshot_every: u64,
    /// The approximate number of bytes of a snapshot.
    #[schemars(range(max = 1_073_741_824))]
    #[schemars(extend("limits" = [0, 3_000]))]
    pub snapshot_bytes: usize,
}

impl Default for Params {
    fn default() -> Self {
        Params { servers: 3, spares: 0, clients: 3, raft: Config::default(), snapshot_every: 50, snapshot_bytes: 100 }
    }
}
