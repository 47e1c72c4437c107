//! Crash states and known failures, on a log whose recovery rewrites it.

use std::rc::Rc;
use std::time::Duration;

use seedbed::check::{CrashStateCheck, Violation};
use seedbed::event::On;
use seedbed::{
    Client, Cluster, Manifest, NoArgs, Report, RunOptions, Scenario, System, always, ensure, fs, observe, planted, time,
};

use super::toy::{Answer, Ask};

struct Log;

seedbed::event! {
    "log.acked" => struct Acked { len: usize }
}

impl System for Log {
    type Params = NoArgs;

    fn describe(m: &mut Manifest<Self>) {
        m.name("log", "Appends to a file.").role("server", serve).client_role("client").event::<Acked>().ops::<Ask>();
        m.crash_state_check::<Kept>("server").workload("idle", async |cx: Client<NoArgs>, _: NoArgs| {
            while cx.running() {
                cx.invoke(Ask::Ping).ok(Answer::Put { value: 0 });
                time::sleep(Duration::from_millis(5)).await;
            }
        });
    }

    fn build(&self, _: &NoArgs, cluster: &mut Cluster) {
        cluster.nodes("server", 1).nodes("client", 1);
    }
}

async fn serve(_: Rc<NoArgs>) {
    let log = fs::File::create("log").await.unwrap();
    fs::sync_dir("").await.unwrap();
    for record in 1.. {
        log.append(&[1; 700]).await.unwrap();
        if !planted!("log.no-sync") {
            log.sync_all().await.unwrap();
        }
        observe!(Acked { len: record * 700 });
        always!(!planted!("log.asserts"), "log.fine");
        time::sleep(Duration::from_millis(1)).await;
    }
}

#[derive(Clone, Default)]
struct Kept(usize);

impl CrashStateCheck<NoArgs> for Kept {
    const NAME: &'static str = "kept";

    fn subscribe(on: &mut On<Self>) {
        on.fold::<Acked>(|this, _, acked| this.0 = acked.len);
    }

    async fn open(self, _: Rc<NoArgs>) -> Result<(), Violation> {
        assert!(!planted!("log.panics"), "cannot open");
        if planted!("log.stuck") {
            std::future::pending::<()>().await;
        }
        let bytes = fs::read("log").await.unwrap_or_default();
        let path = if planted!("log.rewrites-in-place") { "log" } else { "new" };
        let copy = fs::File::create(path).await.unwrap();
        copy.append(&bytes).await.unwrap();
        copy.sync_all().await.unwrap();
        fs::rename(path, "log").await.unwrap();
        ensure!(bytes.starts_with(&vec![1; self.0]), "acknowledged bytes are lost");
        Ok(())
    }
}

const CRASH_STATES: &str = "[crash_states]\nof = 'kept'\n";

fn scenario(tables: &str) -> Scenario {
    Scenario::parse("log.toml", &format!("[system]\nname = 'log'\n[run]\nmain = '40ms'\n{tables}")).unwrap()
}

fn run(tables: &str, bugs: &[&str]) -> Report {
    seedbed::run(&Log, &scenario(tables), 1, RunOptions::default().planted(bugs).freeze(true)).unwrap()
}

#[test]
fn crash_states_of_a_correct_system_pass_and_leave_the_run_unchanged() {
    let without = run("", &[]);
    let all = run(CRASH_STATES, &[]);
    assert_eq!((&all.failure, all.virtual_ns, &all.metrics), (&None, without.virtual_ns, &without.metrics));
    let changes = without.counters["disk.ops"];
    assert_eq!((all.counters["crash_states.opened"], all.counters["crash_states.of_recovery"]), (changes, changes));
    let opened = |keys: &str| run(&format!("{CRASH_STATES}{keys}"), &[]).counters["crash_states.opened"];
    assert!(opened("every = 5").abs_diff(changes / 5) <= 1);
    // Every other change is a sync, which leaves one outcome.
    assert!(opened("count = 3").abs_diff(changes * 2) <= 1);
}

