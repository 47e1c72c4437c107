//! The phases of a run.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The phases that workloads run in.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// Before any fault.
    Setup,
    /// During fault injection, and in the quiet phase until there is progress.
    #[default]
    Main,
    /// After everything is healed.
    Final,
}
