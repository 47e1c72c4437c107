//! Crash consistency: each allowed outcome of a power loss occurs for unsynced data, and no other outcome does.
//!
//! A test builds a [`Crash`] from two functions: one writes before the crash, and the other describes the disk after
//! it. That description is the *outcome*. It is usually the text of a file, or one letter for each of its [`sectors`].
//! For example, `A.B` is a sector of `A`, one of zeros, and one of `B`.
//!
//! Some tests rely on the timing of an experiment. Each sync takes 10 ms, so [`durable`] takes 20 ms. The crash comes
//! at 100 ms, or at 180 ms in an experiment with a disk fault, which is active from 50 to 80 ms.
//!
//! The crate `seeds` chooses the seeds of these tests. A *search* is its mode with many fresh seeds, and only a search
//! has enough runs to check how often something happens.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use seedbed::fault::Fault;
use seedbed::fs::{self, CrashState, DiskConfig, DiskPatch, File, Loss, OpenOptions, crash_state, durable_bytes};
use seedbed::{Latency, Sim, Simulation, Time, node, simulate, task, time};

/// The number of seeds within which each allowed outcome must occur.
const SEEDS: u64 = 1_000;
/// The number of seeds that `cargo test` checks for forbidden outcomes.
const FEW: u64 = 25;
const SECTOR: usize = 512;

pub(super) fn ms(n: u64) -> Duration {
    Duration::from_millis(n)
}

/// The life of the node from one boot on. It ends with `None` before the crash, and with the outcome after it.
type Incarnation = Pin<Box<dyn Future<Output = Option<String>>>>;

/// An experiment in which a node writes, crashes after 100 ms, and looks at its disk in the next incarnation.
pub(super) struct Crash {
    disk: DiskConfig,
    /// The main function of the node.
    code: Arc<dyn Fn() -> Incarnation + Send + Sync>,
    /// A fault that changes the properties of the disk between 50 and 80 ms. The crash then comes at 180 ms.
    patch: Option<DiskPatch>,
}

/// An experiment that runs `write` before the crash, and gets its outcome from `inspect` after the reboot.
pub(super) fn after_crash(
    write: impl AsyncFn() + Copy + Send + Sync + 'static,
    inspect: impl AsyncFn() -> String + Copy + Send + Sync + 'static,
) -> Crash {
    let code = Arc::new(move || -> Incarnation {
        Box::pin(async move {
            if node::incarnation() > 1 {
                return Some(inspect().await);
            }
            write().await;
            None
        })
    });
    Crash { disk: DiskConfig::default(), code, patch: None }
}

impl Crash {
    /// Sets the number of bytes that the disk writes atomically.
    pub(super) fn with_unit(self, atomic: u16) -> Crash {
        Crash { disk: DiskConfig { atomic, ..self.disk }, ..self }
    }

    /// Adds a disk fault during which each sync fails.
    pub(super) fn with_failing_syncs(self) -> Crash {
        Crash { patch: Some(DiskPatch { sync_error: Some(1.0), ..DiskPatch::default() }), ..self }
    }

    /// Adds a disk fault during which a sync reports success without making the data durable.
    fn with_lying_syncs(self) -> Crash {
        Crash { patch: Some(DiskPatch { lying_sync: Some(true), ..DiskPatch::default() }), ..self }
    }

    /// Runs the experiment with one seed, and returns the outcome.
    pub(super) fn outcome(&self, seed: u64) -> String {
        let disk = DiskConfig { sync: Latency::Constant(Time::new(ms(10))), ..self.disk };
        let run = Simulation::builder().seed(seed).disks(disk).build().unwrap().run(|sim| {
            let outcome = Rc::new(RefCell::new(None));
            let sink = outcome.clone();
            let code = self.code.clone();
            let node = sim.node("a", move || {
                let sink = sink.clone();
                let incarnation = code();
                async move {
                    let result = incarnation.await;
                    *sink.borrow_mut() = result;
                }
            });

            if let Some(patch) = self.patch {
                sim.run_for(ms(50));
                // The fault ends when this guard is dropped.
                let _injected = sim.inject(Fault::Disk { nodes: vec![node], files: None, set: Box::new(patch) });
                sim.run_for(ms(30));
            }
            sim.run_for(ms(100));
            sim.crash(node);
            sim.boot(node);
            sim.run_for(ms(100));
            outcome.take()
        });
        let run = run.unwrap();
        assert_eq!(run.failures, [], "seed {seed}");
        run.value.expect("the node has inspected its disk")
    }

