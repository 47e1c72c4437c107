//! Helpers for experiments: black-box tests that start servers and clients, inject crashes and partitions, and check
//! the replies to clients.

use std::cell::Cell;
use std::fmt::Debug;
use std::ops::Range;
use std::time::Duration;

use sim::net::LinkConfig;
use sim::{Job, Sim, Simulated, Simulation};

/// The result of a step of an experiment, or what is wrong with it.
pub type Result<T = (), E = String> = std::result::Result<T, E>;

/// That many milliseconds.
pub fn ms(n: u64) -> Duration {
    Duration::from_millis(n)
}

/// Fails with the message of `otherwise` unless `right` holds.
pub fn ensure(right: bool, otherwise: impl FnOnce() -> String) -> Result {
    if right { Ok(()) } else { Err(otherwise()) }
}

/// A network that loses, duplicates and reorders one message in ten.
pub fn unreliable() -> LinkConfig {
    LinkConfig { loss: 0.1, duplicate: 0.1, reorder: 0.1, ..LinkConfig::default() }
}

/// Starts clients, each on a node of its own.
pub struct Clients<'a> {
    sim: &'a Sim,
    started: Cell<u32>,
}

impl<'a> Clients<'a> {
    /// No clients yet.
    pub fn new(sim: &'a Sim) -> Clients<'a> {
        Clients { sim, started: Cell::new(0) }
    }

    /// Starts a client's script.
    pub fn start<T: 'static>(&self, script: impl Future<Output = T> + 'static) -> Job<T> {
        let number = self.started.replace(self.started.get() + 1);
        self.sim.client(&format!("client-{number}"), script)
    }

    /// The value of a script. `None` if it takes too long or the run has failed.
    pub fn wait<T>(&self, job: Job<T>, most: Duration) -> Option<T> {
        self.sim.wait(job, most).ok()
    }
}

/// Runs an experiment, with a planted bug or without.
pub fn run<R: Send>(
    seed: u64,
    bug: Option<&str>,
    network: LinkConfig,
    experiment: impl FnOnce(&Sim) -> R + Send,
) -> Simulated<R> {
    let simulation = Simulation::builder().seed(seed).plant(bug).network(network).build().unwrap();
    simulation.run(experiment).unwrap_or_else(|error| panic!("{error}"))
}

/// Asserts that an experiment has the expected result and no failure, with every seed.
pub fn assert_holds<R: PartialEq + Debug>(seeds: Range<u64>, expected: &R, run: impl Fn(u64) -> Simulated<R>) {
    for seed in seeds {
        let run = run(seed);
        assert_eq!(run.failures, [], "seed {seed}");
        assert_eq!(run.value, *expected, "seed {seed}");
    }
}

/// Asserts that an experiment detects a planted bug: with some seed it fails, or has another result than `expected`.
pub fn assert_detects<R: PartialEq + Debug>(
    bug: &str,
    seeds: Range<u64>,
    expected: &R,
    run: impl Fn(u64, Option<&str>) -> Simulated<R>,
) {
    let mut runs = seeds.map(|seed| (seed, run(seed, Some(bug))));
    let found = runs.find(|(_, run)| run.value != *expected || !run.failures.is_empty());
    let (seed, run) = found.unwrap_or_else(|| panic!("{bug} went unnoticed"));
    println!("{bug}, seed {seed}: {:?} {:?}", run.value, run.failures);
}
