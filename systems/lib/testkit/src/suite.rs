//! The tests that every system has.

use std::fmt::Debug;
use std::num::NonZeroU64;
use std::ops::Range;
use std::process::ExitCode;
use std::time::Duration;

use libtest_mimic::{Arguments, Trial};
use seedbed::event::EVENTS;
use seedbed::system::{PlantedInfo, Search};
use seedbed::testing::Test;
use seedbed::{DynSystem, Outcome, RunOptions, Scenario, is_mostly_vacuous};
use seeds::Claims;
use serde::Serialize;
use serde::de::DeserializeOwned;
use storage::snapshot::Snapshots;

use crate::any::any;
use crate::scenarios::{Scenarios, root};

/// The seeds of each scenario. Sweeps have more.
const SEEDS: NonZeroU64 = NonZeroU64::MIN;
/// The most seeds that it may take until every event has happened.
const SEEDS_FOR_EVENTS: u64 = 20;
/// The seeds of each swarm with its draws pinned to their extremes.
const CORNERS: u64 = 100;

/// The tests that every system has. The name of each begins with that of the system, as in `lock::scenario::expiry`.
///
/// | test | shows |
/// |---|---|
/// | `scenario::NAME` | the scenario passes, as a test of [`seedbed::scenario_tests!`] and with the same variables |
/// | `corners::NAME` | ignored by default: the swarm passes with its draws [pinned to their extremes](Scenario::corners) |
/// | `planted::BUG::SCENARIO` | the scenario finds the bug, by a declared oracle and within the declared seeds |
/// | `declarations` | the declarations have no errors, and a swarm finds each planted bug that is more than a delay |
/// | `events` | every event that the system declares does happen |
/// | `frozen` | a frozen run has the same world digest and failure |
/// | `snapshot::TYPE` | any value of a [replicated state](Suite::state) survives a snapshot |
pub struct Suite {
    /// The name of the system.
    name: String,
    scenarios: Scenarios,
    rare: &'static [&'static str],
    trials: Vec<Trial>,
}

impl Suite {
    /// The tests of a system with the scenarios in `scenarios/NAME`, one of which is `swarm`.
    pub fn of(system: fn() -> Box<dyn DynSystem>) -> Suite {
        Suite { name: system().description().name, scenarios: Scenarios::of(system), rare: &[], trials: Vec::new() }
    }

    /// Names the events that happen only in a scenario of `scenarios/large`.
    pub fn rare_events(self, rare: &'static [&'static str]) -> Suite {
        Suite { rare, ..self }
    }

    /// Adds the test of a replicated state.
    pub fn state<S: Serialize + DeserializeOwned + PartialEq + Debug + 'static>(mut self) -> Suite {
        let name = std::any::type_name::<S>().rsplit("::").next().unwrap_or_default();
        self.add(format!("snapshot::{name}"), |_| survives_a_snapshot::<S>());
        self
    }

    /// The `main` of a test program with `harness = false`. It takes the arguments of libtest.
    pub fn run_all(suites: impl IntoIterator<Item = Suite>) -> ExitCode {
        let trials = suites.into_iter().flat_map(Suite::into_trials).collect();
        libtest_mimic::run(&Arguments::from_args(), trials).exit_code()
    }

    fn into_trials(mut self) -> Vec<Trial> {
        let scenarios = self.scenarios;
        let rare = self.rare;
        let description = scenarios.0().description();
        for name in scenarios.names() {
            let test = format!("scenario::{name}");
            let file = format!("scenarios/{}/{name}.toml", description.name);
            let runner = Test::new(format!("{}::{test}", self.name), SEEDS);
            self.add(test, move |of| runner.scenario(&[&*of.0()], &root(), &file));
        }
        for name in scenarios.names().into_iter().filter(|name| name.ends_with("swarm")) {
            let trial = self.trial(format!("corners::{name}"), move |of| corners_pass(of, &name));
            self.trials.push(trial.with_ignored_flag(true));
        }
        for bug in description.planted {
            for search in bug.found_by.clone() {
                let bug = bug.clone();
                self.add(format!("planted::{}::{}", bug.name, search.scenario), move |of| is_found(of, &bug, &search));
            }
        }
        self.add("declarations".into(), declarations_are_complete);
        self.add("events".into(), move |of| every_event_happens(of, rare));
        self.add("frozen".into(), frozen_runs_are_the_same);
        self.trials
    }

    fn add(&mut self, name: String, test: impl FnOnce(Scenarios) + Send + 'static) {
        self.trials.push(self.trial(name, test));
    }

    fn trial(&self, name: String, test: impl FnOnce(Scenarios) + Send + 'static) -> Trial {
        let scenarios = self.scenarios;
        Trial::test(format!("{}::{name}", self.name), move || {
            test(scenarios);
            Ok(())
        })
    }
}

