//! Simulations without a scenario: the settings of a world, and the program that drives it.

use super::Sim;
use crate::api::fs::DiskConfig;
use crate::api::net::LinkConfig;
use crate::api::probe::{PROBES, ProbeKind};
use crate::base::Failure;
use crate::base::seed::Seed;
use crate::boundary::{self, HarnessError};
use crate::kernel::{CpuModel, Policy};
use crate::trace::record::Recorder;
use crate::world::{self, Config, Mutation};

/// The result of a simulation.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Simulated<R> {
    /// The value that the `program` closure returned.
    pub value: R,
    /// The digest of everything that happened.
    pub digest: u128,
    /// The number of events in the digest.
    pub events: u64,
    /// The duration in virtual nanoseconds.
    pub virtual_ns: u64,
    /// The failures of the run, such as panics, violations and livelocks, in order of occurrence.
    pub failures: Vec<Failure>,
}

/// Runs the closure `program` on a new thread, in a new world with default settings. This is shorthand for building and
/// running a [`Simulation`].
///
/// # Errors
/// Returns the same errors as [`Simulation::run`].
pub fn simulate<R: Send>(seed: u64, program: impl FnOnce(&Sim) -> R + Send) -> Result<Simulated<R>, HarnessError> {
    Simulation(Config { seed: Seed(seed), ..Config::default() }).run(program)
}

/// A configured simulation that has not started yet.
///
/// [`Simulation::builder`] configures a world, and [`Simulation::run`] runs a closure in it. The closure uses a [`Sim`]
/// to add nodes, advance time and inject faults. [`simulate`] is shorthand for a simulation with default settings.
///
/// ```
/// use std::time::Duration;
/// use seedbed::net::{LinkConfig, UdpSocket};
/// use seedbed::{Latency, Policy, Simulation, Time, time};
///
/// let a_ms = Latency::Constant(Time::new(Duration::from_millis(1)));
/// let simulation = Simulation::builder()
///     .seed(42)
///     .policy(Policy::Fifo)
///     .network(LinkConfig { latency: a_ms, ..LinkConfig::default() })
///     .build()?;
/// let run = simulation.run(|sim| {
///     let server = sim.node("server", || async {
///         let socket = UdpSocket::bind(80).unwrap();
///         loop {
///             let ping = socket.recv_from().await;
///             socket.send_to(ping.payload, ping.from);
///         }
///     });
///     let round_trip = sim.client("client", async move {
///         let socket = UdpSocket::bind(80).unwrap();
///         let began = time::now();
///         socket.send_to(b"ping".as_slice(), server.port(80));
///         socket.recv_from().await;
///         began.elapsed()
///     });
///     sim.wait(round_trip, Duration::from_secs(1))
/// })?;
/// assert!(run.failures.is_empty());
/// assert_eq!(run.value, Ok(Duration::from_millis(2)));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct Simulation(Config);

impl Simulation {
    /// Returns a builder with the default settings: seed 0, [`Policy::Random`], a local network, and disks that fail
    /// only when a fault is injected.
    pub fn builder() -> SimulationBuilder {
        SimulationBuilder::default()
    }

    /// Runs the closure `program` in the world, on a new thread. Everything in the world is dropped when the closure
    /// returns.
    ///
    /// # Errors
    /// Returns an error if the harness fails or the closure panics. A panic on a node is not an error; it is reported
    /// in [`Simulated::failures`].
    pub fn run<R: Send>(self, program: impl FnOnce(&Sim) -> R + Send) -> Result<Simulated<R>, HarnessError> {
        boundary::enter(self.0, || {
            let value = program(&Sim { _private: () });
            world::assert_invariants();
            world::end();
            world::with(|world| Simulated {
                value,
                digest: world.kernel.digest.value(),
                events: world.kernel.digest.events(),
                virtual_ns: world.kernel.now,
                failures: std::mem::take(&mut world.failures.found),
            })
        })
    }
}

/// Configures a [`Simulation`].
#[derive(Debug, Default)]
#[must_use = "nothing runs before `build` and `run`"]
pub struct SimulationBuilder(Config);

impl SimulationBuilder {
    /// Sets the seed of the run.
    pub fn seed(mut self, seed: u64) -> SimulationBuilder {
        self.0.seed = Seed(seed);
        self
    }

    /// Sets the scheduling policy, which determines the order of ready tasks.
    pub fn policy(mut self, policy: Policy) -> SimulationBuilder {
        self.0.policy = policy;
        self
    }

