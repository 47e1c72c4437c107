//! Each behaviour in the reference's table of file systems occurs under `posix` and the models that the table names,
//! and under no other.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::io;
use std::rc::Rc;

use seedbed::fault::Fault;
use seedbed::fs::FileSystem::{self, Btrfs, Ext4, Posix, Xfs};
use seedbed::fs::{self, CrashState, DiskConfig, DiskPatch, File, Loss};
use seedbed::{NodeId, Simulation, Size, node, time};

use super::crash::{durable, ms, put, read_sectors, sectors};
use super::program;

const NODE: NodeId = NodeId::new(0);
const SECTOR: usize = 512;
const PAGE: usize = 4096;

type Seen = BTreeSet<String>;

/// All that a node says in some seeds. The fault lasts from 100 to 200 ms.
fn seen(
    model: FileSystem,
    seeds: u64,
    fault: Option<Fault<Vec<NodeId>>>,
    main: impl AsyncFn() -> Seen + Copy + Send + Sync + 'static,
) -> Seen {
    program::prepare();
    let run = |seed| {
        let simulation = Simulation::builder().seed(seed).disks(DiskConfig { model, ..DiskConfig::default() });
        let run = simulation.build().unwrap().run(|sim| {
            let said = Rc::new(RefCell::new(Seen::new()));
            let log = said.clone();
            sim.node("a", move || {
                let log = log.clone();
                async move {
                    let said = main().await;
                    log.borrow_mut().extend(said);
                }
            });
            sim.run_for(ms(100));
            let injected = fault.clone().map(|fault| sim.inject(fault));
            sim.run_for(ms(100));
            drop(injected);
            sim.run_for(ms(1_000_000));
            said.take()
        });
        let run = run.unwrap();
        assert_eq!(run.failures, []);
        run.value
    };
    (0..seeds).flat_map(run).collect()
}

/// The models under which a node says something.
fn models(
    says: &str,
    (seeds, fault): (u64, Option<Fault<Vec<NodeId>>>),
    main: impl AsyncFn() -> Seen + Copy + Send + Sync + 'static,
) -> Vec<FileSystem> {
    [Posix, Ext4, Xfs, Btrfs]
        .into_iter()
        .filter(|&model| seen(model, seeds, fault.clone(), main).contains(says))
        .collect()
}

fn shown(state: &CrashState) -> String {
    state.files().map(|(path, bytes)| format!("{path}={}", sectors(bytes))).collect::<Vec<_>>().join(" ")
}

/// Each state that a power loss now may leave.
fn states() -> Seen {
    fs::crash_states(NODE, 1000).unwrap().iter().map(shown).collect()
}

fn drawn(count: u64) -> impl Iterator<Item = String> {
    (0..count).map(|i| shown(&fs::crash_state(NODE, Loss::Drawn(i))))
}

/// The models under which a power loss after some calls may leave a state. The drawn crash states agree with the list.
fn leave(state: &'static str, calls: impl AsyncFn() + Copy + Send + Sync + 'static) -> Vec<FileSystem> {
    models(state, (1, None), async move || {
        calls().await;
        assert_eq!(drawn(400).any(|found| found == state), states().contains(state), "{state} in {:?}", states());
        states()
    })
}

fn errno<T>(result: io::Result<T>) -> &'static str {
    match result.map_err(|error| error.raw_os_error()) {
        Ok(_) => "ok",
        Err(Some(libc::EIO)) => "EIO",
        Err(Some(libc::EROFS)) => "EROFS",
        Err(Some(libc::ENOSPC)) => "ENOSPC",
        Err(other) => panic!("errno {other:?}"),
    }
}

/// Writes a sector of Cs to the file `f`, with `O_DSYNC`.
async fn write_dsync(offset: usize) {
    program::calls(&format!("write_dsync f {offset} {SECTOR} C")).await;
}

async fn await_fault() {
    time::sleep(ms(120)).await;
}

