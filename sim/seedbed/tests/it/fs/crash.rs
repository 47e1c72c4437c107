//! Crash consistency: what a crash may leave of unsynced data. Each allowed outcome occurs, and no other.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use seedbed::fault::Fault;
use seedbed::fs::{self, CrashImage, DiskConfig, DiskPatch, File, Loss, OpenOptions, crash_image, durable_bytes};
use seedbed::{Latency, Sim, Simulation, Time, node, simulate, task, time};

/// The seeds of a whole search, and those of a sample.
const SEEDS: u64 = 1_000;
const FEW: u64 = 25;
const SECTOR: usize = 512;

pub(super) fn ms(n: u64) -> Duration {
    Duration::from_millis(n)
}

/// The code of a node, which returns what it has found if it has looked.
type Code = Arc<dyn Fn() -> Pin<Box<dyn Future<Output = Option<String>>>> + Send + Sync>;

/// An experiment in which a node writes, crashes after 100 ms, and looks at its disk in the next incarnation.
pub(super) struct Crash {
    disk: DiskConfig,
    code: Code,
    /// Other properties of the disk between 50 and 80 ms. The crash then comes at 180 ms.
    patch: Option<DiskPatch>,
}

/// Runs `first` before the crash, and `look` after it.
pub(super) fn after_crash(
    first: impl AsyncFn() + Copy + Send + Sync + 'static,
    look: impl AsyncFn() -> String + Copy + Send + Sync + 'static,
) -> Crash {
    let code: Code = Arc::new(move || {
        Box::pin(async move {
            if node::incarnation() > 1 {
                return Some(look().await);
            }
            first().await;
            None
        })
    });
    Crash { disk: DiskConfig::default(), code, patch: None }
}

impl Crash {
    pub(super) fn with_unit(self, atomic: u16) -> Crash {
        Crash { disk: DiskConfig { atomic, ..self.disk }, ..self }
    }

    pub(super) fn with_failing_syncs(self) -> Crash {
        Crash { patch: Some(DiskPatch { sync_error: Some(1.0), ..DiskPatch::default() }), ..self }
    }

    fn with_lying_syncs(self) -> Crash {
        Crash { patch: Some(DiskPatch { lying_sync: Some(true), ..DiskPatch::default() }), ..self }
    }

