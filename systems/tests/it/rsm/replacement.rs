//! Servers that are replaced on their own nodes, by another generation, as the real command `replace` does it.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use kit::retry::never;
use raft::Config;
use rsm::{Client, Id, Options, PORT, Timeouts, replacement, service};
use seedbed::net::LinkConfig;
use seedbed::{NodeId, node, task, time};
use testkit::experiments::{self, Driver, has_value, ms, simulation};

use super::counter::Counter;

const SERVERS: usize = 3;
/// How long a client tries.
const PATIENCE: Duration = Duration::from_secs(20);

/// What the test knows about the server on a node.
#[derive(Default)]
struct Server {
    generation: Cell<u32>,
    has_joined: Cell<bool>,
}

struct Lab<'a> {
    driver: Driver<'a>,
    servers: Vec<(NodeId, Rc<Server>)>,
}

async fn boot(server: Rc<Server>) {
    let generation = server.generation.get();
    let id = Id::new(node::this(), generation);
    task::spawn(async move {
        server.has_joined.set(replacement::replace::<Counter>(rsm::servers(), node::this(), id, never()).await);
    });
    // Each generation begins with an empty directory.
    let mut options = Options::of_home_group(&format!("raft-{generation}"), Config::default(), SERVERS);
    options.raft.id = id;
    options.snapshot_bytes = 500;
    service::run(options, Counter::default(), PORT, |_| ()).await;
}

impl<'a> Lab<'a> {
    fn new(driver: Driver<'a>) -> Lab<'a> {
        let start = |nth| {
            let server = Rc::new(Server::default());
            let shared = server.clone();
            (driver.sim.node_in_role("server", &format!("server-{nth}"), move || boot(shared.clone())), server)
        };
        let servers = (0..SERVERS).map(start).collect();
        Lab { driver, servers }
    }

    fn node(&self, nth: usize) -> NodeId {
        self.servers[nth].0
    }

    fn start_over(&self, nth: usize) {
        let (node, server) = &self.servers[nth];
        self.driver.sim.crash(*node);
        server.generation.update(|generation| generation + 1);
        server.has_joined.set(false);
        self.driver.sim.boot(*node);
    }

    fn joins(&self, nth: usize) -> bool {
        self.driver.sim.until(PATIENCE, || self.servers[nth].1.has_joined.get()).is_ok()
    }

    /// Adds to the counter, and returns the sum.
    fn add(&self, amount: u64) -> Option<u64> {
        let job = self.driver.start_client(async move |_| {
            let mut client = Client::<Counter>::new(rsm::servers(), Timeouts::default());
            client.execute(amount, time::now() + PATIENCE).await.ok()
        });
        self.driver.wait(job, 2 * PATIENCE)?
    }
}

fn assert_holds<R: Send + PartialEq + std::fmt::Debug>(expected: &R, experiment: impl Fn(&Lab) -> R + Sync) {
    experiments::assert_holds(seeds::sample(10, 300), |seed| {
        let simulation = simulation(seed, None, LinkConfig::default());
        has_value(experiments::run(simulation, |driver| experiment(&Lab::new(driver))), expected)
    });
}

#[test]
fn interrupted_and_repeated_replacements_of_all_servers_lose_no_command() {
    assert_holds(&Some(Vec::from_iter(1..=9)), |lab| {
        let sim = lab.driver.sim;
        let mut sums = Vec::new();
        for round in 0..9 {
            let victim = round % SERVERS;
            sums.push(lab.add(1)?);
            for _ in 0..3 {
                lab.start_over(victim);
                let longest = if lab.driver.below(2) == 0 { 100 } else { 1_000 };
                sim.run_for(ms(lab.driver.below(longest)));
                let crashed = lab.node(lab.driver.below(SERVERS as u64) as usize);
                sim.crash(crashed);
                sim.boot(crashed);
            }
            lab.joins(victim).then_some(())?;
        }
        Some(sums)
    });
}

/// The third server lacks the command. If the new one could vote for it, the command would be lost.
#[test]
fn a_replacement_waits_for_a_majority_of_the_servers_that_remain() {
    assert_holds(&(Some(1), None, false, true, Some(1)), |lab| {
        let sim = lab.driver.sim;
        sim.crash(lab.node(2));
        let acknowledged = lab.add(1);
        sim.crash(lab.node(0));
        lab.start_over(1);
        sim.boot(lab.node(2));
        let without_majority = lab.add(0);
        let joins_without_majority = lab.joins(1);

        sim.boot(lab.node(0));
        let joins = lab.joins(1);
        sim.crash(lab.node(0));
        (acknowledged, without_majority, joins_without_majority, joins, lab.add(0))
    });
}
