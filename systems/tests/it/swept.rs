//! What is shown of every system in the same way: its scenarios hold, each known bug is found as it is declared, and a
//! frozen run is the same run.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use sim::system::{PlantedInfo, Search};
use sim::{DynSystem, Outcome, Report, RunOptions, Scenario, run, scenario};

/// A system and its scenarios.
#[derive(Clone, Copy)]
pub struct Swept<'a> {
    pub system: &'a dyn DynSystem,
}

impl Swept<'_> {
    fn path(&self) -> std::path::PathBuf {
        std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios").join(self.system.description().name)
    }

    pub fn scenario(&self, name: &str) -> Scenario {
        Scenario::load(&self.path().join(format!("{name}.toml"))).unwrap_or_else(|error| panic!("{error}"))
    }

    pub fn report(&self, scenario: &Scenario, seed: u64) -> Report {
        self.run(scenario, seed, RunOptions::default())
    }

    fn run(&self, scenario: &Scenario, seed: u64, options: RunOptions) -> Report {
        run(self.system, scenario, seed, options).unwrap_or_else(|error| panic!("{error}"))
    }

    /// The names of the scenarios in the system's folder, sorted.
    fn names(&self) -> Vec<String> {
        let files = std::fs::read_dir(self.path()).expect("the scenarios are beside the crate");
        let names = files.filter_map(|entry| Some(entry.ok()?.path().file_stem()?.to_str()?.to_owned()));
        let names: BTreeSet<String> = names.collect();
        assert!(!names.is_empty(), "no scenarios in {}", self.path().display());
        names.into_iter().collect()
    }

    /// The seed that `dst corpus run --record` found the bug with, if there is one.
    fn recorded(&self, bug: &str, scenario: &str) -> Option<u64> {
        let text = std::fs::read_to_string(self.path().join("../../seeds/found.lock")).unwrap_or_default();
        let found: BTreeMap<String, BTreeMap<String, u64>> =
            scenario::read("seeds/found.lock", &text).unwrap_or_else(|error| panic!("{error}"));
        let path = format!("scenarios/{}/{scenario}.toml", self.system.description().name);
        found.get(&path)?.get(bug).copied()
    }

    /// One of the first seeds reports the bug by an oracle that it declares: the recorded one, as long as the code is
    /// the same.
    fn is_found(&self, bug: &PlantedInfo, name: &str, within: u64) {
        let scenario = self.scenario(name);
        let recorded = self.recorded(&bug.name, name).filter(|seed| *seed < within);
        let seed = recorded.into_iter().chain(0..within).find(|&seed| {
            let options = RunOptions { planted: vec![bug.name.clone()], ..RunOptions::default() };
            self.run(&scenario, seed, options).violations().any(|failure| bug.is_broken_by(&failure.signature))
        });
        println!("{} by {name}: seed {seed:?} of {within}", bug.name);
        assert!(seed.is_some(), "{} was not found by {name} within {within} seeds", bug.name);
    }

    /// A frozen run of the swarm has the same world digest and failure.
    fn frozen_run_is_the_same(&self, seed: u64, planted: Option<&PlantedInfo>) {
        let (name, swarm) = (self.system.description().name, self.scenario("swarm"));
        let planted = planted.into_iter().map(|bug| bug.name.clone()).collect();
        let original = self.run(&swarm, seed, RunOptions { planted, freeze: true, ..RunOptions::default() });
        let text = original.frozen.clone().expect("a frozen text was asked for");
        let frozen = Scenario::parse("frozen.toml", &text).unwrap_or_else(|error| panic!("{name} {seed}:\n{error}"));
        let again = self.report(&frozen, 0);
        assert_eq!(again.world, original.world, "{name} seed {seed}");
        assert_eq!(again.failure, original.failure, "{name} seed {seed}");
    }
}