    /// Sets the fraction, from 0 to 1, of a program's atomic instructions and channel operations at which a thread can
    /// be preempted. The default is 0.
    pub fn breakpoints(mut self, share: f64) -> SimulationBuilder {
        self.0.preemptions.breakpoints = share;
        self
    }

    /// Sets how much virtual time a node's CPU takes, under the policies that charge for CPU time.
    pub fn cpu(mut self, cpu: CpuModel) -> SimulationBuilder {
        self.0.cpu = cpu;
        self
    }

    /// Sets the true date and time at the start of the run. The default is 2026-01-01.
    pub fn date(mut self, date: crate::base::Date) -> SimulationBuilder {
        self.0.date = date;
        self
    }

    /// Sets the configuration that every link has while no fault is active.
    pub fn network(mut self, network: LinkConfig) -> SimulationBuilder {
        self.0.network = network;
        self
    }

    /// Sets the configuration that every disk has while no fault is active.
    pub fn disks(mut self, disks: DiskConfig) -> SimulationBuilder {
        self.0.disks = disks;
        self
    }

    /// Enables planted bugs by name. A name is either the argument of a [`planted!`](crate::planted!) or the name of a
    /// [`Mutation`].
    pub fn plant<B: Into<String>>(mut self, bugs: impl IntoIterator<Item = B>) -> SimulationBuilder {
        self.0.planted.extend(bugs.into_iter().map(B::into));
        self
    }

    /// Sets how many consecutive polls a node may perform without becoming idle before the run fails with a livelock.
    /// The default is one million.
    pub fn livelock_after(mut self, polls: u32) -> SimulationBuilder {
        self.0.livelock_polls = polls;
        self
    }

    /// Sends the trace to `recorder`. The digest is the same with and without a recorder.
    pub fn recorder(mut self, recorder: Recorder) -> SimulationBuilder {
        self.0.recorder = Some(recorder);
        self
    }

    /// Validates the configuration and creates the simulation.
    ///
    /// # Errors
    /// Returns an error for the first invalid setting.
    pub fn build(self) -> Result<Simulation, ConfigError> {
        if let Some(problem) = self.0.network.problem() {
            return Err(ConfigError::Network(problem.to_string()));
        }
        if let Some(problem) = self.0.disks.problem() {
            return Err(ConfigError::Disks(problem.to_string()));
        }
        let is_unknown =
            |bug: &&String| !PROBES.iter().any(|probe| probe.kind == ProbeKind::Planted && probe.name == **bug);
        match self.0.planted.iter().filter(|bug| Mutation::named(bug).is_none()).find(is_unknown) {
            Some(bug) => Err(ConfigError::UnknownBug(bug.clone())),
            None => Ok(Simulation(self.0)),
        }
    }
}

/// An invalid configuration of a [`Simulation`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// A setting of the links is invalid.
    #[error("network: {0}")]
    Network(String),
    /// A setting of the disks is invalid.
    #[error("disks: {0}")]
    Disks(String),
    /// This executable contains no planted bug with the given name.
    #[error("there is no planted bug `{0}` in this program; `planted!` declares one")]
    UnknownBug(String),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_not_possible_is_an_error_and_no_panic() {
        let network = LinkConfig { loss: 1.5, ..LinkConfig::default() };
        let error = Simulation::builder().network(network).build().unwrap_err();
        assert_eq!(error.to_string(), "network: loss is 1.5, expected a probability from 0 to 1");

        let disks = DiskConfig { read_error: -1.0, ..DiskConfig::default() };
        let error = Simulation::builder().disks(disks).build().unwrap_err();
        assert_eq!(error.to_string(), "disks: read_error is -1, expected a probability from 0 to 1");

        let error = Simulation::builder().plant(["no-such-bug"]).build().unwrap_err();
        assert_eq!(error, ConfigError::UnknownBug("no-such-bug".into()));
    }

    #[test]
    fn the_short_form_is_a_simulation_with_the_defaults() {
        let program = |sim: &Sim| {
            sim.node("a", || async {
                let late = crate::api::rand::between(1, 1_000_000);
                crate::api::time::sleep(std::time::Duration::from_micros(late)).await
            });
            sim.run_until_idle();
        };
        let short = simulate(7, program).unwrap();
        let long = Simulation::builder().seed(7).build().unwrap().run(program).unwrap();
        assert_eq!((short.digest, short.events), (long.digest, long.events));
        let other = Simulation::builder().seed(8).build().unwrap().run(program).unwrap();
        assert_ne!(short.digest, other.digest);
    }
}
