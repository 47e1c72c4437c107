//! Looks up the systems that this `dst` can run, by name or for a scenario, and checks the names of their planted bugs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, OnceLock, PoisonError};

use seedbed::scenario::{Draft, suggest_closest};
use seedbed::system::{Description, PlantedInfo};
use seedbed::{DynSystem, Mutation};

use crate::base::exit::BadInput;
use crate::catalog::{omitted, programs};

/// All systems with their descriptions.
pub struct Registry<'a> {
    entries: Vec<Entry<'a>>,
    /// A cache of the systems that scenario files have declared. The key is the text of the file's `[system]` table.
    declared: Mutex<BTreeMap<String, &'static Entry<'static>>>,
}

/// One system.
pub struct Entry<'a> {
    /// The system.
    pub system: &'a dyn DynSystem,
    /// The system's roles, workloads, events and so on.
    pub description: Description,
    /// The mutations of the environment, as planted bugs of this system.
    mutations: Vec<PlantedInfo>,
}

impl<'a> Registry<'a> {
    /// Asks each system for its description once.
    pub(crate) fn new(systems: &'a [Box<dyn DynSystem>]) -> Registry<'a> {
        let entries = systems.iter().map(|system| Entry::new(&**system));
        Registry { entries: entries.collect(), declared: Mutex::default() }
    }

    /// All systems, in the order in which they were passed to [`Registry::new`].
    pub(crate) fn entries(&self) -> &[Entry<'a>] {
        &self.entries
    }

    /// The system of that name.
    pub(crate) fn get(&self, name: &str) -> Option<&Entry<'a>> {
        self.entries.iter().find(|entry| entry.description.name == name)
    }

    /// The system of a scenario. If the file adds declarations to a registered system, or names a built-in system, the
    /// entry is created for that file, and shared with all files that have the same `[system]` table.
    pub fn of(&self, draft: &Draft) -> Option<&Entry<'a>> {
        let (name, _) = draft.system()?;
        let system = match self.get(&name) {
            Some(entry) => match entry.system.declared_by(draft.source().text()) {
                Some(system) => system,
                None => return Some(entry),
            },
            None => programs::plugin()?.system_of(draft)?,
        };
        let table = draft.source().text().parse::<toml::Table>().ok().and_then(|mut file| file.remove("system"));
        let mut declared = self.declared.lock().unwrap_or_else(PoisonError::into_inner);
        let key = table.map_or(name, |table| table.to_string());
        // Leaking is harmless, because an entry is needed until the command ends.
        let entry = declared.entry(key).or_insert_with(|| Box::leak(Box::new(Entry::new(Box::leak(system)))));
        Some(*entry)
    }

    /// The built-in systems, without the declarations of any scenario. A registered system hides a built-in one of the
    /// same name.
    pub(crate) fn built_in(&self) -> impl Iterator<Item = &Entry<'a>> {
        static ALL: OnceLock<Vec<Entry<'_>>> = OnceLock::new();
        let entry = |system: Box<dyn DynSystem>| Entry::new(Box::leak(system));
        let all =
            programs::plugin().map(|plugin| ALL.get_or_init(|| plugin.systems().into_iter().map(entry).collect()));
        all.into_iter()
            .flatten()
            .filter(|entry| self.get(&entry.description.name).is_none())
            .map(|entry| -> &Entry<'a> { entry })
    }

    /// Whether the name refers to a built-in system, whose executables the scenario itself declares.
    pub(crate) fn is_built_in(&self, name: &str) -> bool {
        programs::SYSTEMS.contains(&name) && self.get(name).is_none()
    }

    /// The names of all systems.
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.entries.iter().map(|entry| entry.description.name.as_str())
    }

    /// The names of all systems, and of those that another `dst` runs on demand.
    pub(crate) fn names_on_demand(&self) -> impl Iterator<Item = &str> {
        self.names().chain(omitted::names().iter().copied().filter(|_| omitted::are_delegated()))
    }

    /// The names of all systems, and of those that were [left out](omitted).
    pub(crate) fn names_with_omitted(&self) -> BTreeSet<&str> {
        self.names().chain(omitted::names().iter().copied()).collect()
    }

    /// Refuses names of planted bugs that no system has.
    ///
    /// # Errors
    ///
    /// The first unknown name, with a suggestion, or the first bug without a site or an oracle.
    pub(crate) fn check_planted(&self, names: &[String]) -> anyhow::Result<()> {
        let known = || self.planted_names();
        match names.iter().find(|name| known().all(|known| known != *name)) {
            None => self.entries.iter().try_for_each(|entry| entry.check_declared(names)),
            Some(name) => {
                let noun = if name.starts_with(MUTATION) { "mutation" } else { "planted bug" };
                let mut title = format!("unknown {noun} `{name}`");
                // A system that was left out may have it.
                if !omitted::names().is_empty() {
                    title += &format!(" for {}", Vec::from_iter(self.names()).join(", "));
                }
                Err(BadInput::error(title, suggest_planted(name, known())))
            }
        }
    }

    /// The names that `--planted` takes: the planted bugs and the mutations of each system.
    pub(crate) fn planted_names(&self) -> impl Iterator<Item = &str> {
        self.entries.iter().chain(self.built_in()).flat_map(Entry::all_planted).map(|planted| planted.name.as_str())
    }
}

