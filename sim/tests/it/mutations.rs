//! Each mutation breaks its assumption, and the assumption holds without the mutation.

use std::time::Duration;

use sim::time::{self, SystemTime};
use sim::{Mutation, NodeId, Sim, Simulation, fs, node, rpc};

const SECOND: Duration = Duration::from_secs(1);

#[track_caller]
fn breaks(mutation: Mutation, holds: impl Fn(&Sim) -> bool + Sync) {
    let with = |planted: Option<&str>| {
        let run = Simulation::builder().plant(planted).build().unwrap().run(&holds).unwrap();
        assert_eq!(run.failures, []);
        run.value
    };
    assert_eq!((with(None), with(Some(mutation.name()))), (true, false), "{}", mutation.assumption());
}

fn on_a_node<T: 'static>(sim: &Sim, code: impl Future<Output = T> + 'static) -> T {
    sim.wait(sim.client("client", code), 1_000 * SECOND).unwrap()
}

async fn save(path: &str, byte: u8) {
    let file = fs::File::create(path).await.unwrap();
    file.write_all_at(&[byte; 2048], 0).await.unwrap();
    file.sync_all().await.unwrap();
    fs::sync_dir("").await.unwrap();
}

fn is_durable(path: &str, byte: u8) -> bool {
    fs::crash_image(node::this(), fs::Loss::Everything).read(path) == Some(&[byte; 2048])
}

#[test]
fn of_syncs() {
    let saves = async || {
        let mut holds = true;
        for byte in 1..50 {
            save("f", byte).await;
            holds &= is_durable("f", byte);
        }
        holds
    };
    for mutation in [Mutation::SyncDoesNothing, Mutation::SyncWritesAPart, Mutation::DirSyncDoesNothing] {
        breaks(mutation, |sim| on_a_node(sim, saves()));
    }
}

#[test]
fn of_renames_and_reads() {
    let replaces = async || {
        save("f", 1).await;
        save("new", 2).await;
        fs::rename("new", "f").await.unwrap();
        assert_eq!(fs::read("f").await.unwrap(), [2; 2048]);
        is_durable("f", 1) || is_durable("f", 2)
    };
    breaks(Mutation::RenameInTwoSteps, |sim| on_a_node(sim, replaces()));
    let reads = async || {
        fs::write("f", b"new").await.unwrap();
        fs::read("f").await.unwrap() == b"new"
    };
    breaks(Mutation::StaleReads, |sim| on_a_node(sim, reads()));
}

struct Counter;

impl rpc::Service for Counter {
    type Request = ();
    type Reply = u64;
}

/// Makes 50 calls to a server that numbers its requests. Returns the server and the replies.
fn calls(sim: &Sim) -> (NodeId, Vec<u64>) {
    let server = sim.node("server", || async {
        let mut requests = rpc::Server::<Counter>::bind(1).unwrap();
        for count in 0.. {
            requests.recv().await.responder.send(&count);
        }
    });
    on_a_node(sim, async move {
        let mut replies = Vec::new();
        for _ in 0..50 {
            replies.extend(rpc::call::<Counter>(server.port(1), &(), SECOND).await);
        }
        (server, replies)
    })
}

#[test]
fn of_messages() {
    breaks(Mutation::Duplicates, |sim| sim.received(calls(sim).0) <= 50);
    breaks(Mutation::RepliesLost, |sim| calls(sim).1.len() == 50);
    breaks(Mutation::CallsRetried, |sim| calls(sim).1[49] == 49);
    breaks(Mutation::OldMessages, |sim| {
        let (server, _) = calls(sim);
        sim.crash(server);
        sim.boot(server);
        sim.run_for(SECOND);
        sim.received(server) == 50
    });
}

#[test]
fn of_time() {
    let sleeps = async || {
        let (began, wall) = (time::now(), SystemTime::now());
        time::sleep(SECOND * 3 / 4).await;
        (began.elapsed() >= SECOND * 3 / 4, wall.elapsed().is_ok())
    };
    breaks(Mutation::SleepEndsEarly, |sim| on_a_node(sim, sleeps()).0);
    breaks(Mutation::ClockStepsBack, |sim| on_a_node(sim, sleeps()).1);
}
