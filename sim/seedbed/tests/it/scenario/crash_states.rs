//! Tests of the table `[crash_states]`, and of known failures.
//!
//! A *crash state* is a disk that a power loss could leave, and a *crash point* is a moment at which the harness takes
//! such states. To *open* a state is to run a check on it, in place of the system's recovery. The key `count` draws
//! that many states at a point, whereas `enumerate` opens all states of the run, up to a bound.
//!
//! There are two systems: [`Log`] has planted bugs, and the states of [`Blocks`] are easy to count. Their clients only
//! record operations, because a run without any would be vacuous.

use std::rc::Rc;
use std::time::Duration;

use seedbed::check::{CrashStateCheck, Violation};
use seedbed::event::On;
use seedbed::{
    Client, Manifest, NoArgs, Report, RunOptions, Scenario, System, Topology, always, ensure, fs, observe, planted,
    time,
};

use super::toy::{Answer, Ask};

const RECORD_BYTES: usize = 700;
const BLOCK_BYTES: usize = 4096;

/// A server that appends records to a file. It emits [`Acked`] with the number of bytes that it promises to keep.
struct Log;

seedbed::event! {
    "log.acked" => struct Acked { len: usize }
}

impl System for Log {
    type Params = NoArgs;

    fn describe(m: &mut Manifest<Self>) {
        m.name("log", "Appends to a file.").role("server", serve).client_role("client");
        m.event::<Acked>().ops::<Ask>();
        m.crash_state_check::<Kept>("server");
        m.workload("idle", async |cx: Client<NoArgs>, _: NoArgs| {
            while cx.running() {
                cx.invoke(Ask::Ping).ok(Answer::Put { value: 0 });
                time::sleep(Duration::from_millis(5)).await;
            }
        });
    }

    fn build(&self, _: &NoArgs, cluster: &mut Topology) {
        cluster.nodes("server", 1).nodes("client", 1);
    }
}

async fn serve(_: Rc<NoArgs>) {
    let log = fs::File::create("log").await.unwrap();
    fs::sync_dir("").await.unwrap();
    for record in 1.. {
        log.append(&[1; RECORD_BYTES]).await.unwrap();
        if !planted!("log.no-sync") {
            log.sync_all().await.unwrap();
        }
        observe!(Acked { len: record * RECORD_BYTES });
        always!(!planted!("log.asserts"), "log.fine");
        time::sleep(Duration::from_millis(1)).await;
    }
}

/// Checks that a crash state has all acknowledged bytes of the log.
#[derive(Clone, Default)]
struct Kept {
    acked: usize,
}

impl CrashStateCheck<NoArgs> for Kept {
    const NAME: &'static str = "kept";

    fn subscribe(on: &mut On<Self>) {
        on.fold::<Acked>(|this, _, event| this.acked = event.len);
    }

    async fn open(self, _: Rc<NoArgs>) -> Result<(), Violation> {
        assert!(!planted!("log.panics"), "cannot open");
        if planted!("log.stuck") {
            std::future::pending::<()>().await;
        }

        // The recovery rewrites the log. If it does so in place, a second crash during the recovery loses data.
        let bytes = fs::read("log").await.unwrap_or_default();
        let path = if planted!("log.rewrites-in-place") { "log" } else { "new" };
        let copy = fs::File::create(path).await.unwrap();
        copy.append(&bytes).await.unwrap();
        copy.sync_all().await.unwrap();
        fs::rename(path, "log").await.unwrap();
        ensure!(bytes.starts_with(&vec![1; self.acked]), "acknowledged bytes are lost");
        Ok(())
    }
}

const CRASH_STATES: &str = "[crash_states]\nof = 'kept'\n";

fn scenario(tables: &str) -> Scenario {
    Scenario::parse("log.toml", &format!("[system]\nname = 'log'\n[run]\nmain = '40ms'\n{tables}")).unwrap()
}

/// Runs [`Log`] with further tables in its scenario, and with these planted bugs.
fn run(tables: &str, bugs: &[&str]) -> Report {
    seedbed::run(&Log, &scenario(tables), 1, RunOptions::default().planted(bugs).freeze(true)).unwrap()
}

