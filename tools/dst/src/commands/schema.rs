//! `dst schema`: the scenario format as a JSON schema, for editors.

use anyhow::{Context, Result};
use seedbed::DynSystem;

use crate::base::exit::Exit;
use crate::catalog::programs;
use crate::catalog::registry::Registry;
use crate::commands::console::Console;

/// The end of the help.
pub(crate) const EXAMPLES: &str = "\
Examples:
  cargo dst schema > scenarios/schema.json

An editor that uses the Taplo language server, such as VS Code with Even Better TOML, can then complete and validate \
any scenario that begins with `#:schema ../schema.json`. To apply the schema to all scenarios, see \"Validation\" in \
the Seedbed book. Regenerate the schema whenever a system's parameters change.";

/// Prints the schema.
///
/// # Errors
///
/// If the output cannot be written.
pub(crate) fn run(registry: &Registry<'_>, console: &Console) -> Result<Exit> {
    programs::prefer("the schema")?;
    let entries = registry.entries().iter().chain(registry.built_in());
    let systems: Vec<&dyn DynSystem> = entries.map(|entry| entry.system).collect();
    let schema = seedbed::scenario::schema(&systems);
    console.print_verbatim(&(serde_json::to_string_pretty(&schema).context("cannot write the schema")? + "\n"))?;
    Ok(Exit::Passed)
}
