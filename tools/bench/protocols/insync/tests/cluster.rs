use std::hash::{BuildHasher, RandomState};
use std::path::Path;
use std::time::Duration;

use insync::client::Client;
use insync::{FAILURE_TIMEOUT, coordinator, init_logging, replica};
use seedbed_test::{Cluster, History, Model, Node, Swarm, Trigger, cluster};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

const COORDINATOR: &str = "coordinator:7000";
const KEYS: [&str; 2] = ["apples", "pears"];
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(4);

/// Boots the cluster, and returns the coordinator and the replicas. The first replica begins as the primary.
fn start(cluster: &Cluster) -> (Node, Vec<Node>) {
    init_logging();
    cluster.recovery_timeout(RECOVERY_TIMEOUT);
    let coordinator = cluster.node("coordinator", || async {
        init_logging();
        coordinator::serve(COORDINATOR, &["a:7000", "b:7000", "c:7000"], Path::new(".")).await
    });
    let replicas = cluster.nodes(["a", "b", "c"].map(|name| (name, format!("{name}:7000"))), |address| async move {
        init_logging();
        replica::serve(&address, COORDINATOR, Path::new(".")).await
    });
    (coordinator, replicas)
}

/// The keys of the hasher come from the operating system, and so from the seed.
fn random_below(limit: u64) -> u64 {
    RandomState::new().hash_one(()) % limit
}

/// Starts three clients, which read and append for this long. Their ids are fixed, so a test calls this only once.
fn work_for(duration: Duration) -> JoinSet<()> {
    let history = History::new(Model::Kv);
    let end = Instant::now() + duration;
    let work = move |id| async move {
        let mut client = Client::new(id, COORDINATOR);
        for round in (0..).take_while(|_| Instant::now() < end) {
            let key = KEYS[random_below(2) as usize];
            if random_below(2) == 0 {
                history.get(key).end(client.get(key).await);
            } else {
                let suffix = format!("c{id}r{round};");
                history.append(key, &suffix).end(client.append(key, &suffix).await);
            }
            sleep(Duration::from_millis(random_below(160))).await;
        }
    };
    (1..=3).map(work).collect()
}

/// Extends and reads each key, and keeps trying for so long that the liveness check notices a cluster that is stuck.
async fn check_recovery() {
    let history = History::new(Model::Kv);
    let end = Instant::now() + 2 * RECOVERY_TIMEOUT;
    let mut client = Client::new(0, COORDINATOR);
    for key in KEYS {
        for round in (0..).take_while(|_| Instant::now() < end) {
            let suffix = format!("{key}{round};");
            history.append(key, &suffix).end(client.append(key, &suffix).await);
            let read = history.get(key);
            if let Ok(value) = client.get(key).await {
                read.ok(value);
                break;
            }
        }
    }
}

#[cluster(seeds = 20)]
async fn swarm(cluster: Cluster) {
    start(&cluster);
    let faults = cluster.swarm(Swarm::new().timeout(FAILURE_TIMEOUT));
    work_for(Duration::from_secs(4)).join_all().await;
    faults.heal();
    check_recovery().await;
}

/// The primary is cut off from the other servers, while a client that knows it can still reach it.
#[cluster]
async fn cut_off_primary(cluster: Cluster) {
    let (coordinator, replicas) = start(&cluster);
    let history = History::new(Model::Kv);
    let key = KEYS[0];
    let mut reader = Client::new(4, COORDINATOR);
    let mut writer = Client::new(5, COORDINATOR);
    work_for(FAILURE_TIMEOUT).join_all().await;
    history.get(key).end(reader.get(key).await);
    let split = cluster.partition(replicas[0], [coordinator, replicas[1], replicas[2]]);
    sleep(2 * FAILURE_TIMEOUT).await;
    history.append(key, "ripe;").end(writer.append(key, "ripe;").await);
    history.get(key).end(reader.get(key).await);
    split.heal();
    check_recovery().await;
}

/// The primary is deposed in the middle of a write, rejoins, and ends up as the only replica.
#[cluster]
async fn returning_primary(cluster: Cluster) {
    let (coordinator, replicas) = start(&cluster);
    let history = History::new(Model::Kv);
    let key = KEYS[0];
    let mut impatient = Client::new(4, COORDINATOR);
    let mut patient = Client::new(5, COORDINATOR);
    work_for(FAILURE_TIMEOUT).join_all().await;
    let split = cluster.partition(replicas[0], [coordinator, replicas[1], replicas[2]]);
    let write = async { history.append(key, "green;").end(impatient.append(key, "green;").await) };
    timeout(FAILURE_TIMEOUT / 2, write).await.ok();
    history.append(key, "ripe;").end(patient.append(key, "ripe;").await);
    split.heal();
    sleep(2 * FAILURE_TIMEOUT).await;
    cluster.crash(&replicas[1..]);
    check_recovery().await;
}

/// A broken connection makes the primary send a snapshot, and the backup loses power while it saves that.
#[cluster]
async fn interrupted_snapshot(cluster: Cluster) {
    let (_, replicas) = start(&cluster);
    let clients = work_for(3 * FAILURE_TIMEOUT);
    sleep(FAILURE_TIMEOUT).await;
    cluster.when(Trigger::syscall_exit("rename").on(replicas[1])).lasting(FAILURE_TIMEOUT / 2).crash(replicas[1]);
    cluster.reset(replicas[0], replicas[1]);
    clients.join_all().await;
    check_recovery().await;
}
