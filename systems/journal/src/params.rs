//! The parameters of the system: the keys of `[system]` in a scenario or a cluster file.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use storage::wal::Marking;

/// The keys of `[system]`.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Params {
    /// How many clients.
    #[schemars(range(min = 1, max = 1_000))]
    #[schemars(extend("limits" = [1, 4]))]
    pub clients: usize,
    /// How many bytes a segment of the log has before the next one is begun.
    #[schemars(range(min = 1, max = 1_073_741_824))]
    #[schemars(extend("limits" = [300, 32_768]))]
    pub segment: u64,
    /// The longest record that the log takes, in bytes.
    #[schemars(range(min = 1, max = 1_073_741_824))]
    #[schemars(extend("limits" = [80, 16_384]))]
    pub max_record: usize,
    /// After how many records a snapshot is made, and the log truncated.
    #[schemars(range(min = 1))]
    #[schemars(extend("limits" = [3, 200]))]
    pub snapshot_every: u64,
    /// When the log writes the mark of a batch: `with-batch` or `after-batch`.
    #[schemars(extend("one_of" = ["with-batch", "after-batch"]))]
    pub marking: Marking,
}

impl Default for Params {
    fn default() -> Self {
        Params { clients: 2, segment: 8 * 1024, max_record: 4 * 1024, snapshot_every: 60, marking: Marking::WithBatch }
    }
}
