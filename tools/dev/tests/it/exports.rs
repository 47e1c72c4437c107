//! An exported history that names its model is read back with the verdict of the run.

use std::fs::File;
use std::process::Stdio;

use e2e::{Ended, Exit, run};
use serde_json::Value;

use crate::in_repository;

/// Scenarios that pass, each with the model of its export.
const PASSING: [(&str, &str); 10] = [
    ("cache/write-back-crashes", "store"),
    ("kv/scans", "store"),
    ("primary_backup/crash-primary", "kv"),
    ("raft/crash", "log"),
    ("sequencer/bursts", "counter"),
    ("shardkv/join-leave", "store"),
    ("txn/bank", "list-append"),
    ("txn/phantoms", "list-append"),
    ("txn/registers", "rw-register"),
    ("txn/snapshot", "list-append"),
];

/// A scenario, a planted bug, the check of histories that finds it, and the seed that a search tries first.
const FAILING: [(&str, &str, &str, u64); 7] = [
    ("cache/write-back-contention", "cache.released-before-flushed", "linearizable", 0),
    ("kv/scans", "kv.scan-in-pages", "linearizable", 0),
    ("primary_backup/deposed-primary", "pb.stale-read", "linearizable", 0),
    ("raft/isolated-leader", "raft.read-without-quorum", "ordered", 1),
    ("sequencer/swarm", "rsm.any-replica-answers", "linearizable", 0),
    ("shardkv/lost-replies", "shardkv.sessions-not-moved", "linearizable", 3),
    ("txn/snapshot", "txn.last-committer-wins", "isolation", 0),
];

/// Runs a command in the repository, which must come to a verdict and print something.
#[track_caller]
fn dst(line: &str, stdin: impl Into<Stdio>) -> Ended {
    let ended = run(in_repository().command(line).stdin(stdin));
    assert!(matches!(ended.exit(), Exit::Passed | Exit::BugFound | Exit::Inconclusive), "{ended}");
    assert!(!ended.out.is_empty(), "{ended}");
    ended
}

/// The judgement of the history of a run: that of its EDN on standard input, and of its JSON lines.
fn read_back(run: &str) -> Value {
    let directory = tempfile::tempdir().unwrap();
    let lines = directory.path().join("run.jsonl");
    let edn = directory.path().join("run.edn");
    dst(&format!("export {run} --history {}", lines.display()), Stdio::null());
    dst(&format!("export {} --history {}", lines.display(), edn.display()), Stdio::null());
    let judged = dst("check-history - --json", File::open(edn).unwrap()).last();
    let other = dst(&format!("check-history {} --json", lines.display()), Stdio::null()).last();
    assert_eq!((&judged["verdict"], &judged["ok"]), (&other["verdict"], &other["ok"]), "{run}");
    judged
}

fn names(list: &Value) -> impl Iterator<Item = &str> {
    list.as_array().into_iter().flatten().map(|name| name.as_str().unwrap())
}

/// The description of the system of each scenario.
fn systems<const N: usize>(scenarios: [&str; N]) -> [Value; N] {
    let listing = dst("list --json", Stdio::null()).last();
    let all = |what: &str| listing[what].as_array().unwrap().iter();
    scenarios.map(|scenario| {
        let scenario = all("scenarios").find(|one| one["path"] == format!("scenarios/{scenario}.toml")).unwrap();
        all("systems").find(|one| one["name"] == scenario["system"]).unwrap().clone()
    })
}

#[test]
fn a_run_that_passes_is_read_back_as_a_pass_in_each_row() {
    for (scenario, model) in seeds::rows(PASSING, 4) {
        let judged = read_back(&format!("scenarios/{scenario}.toml 1"));
        assert!(judged["verdict"] == "pass" && judged["model"] == model, "{scenario}: {judged}");
        assert!(judged["ok"].as_u64() > Some(0), "{scenario}: {judged}");
    }
}

#[test]
fn an_export_without_a_model_is_no_pass() {
    assert_eq!(read_back("scenarios/lock/expiry.toml 1")["verdict"], "unknown");
}

#[test]
fn a_run_that_a_check_of_histories_rejects_is_read_back_as_a_failure_in_each_row() {
    let table = FAILING.into_iter().zip(systems(FAILING.map(|row| row.0)));
    for ((scenario, bug, check, first), system) in seeds::rows(table, 6) {
        // An invariant would end the run before the bug shows in its history.
        let others = names(&system["checks"]).chain(["always"]).filter(|other| *other != check);
        let known: String = others.map(|other| format!("[[expect.known]]\ncontinue_after = '{other}'\n")).collect();
        let file = tempfile::NamedTempFile::with_suffix(".toml").unwrap();
        let text = std::fs::read_to_string(crate::root().join(format!("scenarios/{scenario}.toml"))).unwrap();
        std::fs::write(&file, format!("{text}\n{known}")).unwrap();
        let rejected = |seed| {
            let run = format!("{} {seed} --planted {bug}", file.path().display());
            let signature =
                dst(&format!("replay {run} --json"), Stdio::null()).last()["signature"].as_str()?.to_owned();
            signature.starts_with(check).then_some(run)
        };
        let run = (first..first + 30).find_map(rejected).expect(bug);
        assert_eq!(read_back(&run)["verdict"], "fail", "{run}");
    }
}
