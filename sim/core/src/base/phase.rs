//! The phases of a run.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The phase of a run in which a workload runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// Before any fault is injected.
    Setup,
    /// While faults are injected, and then during the quiet phase until the system makes progress.
    #[default]
    Main,
    /// After all faults have been healed.
    Final,
}

/// The name of the phase in a scenario.
impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Phase::Setup => "setup",
            Phase::Main => "main",
            Phase::Final => "final",
        })
    }
}
