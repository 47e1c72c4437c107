//! What an experiment can do: have the tester ask the servers, crash them, and cut them off.

use std::cell::{Cell, RefCell};
use std::ops::Deref;
use std::rc::Rc;
use std::time::Duration;

use raft::{Config, Index, Term};
use seedbed::fault::Fault;
use seedbed::fs::DiskConfig;
use seedbed::net::{LinkConfig, LinkPatch};
use seedbed::{Injected, Job, Latency, NodeId, Simulated, Time};
use testkit::experiments::{self, Driver, simulation, value_of};

use super::record::Record;
use super::server;
use super::server::{Setup, Status};
use super::tester::{Result, Servers, ensure, ms};

/// The seeds that each behaviour is shown with, by each kind of server.
pub(crate) fn sample() -> std::ops::Range<u64> {
    seeds::sample(1, 8)
}

/// How many seeds a planted bug is searched with.
const SEARCHED: u64 = 30;
/// The longest that an experiment may last.
const LONGEST: Duration = Duration::from_secs(120);

/// Heartbeats are ten a second, the most that the lab allows.
const HEARTBEAT_TICKS: u64 = 5;

/// What servers can do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// What is in Figure 2: a new leader appends nothing of its own, so the first command is entry 1.
    Paper,
    /// All that the thesis adds: pre-votes, leaders that step down without a quorum, servers that stick to their
    /// leader, and an empty entry at the beginning of each term.
    Thesis,
}

const KINDS: [Kind; 2] = [Kind::Paper, Kind::Thesis];

impl Kind {
    fn config(self, heartbeat_ticks: u64) -> Config {
        let all = self == Kind::Thesis;
        Config {
            tick: Time::from_millis(20),
            segment: 64 << 10,
            election_ticks: 15,
            heartbeat_ticks,
            pre_vote: all,
            check_quorum: all,
            stickiness: all,
            noop: all,
            // A snapshot goes in several parts.
            snapshot_chunk: 512,
            ..Config::default()
        }
    }
}

/// What an experiment needs.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LabConfig {
    pub servers: usize,
    /// How many of them vote at the beginning: all, but where the membership changes.
    pub voters: usize,
    pub snapshots: bool,
    pub heartbeat_ticks: u64,
    pub network: LinkConfig,
    pub disks: DiskConfig,
}

/// So many servers on a good network.
pub(crate) fn servers(servers: usize) -> LabConfig {
    LabConfig {
        servers,
        voters: servers,
        snapshots: false,
        heartbeat_ticks: HEARTBEAT_TICKS,
        network: LinkConfig::default(),
        disks: DiskConfig::default(),
    }
}

/// A host's handle on servers and tester.
pub(crate) struct Lab<'a> {
    driver: Driver<'a>,
    pub kind: Kind,
    pub servers: Rc<Servers>,
    /// The node on which the tester's code runs.
    tester: NodeId,
    unreliable: RefCell<Vec<Injected>>,
}

impl<'a> Deref for Lab<'a> {
    type Target = Driver<'a>;

    fn deref(&self) -> &Driver<'a> {
        &self.driver
    }
}

impl<'a> Lab<'a> {
    pub(crate) fn new(driver: Driver<'a>, kind: Kind, config: &LabConfig) -> Lab<'a> {
        let sim = driver.sim;
        let n = config.servers;
        let record = Rc::new(RefCell::new(Record::new(n)));
        let raft = kind.config(config.heartbeat_ticks);
        let only_commands = !raft.noop && config.voters == n;
        let setup = Rc::new(Setup { config: raft, voters: config.voters, snapshots: config.snapshots });
        let boot = |server: usize| {
            let setup = setup.clone();
            let record = record.clone();
            sim.node(&format!("server-{server}"), move || server::boot(setup.clone(), record.clone()))
        };
        let nodes = (0..n).map(boot).collect();
        let tester = sim.node("tester", || async {});
        let servers = Rc::new(Servers {
            nodes,
            up: RefCell::new(vec![true; n]),
            connected: RefCell::new(vec![true; n]),
            record,
            commands: Cell::new(0),
            only_commands,
        });
        Lab { driver, kind, servers, tester, unreliable: RefCell::default() }
    }

    pub(crate) fn sleep(&self, duration: Duration) {
        self.sim.run_for(duration);
    }

    pub(crate) fn any(&self) -> usize {
        self.below(self.servers.len() as u64) as usize
    }

    /// Has the tester begin something.
    pub(crate) fn begin<T: 'static>(&self, job: impl AsyncFnOnce(Rc<Servers>) -> T + 'static) -> Job<T> {
        let servers = self.servers.clone();
        self.sim.spawn(self.tester, async move { job(servers).await })
    }

