//! `seeds/found.lock`: for each claim that something can happen, a seed with which it did.
//!
//! The file has a table for each test or scenario, which maps the names of outcomes to seeds:
//!
//! ```toml
//! ["fs::crash::a_write_may_be_torn"]
//! whole = 0
//! torn = 17
//! ```
//!
//! A search tries that seed first, so it takes one run as long as the code is unchanged. If the seed no longer works,
//! the search starts from 0, so a stale file costs only time.
//!
//! With `DST_RECORD=1` in the environment, the searches write what they find to `found.lock.new`. `.ci/run record` runs
//! all of them and renames that file, which drops the seeds that no test asks for any more.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::ErrorKind;
use std::sync::LazyLock;

const DIRECTORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../seeds");

const HEADER: &str = "\
# For each scenario, the seeds that find its planted bugs. For each test, the seeds that reach its outcomes.
# Written by `.ci/run record`.

";

/// The seeds by table and outcome.
type Seeds = BTreeMap<String, BTreeMap<String, u64>>;

static RECORDED: LazyLock<Seeds> = LazyLock::new(|| load("found.lock"));

/// Claims that outcomes can happen, and the recorded seeds that show it.
pub struct Claims {
    table: String,
    recorded: BTreeMap<String, u64>,
}

impl Claims {
    /// The claims in a table of the file. Most tests use [`find`] and [`reach`], which name the table after the test.
    pub fn in_table(table: &str) -> Claims {
        Claims { table: table.to_owned(), recorded: RECORDED.get(table).cloned().unwrap_or_default() }
    }

    /// The claims of the next search of the running test. Its later searches are numbered, as in `NAME #2`.
    fn for_this_test() -> Claims {
        thread_local!(static SEARCHES: Cell<u32> = const { Cell::new(0) });
        let thread = std::thread::current();
        let test = thread.name().expect("a search runs on the thread of its test, which has the name of the test");
        SEARCHES.set(SEARCHES.get() + 1);
        match SEARCHES.get() {
            1 => Claims::in_table(test),
            nth => Claims::in_table(&format!("{test} #{nth}")),
        }
    }

    /// Calls `run` with seeds below `within` until it returns a value, and returns that. Panics if it never does.
    #[track_caller]
    pub fn find<T>(&self, outcome: &str, within: u64, mut run: impl FnMut(u64) -> Option<T>) -> T {
        let mut value = None;
        self.reach(&[outcome], within, &mut |seed| {
            value = run(seed);
            if value.is_some() { vec![outcome.to_owned()] } else { Vec::new() }
        });
        value.expect("the search has ended with the seed that reached the outcome")
    }

    /// Panics unless each of `outcomes` is among those that `run` returns for some seed below `within`.
    #[track_caller]
    pub fn reach(&self, outcomes: &[&str], within: u64, run: &mut dyn FnMut(u64) -> Vec<String>) {
        let found = self.search(outcomes, within, run);
        if std::env::var_os("DST_RECORD").is_some() && !found.is_empty() {
            record(&self.table, found);
        }
    }

    /// Returns a seed for each outcome. The recorded seeds are tried first, and then the others in ascending order.
    #[track_caller]
    fn search(&self, outcomes: &[&str], within: u64, run: &mut dyn FnMut(u64) -> Vec<String>) -> BTreeMap<String, u64> {
        let mut recorded: Vec<u64> = outcomes.iter().filter_map(|name| self.recorded.get(*name).copied()).collect();
        recorded.retain(|seed| *seed < within);
        recorded.sort_unstable();
        recorded.dedup();
        let others = (0..within).filter(|seed| !recorded.contains(seed));

        let mut found = BTreeMap::new();
        let mut missing = outcomes.to_vec();
        for seed in recorded.iter().copied().chain(others) {
            if missing.is_empty() {
                break;
            }
            let reached = run(seed);
            for outcome in missing.extract_if(.., |outcome| reached.iter().any(|name| name == outcome)) {
                found.insert(outcome.to_owned(), seed);
            }
        }
        assert!(missing.is_empty(), "{}: no seed below {within} reaches {missing:?}", self.table);
        found
    }
}

/// Shows that an outcome can happen: tries seeds below `within` until `run` returns a value, and returns that value.
///
/// # Panics
///
/// Panics if there is no such seed.
#[track_caller]
pub fn find<T>(outcome: &str, within: u64, run: impl FnMut(u64) -> Option<T>) -> T {
    Claims::for_this_test().find(outcome, within, run)
}

/// Shows that each of `outcomes` can happen. `run` returns those that a seed reaches, and may return others too.
///
/// # Panics
///
/// Panics if no seed below `within` reaches one of them.
#[track_caller]
pub fn reach<I: IntoIterator<Item: Into<String>>>(outcomes: &[&str], within: u64, mut run: impl FnMut(u64) -> I) {
    Claims::for_this_test().reach(outcomes, within, &mut |seed| run(seed).into_iter().map(Into::into).collect());
}

/// Reads a file in the directory `seeds`. A missing file has no seeds.
fn load(name: &str) -> Seeds {
    match fs::read_to_string(format!("{DIRECTORY}/{name}")) {
        Ok(text) => toml::from_str(&text).unwrap_or_else(|error| panic!("seeds/{name}: {error}")),
        Err(error) if error.kind() == ErrorKind::NotFound => Seeds::new(),
        Err(error) => panic!("seeds/{name}: {error}"),
    }
}

/// Adds seeds to a table of `found.lock.new`.
fn record(table: &str, found: BTreeMap<String, u64>) {
    // Tests run in parallel, so each one holds a lock on the directory from its read to its write.
    let directory = File::open(DIRECTORY).expect("the repository has the directory `seeds`");
    directory.lock().expect("the directory can be locked");

    let mut seeds = load("found.lock.new");
    seeds.entry(table.to_owned()).or_default().extend(found);
    let text = toml::to_string(&seeds).expect("tables of small numbers are TOML");
    fs::write(format!("{DIRECTORY}/found.lock.new"), format!("{HEADER}{text}")).expect("the seeds can be written");
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seeds that a search tries, if 3 and 7 reach `odd` and only 4 reaches `even`.
    fn tried(recorded: &[(&str, u64)], within: u64) -> Vec<u64> {
        let recorded = recorded.iter().map(|(outcome, seed)| (outcome.to_string(), *seed)).collect();
        let mut tried = Vec::new();
        Claims { table: "test".to_owned(), recorded }.search(&["odd", "even"], within, &mut |seed| {
            tried.push(seed);
            match seed {
                3 | 7 => vec!["odd".to_owned()],
                4 => vec!["even".to_owned()],
                _ => Vec::new(),
            }
        });
        tried
    }

    #[test]
    fn only_the_recorded_seeds_are_run() {
        assert_eq!(tried(&[("odd", 7), ("even", 4)], 10), [4, 7]);
    }

    #[test]
    fn a_seed_that_is_stale_missing_or_beyond_the_limit_is_searched_for() {
        assert_eq!(tried(&[("odd", 7), ("even", 2)], 10), [2, 7, 0, 1, 3, 4]);
        assert_eq!(tried(&[], 10), [0, 1, 2, 3, 4]);
        assert_eq!(tried(&[("odd", 7), ("even", 4)], 5), [4, 0, 1, 2, 3]);
    }

    #[test]
    #[should_panic = "test: no seed below 4 reaches [\"even\"]"]
    fn an_outcome_that_is_not_reached_fails_the_test() {
        tried(&[("even", 4)], 4);
    }
}
