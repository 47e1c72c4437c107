//! The fault `wipe` for one directory, and how a node notices the loss.

use std::collections::BTreeSet;
use std::time::Duration;

use seedbed::fault::{DirectoryWipe, Fault, Leftover};
use seedbed::fs::{self, Loss};
use seedbed::node::{self, DiskState};
use seedbed::{NodeId, Sim, simulate};

const NODE: NodeId = NodeId::new(0);
const FILES: [&str; 4] = ["db/log-2/kept", "db/log/first", "db/log/old/second", "settings"];
const LEFTOVERS: [Leftover; 3] = [Leftover::Nothing, Leftover::EmptyDirectory, Leftover::EmptyFiles];

/// Runs a test on a node that has the [`FILES`], and the directory `unused` without any.
fn with_files<T: Send + 'static>(seed: u64, test: impl FnOnce(&Sim) -> T + Send) -> T {
    let run = simulate(seed, |sim| {
        sim.node("a", || async {});
        perform(sim, create_files());
        test(sim)
    });
    let run = run.unwrap();
    assert_eq!(run.failures, []);
    run.value
}

async fn create_files() {
    for directory in ["db/log/old", "db/log-2", "unused"] {
        fs::create_dir_all(directory).await.unwrap();
    }
    for path in FILES {
        fs::write(path, "data").await.unwrap();
    }
    fs::names::syncfs().await.unwrap();
}

fn perform<T: 'static>(sim: &Sim, work: impl Future<Output = T> + 'static) -> T {
    sim.wait(sim.spawn(NODE, work), Duration::from_secs(1)).unwrap()
}

/// Wipes a directory. A further power loss then shows that the result is durable.
fn wipe(sim: &Sim, directory: &str, leaves: Leftover) {
    drop(sim.inject(Fault::WipeDirectory(DirectoryWipe { nodes: vec![NODE], directory: directory.into(), leaves })));
    sim.crash(NODE);
    sim.boot(NODE);
}

fn files_with_data() -> Vec<&'static str> {
    let disk = fs::crash_state(NODE, Loss::Nothing);
    FILES.into_iter().filter(|path| disk.read(path).is_some_and(|bytes| !bytes.is_empty())).collect()
}

fn has_lost(sim: &Sim, path: &'static str) -> bool {
    perform(sim, node::has_lost(path)).unwrap()
}

#[test]
fn a_wipe_takes_the_data_in_its_directory_and_nothing_else() {
    for (leaves, expected) in LEFTOVERS.into_iter().zip([[false, false], [true, false], [true, true]]) {
        with_files(1, |sim| {
            wipe(sim, "db/log/", leaves);
            assert_eq!(files_with_data(), ["db/log-2/kept", "settings"]);
            let exist = ["db/log", "db/log/old/second"].map(|path| perform(sim, fs::try_exists(path)).unwrap());
            assert_eq!(exist, expected, "{leaves:?}");
            assert!(fs::damaged_file(NODE, "db/log/first") && !fs::damaged_file(NODE, "settings"));
            assert_eq!(perform(sim, async { (node::disk_state(), node::incarnation()) }), (DiskState::Kept, 3));
        });
    }
}

#[test]
fn the_seed_chooses_among_the_directories_with_data() {
    let outcome = |seed| {
        with_files(seed, |sim| {
            wipe(sim, "*", Leftover::Nothing);
            files_with_data()
        })
    };
    let expected = [
        vec![],
        vec!["settings"],
        vec!["db/log-2/kept", "settings"],
        vec!["db/log-2/kept", "db/log/first", "settings"],
        vec!["db/log/first", "db/log/old/second", "settings"],
    ];
    assert_eq!((0..60).map(outcome).collect::<BTreeSet<_>>(), expected.into());
}

#[test]
fn a_node_notices_the_loss_of_what_it_relies_on() {
    for leaves in LEFTOVERS {
        for (directory, expected) in [("db/log/old", [false, false]), ("db", [true, false]), ("/", [true, true])] {
            with_files(1, |sim| {
                perform(sim, node::rely_on("/db/./log/")).unwrap();
                perform(sim, node::rely_on("settings")).unwrap();
                wipe(sim, directory, leaves);
                assert_eq!(["db/log", "settings"].map(|path| has_lost(sim, path)), expected, "{directory} {leaves:?}");
            });
        }
    }
}

#[test]
fn a_node_that_restarts_before_it_has_made_its_files_has_lost_nothing() {
    with_files(1, |sim| {
        perform(sim, node::rely_on("settings")).unwrap();
        sim.crash(NODE);
        sim.boot(NODE);
        assert!(!has_lost(sim, "journal"));
    });
}

#[test]
fn a_lost_disk_has_lost_each_path_until_the_node_relies_on_it_again() {
    with_files(1, |sim| {
        sim.wipe(NODE);
        sim.boot(NODE);
        perform(sim, create_files());
        assert!(has_lost(sim, "db"));
        perform(sim, node::rely_on("db")).unwrap();
        assert!(!has_lost(sim, "db") && has_lost(sim, "settings"));
    });
}