    /// Waits for what the tester has begun.
    pub(crate) fn end<T>(&self, job: Job<T>) -> Result<T> {
        self.sim.wait(job, LONGEST).map_err(|error| error.to_string())
    }

    fn run<T: 'static>(&self, job: impl AsyncFnOnce(Rc<Servers>) -> T + 'static) -> Result<T> {
        self.end(self.begin(job))
    }

    // ---- what the tester asks ---------------------------------------------------------------------------------

    pub(crate) fn leader(&self) -> Result<usize> {
        self.run(async |servers| servers.leader().await)?
    }

    pub(crate) fn term(&self) -> Result<Term> {
        self.run(async |servers| servers.term().await)?
    }

    pub(crate) fn status(&self, server: usize) -> Result<Status> {
        self.answer(server)?.ok_or_else(|| format!("server {server} does not answer"))
    }

    /// How a server is that may still be starting.
    pub(crate) fn answer(&self, server: usize) -> Result<Option<Status>> {
        self.run(async move |servers| servers.status(server).await)
    }

    /// No connected server takes itself for the leader.
    pub(crate) fn no_leader(&self) -> Result {
        for server in self.servers.connected() {
            ensure(!self.status(server)?.leads, || format!("server {server} leads without a quorum"))?;
        }
        Ok(())
    }

    /// Gives a command to one server. Its index, if it says that it leads.
    pub(crate) fn start(&self, server: usize, command: Vec<u8>) -> Result<Option<Index>> {
        Ok(self.run(async move |servers| servers.start(server, command).await)?.map(|(index, _)| index))
    }

    /// Gives a new command to a server that must say that it leads.
    pub(crate) fn start_at(&self, leader: usize) -> Result<(Index, Vec<u8>)> {
        let command = self.servers.fresh();
        let index = self.start(leader, command.clone())?;
        Ok((index.ok_or_else(|| format!("server {leader} does not lead any more"))?, command))
    }

    /// Gives a new command to everybody. The command, and the last of those that took it and are connected.
    pub(crate) fn start_everywhere(&self) -> Result<(Vec<u8>, Option<usize>)> {
        let command = self.servers.fresh();
        let given = command.clone();
        let took = self.run(async move |servers| servers.start_everywhere(given).await)?;
        let leader = took.iter().map(|(server, _)| *server).rfind(|&server| self.servers.is_connected(server));
        Ok((command, leader))
    }

    /// A new command, on which so many are to agree.
    pub(crate) fn agree(&self, by: usize) -> Result<Index> {
        self.run(async move |servers| servers.agree(by).await)?
    }

    /// As [`Lab::agree`], at the first attempt.
    pub(crate) fn agree_at_once(&self, by: usize) -> Result<Index> {
        self.run(async move |servers| servers.one(&servers.fresh(), by, false).await)?
    }

    /// Changes the membership. The index of the entry, if that is begun.
    pub(crate) fn change_members(&self, leader: usize, voters: &[u64], learners: &[u64]) -> Result<Index> {
        let voters = voters.to_vec();
        let learners = learners.to_vec();
        let index = self.run(async move |servers| servers.change_members(leader, voters, learners).await)?;
        index.ok_or_else(|| format!("server {leader} does not change the membership"))
    }

    /// So many different commands were applied, in all.
    pub(crate) fn expect_commands(&self, expected: u64) -> Result {
        let commands = self.servers.record.borrow().different_commands();
        ensure(commands == expected, || format!("{commands} commands of {expected}"))
    }

    pub(crate) fn wait(&self, index: Index, by: usize, term: Option<Term>) -> Result<Option<Vec<u8>>> {
        self.run(async move |servers| servers.wait(index, by, term).await)?
    }

    /// The bytes and messages that those who run have sent in their present lives.
    pub(crate) fn traffic(&self) -> Result<(u64, u64)> {
        let mut sum = (0, 0);
        for server in self.servers.running() {
            let status = self.status(server)?;
            sum = (sum.0 + status.bytes, sum.1 + status.messages);
        }
        Ok(sum)
    }

    // ---- what is done to servers ------------------------------------------------------------------------------

    /// The server reaches no other, and the others do not reach it.
    pub(crate) fn cut(&self, server: usize) {
        self.connect_only(|of| of != server && self.servers.connected.borrow()[of]);
    }

    /// The server reaches again those that reach each other.
    pub(crate) fn join(&self, server: usize) {
        self.connect_only(|of| of == server || self.servers.connected.borrow()[of]);
    }

    /// Only these reach each other.
    pub(crate) fn only(&self, servers: &[usize]) {
        self.connect_only(|of| servers.contains(&of));
    }

    fn connect_only(&self, connected: impl Fn(usize) -> bool) {
        let connected: Vec<bool> = (0..self.servers.len()).map(connected).collect();
        let all = self.servers.nodes.iter().zip(&connected);
        let mut groups: Vec<_> = all.clone().filter(|(_, is)| !**is).map(|(&node, _)| vec![node]).collect();
        groups.push(all.filter(|(_, is)| **is).map(|(&node, _)| node).collect());
        groups.retain(|group| !group.is_empty());
        let sides: Vec<String> =
            groups.iter().map(|group| group.iter().map(|node| node.name()).collect::<Vec<_>>().join(", ")).collect();
        self.say(&format!("network: {}", sides.join(" | ")));
        *self.servers.connected.borrow_mut() = connected;
        if groups.len() > 1 { self.partition(groups) } else { self.heal() }
    }

    pub(crate) fn crash(&self, server: usize) {
        self.sim.crash(self.servers.nodes[server]);
        self.servers.up.borrow_mut()[server] = false;
        self.servers.record.borrow_mut().forget(server);
    }

    /// The server starts with what is on its disk.
    pub(crate) fn boot(&self, server: usize) {
        self.sim.boot(self.servers.nodes[server]);
        self.servers.up.borrow_mut()[server] = true;
    }

    /// Starts it if it is down, and joins it.
    pub(crate) fn revive(&self, server: usize) {
        if !self.servers.up.borrow()[server] {
            self.boot(server);
        }
        self.join(server);
    }

    pub(crate) fn crash_and_boot(&self, server: usize) {
        self.crash(server);
        self.boot(server);
    }

    /// Messages between servers are late by up to 26 ms and overtake each other, and one in ten is lost. (In the lab it
    /// is one request and one answer in ten, and answers are not late.) Some come twice, as datagrams do.
    pub(crate) fn unreliable(&self) {
        let latency = Latency::Uniform(Time::new(ms(0)), Time::new(ms(26)));
        self.set_links(LinkPatch {
            latency: Some(latency),
            loss: Some(0.1),
            duplicate: Some(0.05),
            ..LinkPatch::default()
        });
    }

    /// Two round trips in three take up to 2.2 s longer. (In the lab it is two answers in three; here either way may be
    /// slow, with a chance that makes two in three of both.)
    pub(crate) fn reorder_for_long(&self) {
        let reorder = Some(1.0 - (1.0_f64 / 3.0).sqrt());
        self.set_links(LinkPatch { reorder, reorder_by: Some(Time::new(ms(2_200))), ..LinkPatch::default() });
    }

    fn set_links(&self, set: LinkPatch) {
        let nodes = self.servers.nodes.clone();
        self.unreliable.borrow_mut().push(self.sim.inject(Fault::Link { from: nodes.clone(), to: nodes, set }));
    }

    /// Messages are neither late nor lost any more.
    pub(crate) fn reliable(&self) {
        self.unreliable.borrow_mut().clear();
    }
}

