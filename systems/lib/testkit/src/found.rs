//! `seeds/found.lock`: for each scenario and planted bug, the seed that found the bug last time.
//!
//! A search tries that seed first, so it takes one run as long as the code is unchanged. With `DST_RECORD=1` in the
//! environment, the searches update the file.

use std::collections::BTreeMap;
use std::fs::{self, File};

use seedbed::system::Description;

use crate::scenarios::root;

const FILE: &str = "seeds/found.lock";

const HEADER: &str = "\
# For each scenario, the planted bugs that it finds, and the seed that found each. The tests try these seeds first.
# Written by `DST_RECORD=1 cargo test planted::`.
";

/// The seeds by scenario file and bug.
pub(crate) type Seeds = BTreeMap<String, BTreeMap<String, u64>>;

/// The file of one of a system's scenarios, relative to the root of the repository.
pub(crate) fn scenario_file(system: &str, scenario: &str) -> String {
    format!("scenarios/{system}/{scenario}.toml")
}

/// Reads the recorded seeds. There are none if the file does not exist.
pub(crate) fn load() -> Seeds {
    let text = fs::read_to_string(root().join(FILE)).unwrap_or_default();
    seedbed::scenario::read(FILE, &text).unwrap_or_else(|error| panic!("{error}"))
}

/// Records the seed that found a bug, if `DST_RECORD` is set.
pub(crate) fn record(system: &Description, scenario: &str, bug: &str, seed: u64) {
    if std::env::var_os("DST_RECORD").is_none() {
        return;
    }
    // Tests run in parallel, so each one holds a lock on the directory from its read to its write.
    let directory = File::open(root().join("seeds")).expect("the repository has the directory `seeds`");
    directory.lock().expect("the directory can be locked");
    let mut seeds = load();
    seeds.entry(scenario_file(&system.name, scenario)).or_default().insert(bug.to_owned(), seed);
    remove_undeclared(&mut seeds, system);
    let (path, new) = (root().join(FILE), root().join(format!("{FILE}.new")));
    fs::write(&new, text(&seeds)).and_then(|()| fs::rename(&new, path)).expect("the recorded seeds can be written");
}

/// Removes the seeds of searches that a system no longer declares.
fn remove_undeclared(seeds: &mut Seeds, system: &Description) {
    let directory = format!("scenarios/{}/", system.name);
    for (file, bugs) in seeds.iter_mut().filter(|(file, _)| file.starts_with(&directory)) {
        bugs.retain(|name, _| {
            let mut searches = system.planted.iter().filter(|bug| bug.name == *name).flat_map(|bug| &bug.found_by);
            searches.any(|search| scenario_file(&system.name, &search.scenario) == *file)
        });
    }
    seeds.retain(|_, bugs| !bugs.is_empty());
}

fn text(seeds: &Seeds) -> String {
    let mut text = HEADER.to_owned();
    for (file, bugs) in seeds {
        text += &format!("\n[{file:?}]\n");
        text.extend(bugs.iter().map(|(bug, seed)| format!("{bug:?} = {seed}\n")));
    }
    text
}