    /// The outcomes of a sample of seeds, and how often each occurred.
    pub(super) fn sample(&self) -> BTreeMap<String, u64> {
        let mut found = BTreeMap::new();
        for seed in seeds::sample(FEW, SEEDS) {
            *found.entry(self.outcome(seed)).or_default() += 1;
        }
        found
    }

    /// The percentage of each outcome, from enough seeds to be exact to about one point. Only a search has the time.
    pub(super) fn percentages(&self) -> BTreeMap<String, f64> {
        let mut found = BTreeMap::new();
        for seed in seeds::sample(0, 10_000) {
            *found.entry(self.outcome(seed)).or_default() += 0.01;
        }
        found
    }

    /// Asserts that each of these outcomes occurs with some seed.
    #[track_caller]
    pub(super) fn may_leave(&self, outcomes: &[&str]) {
        seeds::reach(outcomes, SEEDS, |seed| [self.outcome(seed)]);
    }

    /// Asserts that some seed has an outcome that satisfies the predicate. The seed is recorded under the name `kind`.
    #[track_caller]
    pub(super) fn may_leave_some(&self, kind: &str, is_of_kind: impl Fn(&str) -> bool) {
        seeds::find(kind, SEEDS, |seed| is_of_kind(&self.outcome(seed)).then_some(()));
    }
}

/// Asserts that each of these outcomes occurs with some seed, and that a sample of seeds has no other outcome.
#[track_caller]
pub(super) fn assert_outcomes(crash: &Crash, outcomes: &[&str]) {
    seeds::exactly(outcomes, FEW, SEEDS, |seed| [crash.outcome(seed)]);
}

/// Creates a file with these contents, without a sync.
pub(super) async fn put(path: &str, data: &[u8]) -> File {
    let file = File::create(path).await.unwrap();
    file.write_all_at(data, 0).await.unwrap();
    file
}

async fn open(path: &str) -> File {
    OpenOptions::new().read(true).write(true).open(path).await.unwrap()
}

/// Creates a file in the root directory, and syncs both.
pub(super) async fn durable(path: &str, data: &[u8]) -> File {
    put(path, data).await.sync_all().await.unwrap();
    fs::sync_dir("").await.unwrap();
    open(path).await
}

/// Waits until the disk fault has begun, at 50 ms. The caller must have spent 20 ms on one call of [`durable`].
pub(super) async fn wait_for_disk_fault() {
    time::sleep(ms(30)).await;
}

/// Waits until the disk fault has ended, at 80 ms. The caller must have spent the fault's first 10 ms on one sync.
pub(super) async fn wait_for_end_of_disk_fault() {
    time::sleep(ms(20)).await;
}

/// The bytes as text with `.` for each zero, or the kind of the error.
fn text_or_error(read: io::Result<Vec<u8>>) -> String {
    match read {
        Ok(bytes) => String::from_utf8_lossy(&bytes).replace('\0', "."),
        Err(error) => format!("{:?}", error.kind()),
    }
}

pub(super) async fn read_text(path: &str) -> String {
    text_or_error(fs::read(path).await)
}

/// Describes each sector by one character: the letter that fills it, `.` for zeros, or `?` for anything else.
pub(super) fn sectors(bytes: &[u8]) -> String {
    let describe = |sector: &[u8]| match sector[0] {
        byte if sector.iter().any(|&other| other != byte) => '?',
        0 => '.',
        letter if letter.is_ascii_alphabetic() => char::from(letter),
        _ => '?',
    };
    bytes.chunks(SECTOR).map(describe).collect()
}

/// Reads a file, and returns its [`sectors`] or the kind of the error.
pub(super) async fn read_sectors(path: &str) -> String {
    fs::read(path).await.map_or_else(|error| format!("{:?}", error.kind()), |bytes| sectors(&bytes))
}

