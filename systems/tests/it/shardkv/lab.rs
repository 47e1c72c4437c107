//! A controller and groups, started one by one, for experiments from outside.

use std::cell::RefCell;
use std::fmt::Debug;
use std::ops::Deref;
use std::rc::Rc;
use std::time::Duration;

use rsm::Replica;
use seedbed::collections::Map;
use seedbed::models::{StoreOp, StoreRet};
use seedbed::net::LinkConfig;
use seedbed::{Job, NodeId, Simulated, Time, fs, time};
use shardkv::client::Client;
use shardkv::config::Config;
use shardkv::controller::{Answer, Change, Command, Query, Reply};
use shardkv::group::Group;
use shardkv::testing::workload;
use shardkv::{Gid, Params, groups, server, shard_of};
use testkit::experiments;
use testkit::experiments::{Driver, has_value, simulation};
pub(crate) use testkit::experiments::{ms, unreliable};

/// How long a client tries before it gives up: longer than any single fault here takes to be repaired.
pub(crate) const PATIENCE: Duration = Duration::from_secs(20);
/// How many seeds each behaviour is shown with.
pub(crate) fn sample() -> std::ops::Range<u64> {
    seeds::sample(1, 8)
}

/// Ten shards, as in the lab; the first group owns them all.
pub(crate) fn params(groups: Gid) -> Params {
    Params {
        groups,
        joined: 1,
        shards: 10,
        snapshot_bytes: 0,
        poll_interval: Time::from_millis(20),
        attempt_timeout: Time::from_millis(200),
        ..Params::default()
    }
}

/// A controller and groups.
pub(crate) struct Lab<'a> {
    driver: Driver<'a>,
    pub params: Params,
    pub controller: Vec<NodeId>,
    groups: Map<Gid, Vec<NodeId>>,
    /// The replica that each server of a group started last.
    pub replicas: Rc<RefCell<Map<NodeId, Replica<Group>>>>,
}

impl<'a> Deref for Lab<'a> {
    type Target = Driver<'a>;

    fn deref(&self) -> &Driver<'a> {
        &self.driver
    }
}

impl<'a> Lab<'a> {
    fn new(driver: Driver<'a>, params: Params) -> Lab<'a> {
        let sim = driver.sim;
        let replicas: Rc<RefCell<Map<NodeId, Replica<Group>>>> = Rc::default();
        let shared = Rc::new(params.clone());
        let controller = (0..params.servers).map(|i| {
            let params = shared.clone();
            let boot = move || server::boot_controller(params.clone());
            sim.node_in_group(groups::CONTROLLER, groups::CONTROLLER, &format!("controller-{i}"), boot)
        });
        let controller = controller.collect();
        let groups = (1..=params.groups).map(|gid| {
            let nodes = (0..params.servers).map(|i| {
                let params = shared.clone();
                let replicas = replicas.clone();
                let boot = move || {
                    let replicas = replicas.clone();
                    let started = move |replica: &Replica<Group>| {
                        replicas.borrow_mut().insert(seedbed::node::this(), replica.clone());
                    };
                    server::serve_shards(params.clone(), started)
                };
                sim.node_in_group(&format!("shard-{gid}"), groups::SHARD, &format!("shard-{gid}-{i}"), boot)
            });
            (gid, nodes.collect())
        });
        let groups = groups.collect();
        Lab { driver, params, controller, groups, replicas }
    }

    /// The servers of the controller but one.
    pub(crate) fn controller_but(&self, at: usize) -> Vec<NodeId> {
        self.controller.iter().copied().filter(|node| *node != self.controller[at]).collect()
    }

    /// The servers of a group.
    pub(crate) fn group(&self, gid: Gid) -> &[NodeId] {
        &self.groups[&gid]
    }

    pub(crate) fn crash_group(&self, gid: Gid) {
        self.group(gid).iter().for_each(|node| self.sim.crash(*node));
    }

    pub(crate) fn boot_group(&self, gid: Gid) {
        self.group(gid).iter().for_each(|node| self.sim.boot(*node));
    }

    /// Starts a script on a node of its own.
    pub(crate) fn start<T: 'static>(&self, script: impl AsyncFnOnce(Rc<Params>) -> T + 'static) -> Job<T> {
        let params = self.params.clone();
        self.start_client(async move |_| script(Rc::new(params)).await)
    }