/// Does something with each item, as many at a time as there are processors.
fn in_parallel<T: Sync>(items: &[T], work: impl Fn(&T) + Sync) {
    let next = AtomicUsize::new(0);
    let work_on_next = || {
        while let Some(item) = items.get(next.fetch_add(1, Ordering::Relaxed)) {
            work(item);
        }
    };
    std::thread::scope(|scope| {
        (0..std::thread::available_parallelism().map_or(1, usize::from)).for_each(|_| drop(scope.spawn(work_on_next)));
    });
}

/// Events that happen only in a scenario of `scenarios/large`.
const RARE: [&str; 4] = ["shardkv.balance", "shardkv.improved", "shardkv.rested", "shardkv.unaffected"];

/// The most seeds that it may take until every event has happened.
const MOST: u64 = 20;

/// Every scenario holds with a few seeds; sweeps have more. In these runs every event happens: an event that no system
/// reports must not be listed. A system need not report all events of the libraries that it uses.
#[test]
fn every_scenario_holds() {
    let systems = systems::all();
    let events = |system: &dyn DynSystem| system.description().events.into_iter().map(|event| event.name);
    let scenarios = systems.iter().flat_map(|system| {
        let swept = Swept { system: &**system };
        swept.names().into_iter().map(move |name| (swept, name.clone(), swept.scenario(&name)))
    });
    let scenarios: Vec<_> = scenarios.collect();
    let rare: BTreeSet<String> = RARE.map(str::to_owned).into();
    let unseen: BTreeSet<String> = systems.iter().flat_map(|system| events(&**system)).collect();
    let unseen = Mutex::new(unseen);
    for seed in 0..MOST {
        let left = &*unseen.lock().unwrap() - &rare;
        let is_wanted = |system: &dyn DynSystem| seed < 2 || events(system).any(|event| left.contains(&event));
        let wanted: Vec<_> = scenarios.iter().filter(|(swept, ..)| is_wanted(swept.system)).collect();
        in_parallel(&wanted, |(swept, name, scenario)| {
            let report = swept.report(scenario, seed);
            let system = swept.system.description().name;
            assert_eq!(report.outcome, Outcome::Pass, "{system}/{name} seed {seed}: {:?}", report.failure);
            unseen.lock().unwrap().retain(|event| !report.counters.contains_key(event.as_str()));
        });
    }
    assert_eq!(unseen.into_inner().unwrap(), rare, "events that never happened");
}

/// Longer searches are left to `dst corpus run`.
const SEARCHED: u64 = 100;

/// Each known bug is found as it is declared: by each scenario that it names, one of which is a swarm.
#[test]
fn every_known_bug_is_found() {
    let systems = systems::all();
    let mut searches = Vec::new();
    for system in &systems {
        let (swept, description) = (Swept { system: &**system }, system.description());
        assert_eq!(description.errors(), [""; 0]);
        assert!(!description.planted.is_empty(), "{} has no known bugs", description.name);
        for bug in description.planted {
            let by_swarm = bug.found_by.iter().any(|search| search.scenario.ends_with("swarm"));
            assert!(by_swarm, "{}: not by a swarm, but by {:?}", bug.name, bug.found_by);
            searches.extend(bug.found_by.clone().into_iter().map(|search| (swept, bug.clone(), search)));
        }
    }
    in_parallel(&searches, |(swept, bug, Search { scenario, within })| {
        if *within <= SEARCHED {
            swept.is_found(bug, scenario, *within);
        } else {
            // It is there, at least.
            swept.scenario(scenario);
        }
    });
}

/// Every other run has a known bug, so that failing runs are frozen too.
#[test]
fn a_frozen_run_has_the_same_world_digest() {
    let systems = systems::all();
    let runs: Vec<_> = systems.iter().flat_map(|system| (0..20).map(move |seed| (system, seed))).collect();
    in_parallel(&runs, |(system, seed)| {
        let bugs = system.description().planted;
        let planted = (seed % 2 == 1).then(|| &bugs[*seed as usize / 2 % bugs.len()]);
        Swept { system: &***system }.frozen_run_is_the_same(*seed, planted);
    });
}
