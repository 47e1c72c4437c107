//! What an experiment can do: run servers and clients, crash servers, cut them off from each other, and look at them.

use std::cell::{Cell, RefCell};
use std::ops::Deref;
use std::rc::Rc;
use std::time::Duration;

use kv::client::Client;
use kv::store::Store;
use kv::{Params, server};
use raft::testing::checks::SameState;
use raft::{Config, Term};
use rsm::{PORT, Reads, Replica, service};
use seedbed::check::linearizable::{Linearizability, Operation, Outcome, check};
use seedbed::models::{self, StoreOp, StoreRet};
use seedbed::net::LinkConfig;
use seedbed::{Job, Latency, NodeId, Time};
use testkit::experiments::{self, Driver, simulation, value_of};
pub(crate) use testkit::experiments::{Result, ensure, ms};

use super::handle::{ClientHandle, History};

/// How many seeds each behaviour is shown with, one for each way to read.
pub(crate) fn sample() -> std::ops::Range<u64> {
    seeds::sample(3, 9)
}
/// The longest that an experiment may last.
const LONGEST: Duration = Duration::from_secs(120);
/// How much the judge of a history may think.
const STEPS: u64 = 20_000_000;
/// How often sizes are looked at.
const LOOK: Duration = Duration::from_millis(5);
/// The lab's unit of time: a new leader is expected within five of them.
pub(crate) const ELECTION: Duration = Duration::from_secs(1);

/// What an experiment needs.
#[derive(Clone, Debug)]
pub(crate) struct LabConfig {
    pub params: Params,
    pub network: LinkConfig,
}

/// So many servers on a good network, which make no snapshots. Heartbeats are ten a second, the most that the lab
/// allows.
pub(crate) fn servers(servers: usize) -> LabConfig {
    let raft = Config { heartbeat_ticks: 5, election_ticks: 15, ..Config::default() };
    let params = Params { servers, raft, snapshot_bytes: 0, ..Params::default() };
    LabConfig { params, network: LinkConfig::default() }
}

impl LabConfig {
    /// With a snapshot whenever the log has more bytes.
    pub(crate) fn limit(mut self, bytes: usize) -> LabConfig {
        self.params.snapshot_bytes = bytes;
        self
    }

    /// One request in ten is lost, and one answer; messages are late by up to 27 ms, and so overtake each other. Some
    /// come twice, as datagrams do. That goes for clients and servers alike.
    pub(crate) fn unreliable(mut self) -> LabConfig {
        let latency = Latency::Uniform(Time::new(ms(0)), Time::new(ms(27)));
        self.network = LinkConfig { latency, loss: 0.1, duplicate: 0.05, ..self.network };
        // A round trip of a client's and one of a server's take 108 ms at most; what takes longer is lost.
        self.params.attempt_timeout = Time::from_millis(110);
        self
    }
}

type Replicas = Rc<RefCell<Vec<Option<Replica<Store>>>>>;

/// A host's handle on servers and clients.
pub(crate) struct Lab<'a> {
    driver: Driver<'a>,
    pub params: Rc<Params>,
    pub servers: Vec<NodeId>,
    pub history: History,
    /// The replicas as of their last start.
    replicas: Replicas,
    /// The most bytes that a log has had, and the most that a snapshot has had.
    largest: Cell<(usize, usize)>,
}

impl<'a> Deref for Lab<'a> {
    type Target = Driver<'a>;

    fn deref(&self) -> &Driver<'a> {
        &self.driver
    }
}