    /// Starts a client's script.
    pub(crate) fn client<T: 'static>(&self, script: impl AsyncFnOnce(&mut Client) -> T + 'static) -> Job<T> {
        self.start(async move |params| script(&mut Client::new(params)).await)
    }

    /// Has a change made by an operator of its own.
    pub(crate) fn change(&self, change: Change) -> Option<Reply> {
        self.wait(self.start(async move |params| configure(&params, change).await), PATIENCE)?
    }

    pub(crate) fn join(&self, gids: &[Gid]) -> Option<u64> {
        number(self.change(joining(gids))?)
    }

    pub(crate) fn leave(&self, gids: &[Gid]) -> Option<u64> {
        number(self.change(leaving(gids))?)
    }

    /// A configuration, as the controller answers.
    pub(crate) fn config(&self, query: Query) -> Option<Config> {
        self.wait(self.start(async move |params| ask(&params, query).await), PATIENCE)?
    }

    pub(crate) fn latest(&self) -> Option<Config> {
        self.config(Query::Latest)
    }

    /// Waits until all groups have adopted the latest configuration, with all shards where they belong.
    pub(crate) fn settle(&self) -> Option<()> {
        let job = self.start(async |params| workload::settled(&params).await);
        self.wait(job, PATIENCE)
    }

    /// Gives each of so many keys its number as its value.
    pub(crate) fn put_all(&self, keys: usize) -> Option<()> {
        let script = async move |client: &mut Client| {
            for i in 0..keys {
                put(client, &key(i), &i.to_string()).await?;
            }
            Some(())
        };
        self.wait(self.client(script), PATIENCE)?
    }

    /// The keys that do not have their number as their value.
    pub(crate) fn wrong(&self, keys: usize) -> Option<Vec<usize>> {
        let script = async move |client: &mut Client| {
            let mut wrong = Vec::new();
            for i in 0..keys {
                if get(client, &key(i)).await? != i.to_string() {
                    wrong.push(i);
                }
            }
            Some(wrong)
        };
        self.wait(self.client(script), PATIENCE)?
    }

    /// The lengths of all files of the groups' servers.
    pub(crate) fn bytes_on_disk(&self) -> Option<u64> {
        let walk = async || {
            let mut paths = vec!["shard".to_owned()];
            let mut bytes = 0;
            while let Some(path) = paths.pop() {
                match fs::read_dir(&path).await {
                    Ok(names) => paths.extend(names.iter().map(|name| format!("{path}/{name}"))),
                    Err(_) => bytes += fs::metadata(&path).await.ok()?.len(),
                }
            }
            Some(bytes)
        };
        self.groups
            .values()
            .flatten()
            .map(|node| self.wait(self.sim.spawn(*node, async move { walk().await }), PATIENCE)?)
            .sum()
    }

    /// The owner of a key by the latest configuration.
    pub(crate) fn owner(&self, key: &str) -> Option<Gid> {
        self.latest()?.owner(shard_of(key, self.params.shards))
    }
}

pub(crate) fn key(i: usize) -> String {
    format!("key{i}")
}

pub(crate) fn joining(gids: &[Gid]) -> Change {
    Change::Join(gids.iter().map(|gid| (*gid, 1)).collect())
}

pub(crate) fn leaving(gids: &[Gid]) -> Change {
    Change::Leave(gids.iter().copied().collect())
}

/// The number of the configuration that was made.
pub(crate) fn number(reply: Reply) -> Option<u64> {
    match reply {
        Reply::Configured(number) => Some(number),
        _ => None,
    }
}

pub(crate) async fn configure(params: &Params, change: Change) -> Option<Reply> {
    let command = Command::Change { change, after: None };
    groups::controller_client(params).execute(command, time::now() + PATIENCE).await.ok()
}

pub(crate) async fn ask(params: &Params, query: Query) -> Option<Config> {
    match groups::controller_client(params).query(query, time::now() + PATIENCE).await {
        Ok(Answer::Config(config)) => config,
        _ => None,
    }
}

/// The value of a key; the empty one if the key is not there.
pub(crate) async fn get(client: &mut Client, key: &str) -> Option<String> {
    match client.perform(StoreOp::Get { key: key.to_owned() }, false, PATIENCE).await {
        Ok(StoreRet::Value(value)) => Some(value.unwrap_or_default()),
        _ => None,
    }
}

pub(crate) async fn put(client: &mut Client, key: &str, value: &str) -> Option<()> {
    let op = StoreOp::Put { key: key.to_owned(), value: value.to_owned() };
    client.perform(op, false, PATIENCE).await.ok().map(drop)
}

pub(crate) async fn append(client: &mut Client, key: &str, value: &str) -> Option<()> {
    let op = StoreOp::Append { key: key.to_owned(), value: value.to_owned() };
    client.perform(op, false, PATIENCE).await.ok().map(drop)
}

/// Runs an experiment, with a planted bug or without.
pub(crate) fn run<R: Send>(
    seed: u64,
    bug: Option<&str>,
    network: LinkConfig,
    params: &Params,
    experiment: impl FnOnce(&mut Lab) -> R + Send,
) -> Simulated<R> {
    experiments::run(simulation(seed, bug, network), |driver| experiment(&mut Lab::new(driver, params.clone())))
}

/// Asserts that an experiment ends as it should, with every seed.
pub(crate) fn assert_holds<R: Send + PartialEq + Debug>(
    network: LinkConfig,
    params: &Params,
    expected: &R,
    experiment: impl Fn(&mut Lab) -> R + Sync,
) {
    experiments::assert_holds(sample(), |seed| has_value(run(seed, None, network, params, &experiment), expected));
}

/// Asserts that an experiment detects a planted bug: with some seed it does not end as it should.
pub(crate) fn assert_detects<R: Send + PartialEq + Debug>(
    bug: &str,
    network: LinkConfig,
    params: &Params,
    expected: &R,
    experiment: impl Fn(&mut Lab) -> R + Sync,
) {
    experiments::assert_detects(bug, 4, |seed| has_value(run(seed, Some(bug), network, params, &experiment), expected));
}
