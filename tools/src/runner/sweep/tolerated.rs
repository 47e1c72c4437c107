//! Tolerated bugs: a file of signatures that do not fail a sweep, each with its reason.
//!
//! Unlike `--known`, this changes no run. The bug is still found, counted and reported, and only the verdict differs.

use std::fs;
use std::path::Path;

use anyhow::Result;
use serde::{Deserialize, Serialize};
use sim::scenario::{self, Diagnostic, ScenarioError, Source, suggest};
use toml::Spanned;

use super::failure::Failure;
use super::summary::{ScenarioRow, Summary};
use super::totals::MAX_HANGS;
use crate::base::exit::{BadInput, BadScenarios};
use crate::runner::registry::Registry;

/// An entry of the file.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Entry<Text = String> {
    /// The system.
    pub system: Text,
    /// A signature, a pattern of signatures or an identity, as for `--known`.
    pub signature: Text,
    /// Why the bug is not fixed yet.
    pub reason: Text,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    #[serde(default)]
    tolerated: Vec<Entry<Spanned<String>>>,
}

/// A bug that does not fail the sweep.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Tolerated {
    #[serde(flatten)]
    pub failure: Failure,
    /// The reason of its entry.
    pub reason: String,
}

/// Reads the entries of a file.
///
/// # Errors
///
/// If the file is unreadable or malformed, or an entry has an unknown system or no reason.
pub(crate) fn load(path: &Path, registry: &Registry<'_>) -> Result<Vec<Entry>> {
    let name = path.display().to_string();
    let source = fs::read_to_string(path).map_err(|error| {
        let help = "name a file with tables `[[tolerated]]`, each with `system`, `signature` and `reason`";
        BadInput::error(format!("cannot read the tolerated bugs `{name}`: {error}"), help)
    })?;
    let File { tolerated } = scenario::read(&name, &source).map_err(BadScenarios::from)?;
    let mut problems = Vec::new();
    for Entry { system, signature, reason } in &tolerated {
        if registry.get(system.get_ref()).is_none() && !registry.is_built_in(system.get_ref()) {
            let help = suggest(system.get_ref(), "systems", registry.names());
            problems
                .push(Diagnostic::error(format!("unknown system `{}`", system.get_ref())).at(system.span()).help(help));
        }
        if signature.get_ref().split(':').next() == Some("vacuous") {
            let help = "remove it: a sweep reports an occasional vacuous run, and fails only if most runs are vacuous";
            problems.push(Diagnostic::error("a run that tested nothing is no bug").at(signature.span()).help(help));
        }
        for (text, help) in [(signature, "copy it from the sweep's summary"), (reason, "say why the bug stays for now")]
        {
            if text.get_ref().trim().is_empty() {
                problems.push(Diagnostic::error("expected a text, found an empty one").at(text.span()).help(help));
            }
        }
    }
    if !problems.is_empty() {
        return Err(BadScenarios::from(ScenarioError::new(Source::new(&name, &source), problems)).into());
    }
    let plain = |Entry { system, signature, reason }: Entry<Spanned<String>>| Entry {
        system: system.into_inner(),
        signature: signature.into_inner(),
        reason: reason.into_inner(),
    };
    Ok(tolerated.into_iter().map(plain).collect())
}

impl Entry {
    fn covers(&self, failure: &Failure) -> bool {
        let mut of_run = sim::Failure::new(failure.signature.clone(), 0, String::new());
        of_run.identity.clone_from(&failure.identity);
        failure.system == self.system && of_run.matches(&self.signature)
    }
}

impl Summary {
    /// Moves the tolerated bugs out of the failures, and notes the entries of swept systems that no bug needs.
    pub(super) fn tolerate(&mut self, entries: &[Entry]) {
        let is_whole = self.shard.is_none() && !self.is_cut();
        let is_unused = |entry: &&Entry| {
            self.systems.contains_key(&entry.system) && !self.failures.iter().any(|failure| entry.covers(failure))
        };
        self.not_occurring = entries.iter().filter(|_| is_whole).filter(is_unused).cloned().collect();
        for failure in std::mem::take(&mut self.failures) {
            match entries.iter().find(|entry| entry.covers(&failure)) {
                Some(entry) => self.tolerated.push(Tolerated { failure, reason: entry.reason.clone() }),
                None => self.failures.push(failure),
            }
        }
        // No pass may rest on seeds that were never run.
        let is_tolerated =
            |row: &&ScenarioRow| self.tolerated.iter().any(|it| it.failure.scenarios.contains_key(&row.path));
        let abandoned = self.scenarios.iter().filter(|row| row.abandoned).filter(is_tolerated);
        let line = |row: &ScenarioRow| {
            format!("{} was abandoned after {MAX_HANGS} hangs or timeouts: leave it out until they are fixed", row.path)
        };
        self.unfinished.extend(abandoned.map(line));
    }
}