#[test]
fn crash_states_find_bugs_without_a_fault_also_in_a_frozen_run() {
    for (bug, signature, needs_two_crashes) in [
        ("log.no-sync", "kept", false),
        ("log.rewrites-in-place", "kept", true),
        ("log.stuck", "kept:stuck", false),
        ("log.panics", "panic:*:cannot open", false),
    ] {
        assert_eq!(run("", &[bug]).failure, None);
        let report = run(CRASH_STATES, &[bug]);
        let failure = report.failure.expect(bug);
        assert!(failure.matches(signature) && failure.at_ns < 40_000_000, "{failure:?}");
        assert_eq!(failure.explanation.contains("and again after change"), needs_two_crashes, "{failure:?}");
        let frozen = Scenario::parse("frozen.toml", &report.frozen.unwrap()).unwrap();
        assert_eq!(seedbed::run(&Log, &frozen, 0, RunOptions::default()).unwrap().world, report.world);
    }
}

/// Writes the blocks of a file one by one, and acknowledges them all.
struct Blocks;

#[derive(Clone, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
struct Shape {
    blocks: u64,
    #[serde(default)]
    syncs: bool,
    /// The check rejects the state in which exactly these blocks are new.
    #[serde(default)]
    rejects: Option<u64>,
}

impl System for Blocks {
    type Params = Shape;

    fn describe(m: &mut Manifest<Self>) {
        m.name("blocks", "Overwrites blocks.").role("server", overwrite).client_role("client").event::<Acked>();
        m.ops::<Ask>().crash_state_check::<NewBlocks>("server").workload(
            "ping",
            async |cx: Client<Shape>, _: NoArgs| {
                time::sleep(Duration::from_millis(150)).await;
                cx.invoke(Ask::Ping).ok(Answer::Put { value: 0 });
            },
        );
    }

    fn build(&self, _: &Shape, cluster: &mut Cluster) {
        cluster.nodes("server", 1).nodes("client", 1);
    }
}

async fn overwrite(shape: Rc<Shape>) {
    let file = fs::File::create("file").await.unwrap();
    fs::sync_dir("").await.unwrap();
    file.set_len(shape.blocks * 4096).await.unwrap();
    file.sync_all().await.unwrap();
    for block in 0..shape.blocks {
        file.write_all_at(&[1; 4096], block * 4096).await.unwrap();
    }
    if shape.syncs {
        file.sync_all().await.unwrap();
    }
    observe!(Acked { len: shape.blocks as usize });
}

#[derive(Clone, Default)]
struct NewBlocks(usize);

impl CrashStateCheck<Shape> for NewBlocks {
    const NAME: &'static str = "new";

    fn subscribe(on: &mut On<Self>) {
        on.fold::<Acked>(|this, _, acked| this.0 = acked.len);
    }

    async fn open(self, shape: Rc<Shape>) -> Result<(), Violation> {
        let bytes = fs::read("file").await.unwrap_or_default();
        let new = bytes.chunks(4096).rfold(0u64, |new, block| new << 1 | u64::from(block == [1; 4096]));
        ensure!(Some(new) != shape.rejects && new.count_ones() as usize >= self.0, "the new blocks are {new:b}");
        Ok(())
    }
}

fn blocks(shape: &str, states: u64, seed: u64) -> Report {
    let text = format!(
        "[system]\nname = 'blocks'\n{shape}\n[run]\nmain = '100ms'\n[disk]\nmodel = 'ext4'\n\
         [crash_states]\nof = 'new'\ncount = 0\nenumerate = {states}"
    );
    seedbed::run(&Blocks, &Scenario::parse("blocks.toml", &text).unwrap(), seed, RunOptions::default()).unwrap()
}

/// The states that were opened, whether the bound left some out, and whether they were all.
pub(super) fn enumerated(report: &Report) -> [u64; 3] {
    ["crash_states.enumerated", "crash_states.cut", "crash_states.complete"].map(|name| report.counters[name])
}

#[test]
fn each_state_is_opened_once_for_each_acknowledgement() {
    // No file, an empty file, each subset of four blocks; and after the acknowledgement the last of them again.
    let all = 2 + 16 + 1;
    let report = blocks("blocks = 4\nsyncs = true", all, 1);
    assert_eq!(
        (&report.failure, enumerated(&report), report.counters["crash_states.opened"]),
        (&None, [all, 0, 1], all)
    );
    assert_eq!(enumerated(&blocks("blocks = 4\nsyncs = true", all - 1, 1)), [all - 1, 1, 0]);
    for rejected in 0..16 {
        let report = blocks(&format!("blocks = 4\nsyncs = true\nrejects = {rejected}"), all, 1);
        assert!(report.failure.is_some() && enumerated(&report)[2] == 0, "{rejected}");
    }
}

