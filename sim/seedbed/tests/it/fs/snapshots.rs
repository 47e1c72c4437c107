//! The faults `snapshot_disk` and `restore_disk`.

use std::collections::BTreeSet;
use std::time::Duration;

use seedbed::fault::Fault;
use seedbed::{NodeId, Sim, fs, simulate};

const NODE: NodeId = NodeId::new(0);

fn with_node<T: Send + 'static>(seed: u64, test: impl FnOnce(&Sim) -> T + Send) -> T {
    let run = simulate(seed, |sim| {
        sim.node("a", || async {});
        test(sim)
    });
    let run = run.unwrap();
    assert_eq!(run.failures, []);
    run.value
}

fn perform<T: 'static>(sim: &Sim, work: impl Future<Output = T> + 'static) -> T {
    sim.wait(sim.spawn(NODE, work), Duration::from_secs(1)).unwrap()
}

async fn save(path: &str, text: &str) {
    fs::write(path, text).await.unwrap();
    fs::File::open(path).await.unwrap().sync_all().await.unwrap();
    fs::sync_dir("").await.unwrap();
}

fn read(sim: &Sim, path: &'static str) -> Option<Vec<u8>> {
    perform(sim, fs::read(path)).ok()
}

fn snapshot(sim: &Sim) {
    drop(sim.inject(Fault::SnapshotDisk(vec![NODE])));
}

fn restore(sim: &Sim) {
    drop(sim.inject(Fault::RestoreDisk(vec![NODE])));
}

#[test]
fn each_restore_undoes_all_changes_since_the_latest_snapshot() {
    with_node(1, |sim| {
        snapshot(sim);
        perform(sim, save("changed", "old"));
        perform(sim, save("removed", "old"));
        snapshot(sim);
        assert!(!fs::damaged_disk(NODE));

        for _ in 0..2 {
            perform(sim, fs::remove_file("removed")).unwrap();
            perform(sim, save("changed", "new"));
            perform(sim, save("added", "new"));
            restore(sim);
            assert_eq!(read(sim, "changed").unwrap(), b"old");
            assert_eq!(read(sim, "removed").unwrap(), b"old");
            assert_eq!(read(sim, "added"), None);
            assert!(fs::damaged_disk(NODE) && fs::damaged_file(NODE, "added"));
        }
        restore(sim);
        assert_eq!(sim.effect("disk.reverted"), 2, "the last restore had nothing to undo");
    });
}

#[test]
fn a_snapshot_survives_a_wipe() {
    with_node(1, |sim| {
        perform(sim, save("file", "old"));
        snapshot(sim);
        sim.wipe(NODE);
        restore(sim);
        assert_eq!(read(sim, "file").unwrap(), b"old");
    });
}

#[test]
fn a_snapshot_may_lack_unsynced_data_which_the_running_node_keeps() {
    let is_kept = |sim: &Sim| {
        perform(sim, fs::write("file", "new")).unwrap();
        snapshot(sim);
        assert_eq!(read(sim, "file").unwrap(), b"new");
        restore(sim);
        read(sim, "file").is_some_and(|bytes| bytes == b"new")
    };
    let outcomes: BTreeSet<bool> = (0..100).map(|seed| with_node(seed, is_kept)).collect();
    assert_eq!(outcomes.len(), 2);
}