impl<'a> Entry<'a> {
    fn new(system: &'a dyn DynSystem) -> Entry<'a> {
        let description = system.description();
        // A mutation can keep any system from making progress, so a liveness failure does not count as detecting it.
        let breaks = [&description.checks[..], &["always".to_owned(), "panic".to_owned()]].concat();
        let as_bug = |mutation: &Mutation| PlantedInfo {
            name: mutation.name().to_owned(),
            breaks: breaks.clone(),
            found_by: Vec::new(),
        };
        Entry { system, description, mutations: Mutation::ALL.iter().map(as_bug).collect() }
    }

    /// The subset of `names` that are planted bugs of this system.
    pub(crate) fn planted(&self, names: &[String]) -> Vec<String> {
        names.iter().filter(|name| self.planted_info(name).is_some()).cloned().collect()
    }

    /// Refuses names that are not planted bugs of this system.
    ///
    /// # Errors
    ///
    /// The first unknown name, with a suggestion.
    pub(crate) fn check_planted(&self, names: &[String]) -> anyhow::Result<()> {
        let Some(name) = names.iter().find(|name| self.planted_info(name).is_none()) else { return Ok(()) };
        let own = self.all_planted().map(|planted| planted.name.as_str());
        let title = format!("`{}` has no planted bug `{name}`", self.description.name);
        Err(BadInput::error(title, suggest_planted(name, own)))
    }

    /// Checks the system's own declarations of the planted bugs in `names`.
    fn check_declared(&self, names: &[String]) -> anyhow::Result<()> {
        let infos = self.description.planted.iter().filter(|bug| names.contains(&bug.name));
        let mut errors = infos.flat_map(|info| info.errors(&self.description));
        let Some(error) = errors.next() else { return Ok(()) };
        Err(BadInput::error(error, format!("see how `{}` declares it", self.description.name)))
    }

    /// The planted bug or the mutation of that name.
    pub(crate) fn planted_info(&self, name: &str) -> Option<&PlantedInfo> {
        self.all_planted().find(|planted| planted.name == name)
    }

    fn all_planted(&self) -> impl Iterator<Item = &PlantedInfo> {
        self.description.planted.iter().chain(&self.mutations)
    }
}

/// The prefix of the names of mutations.
const MUTATION: &str = "world.";

/// Suggests names for `--planted`. The name of a mutation is also recognised without its prefix.
fn suggest_planted<'a>(name: &str, known: impl Iterator<Item = &'a str>) -> String {
    let prefixed = format!("{MUTATION}{name}");
    let name = if Mutation::named(&prefixed).is_some() { &prefixed } else { name };
    let others = "`dst list SYSTEM` shows the planted bugs, and `dst list` the mutations";
    suggest_closest(name, "planted bugs and mutations", known, others)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_without_native_systems_knows_the_mutations() {
        programs::provide(&program_systems::Plugin, &program_systems::Libraries);
        let names: Vec<String> = Mutation::ALL.iter().map(|mutation| mutation.name().to_owned()).collect();
        Registry::new(&[]).check_planted(&names).unwrap();
        assert!(Registry::new(&[]).check_planted(&["world.unknown".to_owned()]).is_err());
    }
}