impl<'a> Lab<'a> {
    pub(crate) fn new(driver: Driver<'a>, params: Params) -> Lab<'a> {
        let sim = driver.sim;
        let params = Rc::new(params);
        let replicas: Replicas = Rc::new(RefCell::new(vec![None; params.servers + params.spares]));
        let boot = |at: usize| {
            let replicas = replicas.clone();
            let params = params.clone();
            sim.node_in_role("server", &format!("server-{at}"), move || {
                let replicas = replicas.clone();
                let params = params.clone();
                async move {
                    let (options, initial) = server::replica(&params);
                    let started = |replica: &Replica<Store>| replicas.borrow_mut()[at] = Some(replica.clone());
                    service::run(options, initial, PORT, started).await;
                }
            })
        };
        let servers = (0..params.servers + params.spares).map(boot).collect();
        Lab { driver, params, servers, history: History::default(), replicas, largest: Cell::default() }
    }

    // ---- clients ----------------------------------------------------------------------------------------------

    /// Starts a client on a machine of its own.
    pub(crate) fn client<T: 'static>(&self, script: impl AsyncFnOnce(&mut ClientHandle) -> T + 'static) -> Job<T> {
        self.client_with(Params::clone(&self.params), script)
    }

    /// As [`Lab::client`], one that has other parameters than the servers.
    pub(crate) fn client_with<T: 'static>(
        &self,
        with: Params,
        script: impl AsyncFnOnce(&mut ClientHandle) -> T + 'static,
    ) -> Job<T> {
        let history = self.history.clone();
        let transcript = self.transcript.clone();
        self.start_client(async move |number| {
            script(&mut ClientHandle::new(Client::new(&with), number, history, transcript)).await
        })
    }

    /// Waits for a client's script and returns its value.
    pub(crate) fn wait<T>(&self, job: Job<T>) -> Result<T> {
        self.until(LONGEST, || job.is_done()).map_err(|error| format!("a client: {error}"))?;
        self.sim.wait(job, Duration::ZERO).map_err(|error| error.to_string())
    }

    /// Waits for what a new client does.
    pub(crate) fn run<T: 'static>(
        &self,
        script: impl AsyncFnOnce(&mut ClientHandle) -> Result<T> + 'static,
    ) -> Result<T> {
        self.wait(self.client(script))?
    }

    // ---- time -------------------------------------------------------------------------------------------------

    pub(crate) fn sleep(&self, duration: Duration) -> Result {
        let until = self.now() + duration;
        self.until(2 * duration, || self.now() >= until)
    }

    /// Lets time pass until a condition holds, for at most `most`. Looks at the sizes of logs and snapshots meanwhile.
    pub(crate) fn until(&self, most: Duration, mut holds: impl FnMut() -> bool) -> Result {
        let until = self.now() + most;
        while !holds() {
            let now = self.now();
            ensure(now < until, || format!("not done within {most:?}"))?;
            self.sim.run_for(LOOK.min(until - now));
            ensure(self.now() > now, || "the run has failed".to_owned())?;
            for (log, snapshot) in self.sizes() {
                let (largest_log, largest_snapshot) = self.largest.get();
                self.largest.set((largest_log.max(log), largest_snapshot.max(snapshot)));
            }
        }
        Ok(())
    }

    // ---- looking ----------------------------------------------------------------------------------------------

    /// The servers that are up, each with its replica.
    pub(crate) fn up(&self) -> Vec<(usize, Replica<Store>)> {
        let replicas = self.replicas.borrow();
        let is_up = |at: &usize| self.sim.is_up(self.servers[*at]);
        (0..replicas.len()).filter(is_up).filter_map(|at| Some((at, replicas[at].clone()?))).collect()
    }

    /// The replica of one server.
    pub(crate) fn replica(&self, server: usize) -> Result<Replica<Store>> {
        self.replicas.borrow()[server].clone().ok_or_else(|| format!("server {server} has not started"))
    }

    /// The bytes of each log, and of each snapshot.
    pub(crate) fn sizes(&self) -> Vec<(usize, usize)> {
        self.up().iter().map(|(_, replica)| replica.raft().size()).collect()
    }

    /// The most bytes that a log has had, and the most that a snapshot has had.
    pub(crate) fn largest(&self) -> (usize, usize) {
        self.largest.get()
    }

    /// The latest term.
    pub(crate) fn term(&self) -> Term {
        self.up().iter().map(|(_, replica)| replica.raft().status().0).max().unwrap_or(0)
    }

    /// Who leads: the latest, if there are some of different terms.
    pub(crate) fn latest_leader(&self) -> Option<usize> {
        let up = self.up().into_iter().map(|(at, replica)| (replica.raft().status(), at));
        up.filter(|((_, leads), _)| *leads).max().map(|(_, at)| at)
    }

    /// Waits until somebody leads.
    pub(crate) fn leader(&self) -> Result<usize> {
        self.until(5 * ELECTION, || self.latest_leader().is_some()).map_err(|error| format!("a leader: {error}"))?;
        self.latest_leader().ok_or_else(|| "nobody leads".to_owned())
    }

    // ---- what is done to servers ------------------------------------------------------------------------------

    /// Each server goes to one of two sides, at random. Clients reach both. Whether the leader is in a minority.
    pub(crate) fn partition_at_random(&self) -> bool {
        let leader = self.latest_leader();
        let sides: Vec<bool> = self.servers.iter().map(|_| self.below(2) == 0).collect();
        let of =
            |side: bool| self.servers.iter().zip(&sides).filter(move |(_, of)| **of == side).map(|(node, _)| *node);
        self.partition(vec![of(true).collect(), of(false).collect()]);
        leader.is_some_and(|leader| 2 * of(sides[leader]).count() < self.servers.len())
    }

    pub(crate) fn crash(&self, server: usize) {
        self.sim.crash(self.servers[server]);
        self.replicas.borrow_mut()[server] = None;
    }

    /// The server starts with what is on its disk.
    pub(crate) fn boot(&self, server: usize) {
        self.sim.boot(self.servers[server]);
    }

    pub(crate) fn crash_all(&self) {
        (0..self.servers.len()).for_each(|server| self.crash(server));
    }

    pub(crate) fn boot_all(&self) {
        (0..self.servers.len()).for_each(|server| self.boot(server));
    }
}