// ---- power losses ------------------------------------------------------------------------------------------------

#[test]
fn an_undone_truncation_leaves_its_traces_in_one_page() {
    async fn cut() -> File {
        let file = durable("f", &[b'A'; PAGE + SECTOR]).await;
        file.set_len(6 * SECTOR as u64).await.unwrap();
        file
    }
    assert_eq!(leave("f=AAAAAA..A", async || drop(cut().await)), [Posix, Ext4, Xfs]);
    let appended = async || _ = cut().await.append(&[b'B'; 3 * SECTOR]).await.unwrap();
    assert_eq!(leave("f=AAAAAABBA", appended), [Posix, Ext4, Xfs]);
    let aligned = async || {
        let file = durable("f", &[b'A'; 2 * SECTOR]).await;
        file.set_len(0).await.unwrap();
        file.append(&[b'B'; SECTOR]).await.unwrap();
        states()
    };
    assert_eq!(Vec::from_iter(seen(Posix, 1, None, aligned)), ["f=", "f=.", "f=AA", "f=B"]);
}

#[test]
fn a_write_with_o_dsync_syncs_its_own_pages_and_the_length_that_they_need() {
    async fn write(plain: usize, synced: usize) {
        durable("f", &[b'A'; PAGE]).await.write_all_at(&[b'B'; SECTOR], plain as u64).await.unwrap();
        write_dsync(synced).await;
    }
    assert_eq!(leave("f=AAAAAAAAC", async || write(0, PAGE).await), [Posix, Ext4, Xfs]);
    assert_eq!(leave("f=CAAAAAAA", async || write(PAGE, 0).await), [Posix, Ext4, Xfs]);
    let same_page = async || {
        write(PAGE, PAGE + SECTOR).await;
        states()
    };
    assert_eq!(Vec::from_iter(seen(Posix, 1, None, same_page)), ["f=AAAAAAAABC"]);
}

#[test]
fn cut_bytes_return_on_xfs_if_a_write_in_a_later_page_extends_the_file() {
    async fn cut() -> File {
        let file = durable("f", &[b'A'; PAGE]).await;
        file.set_len(2 * SECTOR as u64).await.unwrap();
        file
    }
    let back = "f=AAAAAAAAC";
    assert_eq!(leave(back, async || (cut().await, write_dsync(PAGE).await).1), [Posix, Xfs]);
    let unsynced = async || cut().await.write_all_at(&[b'C'; SECTOR], PAGE as u64).await.unwrap();
    assert_eq!(models(back, (1, None), async move || (unsynced().await, states()).1), [Posix, Xfs]);
    assert_eq!(leave(back, async || (cut().await.sync_data().await.unwrap(), write_dsync(PAGE).await).1), []);
    assert_eq!(leave(back, async || (cut().await.set_len(2000).await.unwrap(), write_dsync(PAGE).await).1), []);
}

#[test]
fn a_commit_of_the_journal_saves_the_earlier_truncations_of_other_files() {
    async fn cut() -> File {
        let other = durable("g", &[b'B'; SECTOR]).await;
        durable("f", &[b'A'; 2 * SECTOR]).await.set_len(0).await.unwrap();
        other
    }
    async fn write_and_sync(file: File, offset: usize) {
        file.write_all_at(&[b'C'; SECTOR], offset as u64).await.unwrap();
        file.sync_data().await.unwrap();
    }
    assert_eq!(leave("f=AA g=BC", async || write_and_sync(cut().await, SECTOR).await), [Posix, Btrfs]);
    let created = async || {
        cut().await;
        File::create("h").await.unwrap().sync_data().await.unwrap();
    };
    assert_eq!(leave("f=AA g=B h=", created), [Posix, Btrfs]);
    assert_eq!(leave("f=AA g=B", async || (cut().await, fs::sync_dir("").await.unwrap()).1), [Posix, Xfs, Btrfs]);
    // An overwrite needs no commit.
    assert_eq!(leave("f=AA g=C", async || write_and_sync(cut().await, 0).await), [Posix, Ext4, Xfs, Btrfs]);
    // An append before the truncation may have been committed in the background.
    let appended_first = async || {
        let file = durable("f", &[b'A'; 2 * SECTOR]).await;
        let other = durable("g", &[b'B'; SECTOR]).await;
        other.append(&[b'C'; SECTOR]).await.unwrap();
        file.set_len(0).await.unwrap();
        other.sync_data().await.unwrap();
    };
    assert_eq!(leave("f=AA g=BC", appended_first), [Posix, Ext4, Xfs, Btrfs]);
}