/// `dst` cannot name a corner, so each run that fails is left behind as a frozen file.
fn corners_pass(of: Scenarios, name: &str) {
    let corners = of.load(name).corners();
    let system = of.0().description().name;
    let mut failures = String::new();
    let mut vacuous = 0;
    for seed in 0..CORNERS {
        let report = of.run(&corners, seed);
        vacuous += u64::from(report.is_only_vacuous());
        if report.outcome == Outcome::Pass || report.is_only_vacuous() {
            continue;
        }
        let report = of.run_with(&corners, seed, RunOptions::default().freeze(true));
        let file = format!("target/tmp/corners/{system}-{name}-{seed}.toml");
        let path = root().join(&file);
        std::fs::create_dir_all(path.parent().expect("the file is in a directory"))
            .and_then(|()| std::fs::write(&path, report.frozen.expect("a frozen text was asked for")))
            .unwrap_or_else(|error| panic!("cannot write `{file}`: {error}"));
        let signature = report.failure.map(|failure| failure.signature).unwrap_or_default();
        failures += &format!("\n{signature}: cargo dst replay {file}");
    }
    assert!(failures.is_empty(), "corners of {system}/{name} do not pass:{failures}");
    assert!(!is_mostly_vacuous(vacuous, CORNERS), "{vacuous} corners of {system}/{name} have tested nothing");
}

fn is_found(of: Scenarios, bug: &PlantedInfo, Search { scenario: name, within }: &Search) {
    let scenario = of.load(name);
    let system = of.0().description().name;
    Claims::in_table(&format!("scenarios/{system}/{name}.toml")).find(&bug.name, *within, |seed| {
        let options = RunOptions::default().planted([&bug.name]);
        let report = of.run_with(&scenario, seed, options);
        report.violations().any(|failure| bug.is_broken_by(&failure.signature)).then_some(())
    });
}

fn declarations_are_complete(of: Scenarios) {
    let description = of.0().description();
    assert_eq!(description.errors(), [""; 0]);
    assert!(!description.planted.is_empty(), "{} has no planted bugs", description.name);
    for PlantedInfo { name, found_by, breaks, .. } in description.planted {
        let by_swarm = found_by.iter().any(|search| search.scenario.ends_with("swarm"));
        // No bound on latency holds under the arbitrary faults of a swarm.
        let only_delays = breaks.iter().all(|signature| signature.starts_with("expect:"));
        assert!(by_swarm || only_delays, "{name}: not by a swarm, but by {found_by:?}");
    }
}

/// A system need not report all events of its libraries. The library `raft` counts as a part of the system `raft`.
fn every_event_happens(of: Scenarios, rare: &[&str]) {
    let description = of.0().description();
    let is_own = |name: &str| EVENTS.iter().any(|kind| kind.name == name && kind.module.starts_with(&description.name));
    let events = description.events.iter().map(|event| event.name.as_str());
    let events: Vec<&str> = events.filter(|name| is_own(name) && !rare.contains(name)).collect();
    let mut names = of.names();
    // Swarms reach the most.
    names.sort_by_key(|name| !name.ends_with("swarm"));
    let scenarios: Vec<Scenario> = names.iter().map(|name| of.load(name)).collect();
    // The runs are numbered: each scenario with seed 0, then each with seed 1, and so on.
    let count = scenarios.len() as u64;
    Claims::in_table(&format!("{}::events", description.name)).reach(&events, SEEDS_FOR_EVENTS * count, &mut |run| {
        of.passes(&scenarios[(run % count) as usize], run / count).counters.keys().cloned().collect()
    });
}

/// Every other run has a planted bug, so that failing runs are frozen too.
fn frozen_runs_are_the_same(of: Scenarios) {
    let swarm = of.load("swarm");
    let bugs = of.0().description().planted;
    for seed in seeds::sample(2, 40) {
        let planted = (seed % 2 == 1).then(|| bugs[seed as usize / 2 % bugs.len()].name.clone());
        let original = of.run_with(&swarm, seed, RunOptions::default().planted(planted).freeze(true));
        let text = original.frozen.expect("a frozen text was asked for");
        let frozen = Scenario::parse("frozen.toml", &text).unwrap_or_else(|error| panic!("seed {seed}:\n{error}"));
        let again = of.run(&frozen, 0);
        assert_eq!((again.world, again.failure), (original.world, original.failure), "seed {seed}");
    }
}

fn survives_a_snapshot<S: Serialize + DeserializeOwned + PartialEq + Debug + 'static>() {
    let seeds = seeds::sample(32, 256);
    let saved_and_loaded = async |seeds: Range<u64>| {
        let snapshots = Snapshots::open("snapshots").await.unwrap();
        for (index, seed) in (1..).zip(seeds) {
            let state: S = any(seed);
            let mut writer = snapshots.create(index).await.unwrap();
            writer.put(&state).await.unwrap();
            writer.commit().await.unwrap();
            let loaded: S = snapshots.open_verified(index).await.unwrap().get().await.unwrap();
            assert_eq!(loaded, state, "seed {seed}");
        }
    };
    let run =
        seedbed::simulate(1, |sim| sim.wait(sim.client("client", saved_and_loaded(seeds)), Duration::from_secs(120)));
    let run = run.expect("the world runs");
    assert_eq!(run.failures, []);
    run.value.expect("it ends");
}
