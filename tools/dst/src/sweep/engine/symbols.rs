//! Gives names to the blocks that a sweep with `--coverage` has reached. That is done once, after the last run, so that
//! no worker has to read line tables.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use check::sort;
use seedbed::host::CodeMap;

use crate::catalog::{inputs, programs};
use crate::sweep::code_coverage::ExecutableCoverage;
use crate::sweep::definition::Definition;
use crate::sweep::results::SweepDirectory;
use crate::sweep::summary::Summary;

/// Where the symbols of executables are kept, besides in the executables themselves.
#[derive(Clone, Copy)]
pub enum Store<'a> {
    /// Nowhere, because the sweep has no results directory.
    None,
    /// In the directory of a shard, which adds those that are missing.
    Shard(&'a SweepDirectory),
    /// In a directory that is being merged, and that may be read-only.
    Merged(&'a SweepDirectory),
}

/// Fills in the code coverage of a summary, if its sweep has measured it. An executable whose symbols cannot be found
/// is an error of the sweep.
pub fn add_code_coverage(summary: &mut Summary, definition: &Definition, store: Store<'_>) {
    let Some(all) = &mut summary.code_coverage else { return };
    for (hash, reached) in &summary.reached_code.executables {
        // A command may be a link to a file of another name, as `redis-server` is.
        let declared = definition.executables.iter().find(|(_, built)| built.hash == *hash);
        let command = declared.map_or(reached.path.as_path(), |(name, _)| Path::new(name));
        let name = command.file_name().unwrap_or_default().display().to_string();
        match code_map(hash, &reached.path, store) {
            Ok(map) => all.push(ExecutableCoverage::new(name, &map, reached)),
            Err(error) => {
                summary.errors.push(format!("the code coverage omits `{}`: {error:#}", reached.path.display()));
            }
        }
    }
    sort::by(all, |one, other| one.path.cmp(&other.path));
}

/// Loads the map of an executable from the store, or else reads it from the executable.
fn code_map(hash: &str, path: &Path, store: Store<'_>) -> Result<CodeMap> {
    if let Store::Shard(directory) | Store::Merged(directory) = store
        && let Some(map) = directory.load_code_map(hash)
    {
        return Ok(map);
    }
    // On a cluster, and after a rebuild, the programs run from copies.
    let file = inputs::real_path(path);
    let programs = programs::require("code coverage")?;
    let map = programs.code_map(&file).context("cannot read its symbols")?;
    ensure!(map.hash == hash, "expected the hash {hash}, found {}; restore the file that was swept", map.hash);
    if let Store::Shard(directory) = store {
        directory.save_code_map(&map)?;
    }
    Ok(map)
}