#[test]
fn xfs_saves_a_truncation_within_a_page_if_an_earlier_page_is_synced() {
    async fn cut() {
        durable("f", &[b'A'; PAGE + 2 * SECTOR]).await.set_len((PAGE + SECTOR) as u64).await.unwrap();
        write_dsync(0).await;
    }
    assert_eq!(leave("f=CAAAAAAAAA", cut), [Posix]);
    // The zeros behind the cut are still unsynced.
    assert_eq!(leave("f=CAAAAAAAAA......C", async || (cut().await, write_dsync(2 * PAGE).await).1), [Posix, Xfs]);
}

#[test]
fn ext4_loses_a_write_with_o_dsync_in_a_gap_behind_the_durable_end() {
    let calls = async || {
        durable("f", &[b'A'; SECTOR]).await.write_all_at(&[b'B'; SECTOR], PAGE as u64).await.unwrap();
        write_dsync(SECTOR).await;
    };
    assert_eq!(leave("f=A", calls), [Posix, Ext4]);
}

#[test]
fn only_posix_undoes_a_truncation_that_a_write_with_o_dsync_does_not_need() {
    let calls = async || {
        durable("f", &[b'A'; PAGE + SECTOR]).await.set_len(PAGE as u64).await.unwrap();
        write_dsync(0).await;
    };
    assert_eq!(leave("f=CAAAAAAAA", calls), [Posix]);
}

#[test]
fn under_posix_the_sync_of_a_directory_saves_no_name_elsewhere() {
    async fn sync(directories: &[&str]) {
        for directory in directories {
            fs::sync_dir(directory).await.unwrap();
        }
    }
    let renamed_in_new_directory = async || {
        fs::create_dir("d").await.unwrap();
        put("d/draft", &[b'A'; SECTOR]).await;
        fs::rename("d/draft", "d/f").await.unwrap();
        sync(&["d"]).await;
    };
    assert_eq!(leave("", renamed_in_new_directory), [Posix]);

    async fn moved_to_new_directory(synced: &[&str]) {
        fs::create_dir("d").await.unwrap();
        durable("d/f", &[b'A'; SECTOR]).await;
        sync(&["d"]).await;
        fs::create_dir("new").await.unwrap();
        fs::rename("d/f", "new/f").await.unwrap();
        sync(synced).await;
    }
    assert_eq!(leave("d/f=A", async || moved_to_new_directory(&["new"]).await), [Posix]);
    assert_eq!(leave("", async || moved_to_new_directory(&["new", "d"]).await), [Posix]);
    assert_eq!(leave("", async || moved_to_new_directory(&["new"]).await), []);
    assert_eq!(leave("", async || moved_to_new_directory(&["", "new", "d"]).await), []);

    async fn two_directories() {
        fs::create_dir_all("d/x").await.unwrap();
        fs::create_dir_all("e/x").await.unwrap();
        durable("d/x/f", &[b'A'; SECTOR]).await;
        sync(&["d", "d/x", "e"]).await;
    }
    let other_directory_renamed = async || {
        two_directories().await;
        fs::rename("d/x", "d/y").await.unwrap();
        fs::rename("e/x", "e/y").await.unwrap();
        sync(&["e"]).await;
    };
    assert_eq!(leave("d/x/f=A", other_directory_renamed), [Posix]);
    let source_removed = async || {
        two_directories().await;
        fs::rename("d/x/f", "e/f").await.unwrap();
        fs::remove_dir("d/x").await.unwrap();
        sync(&["d"]).await;
    };
    assert_eq!(leave("", source_removed), [Posix]);
}