/// Whether everything that clients saw could have been seen of one store.
fn judge(history: &[Operation<StoreOp, StoreRet>]) -> Result {
    ensure(history.iter().any(|op| matches!(op.outcome, Outcome::Ok { .. })), || "nothing was done".to_owned())?;
    match check::<models::Store>(history, STEPS) {
        Linearizability::Linearizable { .. } => Ok(()),
        Linearizability::Violation(violation) => Err(format!("not linearizable: {}", violation.explanation)),
        Linearizability::Exhausted { part, steps } => Err(format!("no verdict on {part} after {steps} steps")),
        unchecked => Err(unchecked.to_string()),
    }
}

/// One run of an experiment: what it came to, if clients and replicas saw nothing wrong.
pub(crate) fn run<R: Send>(
    seed: u64,
    bug: Option<&str>,
    config: &LabConfig,
    experiment: &(impl Fn(&Lab) -> Result<R> + Sync),
) -> Result<R> {
    let reads = [Reads::Index, Reads::Log, Reads::Lease][seed as usize % 3];
    let run = experiments::run(simulation(seed, bug, config.network), |driver| {
        driver.sim.watch::<SameState>();
        let lab = Lab::new(driver, Params { reads, ..config.params.clone() });
        (experiment(&lab), lab.history.take())
    });
    let lasted = Duration::from_nanos(run.virtual_ns);
    let (value, history) = value_of(run)?;
    let value = value?;
    ensure(lasted <= LONGEST, || format!("it lasted {lasted:?}"))?;
    judge(&history)?;
    Ok(value)
}

/// Asserts that an experiment ends as it should, with every seed. What it came to.
pub(crate) fn assert_holds<R: Send>(config: &LabConfig, experiment: impl Fn(&Lab) -> Result<R> + Sync) -> Vec<R> {
    experiments::assert_holds(sample(), |seed| run(seed, None, config, &experiment))
}

/// Asserts that an experiment detects a planted bug: with some seed it does not end as it should.
pub(crate) fn assert_detects<R: Send>(bug: &str, config: &LabConfig, experiment: impl Fn(&Lab) -> Result<R> + Sync) {
    experiments::assert_detects(bug, 3, |seed| run(seed, Some(bug), config, &experiment));
}