#[test]
fn crash_states_of_a_correct_system_pass_and_leave_the_run_unchanged() {
    let without = run("", &[]);
    let all = run(CRASH_STATES, &[]);
    assert_eq!(all.failure, None);
    assert_eq!(all.virtual_ns, without.virtual_ns);
    assert_eq!(all.metrics, without.metrics);

    // By default, each change of the disk gets one state, and one more for a crash during the recovery from it.
    let changes = without.counters["disk.ops"];
    assert_eq!(all.counters["crash_states.opened"], changes);
    assert_eq!(all.counters["crash_states.of_recovery"], changes);

    let opened = |keys: &str| run(&format!("{CRASH_STATES}{keys}"), &[]).counters["crash_states.opened"];
    assert!(opened("every = 5").abs_diff(changes / 5) <= 1);

    // An append gets three states, but the sync after it leaves only one possible state. That averages two.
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

        // The frozen file repeats the run.
        let frozen = Scenario::parse("frozen.toml", &report.frozen.unwrap()).unwrap();
        assert_eq!(seedbed::run(&Log, &frozen, 0, RunOptions::default()).unwrap().world, report.world);
    }
}

/// A server that writes the blocks of a file one by one, and then emits [`Acked`] with their number.
struct Blocks;

#[derive(Clone, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
struct Shape {
    blocks: u64,
    /// Whether the server syncs before it acknowledges.
    #[serde(default)]
    syncs: bool,
    /// A bit mask. The check rejects the state in which exactly these blocks are new.
    #[serde(default)]
    rejects: Option<u64>,
}

impl System for Blocks {
    type Params = Shape;

    fn describe(m: &mut Manifest<Self>) {
        m.name("blocks", "Overwrites blocks.").role("server", overwrite).client_role("client").event::<Acked>();
        m.ops::<Ask>().crash_state_check::<NewBlocks>("server");
        m.workload("ping", async |cx: Client<Shape>, _: NoArgs| {
            // This operation comes after the main phase, which lasts 100 ms.
            time::sleep(Duration::from_millis(150)).await;
            cx.invoke(Ask::Ping).ok(Answer::Put { value: 0 });
        });
    }

    fn build(&self, _: &Shape, cluster: &mut Topology) {
        cluster.nodes("server", 1).nodes("client", 1);
    }
}

async fn overwrite(shape: Rc<Shape>) {
    let file = fs::File::create("file").await.unwrap();
    fs::sync_dir("").await.unwrap();
    file.set_len(shape.blocks * BLOCK_BYTES as u64).await.unwrap();
    file.sync_all().await.unwrap();
    for block in 0..shape.blocks {
        file.write_all_at(&[1; BLOCK_BYTES], block * BLOCK_BYTES as u64).await.unwrap();
    }
    if shape.syncs {
        file.sync_all().await.unwrap();
    }
    observe!(Acked { len: shape.blocks as usize });
}

/// Checks that a crash state has all acknowledged blocks. A block is *new* if its write has survived.
#[derive(Clone, Default)]
struct NewBlocks {
    acked: usize,
}

impl CrashStateCheck<Shape> for NewBlocks {
    const NAME: &'static str = "new";

    fn subscribe(on: &mut On<Self>) {
        on.fold::<Acked>(|this, _, event| this.acked = event.len);
    }

    async fn open(self, shape: Rc<Shape>) -> Result<(), Violation> {
        let bytes = fs::read("file").await.unwrap_or_default();

        // Bit `i` is set if block `i` is new.
        let mut mask = 0_u64;
        for (index, block) in bytes.chunks(BLOCK_BYTES).enumerate() {
            if block == [1; BLOCK_BYTES] {
                mask |= 1 << index;
            }
        }

        let is_rejected = shape.rejects == Some(mask);
        let has_acked_blocks = mask.count_ones() as usize >= self.acked;
        ensure!(has_acked_blocks && !is_rejected, "the new blocks are {mask:b}");
        Ok(())
    }
}

/// Runs [`Blocks`] with these keys of [`Shape`], and enumerates at most `states` crash states.
fn run_blocks(shape: &str, states: u64, seed: u64) -> Report {
    let text = format!(
        "[system]\nname = 'blocks'\n{shape}\n[run]\nmain = '100ms'\n[disk]\nmodel = 'ext4'\n\
         [crash_states]\nof = 'new'\ncount = 0\nenumerate = {states}"
    );
    seedbed::run(&Blocks, &Scenario::parse("blocks.toml", &text).unwrap(), seed, RunOptions::default()).unwrap()
}

/// The counters of a run about the key `enumerate`.
#[derive(Debug, PartialEq)]
pub(super) struct Enumeration {
    /// The number of states that were opened.
    pub(super) states: u64,
    /// Whether the bound has left states out.
    pub(super) is_cut: bool,
    /// Whether all states were opened, which the bound or a failure can prevent.
    pub(super) is_complete: bool,
}

pub(super) fn enumeration(report: &Report) -> Enumeration {
    Enumeration {
        states: report.counters["crash_states.enumerated"],
        is_cut: report.counters["crash_states.cut"] == 1,
        is_complete: report.counters["crash_states.complete"] == 1,
    }
}