#[test]
fn only_posix_loses_a_synced_new_file_or_shows_garbage() {
    let synced = async || {
        fs::create_dir_all("d/e").await.unwrap();
        put("d/e/f", &[b'A'; SECTOR]).await.sync_data().await.unwrap();
    };
    assert_eq!(leave("", synced), [Posix]);
    let unsynced = async || {
        put("f", &[b'A'; SECTOR]).await;
        drawn(400).collect()
    };
    assert_eq!(models("f=?", (1, None), unsynced), [Posix]);
}

#[test]
fn fsync_saves_the_rename_of_its_file_on_a_named_file_system_and_fdatasync_only_on_btrfs() {
    async fn renamed() -> File {
        let file = durable("f", &[b'A'; SECTOR]).await;
        fs::rename("f", "g").await.unwrap();
        file
    }
    assert_eq!(leave("f=A", async || renamed().await.sync_all().await.unwrap()), [Posix]);
    assert_eq!(leave("f=A", async || renamed().await.sync_data().await.unwrap()), [Posix, Ext4, Xfs]);
}

#[test]
fn a_commit_of_the_journal_saves_the_earlier_renames_of_other_files() {
    async fn rename_and_write(offset: usize) {
        let other = durable("g", &[b'B'; SECTOR]).await;
        durable("f", &[b'A'; SECTOR]).await;
        fs::rename("f", "h").await.unwrap();
        other.write_all_at(&[b'C'; SECTOR], offset as u64).await.unwrap();
        other.sync_data().await.unwrap();
    }
    assert_eq!(leave("f=A g=BC", async || rename_and_write(SECTOR).await), [Posix, Btrfs]);
    // An overwrite needs no commit.
    assert_eq!(leave("f=A g=C", async || rename_and_write(0).await), [Posix, Ext4, Xfs, Btrfs]);
}

#[test]
fn btrfs_leaves_both_names_of_a_move_and_saves_no_change_elsewhere() {
    async fn moved() {
        fs::create_dir("d").await.unwrap();
        durable("f", &[b'A'; SECTOR]).await;
        fs::rename("f", "d/f").await.unwrap();
    }
    assert_eq!(leave("d/f=A f=A", async || (moved().await, fs::sync_dir("d").await.unwrap()).0), [Posix, Btrfs]);
    assert_eq!(leave("d/f=A f=A", async || (moved().await, fs::sync_dir("").await.unwrap()).0), []);
    let elsewhere = async || {
        fs::create_dir("e").await.unwrap();
        moved().await;
        fs::sync_dir("").await.unwrap();
        fs::remove_file("d/f").await.unwrap();
        fs::rename("e", "g").await.unwrap();
        fs::sync_dir("").await.unwrap();
    };
    assert_eq!(leave("d/f=A", elsewhere), [Posix, Btrfs]);
}

#[test]
fn a_file_that_is_replaced_without_a_sync_often_has_only_zeros() {
    let replaced = async || {
        durable("f", &[b'A'; PAGE]).await;
        put("draft", &[b'B'; PAGE]).await;
        fs::rename("draft", "f").await.unwrap();
        fs::sync_dir("").await.unwrap();
        [(drawn(400).filter(|found| found == "f=........").count() > 40).to_string()].into()
    };
    assert_eq!(models("true", (1, None), replaced), [Posix, Ext4, Xfs, Btrfs]);
}

