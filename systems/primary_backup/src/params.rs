//! The parameters of the system: the keys of `[system]` in a scenario or a cluster file.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The keys of `[system]`.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Params {
    /// How many servers there are; two have a role, the others are idle.
    #[schemars(range(min = 1, max = 100))]
    #[schemars(extend("limits" = [2, 5]))]
    pub servers: usize,
    /// How many clients.
    #[schemars(range(min = 1, max = 1_000))]
    #[schemars(extend("limits" = [1, 5]))]
    pub clients: usize,
}

impl Default for Params {
    fn default() -> Self {
        Params { servers: 3, clients: 3 }
    }
}
