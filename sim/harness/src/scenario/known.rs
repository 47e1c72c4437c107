//! The entries of `known` in `[expect]`: failures that are understood, and fail no run.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A known failure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, deny_unknown_fields, expecting = "expected a signature, or `{ continue_after = SIGNATURE }`")]
pub enum Known {
    /// A signature. The failure ends its run, so that its consequences are not reported as other failures.
    EndsRun(String),
    /// A failure that does no harm to the rest of its run.
    Harmless {
        /// A signature. The run goes on after such a violation, and any other failure still fails it.
        continue_after: String,
    },
}

impl Known {
    /// The signature, identity or pattern that the entry names.
    pub fn signature(&self) -> &str {
        match self {
            Known::EndsRun(signature) | Known::Harmless { continue_after: signature } => signature,
        }
    }
}
