//! `dst schema`: the scenario format as a JSON schema, for editors.

use anyhow::{Context, Result};
use sim::DynSystem;

use crate::console::Console;
use crate::exit::Exit;
use crate::registry::Registry;

/// Prints the schema.
///
/// # Errors
///
/// If the output cannot be written.
pub fn run(registry: &Registry<'_>, console: &Console) -> Result<Exit> {
    let systems: Vec<&dyn DynSystem> = registry.entries().iter().map(|entry| entry.system).collect();
    let schema = sim::scenario::schema(&systems);
    console.print_verbatim(&(serde_json::to_string_pretty(&schema).context("cannot write the schema")? + "\n"))?;
    Ok(Exit::Passed)
}
