//! Makes recorded calls on a simulated disk, and notes what a power loss may leave after each.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use seedbed::fault::Fault;
use seedbed::fs::{self, CrashState, DiskConfig, DiskPatch, FileSystem, Loss};
use seedbed::{Capacity, NodeId, Simulation, time};
use seedbed_linux::program::Program;

use super::calls::runs;
use crate::programs::subject;

/// Each call has this long, and the disk is examined between them.
const TURN: Duration = Duration::from_millis(200);

/// The disk before the first call, or after one.
#[derive(Default)]
pub(super) struct Point {
    pub answer: String,
    /// All that a power loss may leave.
    pub states: BTreeSet<String>,
    /// Whether the call synced a file, and a state lacks it.
    pub loses_synced_file: bool,
    /// Whether a drawn power loss leaves bytes that nobody wrote.
    pub shows_garbage: bool,
}

pub(super) fn replay(model: FileSystem, seed: u64, calls: &[String]) -> Vec<Point> {
    let program = subject("calls");
    let disks = DiskConfig { model, capacity: Capacity::from_bytes(256 << 10), ..DiskConfig::default() };
    let run = Simulation::builder().seed(seed).disks(disks).build().unwrap().run(|sim| {
        let answer = Rc::new(RefCell::new(None));
        let script = calls.to_vec();
        let said = answer.clone();
        let node = sim.node("a", move || make_calls(program.clone(), script.clone(), said.clone()));
        let mut failing_data = Vec::new();
        let mut failing_journal = Vec::new();
        let turn = |call: &str| {
            let set = Box::new(DiskPatch { sync_error: Some(1.0), ..DiskPatch::default() });
            match call {
                "fail_data" => failing_data.push(sim.inject(Fault::Disk { nodes: vec![node], files: None, set })),
                // Its end would reboot the node.
                "fail_journal" => failing_journal.push(sim.inject(Fault::AbortJournal(vec![node]))),
                "mend" => failing_data.clear(),
                _ => {}
            }
            sim.run_for(TURN);
            answer.take().map(|answer| examine(node, call, answer)).unwrap_or_default()
        };
        ["start"].into_iter().chain(calls.iter().map(String::as_str)).map(turn).collect()
    });
    let run = run.unwrap();
    assert_eq!(run.failures, [], "{calls:?}");
    run.value
}

async fn make_calls(program: Program, calls: Vec<String>, answer: Rc<RefCell<Option<String>>>) {
    let start = time::now() + TURN / 10;
    let mut child = program.spawn();
    answer.replace(child.next_line().await);
    for (turn, call) in (1..).zip(&calls) {
        time::sleep_until(start + TURN * turn).await;
        if ["fail_data", "fail_journal", "mend"].contains(&call.as_str()) {
            answer.replace(Some("ok".to_owned()));
        } else {
            child.write_line(call);
            answer.replace(child.next_line().await);
        }
    }
    // The end of the program would close its files before the disk is examined.
    std::future::pending().await
}

fn examine(node: NodeId, call: &str, answer: String) -> Point {
    let enumerated = fs::crash_states(node, 100_000).expect("few calls leave few states");
    let cached = fs::crash_state(node, Loss::Nothing);
    let synced = call.split_once(' ').filter(|(verb, _)| verb.ends_with("sync") && *verb != "msync" && answer == "ok");
    let synced = synced.and_then(|(_, path)| cached.read(&format!("top/{path}")));
    let lacks = |synced| enumerated.iter().any(|state| state.files().all(|(_, bytes)| bytes != synced));
    let mut drawn = (0..3).map(|draw| fs::crash_state(node, Loss::Drawn(draw + enumerated.len() as u64)));
    Point {
        states: enumerated.iter().map(describe).collect(),
        loses_synced_file: synced.is_some_and(lacks),
        shows_garbage: drawn.any(|state| state.files().any(|(_, bytes)| runs(bytes) == "garbage")),
        answer,
    }
}

/// As the recorder describes a real directory.
fn describe(state: &CrashState) -> String {
    let files = state.files().map(|(path, bytes)| (path.to_owned(), format!("={}", runs(bytes))));
    let mut all: Vec<_> = state.directories().map(|path| (format!("{path}/"), String::new())).chain(files).collect();
    all.sort();
    let below = all.iter().filter_map(|(path, bytes)| Some(path.strip_prefix("top/")?.to_owned() + bytes));
    below.filter(|entry| !entry.is_empty()).collect::<Vec<_>>().join(" ")
}