const FOUR_BLOCKS: &str = "blocks = 4\nsyncs = true";

/// There is a state without the file, one with an empty file, and one for each of the 16 subsets of the blocks. The
/// state with all blocks is opened again after the acknowledgement, since the check then demands more.
const FOUR_BLOCK_STATES: u64 = 2 + 16 + 1;

#[test]
fn each_state_is_opened_once_for_each_acknowledgement() {
    let states = FOUR_BLOCK_STATES;
    let report = run_blocks(FOUR_BLOCKS, states, 1);
    assert_eq!(report.failure, None);
    assert_eq!(enumeration(&report), Enumeration { states, is_cut: false, is_complete: true });
    assert_eq!(report.counters["crash_states.opened"], states);
}

#[test]
fn a_bound_below_the_number_of_states_cuts_the_enumeration() {
    let states = FOUR_BLOCK_STATES - 1;
    let report = run_blocks(FOUR_BLOCKS, states, 1);
    assert_eq!(enumeration(&report), Enumeration { states, is_cut: true, is_complete: false });
}

#[test]
fn each_subset_of_the_blocks_is_among_the_states() {
    for mask in 0..16 {
        let report = run_blocks(&format!("{FOUR_BLOCKS}\nrejects = {mask}"), FOUR_BLOCK_STATES, 1);
        assert!(report.failure.is_some(), "{mask}");
        assert!(!enumeration(&report).is_complete, "{mask}");
    }
}

#[test]
fn an_acknowledgement_is_a_point_although_the_disk_never_changes_again() {
    // The server changes its disk five times, so the acknowledgement of the unsynced block is point 6.
    let failure = run_blocks("blocks = 1", 100, 1).failure.unwrap();
    assert!(failure.explanation.ends_with("(crash point 6, state 1): server-0: the new blocks are 0"), "{failure:?}");
}

#[test]
fn a_small_bound_is_spread_over_the_points_and_over_the_blocks() {
    // States fail only at the last point, the acknowledgement, and the earlier points have 2^16 states. So a bound of
    // 30 finds the failure only if it is shared among the points.
    let new_blocks = |seed| {
        let report = run_blocks("blocks = 16", 30, seed);
        assert!(enumeration(&report).is_cut);
        assert!(!enumeration(&report).is_complete);

        // The explanation ends with the mask of the new blocks, in binary.
        let explanation = report.failure.unwrap().explanation;
        let (_, mask) = explanation.rsplit_once(' ').unwrap();
        mask.matches('1').count()
    };

    // The first states of a point have few new blocks, so this shows that the states are not simply taken in order.
    assert!((0..8).any(|seed| new_blocks(seed) > 5));
}

#[test]
fn a_failing_crash_state_is_a_loss_and_passes_if_it_loses_nothing() {
    assert_eq!(run(CRASH_STATES, &[]).first_loss_ns, None);
    for bug in ["log.no-sync", "log.rewrites-in-place"] {
        let report = run(CRASH_STATES, &[bug]);
        assert_eq!(report.first_loss_ns, Some(report.failure.unwrap().at_ns));
    }

    // If a power loss keeps all unsynced data, the missing sync does no harm.
    let options = RunOptions::default().planted(["log.no-sync"]).lossless(true);
    assert_eq!(seedbed::run(&Log, &scenario(CRASH_STATES), 1, options).unwrap().failure, None);
}

#[test]
fn a_run_that_fails_by_itself_has_not_opened_all_states() {
    let report = run(&format!("{CRASH_STATES}enumerate = 1000"), &["log.asserts"]);
    assert_eq!(enumeration(&report), Enumeration { states: 0, is_cut: false, is_complete: false });
}

#[test]
fn a_known_failure_is_counted_and_hides_no_other() {
    // The run has two bugs. The assertion `log.fine` fails first, and the check `kept` only if the run continues.
    let run_with_known =
        |known: &str| run(&format!("{CRASH_STATES}[expect]\nknown = {known}"), &["log.asserts", "log.no-sync"]);
    assert_eq!(run_with_known("[]").failure.unwrap().signature, "always:log.fine");
    assert_eq!(run_with_known("[{ continue_after = 'always' }]").failure.unwrap().signature, "kept");

    // Without `continue_after`, a known failure ends the run.
    let stopped = run_with_known("['always']");
    assert_eq!(stopped.failure, None);
    assert_eq!(stopped.known.len(), 1);

    // If both failures are known, both are counted.
    let both = run_with_known("[{ continue_after = 'always:log.*' }, 'kept']");
    assert_eq!(both.failure, None);
    assert_eq!(both.known.len(), 2);
    assert_eq!(both.counters["known:kept"], 1);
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