/// One run of an experiment.
fn run<R: Send>(
    kind: Kind,
    seed: u64,
    bug: Option<&str>,
    config: &LabConfig,
    experiment: &(impl Fn(&Lab) -> Result<R> + Sync),
) -> Simulated<Result<R>> {
    let simulation = simulation(seed, bug, config.network).disks(config.disks);
    experiments::run(simulation, |driver| experiment(&Lab::new(driver, kind, config)))
}

/// One run, with the first seed, by one kind of server, with a planted bug or without.
pub(crate) fn run_kind<R: Send>(
    kind: Kind,
    bug: Option<&str>,
    config: &LabConfig,
    experiment: impl Fn(&Lab) -> Result<R> + Sync,
) -> Result<R> {
    value_of(run(kind, 0, bug, config, &experiment))?
}

/// Asserts that an experiment ends as it should, by both kinds of servers, with every seed. What it came to.
pub(crate) fn assert_holds<R: Send>(config: &LabConfig, experiment: impl Fn(&Lab) -> Result<R> + Sync) -> Vec<R> {
    let cases = KINDS.into_iter().flat_map(|kind| sample().map(move |seed| (kind, seed)));
    experiments::assert_holds(cases, |(kind, seed)| {
        let run = run(kind, seed, None, config, &experiment);
        let lasted = Duration::from_nanos(run.virtual_ns);
        ensure(lasted <= LONGEST, || format!("it lasted {lasted:?}"))?;
        value_of(run)?
    })
}

/// Asserts that an experiment detects a planted bug: with some kind of server and one of a few dozen seeds it does not
/// end as it should.
pub(crate) fn assert_detects<R: Send>(bug: &str, config: &LabConfig, experiment: impl Fn(&Lab) -> Result<R> + Sync) {
    experiments::assert_detects(bug, 2 * SEARCHED, |case| {
        value_of(run(KINDS[case as usize % 2], case / 2, Some(bug), config, &experiment))?
    });
}
