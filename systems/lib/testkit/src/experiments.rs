//! The harness of experiments: black-box tests that start servers and clients, inject crashes and partitions, and
//! check the replies to clients.
//!
//! The lab of a system wraps a [`Driver`], and adds the servers and the operations of that system. [`run`] makes one
//! run of an experiment, and [`assert_holds`] and [`assert_detects`] repeat it with several seeds.

use std::cell::{Cell, RefCell};
use std::fmt::Debug;
use std::time::Duration;

use seedbed::net::LinkConfig;
use seedbed::seed::{Seed, Sequence};
use seedbed::{Injected, Job, NodeId, Sim, Simulated, Simulation, SimulationBuilder};

use crate::transcript::{self, Transcript};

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

/// What every experiment can do from outside the simulated world, whatever its system.
pub struct Driver<'a> {
    /// The simulation.
    pub sim: &'a Sim,
    /// Where the experiment notes its steps, in a run by [`transcribe`].
    pub transcript: Option<Transcript>,
    clients: Cell<u32>,
    partition: RefCell<Option<Injected>>,
    draws: RefCell<Sequence>,
}

impl<'a> Driver<'a> {
    fn new(sim: &'a Sim) -> Driver<'a> {
        let draws = RefCell::new(Sequence::of(Seed(sim.seed())));
        Driver { sim, transcript: None, clients: Cell::new(0), partition: RefCell::default(), draws }
    }

    /// The virtual time since the start of the run.
    pub fn now(&self) -> Duration {
        Duration::from_nanos(self.sim.now_ns())
    }

    /// A random number below `n`, drawn from the seed of the run.
    pub fn below(&self, n: u64) -> u64 {
        self.draws.borrow_mut().draw().below(n)
    }

    /// Notes a step of the experiment in the transcript, if there is one.
    pub fn say(&self, what: &str) {
        if let Some(transcript) = &self.transcript {
            transcript.note(self.sim.now_ns(), what);
        }
    }

    /// Starts a client on a node of its own. The script is given the number of the client.
    pub fn start_client<T: 'static>(&self, script: impl AsyncFnOnce(u32) -> T + 'static) -> Job<T> {
        let number = self.clients.replace(self.clients.get() + 1);
        self.sim.client(&format!("client-{number}"), async move { script(number).await })
    }

    /// Waits for the value of a script. Returns `None` if it takes longer than `limit`, or if the run has failed.
    pub fn wait<T>(&self, job: Job<T>, limit: Duration) -> Option<T> {
        self.sim.wait(job, limit).ok()
    }

    /// Partitions the network, and ends the previous partition. Nodes that are on no side reach all others.
    pub fn partition(&self, sides: Vec<Vec<NodeId>>) {
        self.heal();
        *self.partition.borrow_mut() = Some(self.sim.partition(sides));
    }

    /// Ends the partition, if there is one.
    pub fn heal(&self) {
        drop(self.partition.take());
    }
}

/// A simulation for an experiment, with a planted bug or without.
pub fn simulation(seed: u64, bug: Option<&str>, network: LinkConfig) -> SimulationBuilder {
    Simulation::builder().seed(seed).plant(bug).network(network)
}

/// Makes one run of an experiment.
pub fn run<R: Send>(simulation: SimulationBuilder, experiment: impl FnOnce(Driver) -> R + Send) -> Simulated<R> {
    let simulation = simulation.build().unwrap();
    simulation.run(|sim| experiment(Driver::new(sim))).unwrap_or_else(|error| panic!("{error}"))
}

/// Runs an experiment with [fixed latencies](transcript::fixed_1ms), and returns its transcript. It must succeed.
pub fn transcribe(experiment: impl FnOnce(Driver) -> Result + Send) -> String {
    let transcript = Transcript::default();
    let run = run(transcript::fixed_1ms().recorder(transcript.recorder()), |driver| {
        let sim = driver.sim;
        experiment(Driver { transcript: Some(transcript.clone()), ..driver })?;
        transcript.note(sim.now_ns(), "the end");
        Ok(())
    });
    assert_eq!(value_of(run).flatten(), Ok::<_, String>(()), "{}", transcript.text());
    transcript.text()
}

/// The value of a run, or its first failure.
pub fn value_of<R>(run: Simulated<R>) -> Result<R> {
    match run.failures.first() {
        Some(failure) => Err(format!("{failure:?}")),
        None => Ok(run.value),
    }
}

/// Succeeds if a run has no failure and the expected value.
pub fn has_value<R: PartialEq + Debug>(run: Simulated<R>, expected: &R) -> Result {
    let found = value_of(run)?;
    ensure(found == *expected, || format!("expected {expected:?}, found {found:?}"))
}

/// Asserts that an experiment succeeds in every case, and returns its values. A case is usually a seed.
pub fn assert_holds<C: Debug + Copy, R>(cases: impl IntoIterator<Item = C>, run: impl Fn(C) -> Result<R>) -> Vec<R> {
    cases.into_iter().map(|case| run(case).unwrap_or_else(|error| panic!("case {case:?}: {error}"))).collect()
}

/// Asserts that an experiment detects a planted bug: it fails with a recorded seed below `within`.
#[track_caller]
pub fn assert_detects<R>(bug: &str, within: u64, run: impl Fn(u64) -> Result<R>) {
    println!("{bug}: {}", seeds::find(bug, within, |seed| run(seed).err()));
}

/// Asserts that enough has happened in the runs of an experiment to test something. With fresh seeds any one run may be
/// quiet by chance, so a search requires that only of most runs.
#[track_caller]
pub fn assert_busy<R: Debug>(runs: &[R], is_busy: impl Fn(&R) -> bool) {
    let required = if seeds::is_search() { runs.len() / 2 + 1 } else { runs.len() };
    assert!(runs.iter().filter(|run| is_busy(run)).count() >= required, "too little has happened: {runs:?}");
}