#[test]
fn a_file_that_was_synced_may_be_gone_if_its_directory_was_not() {
    let crash = after_crash(async || drop(put("f", b"synced").await.sync_all().await), async || read_text("f").await);
    assert_outcomes(&crash, &["NotFound", "synced"]);
}

#[test]
fn a_directory_that_was_synced_may_be_gone_if_the_one_above_was_not() {
    let write = async || {
        fs::create_dir("d").await.unwrap();
        put("d/f", b"synced").await.sync_all().await.unwrap();
        fs::sync_dir("d").await.unwrap();
    };
    assert_outcomes(&after_crash(write, async || read_text("d/f").await), &["NotFound", "synced"]);
}

#[test]
fn a_rename_without_a_sync_may_leave_an_empty_file() {
    let write = async || {
        durable("f", b"old").await;
        put("new", b"NEW").await;
        fs::rename("new", "f").await.unwrap();
    };
    let crash = after_crash(write, async || read_text("f").await);

    // If the rename survives, the new file may lack its length, or have zeros or garbage in place of its data.
    let usual = ["old", "", "NEW", "..."];
    crash.may_leave(&usual);
    crash.may_leave_some("garbage", |outcome| !usual.contains(&outcome));

    // Directory entries and data are independent: the new file may still be at its old path.
    let both = after_crash(write, async || format!("{:?}", super::names::sorted("").await.unwrap()));
    assert_outcomes(&both, &[r#"["f", "new"]"#, r#"["f"]"#]);
}

#[test]
fn a_rename_never_loses_its_file_and_a_move_may_keep_both_names() {
    let write = async || {
        durable("f", b"old").await;
        durable("g", b"new").await;
        fs::create_dir("d").await.unwrap();
        fs::rename("g", "f").await.unwrap();
        fs::rename("f", "d/f").await.unwrap();
    };
    let inspect = async || {
        let mut all = String::new();
        for path in ["f", "g", "d/f"] {
            all += &format!("{path}={} ", read_text(path).await);
        }
        all.replace("NotFound", "-")
    };

    // A dash is a missing file. In each outcome, the data `new` has at least one name.
    assert_outcomes(
        &after_crash(write, inspect),
        &["f=old g=new d/f=- ", "f=new g=- d/f=new ", "f=old g=new d/f=new ", "f=new g=- d/f=- ", "f=- g=- d/f=new "],
    );
}

#[test]
fn directories_move_and_their_trees_are_never_lost() {
    let write = async || {
        fs::create_dir_all("a/b").await.unwrap();
        put("a/b/f", b"x").await.sync_all().await.unwrap();
        for dir in ["a/b", "a", ""] {
            fs::sync_dir(dir).await.unwrap();
        }

        // The child becomes the parent.
        fs::rename("a/b", "b").await.unwrap();
        fs::rename("a", "b/a").await.unwrap();
        fs::rename("b/f", "b/a/f").await.unwrap();
    };
    let inspect = async || {
        let mut all = Vec::new();
        for path in ["a/b/f", "b/f", "b/a/f"] {
            if fs::try_exists(path).await.unwrap() {
                all.push(path);
            }
        }
        // The move of the file may survive without that of its new directory.
        if all.is_empty() && fs::try_exists("a/f").await.unwrap() {
            all.push("a/f");
        }
        all.join(" ")
    };
    assert_outcomes(&after_crash(write, inspect), &["a/b/f", "a/f", "b/f", "b/a/f", "b/f b/a/f"]);
}

#[test]
fn a_file_moved_out_of_a_directory_is_not_lost_with_it() {
    let write = async || {
        fs::create_dir("d").await.unwrap();
        put("d/f", b"x").await.sync_all().await.unwrap();
        fs::sync_dir("d").await.unwrap();
        fs::sync_dir("").await.unwrap();
        fs::rename("d/f", "f").await.unwrap();
        fs::remove_dir("d").await.unwrap();
    };
    let inspect = async || format!("{} {}", read_text("f").await, read_text("d/f").await);
    assert_outcomes(&after_crash(write, inspect), &["NotFound x", "x NotFound", "x x"]);
}

#[test]
fn a_tail_that_was_not_synced_may_be_missing_zero_or_garbage() {
    let write = async || {
        let file = durable("f", &[b'A'; SECTOR]).await;
        durable("other", &[b'O'; 4 * SECTOR]).await;
        file.append(&[b'B'; 2 * SECTOR]).await.unwrap();
    };
    let crash = after_crash(write, async || read_sectors("f").await);

    // A lost sector of the tail may even show the data of the other file, as in `AOB`. The synced sector is safe.
    crash.may_leave(&["A", "ABB", "AB", "A..", "AB.", "A.B", "A?B", "AOB"]);
    let found = crash.sample();
    assert!(found.keys().all(|outcome| outcome.starts_with('A') && outcome.len() <= 3), "{found:?}");
}

#[test]
fn a_write_may_be_torn_between_sectors_and_never_within_one() {
    let write = async || {
        let file = durable("f", &[b'A'; 3 * SECTOR]).await;
        file.write_all_at(&[b'B'; 3 * SECTOR], 0).await.unwrap();
    };
    let crash = after_crash(write, async || read_sectors("f").await);
    assert_outcomes(&crash, &["AAA", "AAB", "ABA", "ABB", "BAA", "BAB", "BBA", "BBB"]);
}

#[test]
fn a_sector_may_keep_an_intermediate_version() {
    let write = async || {
        let log = durable("log", b"").await;
        for record in [b"one ", b"two ", b"tri "] {
            log.append(record).await.unwrap();
        }
    };
    let crash = after_crash(write, async || read_text("log").await);
    crash.may_leave(&["", "one two tri ", "one two ....", "one ........", "............"]);
}

#[test]
fn unsynced_writes_survive_in_any_order_but_mostly_in_order() {
    let write = async || {
        let file = durable("f", &[b'A'; 3 * SECTOR]).await;
        for (i, letter) in (0..).zip(b"BCD") {
            file.write_all_at(&[*letter; SECTOR], i * SECTOR as u64).await.unwrap();
        }
    };
    let crash = after_crash(write, async || read_sectors("f").await);
    assert_outcomes(&crash, &["AAA", "AAD", "ACA", "ACD", "BAA", "BAD", "BCA", "BCD"]);
    if seeds::is_search() {
        let found = crash.sample();
        let in_order = ["AAA", "BAA", "BCA", "BCD"].iter().map(|outcome| found[*outcome]).sum::<u64>();
        assert!(in_order > SEEDS / 2, "{found:?}");
    }
}

#[test]
fn growth_is_durable_with_the_data() {
    let write = async || {
        let file = durable("f", &[b'A'; SECTOR]).await;
        file.append(&[b'B'; SECTOR]).await.unwrap();
        file.set_len(3 * SECTOR as u64).await.unwrap();
        file.sync_data().await.unwrap();
    };
    assert_outcomes(&after_crash(write, async || read_sectors("f").await), &["AB."]);
}

#[test]
fn a_sync_covers_what_was_written_before_it_and_no_more() {
    let write = async || {
        let file = durable("f", &[b'A'; 2 * SECTOR]).await;
        file.write_all_at(&[b'B'; SECTOR], 0).await.unwrap();
        let other = file.clone();
        task::spawn(async move {
            // This write comes halfway through the sync, so it may be lost, whereas `B` may not.
            time::sleep(ms(5)).await;
            other.write_all_at(&[b'C'; 2 * SECTOR], 0).await.unwrap();
        });
        file.sync_all().await.unwrap();
    };
    assert_outcomes(&after_crash(write, async || read_sectors("f").await), &["BA", "BC", "CA", "CC"]);
}

#[test]
fn syncs_of_one_file_follow_each_other() {
    let write = async || {
        let file = durable("f", &[b'A'; SECTOR]).await;
        let begun = time::now();
        file.write_all_at(&[b'B'; SECTOR], 0).await.unwrap();
        let other = file.clone();
        let second = task::spawn(async move {
            // The second sync is requested during the first. It has to wait, so the two take 20 ms together.
            time::sleep(ms(1)).await;
            other.write_all_at(&[b'C'; SECTOR], 0).await.unwrap();
            other.sync_all().await.unwrap();
        });
        file.sync_all().await.unwrap();
        second.await.unwrap();
        assert!((ms(20)..ms(21)).contains(&begun.elapsed()), "{:?}", begun.elapsed());
    };
    assert_outcomes(&after_crash(write, async || read_sectors("f").await), &["C"]);
}

#[test]
fn a_sync_interrupted_by_a_crash_guarantees_nothing() {
    let write = async || {
        let file = durable("f", &[b'A'; SECTOR]).await;
        file.write_all_at(&[b'B'; SECTOR], 0).await.unwrap();

        // The sync begins at 95 ms, so the crash comes halfway through it.
        let now = Duration::from_nanos(time::now().as_nanos());
        time::sleep(ms(95).saturating_sub(now)).await;
        file.sync_all().await.unwrap();
    };
    assert_outcomes(&after_crash(write, async || read_sectors("f").await), &["A", "B"]);
}

#[test]
fn a_cancelled_sync_guarantees_nothing() {
    let write = async || {
        let file = durable("f", &[b'A'; SECTOR]).await;
        file.write_all_at(&[b'B'; SECTOR], 0).await.unwrap();
        let cancelled = time::timeout(ms(5), file.sync_all()).await;
        assert!(cancelled.is_err());

        // The cancelled sync does not block later ones.
        durable("g", b"x").await;
        time::sleep(ms(20)).await;
    };
    assert_outcomes(&after_crash(write, async || read_sectors("f").await), &["A", "B"]);

    // A later sync of the same file does make the data durable.
    let write = async || {
        let file = durable("f", &[b'A'; SECTOR]).await;
        file.write_all_at(&[b'B'; SECTOR], 0).await.unwrap();
        let _ = time::timeout(ms(5), file.sync_all()).await;
        file.sync_all().await.unwrap();
    };
    assert_outcomes(&after_crash(write, async || read_sectors("f").await), &["B"]);
}

/// Overwrites `f` with a sync that fails, and then syncs again with success. The file `cached` records what a read
/// returned between the two syncs.
async fn fail_one_sync() {
    let file = durable("f", &[b'A'; 2 * SECTOR]).await;
    wait_for_disk_fault().await;
    file.write_all_at(&[b'B'; 2 * SECTOR], 0).await.unwrap();
    assert_eq!(file.sync_all().await.unwrap_err().raw_os_error(), Some(libc::EIO));
    // The cache shows the new bytes still, or has evicted them.
    let mut cached = vec![0; 2 * SECTOR];
    wait_for_end_of_disk_fault().await;
    file.read_exact_at(&mut cached, 0).await.unwrap();
    file.sync_all().await.unwrap();
    put("cached", sectors(&cached).as_bytes()).await.sync_all().await.unwrap();
    fs::sync_dir("").await.unwrap();
}

#[test]
fn after_a_failed_sync_the_data_is_gone_though_the_next_one_succeeds() {
    let inspect = async || format!("{} then {}", read_text("cached").await, read_sectors("f").await);
    let crash = after_crash(fail_one_sync, inspect).with_failing_syncs();

    // The disk never has both new sectors. Before the crash, a read returns either all new data or the disk's own.
    assert_outcomes(&crash, &["BB then AA", "BB then AB", "BB then BA", "AA then AA", "AB then AB", "BA then BA"]);
}

#[test]
fn data_dropped_by_a_failed_sync_is_durable_after_a_rewrite() {
    let write = async || {
        let file = durable("f", &[b'A'; 2 * SECTOR]).await;
        wait_for_disk_fault().await;
        file.write_all_at(&[b'B'; 2 * SECTOR], 0).await.unwrap();
        file.append(&[b'C'; SECTOR]).await.unwrap();
        assert!(file.sync_all().await.is_err());
        wait_for_end_of_disk_fault().await;
        file.write_all_at(&[b'B'; 2 * SECTOR], 0).await.unwrap();
        file.write_all_at(&[b'C'; SECTOR], 2 * SECTOR as u64).await.unwrap();

        // The failed sync may have dropped the new length too, which is written again only if it changes once more.
        file.set_len(4 * SECTOR as u64).await.unwrap();
        file.sync_all().await.unwrap();
    };
    assert_outcomes(&after_crash(write, async || read_sectors("f").await).with_failing_syncs(), &["BBC."]);
}

#[test]
fn after_a_sync_that_lied_an_honest_one_makes_all_durable() {
    let write = async || {
        let file = durable("f", &[b'A'; SECTOR]).await;
        wait_for_disk_fault().await;
        file.write_all_at(&[b'B'; SECTOR], 0).await.unwrap();
        file.sync_all().await.unwrap();
    };
    assert_outcomes(&after_crash(write, async || read_sectors("f").await).with_lying_syncs(), &["A", "B"]);

    // Here a second sync follows after the fault has ended.
    let write = async || {
        let file = durable("f", &[b'A'; SECTOR]).await;
        wait_for_disk_fault().await;
        file.write_all_at(&[b'B'; SECTOR], 0).await.unwrap();
        file.sync_all().await.unwrap();
        wait_for_end_of_disk_fault().await;
        file.sync_all().await.unwrap();
    };
    assert_outcomes(&after_crash(write, async || read_sectors("f").await).with_lying_syncs(), &["B"]);
}

/// Crash states of one moment: the durable data, the cached data, and drawn outcomes.
#[test]
fn crash_states_show_the_possible_outcomes_without_changing_the_disk() {
    let run = simulate(7, |sim| {
        let node = sim.node("a", async || {
            let file = durable("f", &[b'A'; 2 * SECTOR]).await;
            file.write_all_at(&[b'B'; 3 * SECTOR], 0).await.unwrap();
            put("new", b"x").await;
        });
        sim.run_for(ms(50));
        let files = |state: &CrashState| -> String {
            state.files().map(|(path, bytes)| format!("{path}={} ", sectors(bytes))).collect()
        };

        let activity = |sim: &Sim| (sim.effect("disk.ops"), sim.now_ns());
        let before = activity(sim);

        // The two extremes lose all unsynced changes, or none.
        assert_eq!(files(&crash_state(node, Loss::Everything)), "f=AA ");
        assert_eq!(files(&crash_state(node, Loss::Nothing)), "f=BBB new=x ");

        // Drawn states include the extremes, and mixtures of them.
        let drawn: Vec<String> = (0..500).map(|i| files(&crash_state(node, Loss::Drawn(i)))).collect();
        assert_eq!(files(&crash_state(node, Loss::Drawn(3))), drawn[3], "the same number, the same outcome");
        for outcome in ["f=AA ", "f=BBB new=x ", "f=BA ", "f=AB. ", "f=AAB "] {
            assert!(drawn.iter().any(|found| found == outcome), "{outcome}");
        }

        // `durable_bytes` returns a range only if all of it is durable, which here is the first 1024 bytes of `f`.
        assert_eq!(durable_bytes(node, "f", 500, 520), Some(vec![b'A'; 20]));
        assert_eq!(durable_bytes(node, "f", 1020, 1025), None, "beyond the durable end");
        assert_eq!(durable_bytes(node, "new", 0, 1), None);

        // None of these queries has changed the disk or taken any time.
        assert_eq!(files(&crash_state(node, Loss::Nothing)).as_str(), "f=BBB new=x ");
        assert_eq!(activity(sim), before);

        sim.crash(node);
        let after = files(&crash_state(node, Loss::Everything));
        assert_eq!(after, files(&crash_state(node, Loss::Nothing)), "there is nothing left to lose");
    });
    assert_eq!(run.unwrap().failures, []);
}

#[test]
fn the_seed_determines_the_outcome_of_a_crash() {
    let digest_and_file = |seed| {
        let run = simulate(seed, |sim| {
            let node = sim.node("a", async || {
                let file = durable("f", &[b'A'; SECTOR]).await;
                file.write_all_at(&[b'B'; 20 * SECTOR], 0).await.unwrap();
            });
            sim.run_for(ms(50));
            sim.crash(node);
            text_or_error(
                crash_state(node, Loss::Nothing).read("f").map(<[u8]>::to_vec).ok_or(io::ErrorKind::NotFound.into()),
            )
        });
        let run = run.unwrap();
        (run.digest, run.value)
    };
    assert_eq!(digest_and_file(1), digest_and_file(1));
    let different: std::collections::BTreeSet<_> = (0..20).map(|seed| digest_and_file(seed).1).collect();
    assert!(different.len() > 6, "{}", different.len());
}