#[test]
fn an_acknowledgement_is_a_point_although_the_disk_never_changes_again() {
    let failure = blocks("blocks = 1", 100, 1).failure.unwrap();
    assert!(failure.explanation.ends_with("(point 6, state 1): server-0: the new blocks are 0"), "{failure:?}");
}

#[test]
fn a_small_bound_is_spread_over_the_points_and_over_the_blocks() {
    // Only the last point has states that fail, and there are 2^16 before it. Its first states have few new blocks.
    let new_blocks = |seed| {
        let report = blocks("blocks = 16", 30, seed);
        assert_eq!(enumerated(&report)[1..], [1, 0]);
        report.failure.unwrap().explanation.rsplit(' ').next().unwrap().matches('1').count()
    };
    assert!((0..8).any(|seed| new_blocks(seed) > 5));
}

#[test]
fn a_failing_crash_state_is_a_loss_and_passes_if_it_loses_nothing() {
    assert_eq!(run(CRASH_STATES, &[]).first_loss_ns, None);
    for bug in ["log.no-sync", "log.rewrites-in-place"] {
        let report = run(CRASH_STATES, &[bug]);
        assert_eq!(report.first_loss_ns, Some(report.failure.unwrap().at_ns));
    }
    let options = RunOptions::default().planted(["log.no-sync"]).lossless(true);
    assert_eq!(seedbed::run(&Log, &scenario(CRASH_STATES), 1, options).unwrap().failure, None);
}

#[test]
fn a_run_that_fails_by_itself_has_not_opened_all_states() {
    assert_eq!(enumerated(&run(&format!("{CRASH_STATES}enumerate = 1000"), &["log.asserts"])), [0, 0, 0]);
}

#[test]
fn a_known_failure_is_counted_and_hides_no_other() {
    let knowing =
        |known: &str| run(&format!("{CRASH_STATES}[expect]\nknown = {known}"), &["log.asserts", "log.no-sync"]);
    assert_eq!(knowing("[]").failure.unwrap().signature, "always:log.fine");
    assert_eq!(knowing("[{ continue_after = 'always' }]").failure.unwrap().signature, "kept");
    let stopped = knowing("['always']");
    assert_eq!((stopped.failure, stopped.known.len()), (None, 1));
    let both = knowing("[{ continue_after = 'always:log.*' }, 'kept']");
    assert_eq!((both.failure, both.known.len(), both.counters["known:kept"]), (None, 2, 1));
}

#[test]
fn unknown_names_are_errors() {
    for (tables, error) in [
        ("[crash_states]\nof = 'kpet'", "unknown check or role `kpet`"),
        ("[crash_states]\nof = 'sever'", "did you mean `server`?"),
        ("[crash_states]\nof = 'server'", "needs a final workload"),
        ("[expect]\nunreachable = ['nope']", "no probe is named `nope`"),
        (
            "[[fault]]\nat = '1ms'\ndo = { reconfigure = { nodes = 'server', with.version = 'v2' } }",
            "unknown key `version`",
        ),
    ] {
        let found = seedbed::validate(&Log, &scenario(tables)).unwrap_err().to_string();
        assert!(found.contains(error), "{found}");
    }
}

#[test]
fn contradictions_are_errors() {
    for (keys, error) in [
        ("", "`of`"),
        ("of = 'kept'\ncount = 0", "or 0 with `enumerate`"),
        ("of = 'kept'\ncount = 0\nenumerate = 9\nevery = 2", "`every` has no effect"),
        ("of = 'kept'\nenumerate = 0", "expected 1 to 100000"),
    ] {
        let found =
            Scenario::parse("log.toml", &format!("[system]\nname = 'log'\n[crash_states]\n{keys}")).unwrap_err();
        assert!(found.to_string().contains(error), "{found}");
    }
}

#[test]
fn only_programs_can_handle_their_own_panics() {
    let found = seedbed::validate(&Log, &scenario("panics = 'allow'")).unwrap_err().to_string();
    assert!(found.contains("`log` runs no programs"), "{found}");
}