    /// What the node finds after the crash.
    pub(super) fn outcome(&self, seed: u64) -> String {
        let disk = DiskConfig { sync: Latency::Constant(Time::new(ms(10))), ..self.disk };
        let run = Simulation::builder().seed(seed).disks(disk).build().unwrap().run(|sim| {
            let found = Rc::new(RefCell::new(None));
            let log = found.clone();
            let code = self.code.clone();
            let node = sim.node("a", move || {
                let log = log.clone();
                let code = code();
                async move { drop(log.replace(code.await)) }
            });
            if let Some(patch) = self.patch {
                sim.run_for(ms(50));
                let _injected = sim.inject(Fault::Disk { nodes: vec![node], files: None, set: Box::new(patch) });
                sim.run_for(ms(30));
            }
            sim.run_for(ms(100));
            sim.crash(node);
            sim.boot(node);
            sim.run_for(ms(100));
            found.take()
        });
        let run = run.unwrap();
        assert_eq!(run.failures, [], "seed {seed}");
        run.value.expect("it looked")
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

    /// All of these happen.
    #[track_caller]
    pub(super) fn may_leave(&self, outcomes: &[&str]) {
        seeds::reach(outcomes, SEEDS, |seed| [self.outcome(seed)]);
    }

    /// Some outcome of this kind happens.
    #[track_caller]
    pub(super) fn may_leave_some(&self, kind: &str, is_of_kind: impl Fn(&str) -> bool) {
        seeds::find(kind, SEEDS, |seed| is_of_kind(&self.outcome(seed)).then_some(()));
    }
}

/// All of these happen, and nothing else.
#[track_caller]
pub(super) fn exactly(crash: &Crash, outcomes: &[&str]) {
    seeds::exactly(outcomes, FEW, SEEDS, |seed| [crash.outcome(seed)]);
}

pub(super) async fn put(path: &str, data: &[u8]) -> File {
    let file = File::create(path).await.unwrap();
    file.write_all_at(data, 0).await.unwrap();
    file
}

async fn open(path: &str) -> File {
    OpenOptions::new().read(true).write(true).open(path).await.unwrap()
}

/// A durable file with a durable directory entry.
pub(super) async fn durable(path: &str, data: &[u8]) -> File {
    put(path, data).await.sync_all().await.unwrap();
    fs::sync_dir("").await.unwrap();
    open(path).await
}

fn shown(read: io::Result<Vec<u8>>) -> String {
    match read {
        Ok(bytes) => String::from_utf8_lossy(&bytes).replace('\0', "."),
        Err(error) => format!("{:?}", error.kind()),
    }
}

pub(super) async fn text(path: &str) -> String {
    shown(fs::read(path).await)
}

/// What each sector is made of: `AAB.` is two of As, one of Bs, one of zeros; `?` is garbage.
pub(super) fn sectors(bytes: &[u8]) -> String {
    let one = |sector: &[u8]| match sector[0] {
        first if sector.iter().any(|&byte| byte != first) => '?',
        0 => '.',
        letter if letter.is_ascii_alphabetic() => char::from(letter),
        _ => '?',
    };
    bytes.chunks(SECTOR).map(one).collect()
}

pub(super) async fn look(path: &str) -> String {
    fs::read(path).await.map_or_else(|error| format!("{:?}", error.kind()), |bytes| sectors(&bytes))
}

#[test]
fn a_file_that_was_synced_may_be_gone_if_its_directory_was_not() {
    let found = after_crash(async || drop(put("f", b"synced").await.sync_all().await), async || text("f").await);
    exactly(&found, &["NotFound", "synced"]);
}

#[test]
fn a_directory_that_was_synced_may_be_gone_if_the_one_above_was_not() {
    let first = async || {
        fs::create_dir("d").await.unwrap();
        put("d/f", b"synced").await.sync_all().await.unwrap();
        fs::sync_dir("d").await.unwrap();
    };
    exactly(&after_crash(first, async || text("d/f").await), &["NotFound", "synced"]);
}

#[test]
fn a_rename_without_a_sync_may_leave_an_empty_file() {
    let first = async || {
        durable("f", b"old").await;
        put("new", b"NEW").await;
        fs::rename("new", "f").await.unwrap();
    };
    let found = after_crash(first, async || text("f").await);
    let usual = ["old", "", "NEW", "..."];
    found.may_leave(&usual);
    found.may_leave_some("garbage", |outcome| !usual.contains(&outcome));
    // Directory entries and data are independent: the new file may still be at its old path.
    let both = after_crash(first, async || format!("{:?}", super::names::sorted("").await.unwrap()));
    exactly(&both, &[r#"["f", "new"]"#, r#"["f"]"#]);
}

#[test]
fn a_rename_never_loses_its_file_and_a_move_may_keep_both_names() {
    let first = async || {
        durable("f", b"old").await;
        durable("g", b"new").await;
        fs::create_dir("d").await.unwrap();
        fs::rename("g", "f").await.unwrap();
        fs::rename("f", "d/f").await.unwrap();
    };
    let look = async || {
        let mut all = String::new();
        for path in ["f", "g", "d/f"] {
            all += &format!("{path}={} ", text(path).await);
        }
        all.replace("NotFound", "-")
    };
    exactly(
        &after_crash(first, look),
        &["f=old g=new d/f=- ", "f=new g=- d/f=new ", "f=old g=new d/f=new ", "f=new g=- d/f=- ", "f=- g=- d/f=new "],
    );
}

#[test]
fn directories_move_and_their_trees_are_never_lost() {
    let first = async || {
        fs::create_dir_all("a/b").await.unwrap();
        put("a/b/f", b"x").await.sync_all().await.unwrap();
        for dir in ["a/b", "a", ""] {
            fs::sync_dir(dir).await.unwrap();
        }
        // Inside out.
        fs::rename("a/b", "b").await.unwrap();
        fs::rename("a", "b/a").await.unwrap();
        fs::rename("b/f", "b/a/f").await.unwrap();
    };
    let look = async || {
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
    exactly(&after_crash(first, look), &["a/b/f", "a/f", "b/f", "b/a/f", "b/f b/a/f"]);
}

#[test]
fn what_was_moved_out_of_a_directory_is_not_lost_with_it() {
    let first = async || {
        fs::create_dir("d").await.unwrap();
        put("d/f", b"x").await.sync_all().await.unwrap();
        fs::sync_dir("d").await.unwrap();
        fs::sync_dir("").await.unwrap();
        fs::rename("d/f", "f").await.unwrap();
        fs::remove_dir("d").await.unwrap();
    };
    let look = async || format!("{} {}", text("f").await, text("d/f").await);
    exactly(&after_crash(first, look), &["NotFound x", "x NotFound", "x x"]);
}

#[test]
fn a_tail_that_was_not_synced_may_be_missing_zero_or_garbage() {
    let first = async || {
        let file = durable("f", &[b'A'; SECTOR]).await;
        durable("other", &[b'O'; 4 * SECTOR]).await;
        file.append(&[b'B'; 2 * SECTOR]).await.unwrap();
    };
    let found = after_crash(first, async || look("f").await);
    found.may_leave(&["A", "ABB", "AB", "A..", "AB.", "A.B", "A?B", "AOB"]);
    let found = found.sample();
    assert!(found.keys().all(|outcome| outcome.starts_with('A') && outcome.len() <= 3), "{found:?}");
}

#[test]
fn a_write_may_be_torn_between_sectors_and_never_within_one() {
    let first = async || {
        let file = durable("f", &[b'A'; 3 * SECTOR]).await;
        file.write_all_at(&[b'B'; 3 * SECTOR], 0).await.unwrap();
    };
    let found = after_crash(first, async || look("f").await);
    exactly(&found, &["AAA", "AAB", "ABA", "ABB", "BAA", "BAB", "BBA", "BBB"]);
}

#[test]
fn a_sector_may_be_as_it_was_in_the_middle() {
    let first = async || {
        let log = durable("log", b"").await;
        for record in [b"one ", b"two ", b"tri "] {
            log.append(record).await.unwrap();
        }
    };
    let found = after_crash(first, async || text("log").await);
    found.may_leave(&["", "one two tri ", "one two ....", "one ........", "............"]);
}

#[test]
fn writes_come_through_in_any_order_and_in_order_too() {
    let first = async || {
        let file = durable("f", &[b'A'; 3 * SECTOR]).await;
        for (i, letter) in (0..).zip(b"BCD") {
            file.write_all_at(&[*letter; SECTOR], i * SECTOR as u64).await.unwrap();
        }
    };
    let found = after_crash(first, async || look("f").await);
    exactly(&found, &["AAA", "AAD", "ACA", "ACD", "BAA", "BAD", "BCA", "BCD"]);
    if seeds::is_search() {
        let found = found.sample();
        let in_order = ["AAA", "BAA", "BCA", "BCD"].iter().map(|outcome| found[*outcome]).sum::<u64>();
        assert!(in_order > SEEDS / 2, "{found:?}");
    }
}

#[test]
fn growth_is_durable_with_the_data() {
    let first = async || {
        let file = durable("f", &[b'A'; SECTOR]).await;
        file.append(&[b'B'; SECTOR]).await.unwrap();
        file.set_len(3 * SECTOR as u64).await.unwrap();
        file.sync_data().await.unwrap();
    };
    exactly(&after_crash(first, async || look("f").await), &["AB."]);
}

#[test]
fn a_sync_covers_what_was_written_before_it_and_no_more() {
    let first = async || {
        let file = durable("f", &[b'A'; 2 * SECTOR]).await;
        file.write_all_at(&[b'B'; SECTOR], 0).await.unwrap();
        let other = file.clone();
        task::spawn(async move {
            time::sleep(ms(5)).await;
            other.write_all_at(&[b'C'; 2 * SECTOR], 0).await.unwrap();
        });
        file.sync_all().await.unwrap();
    };
    exactly(&after_crash(first, async || look("f").await), &["BA", "BC", "CA", "CC"]);
}

#[test]
fn syncs_of_one_file_follow_each_other() {
    let first = async || {
        let file = durable("f", &[b'A'; SECTOR]).await;
        let begun = time::now();
        file.write_all_at(&[b'B'; SECTOR], 0).await.unwrap();
        let other = file.clone();
        let second = task::spawn(async move {
            time::sleep(ms(1)).await;
            other.write_all_at(&[b'C'; SECTOR], 0).await.unwrap();
            other.sync_all().await.unwrap();
        });
        file.sync_all().await.unwrap();
        second.await.unwrap();
        assert!((ms(20)..ms(21)).contains(&begun.elapsed()), "{:?}", begun.elapsed());
    };
    exactly(&after_crash(first, async || look("f").await), &["C"]);
}

#[test]
fn a_crash_during_a_sync_makes_nothing_certain() {
    let first = async || {
        let file = durable("f", &[b'A'; SECTOR]).await;
        file.write_all_at(&[b'B'; SECTOR], 0).await.unwrap();
        time::sleep(ms(95).saturating_sub(Duration::from_nanos(time::now().as_nanos()))).await;
        file.sync_all().await.unwrap();
    };
    exactly(&after_crash(first, async || look("f").await), &["A", "B"]);
}

#[test]
fn a_sync_that_nobody_waits_for_makes_nothing_certain() {
    let first = async || {
        let file = durable("f", &[b'A'; SECTOR]).await;
        file.write_all_at(&[b'B'; SECTOR], 0).await.unwrap();
        let cancelled = time::timeout(ms(5), file.sync_all()).await;
        assert!(cancelled.is_err());
        // Nor does it stand in the way of the next one.
        durable("g", b"x").await;
        time::sleep(ms(20)).await;
    };
    exactly(&after_crash(first, async || look("f").await), &["A", "B"]);
    let first = async || {
        let file = durable("f", &[b'A'; SECTOR]).await;
        file.write_all_at(&[b'B'; SECTOR], 0).await.unwrap();
        let _ = time::timeout(ms(5), file.sync_all()).await;
        file.sync_all().await.unwrap();
    };
    exactly(&after_crash(first, async || look("f").await), &["B"]);
}

/// A sync fails, the next one succeeds, and a file says what the cache showed in between.
async fn first_fails() {
    let file = durable("f", &[b'A'; 2 * SECTOR]).await;
    time::sleep(ms(30)).await;
    file.write_all_at(&[b'B'; 2 * SECTOR], 0).await.unwrap();
    assert_eq!(file.sync_all().await.unwrap_err().raw_os_error(), Some(libc::EIO));
    // The cache shows the new bytes still, or has evicted them.
    let mut cached = vec![0; 2 * SECTOR];
    time::sleep(ms(20)).await;
    file.read_exact_at(&mut cached, 0).await.unwrap();
    file.sync_all().await.unwrap();
    put("cached", sectors(&cached).as_bytes()).await.sync_all().await.unwrap();
    fs::sync_dir("").await.unwrap();
}

#[test]
fn after_a_failed_sync_the_data_is_gone_though_the_next_one_succeeds() {
    let look = async || format!("{} then {}", text("cached").await, look("f").await);
    let found = after_crash(first_fails, look).with_failing_syncs();
    exactly(&found, &["BB then AA", "BB then AB", "BB then BA", "AA then AA", "AB then AB", "BA then BA"]);
}

#[test]
fn what_a_failed_sync_dropped_is_durable_when_it_was_written_again() {
    let first = async || {
        let file = durable("f", &[b'A'; 2 * SECTOR]).await;
        time::sleep(ms(30)).await;
        file.write_all_at(&[b'B'; 2 * SECTOR], 0).await.unwrap();
        file.append(&[b'C'; SECTOR]).await.unwrap();
        assert!(file.sync_all().await.is_err());
        time::sleep(ms(20)).await;
        file.write_all_at(&[b'B'; 2 * SECTOR], 0).await.unwrap();
        file.write_all_at(&[b'C'; SECTOR], 2 * SECTOR as u64).await.unwrap();
        // If the new length is still shown and was dropped, only another change of it is written.
        file.set_len(4 * SECTOR as u64).await.unwrap();
        file.sync_all().await.unwrap();
    };
    exactly(&after_crash(first, async || look("f").await).with_failing_syncs(), &["BBC."]);
}

#[test]
fn after_a_sync_that_lied_an_honest_one_makes_all_durable() {
    let first = async || {
        let file = durable("f", &[b'A'; SECTOR]).await;
        time::sleep(ms(30)).await;
        file.write_all_at(&[b'B'; SECTOR], 0).await.unwrap();
        file.sync_all().await.unwrap();
    };
    exactly(&after_crash(first, async || look("f").await).with_lying_syncs(), &["A", "B"]);
    let first = async || {
        let file = durable("f", &[b'A'; SECTOR]).await;
        time::sleep(ms(30)).await;
        file.write_all_at(&[b'B'; SECTOR], 0).await.unwrap();
        file.sync_all().await.unwrap();
        time::sleep(ms(20)).await;
        file.sync_all().await.unwrap();
    };
    exactly(&after_crash(first, async || look("f").await).with_lying_syncs(), &["B"]);
}

/// Crash states of one moment: the durable data, the cached data, and drawn outcomes.
#[test]
fn a_crash_image_is_what_a_crash_may_leave() {
    let run = simulate(7, |sim| {
        let node = sim.node("a", async || {
            let file = durable("f", &[b'A'; 2 * SECTOR]).await;
            file.write_all_at(&[b'B'; 3 * SECTOR], 0).await.unwrap();
            put("new", b"x").await;
        });
        sim.run_for(ms(50));
        let files = |image: &CrashImage| -> String {
            image.files().map(|(path, bytes)| format!("{path}={} ", sectors(bytes))).collect()
        };
        let events = |sim: &Sim| (sim.effect("disk.ops"), sim.now_ns());
        let before = events(sim);
        assert_eq!(files(&crash_image(node, Loss::Everything)), "f=AA ");
        assert_eq!(files(&crash_image(node, Loss::Nothing)), "f=BBB new=x ");
        let drawn: Vec<String> = (0..500).map(|i| files(&crash_image(node, Loss::Drawn(i)))).collect();
        assert_eq!(files(&crash_image(node, Loss::Drawn(3))), drawn[3], "the same number, the same outcome");
        for outcome in ["f=AA ", "f=BBB new=x ", "f=BA ", "f=AB. ", "f=AAB "] {
            assert!(drawn.iter().any(|found| found == outcome), "{outcome}");
        }
        assert_eq!(durable_bytes(node, "f", 500, 520), Some(vec![b'A'; 20]));
        assert_eq!(durable_bytes(node, "f", 1020, 1025), None, "beyond the durable end");
        assert_eq!(durable_bytes(node, "new", 0, 1), None);
        assert_eq!((files(&crash_image(node, Loss::Nothing)).as_str(), events(sim)), ("f=BBB new=x ", before));
        sim.crash(node);
        let after = files(&crash_image(node, Loss::Everything));
        assert_eq!(after, files(&crash_image(node, Loss::Nothing)), "there is nothing left to lose");
    });
    assert_eq!(run.unwrap().failures, []);
}

#[test]
fn the_same_seed_has_the_same_crash_and_another_one_another() {
    let digest = |seed| {
        let run = simulate(seed, |sim| {
            let node = sim.node("a", async || {
                let file = durable("f", &[b'A'; SECTOR]).await;
                file.write_all_at(&[b'B'; 20 * SECTOR], 0).await.unwrap();
            });
            sim.run_for(ms(50));
            sim.crash(node);
            shown(crash_image(node, Loss::Nothing).read("f").map(<[u8]>::to_vec).ok_or(io::ErrorKind::NotFound.into()))
        });
        let run = run.unwrap();
        (run.digest, run.value)
    };
    assert_eq!(digest(1), digest(1));
    let different: std::collections::BTreeSet<_> = (0..20).map(|seed| digest(seed).1).collect();
    assert!(different.len() > 6, "{}", different.len());
}
