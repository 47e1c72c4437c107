//! Links, exchanges and files without a name: what a crash leaves of them. And the order of a listing.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use seedbed::fs::{self, CrashState, DiskConfig, FileSystem};
use seedbed::{Simulation, node, simulate};

use super::program;

pub(crate) async fn sorted(dir: &str) -> io::Result<Vec<String>> {
    fs::read_dir(dir).await.map(|names| BTreeSet::from_iter(names).into_iter().collect())
}

fn show(state: &CrashState) -> String {
    let files = state.files().map(|(path, bytes)| format!("{path}={}", String::from_utf8_lossy(bytes)));
    files.collect::<Vec<_>>().join(" ").replace('\0', ".")
}

/// Every outcome of a power loss after some calls, which find the durable files `a` and `d/b`.
fn outcomes(model: FileSystem, calls: &'static str) -> Vec<String> {
    program::prepare();
    let simulation = Simulation::builder().disks(DiskConfig { model, ..DiskConfig::default() }).build().unwrap();
    let run = simulation.run(move |sim| {
        let job = sim.client("a", async move {
            program::calls("mkdir d; write a 0 1 A; write d/b 0 1 B; syncfs .").await;
            program::calls(calls).await;
            BTreeSet::from_iter(fs::crash_states(node::this(), 100).unwrap().iter().map(show))
        });
        sim.wait(job, Duration::from_secs(1))
    });
    let run = run.unwrap();
    assert_eq!(run.failures, []);
    run.value.unwrap().into_iter().collect()
}

#[test]
fn a_move_by_link_and_unlink_can_lose_the_file_unless_names_are_saved_in_order() {
    let moved = "link a c; unlink a";
    assert_eq!(outcomes(FileSystem::Posix, moved), ["a=A c=A d/b=B", "a=A d/b=B", "c=A d/b=B", "d/b=B"]);
    assert_eq!(outcomes(FileSystem::Ext4, moved), ["a=A c=A d/b=B", "a=A d/b=B", "c=A d/b=B"]);
    let file_synced = "link a c; fsync a";
    assert_eq!(outcomes(FileSystem::Posix, file_synced), ["a=A c=A d/b=B", "a=A d/b=B"]);
    assert_eq!(outcomes(FileSystem::Ext4, file_synced), ["a=A c=A d/b=B"]);
}

#[test]
fn a_symbolic_link_is_lost_or_whole() {
    assert_eq!(outcomes(FileSystem::Posix, "symlink d/b l"), ["a=A d/b=B", "a=A d/b=B l=d/b"]);
    assert_eq!(outcomes(FileSystem::Posix, "symlink d/b l; fsync ."), ["a=A d/b=B l=d/b"]);
}

#[test]
fn an_exchange_is_atomic() {
    assert_eq!(outcomes(FileSystem::Posix, "exchange a d/b"), ["a=A d/b=B", "a=B d/b=A"]);
    assert_eq!(outcomes(FileSystem::Posix, "exchange a d"), ["a/b=B d=A", "a=A d/b=B"]);
    assert_eq!(outcomes(FileSystem::Posix, "exchange a d/b; fsync d"), ["a=B d/b=A"]);
}

#[test]
fn an_unnamed_file_leaves_nothing_and_needs_a_sync_before_its_link() {
    assert_eq!(outcomes(FileSystem::Posix, "tmpfile t d; old write t 0 1 T; old fsync t"), ["a=A d/b=B"]);
    let unsynced = outcomes(FileSystem::Posix, "tmpfile t d; old write t 0 1 T; old linkat t");
    assert!(unsynced.contains(&"a=A d/b=B t=".to_owned()));
    let synced = "tmpfile t d; old write t 0 1 T; old fsync t; old linkat t";
    assert_eq!(outcomes(FileSystem::Posix, synced), ["a=A d/b=B", "a=A d/b=B t=T"]);
}

#[test]
fn syncfs_saves_all_files_and_names() {
    let calls = "tmpfile t d; old write t 0 1 T; write d/c 0 1 C; unlink a; old syncfs t; old linkat t";
    assert_eq!(outcomes(FileSystem::Posix, calls), ["d/b=B d/c=C", "d/b=B d/c=C t=T"]);
}

#[test]
fn links_survive_a_crash() {
    program::prepare();
    let run = simulate(1, |sim| {
        let node = sim.node("a", async || {
            if node::incarnation() == 1 {
                program::calls("write a 0 1 A; link a b; symlink b l; fsync l; fsync .").await;
            } else {
                // The second name keeps the file.
                fs::remove_file("a").await.unwrap();
                assert_eq!(fs::read("l").await.unwrap(), b"A");
                fs::File::create("seen").await.unwrap();
            }
        });
        sim.run_until_idle();
        sim.crash(node);
        sim.boot(node);
        sim.run_until_idle();
        fs::crash_state(node, fs::Loss::Nothing).read("seen").is_some()
    });
    assert_eq!(run.map(|run| (run.failures, run.value)).unwrap(), (vec![], true));
}

#[test]
fn tmp_is_there_for_a_program_that_asks_for_it() {
    program::prepare();
    let run = simulate(1, |sim| {
        let job = sim.client("a", async {
            fs::File::create("tmp").await.and(fs::remove_file("tmp").await).and(fs::sync_dir("").await).unwrap();
            let before = sorted("").await.unwrap();
            program::calls("tmpfile t /tmp").await;
            [before, sorted("").await.unwrap(), sorted("tmp").await.unwrap()]
        });
        sim.wait(job, Duration::from_secs(1))
    });
    assert_eq!(run.unwrap().value.unwrap(), [vec![], vec!["tmp"], vec![]]);
}

#[test]
fn the_order_of_a_listing_is_drawn_once_for_a_run() {
    let list = async || {
        for name in ["a", "b", "c"] {
            fs::File::create(name).await.unwrap();
        }
        let first = fs::read_dir("").await.unwrap();
        fs::remove_file("a").await.and(fs::File::create("new").await).and(fs::File::create("a").await).unwrap();
        let mut second = fs::read_dir("").await.unwrap();
        second.retain(|name| name != "new");
        assert_eq!(second, first);
        first
    };
    let order = |seed| simulate(seed, |sim| sim.wait(sim.client("a", list()), Duration::from_secs(1)));
    assert_eq!(BTreeSet::from_iter((0..40).map(|seed| order(seed).unwrap().value.unwrap())).len(), 6);
}