#[test]
fn the_states_are_all_subsets_of_pages_and_a_limit_is_noticed() {
    let overwritten = async || {
        durable("f", &[b'A'; 5 * PAGE]).await.write_all_at(&[b'B'; 5 * PAGE], 0).await.unwrap();
        assert_eq!((states().len(), fs::crash_states(NODE, 31)), (32, None));
        states()
    };
    assert!(seen(Ext4, 1, None, overwritten).iter().all(|state| state.matches("B").count() % 8 == 0));
}

// ---- failed syncs ------------------------------------------------------------------------------------------------

fn failing_syncs(seeds: u64) -> (u64, Option<Fault<Vec<NodeId>>>) {
    let set = Box::new(DiskPatch { sync_error: Some(1.0), ..DiskPatch::default() });
    (seeds, Some(Fault::Disk { nodes: vec![NODE], files: None, set }))
}

#[test]
fn after_a_failed_sync_reads_show_the_new_bytes_until_they_are_evicted() {
    let reads = async || {
        let file = durable("f", &[b'A'; SECTOR]).await;
        await_fault().await;
        file.write_all_at(&[b'B'; SECTOR], 0).await.unwrap();
        assert_eq!(errno(file.sync_all().await), "EIO");
        let mut said = read_sectors("f").await;
        for pause in [100, 200_000] {
            time::sleep(ms(pause)).await;
            said += &read_sectors("f").await;
        }
        [said].into()
    };
    for model in [Posix, Ext4, Xfs, Btrfs] {
        assert_eq!(Vec::from_iter(seen(model, 10, failing_syncs(0).1, reads)), ["BAA", "BBA"]);
    }
}

#[test]
fn an_append_that_a_failed_sync_dropped_may_be_unreadable_until_it_is_written_again() {
    let reads = async || {
        let file = durable("f", &[b'A'; PAGE]).await;
        await_fault().await;
        file.append(b"new").await.unwrap();
        assert_eq!(errno(file.sync_all().await), "EIO");
        time::sleep(ms(300_000)).await;
        let read = async |at: usize| errno(file.read_at(&mut [0], at as u64).await);
        let old = read(0).await;
        let new = read(PAGE).await;
        file.append(b"more").await.unwrap();
        [format!("{old} {new} {}", read(PAGE).await)].into()
    };
    assert_eq!(models("ok EIO ok", failing_syncs(12), reads), [Posix, Ext4]);
}

#[test]
fn each_handle_that_was_open_reports_a_failed_sync_once() {
    let syncs = async || {
        let file = durable("f", b"old").await;
        let other = File::open("f").await.unwrap();
        await_fault().await;
        file.write_all_at(b"new", 0).await.unwrap();
        let mut said = vec![errno(file.sync_all().await)];
        time::sleep(ms(100)).await;
        for handle in [&file.clone(), &File::open("f").await.unwrap(), &other, &other] {
            said.push(errno(handle.sync_all().await));
        }
        [said.join(" ")].into()
    };
    assert_eq!(models("EIO ok ok EIO ok", failing_syncs(1), syncs), [Posix, Ext4, Xfs, Btrfs]);
}

#[test]
fn only_posix_fails_the_sync_of_a_directory_alone_or_loses_sectors_of_a_rewritten_page() {
    let directory = async || {
        await_fault().await;
        [errno(fs::sync_dir("").await).to_owned()].into()
    };
    assert_eq!(models("EIO", failing_syncs(1), directory), [Posix]);
    let rewritten = async || {
        let file = durable("f", &[b'A'; 2 * SECTOR]).await;
        await_fault().await;
        file.write_all_at(&[b'B'; SECTOR], 0).await.unwrap();
        assert_eq!(errno(file.sync_all().await), "EIO");
        file.write_all_at(&[b'C'; SECTOR], SECTOR as u64).await.unwrap();
        [if states().contains("f=BC") { "saved" } else { "lost" }.to_owned()].into()
    };
    assert_eq!(models("saved", failing_syncs(8), rewritten), [Posix, Ext4, Xfs, Btrfs]);
    assert_eq!(models("lost", failing_syncs(8), rewritten), [Posix]);
}

