//! A cache of the seeds that found planted bugs. A search tries the cached seed first, so unchanged code needs one run.
//! If that seed misses, or the file is absent, the search tries all declared seeds.

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use sim::scenario;

use super::search::Search;
use crate::base::exit::BadScenarios;
use crate::base::files::Destination;

/// The file's name in the corpus folder. The file is generated and committed like `Cargo.lock`.
const NAME: &str = "found.lock";

const HEAD: &str = "\
# Written by `cargo dst corpus run --record`: for each scenario, the planted bugs that it finds, and the seed that found each.
# Searches try these seeds first.
";

/// By scenario and bug.
#[derive(Default)]
pub(crate) struct Found(BTreeMap<String, BTreeMap<String, u64>>);

impl Found {
    /// The file's path in the corpus of the current folder.
    pub(crate) fn path() -> PathBuf {
        Path::new(super::FOLDER).join(NAME)
    }

    /// Reads the cache, which is empty if the file does not exist.
    ///
    /// # Errors
    ///
    /// If the file is unreadable or malformed.
    pub(crate) fn load() -> Result<Found> {
        let path = Found::path();
        let text = match fs::read_to_string(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Found::default()),
            Err(error) => return Err(error).with_context(|| format!("cannot read `{}`", path.display())),
        };
        let read = scenario::read(&path.display().to_string(), &text);
        Ok(Found(read.map_err(BadScenarios::from)?))
    }

    /// The cached seed of a search, if it is within the declared range.
    pub(crate) fn seed(&self, search: &Search<'_>) -> Option<u64> {
        let seed = *self.0.get(&search.scenario)?.get(&search.bug.name)?;
        (seed < search.within).then_some(seed)
    }

    /// Removes the seeds of searches that are no longer declared.
    pub(crate) fn retain(&mut self, declared: &[Search<'_>]) {
        let old = std::mem::take(self);
        for search in declared {
            self.set(search, old.seed(search));
        }
    }

    /// Records how a search ended.
    pub(crate) fn set(&mut self, search: &Search<'_>, seed: Option<u64>) {
        let bugs = self.0.entry(search.scenario.clone()).or_default();
        match seed {
            Some(seed) => bugs.insert(search.bug.name.clone(), seed),
            None => bugs.remove(&search.bug.name),
        };
    }

    /// Writes the sorted file atomically.
    ///
    /// # Errors
    ///
    /// If the file cannot be written.
    pub(crate) fn write(&self, place: &Destination) -> Result<()> {
        let known: BTreeMap<_, _> = self.0.iter().filter(|(_, bugs)| !bugs.is_empty()).collect();
        place.write(&format!("{HEAD}\n{}", toml::to_string(&known)?), true)?;
        Ok(())
    }
}
