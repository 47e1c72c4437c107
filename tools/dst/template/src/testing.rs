//! What tests the store in the simulator. Real processes are built without this file.

use std::collections::BTreeMap;

use seedbed::check::{Invariant, Linearizable};
use seedbed::event::{Crashed, On};
use seedbed::models::{Kv, KvOp};
use seedbed::system::{Keep, Protect, Selector, Swarm};
use seedbed::{Manifest, NodeId, Phase, Time, ensure, key_value, node};

use super::FirstStore;
use super::client::Client;
use super::server::{Replica, Stored};

/// Declares everything that scenarios and commands can refer to by name.
pub(crate) fn declare(m: &mut Manifest<FirstStore>) {
    m.workload("first-write", key_value::first_write::<Client>).suggest(Phase::Setup, "first-write");
    m.workload("mixed", key_value::mixed::<Client>).suggest(Phase::Main, "mixed");
    m.workload("read-all", key_value::read_all::<Client>).suggest(Phase::Final, "read-all");
    m.some_ops::<KvOp>(|kind| kind != "append").service::<Replica>().events_in_module_of::<Stored>();
    m.check::<Linearizable<Kv>>().invariant::<VersionsAscend>();
    m.selector::<LastToStore>().protected::<MajorityOfDisks>();
    m.planted("first_store.no-write-back").breaks(["linearizable"]).found_by("crashes", 5).found_by("swarm", 900);
}

/// The faults that the store must survive, besides crashes, pauses, network faults and disk errors.
pub(crate) fn swarm() -> Swarm {
    Swarm { timeout: Time::from_millis(500), wipes: true.into(), client_restarts: true, ..Swarm::default() }
}

/// Checks that a server never goes back to an older version of a key, not even after a crash.
#[derive(Default)]
struct VersionsAscend(BTreeMap<(NodeId, String), u64>);

impl Invariant for VersionsAscend {
    const NAME: &'static str = "versions-ascend";

    fn subscribe(on: &mut On<Self>) {
        on.event::<Stored>(|this, moment, Stored { key, version }| {
            let before = this.0.insert((moment.node, key.clone()), *version).unwrap_or(0);
            ensure!(*version >= before, key, "stores version {version} of {key} after version {before}");
            Ok(())
        });
    }
}

/// Selects the server that has most recently stored an entry, as in `crash = "last-to-store"`.
#[derive(Default)]
struct LastToStore(Option<NodeId>);

impl Selector for LastToStore {
    const NAME: &'static str = "last-to-store";

    fn subscribe(on: &mut On<Self>) {
        on.fold::<Stored>(|this, moment, _| this.0 = Some(moment.node));
    }

    fn nodes(&self) -> Vec<NodeId> {
        self.0.into_iter().collect()
    }
}

/// Skips any fault that would destroy a majority of the disks, since not even a correct store could survive it.
#[derive(Default)]
struct MajorityOfDisks {
    wiped: Vec<NodeId>,
}

impl Protect for MajorityOfDisks {
    fn subscribe(on: &mut On<Self>) {
        on.fold::<Crashed>(|this, moment, crash| this.wiped.extend(crash.wiped.then_some(moment.node)));
    }

    fn disks(&self) -> Vec<Keep> {
        let servers = node::of_role("server");
        let majority = servers.len() / 2 + 1;
        vec![Keep::any(majority, servers.into_iter().filter(|server| !self.wiped.contains(server)))]
    }
}

seedbed::scenario_tests!("scenarios", FirstStore, seeds = 10);

#[seedbed::test(seeds = 20)]
fn an_entry_survives_a_crash(sim: &seedbed::Sim) -> Result<(), Box<dyn std::error::Error>> {
    let second = std::time::Duration::from_secs(1);
    let entries =
        || BTreeMap::from([("colour".to_owned(), super::server::Entry { version: 1, value: "green".to_owned() })]);
    let node = sim.node("server", || async {});
    sim.wait(sim.spawn(node, async move { super::server::save(&entries()).await }), second)??;
    sim.crash(node);
    sim.boot(node);
    assert_eq!(sim.wait(sim.spawn(node, super::server::load()), second)??, entries());
    Ok(())
}

#[seedbed::test]
async fn a_new_server_has_no_entries() {
    assert!(super::server::load().await.unwrap().is_empty());
}