#[test]
fn a_failed_commit_ends_the_file_system_until_the_node_is_rebooted() {
    let calls = async || {
        if node::incarnation() > 1 {
            return [format!("rebooted {}", errno(fs::write("f", b"").await))].into();
        }
        let file = durable("f", b"old").await;
        let other = durable("g", b"old").await;
        await_fault().await;
        file.write_all_at(b"new", 0).await.unwrap();
        other.write_all_at(b"new", 0).await.unwrap();
        assert_eq!(errno(file.sync_all().await), "EIO");
        let syncs = [errno(other.sync_all().await), errno(fs::sync_dir("").await)];
        assert!(!fs::survives(NODE, "g", 0, 3));
        let changes = BTreeSet::from([
            errno(file.append(b"x").await),
            errno(file.set_len(0).await),
            errno(File::create("f").await),
            errno(File::create("new").await),
            errno(fs::create_dir("d").await),
            errno(fs::rename("f", "h").await),
            errno(fs::remove_file("f").await),
        ]);
        let read = errno(file.read_at(&mut [0], 0).await);
        [format!("syncs {}", syncs.join(" ")), format!("changes {changes:?}, read {read}")].into()
    };
    let aborts = || (40, Some(Fault::AbortJournal(vec![NODE])));
    assert_eq!(models("syncs ok ok", aborts(), calls), [Posix, Ext4, Btrfs]);
    assert_eq!(models(r#"changes {"EIO", "EROFS"}, read ok"#, aborts(), calls), [Posix, Btrfs]);
    let said = |model| Vec::from_iter(seen(model, 10, aborts().1, calls));
    assert_eq!(said(Ext4)[..2], [r#"changes {"EROFS"}, read ok"#, "rebooted ok"]);
    assert_eq!(said(Xfs), [r#"changes {"EIO"}, read EIO"#, "rebooted ok", "syncs EIO EIO"]);
    assert_eq!(models("rebooted ok", aborts(), calls), [Posix, Ext4, Xfs, Btrfs]);
}

// ---- full disks --------------------------------------------------------------------------------------------------

#[test]
fn what_a_full_disk_refuses_depends_on_the_file_system() {
    let calls = async || {
        let file = durable("f", &[b'A'; SECTOR]).await;
        await_fault().await;
        let large = file.write_at(&[b'B'; PAGE], SECTOR as u64).await;
        file.write_all_at(b"fills it", SECTOR as u64).await.unwrap();
        let results = [
            ("large", errno(large)),
            ("set_len", errno(file.set_len(1 << 20).await)),
            ("hole", errno(file.write_at(b"x", PAGE as u64).await)),
            ("overwrite", errno(file.write_at(b"x", 0).await)),
            ("mkdir", errno(fs::create_dir("d").await)),
            ("create", errno(File::create("g").await)),
            ("existing", errno(fs::create_dir_all("").await.and(File::create("f").await))),
        ];
        results.iter().map(|(call, result)| format!("{call} {result}")).collect()
    };
    let full = Fault::DiskFull { nodes: vec![NODE], free: Size::from_bytes(SECTOR as u64) };
    let refused = |model| {
        let seen = seen(model, 10, Some(full.clone()), calls);
        assert!(!seen.contains("hole ok") && seen.contains("large ok"), "{seen:?}");
        seen.iter().filter_map(|said| said.strip_suffix(" ENOSPC")).collect::<Vec<_>>().join(" ")
    };
    let expected = [
        "create hole large mkdir overwrite set_len",
        "hole large mkdir",
        "create hole large mkdir",
        "hole overwrite set_len",
    ];
    assert_eq!([Posix, Ext4, Xfs, Btrfs].map(refused), expected);
}
