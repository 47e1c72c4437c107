//! Servers, which the built-in client tests. This kind only writes scenarios: all of their seeds are alike.
//!
//! | file | contents |
//! |---|---|
//! | `preset` | the scenario for a well-known server |
//! | `command`, `clients` | the scenario for any other server, and the client roles that it can have |

pub(crate) mod command;
mod preset;

use std::sync::Arc;

use anyhow::Result;
use seedbed_tools::seam::{Batch, Context, Import, Limits, SeedChoice, TestKind};

use crate::test::sweep::output::Simulator;

pub(crate) struct Servers;

impl SeedChoice for Servers {}

impl TestKind for Servers {
    fn import(&self, source: Import<'_>, context: Context<'_>) -> Option<Result<String>> {
        let Context { registry, console, workers } = context;
        match source {
            Import::Preset(name) => {
                let batch = &Batch::new(workers, Limits::default(), Arc::new(console.clone()));
                Some(preset::scenario(name, Simulator { registry, batch }))
            }
            Import::Server(server) => Some(command::for_command(server).map(|scenario| scenario.to_string())),
            Import::Compose { .. } => None,
        }
    }
}
