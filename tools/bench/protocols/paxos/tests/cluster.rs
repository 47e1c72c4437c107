//! Three servers under a swarm of faults, and under one fault at each point of a write.

use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::path::Path;
use std::time::Duration;

use paxos::{Ballot, Client, Id, random};
use seedbed_test::{Cluster, FaultPoints, History, Model, Node, Swarm, cluster, emit, model::Kv};
use tokio::time::{Instant, sleep};

const NAMES: [&str; 3] = ["a", "b", "c"];
const KEYS: [&str; 2] = ["left", "right"];
const FAULTY_TIME: Duration = Duration::from_secs(6);
const RECOVERY_TIME: Duration = Duration::from_secs(20);

fn addresses() -> Vec<SocketAddr> {
    NAMES.iter().map(|name| (*name, 7000).to_socket_addrs().unwrap().next().unwrap()).collect()
}

/// A runtime with one thread keeps a run cheap, and a replica has only one task that matters.
fn run<T>(work: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(work)
}

fn server(id: Id) -> io::Result<()> {
    run(paxos::serve(id, &addresses(), Path::new("/"), emit::<Ballot>))
}

fn start(cluster: &Cluster) -> Vec<Node> {
    cluster.nodes(NAMES.into_iter().zip(0..), server)
}

/// Works until `end`, and then until each key has been written and read once more, or recovery is overdue.
async fn work(id: u64, history: History<Kv>, end: Instant) {
    // An impatient client moves on to a new leader, while a patient one still waits for the old one.
    let mut client = Client::new(id, addresses(), Duration::from_millis(100 << id));
    let mut serial = 0;
    let mut next_text = || {
        serial += 1;
        format!("<{id}.{serial}>")
    };
    while Instant::now() < end {
        let key = KEYS[random(2) as usize];
        let text = next_text();
        // A client that has forgotten the leader may meet a deposed one.
        if random(3) == 0 {
            client.turn_to(random(3) as Id);
        }
        match random(10) {
            0 => history.put(key, &text).end(client.put(key, &text).await),
            1..5 => history.append(key, &text).end(client.append(key, &text).await),
            _ => history.get(key).end(client.get(key).await),
        }
        sleep(Duration::from_millis(random(300))).await;
    }
    for key in KEYS {
        while Instant::now() < end + RECOVERY_TIME + Duration::from_secs(10) {
            let text = next_text();
            let operation = history.append(key, &text);
            if client.append(key, &text).await.is_ok() {
                operation.ok(());
                history.get(key).end(client.get(key).await);
                break;
            }
        }
    }
}

/// Waits until all servers have executed the same number of slots, and then compares their stores.
async fn assert_convergence() {
    let mut client = Client::new(u64::MAX, addresses(), Duration::from_secs(1));
    let deadline = Instant::now() + RECOVERY_TIME;
    loop {
        sleep(Duration::from_millis(150)).await;
        if let (Ok(a), Ok(b), Ok(c)) = (client.dump(0).await, client.dump(1).await, client.dump(2).await)
            && a.0 == b.0
            && b.0 == c.0
        {
            assert!(a == b && b == c, "the stores differ after the same slots:\na: {a:?}\nb: {b:?}\nc: {c:?}");
            return;
        }
        assert!(Instant::now() < deadline, "a server has not caught up");
    }
}

#[cluster(seeds = 50)]
fn swarm(cluster: Cluster) {
    start(&cluster);
    cluster.recovery_timeout(RECOVERY_TIME);
    let history = History::new(Model::Kv);
    run(async {
        let faults = cluster.swarm(Swarm::new().timeout(Duration::from_millis(400)).leader::<Ballot>());
        let end = Instant::now() + FAULTY_TIME;
        let clients: Vec<_> = (0..4).map(|id| tokio::spawn(work(id, history, end))).collect();
        sleep(FAULTY_TIME).await;
        faults.heal();
        for client in clients {
            client.await.unwrap();
        }
        assert_convergence().await;
    });
}

#[cluster]
fn fault_points(cluster: Cluster) {
    let nodes = start(&cluster);
    run(async {
        let mut client = Client::new(0, addresses(), Duration::from_millis(500));
        cluster.wait_for(|_, _: &Ballot| true).await;
        client.put("list", "<one>").await.unwrap();
        let faults = cluster.fault_points(FaultPoints::new().delay(Duration::from_secs(2)));
        let appended = faults.during(async { Ok(client.append("list", "<two>").await?) }).await;

        // Only what the journals hold survives a power loss of all servers.
        cluster.crash(nodes).heal();
        sleep(Duration::from_secs(2)).await;
        let list = client.get("list").await.unwrap();
        assert!(list == "<one><two>" || (list == "<one>" && appended.is_none()), "the list is `{list}`");
        assert_convergence().await;
    });
}
