//! The scenario that is searched for a saved bug.

use std::path::Path;

use anyhow::Result;
use seedbed::scenario::{Draft, Replay, ScenarioFile, Source};

use crate::analysis::shrink::passes::firings;
use crate::base::exit::BadScenarios;
use crate::catalog::registry::Registry;
use crate::catalog::scenarios::{self, Loaded};

/// Returns today's version of the scenario from which a saved run was made, if it names one that still exists.
///
/// # Errors
///
/// If that file is invalid.
pub(crate) fn original<'a>(bug: &Replay, registry: &'a Registry<'_>) -> Result<Option<Loaded<'a>>> {
    let Some(path) = bug.from.as_deref().map(Path::new).filter(|path| path.is_file()) else { return Ok(None) };
    let loaded = scenarios::load_one(path, registry).map_err(BadScenarios::from)?;
    Ok(Some(loaded))
}

/// Whether a scenario fixes what its seeds would otherwise draw: everything, its preemptions, or the firings of a
/// swarm.
pub(crate) fn is_pinned(loaded: &Loaded<'_>) -> bool {
    if loaded.frozen().is_some() {
        return true;
    }
    let Ok(file) = ScenarioFile::read("", loaded.scenario.source()) else { return false };
    // A cluster test in format 1 to 3 names the firings of its swarm, as in `1/swarm-crash/2`.
    let is_drawn_fault = |firing: &toml::Value| firing.as_str().is_some_and(|name| name.starts_with(char::is_numeric));
    file.preemptions.is_some() || firings::listed(&file).iter().any(is_drawn_fault)
}

/// Returns a [pinned](is_pinned) scenario with drawn preemptions and schedules, and any other as it is.
///
/// # Errors
///
/// If the result is invalid.
pub(crate) fn unpinned(loaded: Loaded<'_>) -> Result<Loaded<'_>> {
    if !is_pinned(&loaded) {
        return Ok(loaded);
    }
    let path = loaded.scenario.path();
    let mut file = ScenarioFile::read(path, loaded.scenario.source())?;
    file.preemptions = None;
    file.replay = None;
    file.run.remove(firings::KEY);
    let draft = Draft::new(Source::new(path, &file.to_string()));
    Ok(scenarios::load_derived(&draft, loaded).map_err(BadScenarios::from)?)
}
