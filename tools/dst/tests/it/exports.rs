//! The exported history of each system is read back with the verdict of the run.

use std::collections::BTreeSet;
use std::fs::File;
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::root;

/// Scenarios that pass, each with the model of its export. The verdict on one without a model is unknown.
const PASSING: [(&str, Option<&str>); 15] = [
    ("cache/contention", None),
    ("cache/write-back-crashes", Some("store")),
    ("dfs/names", None),
    ("journal/crash", None),
    ("kv/scans", Some("store")),
    ("lock/expiry", None),
    ("mapreduce/no-failure", None),
    ("primary_backup/crash-primary", Some("kv")),
    ("raft/crash", Some("log")),
    ("ring/partition", None),
    ("sequencer/bursts", Some("counter")),
    ("shardkv/join-leave", Some("store")),
    ("txn/phantoms", Some("list-append")),
    ("txn/registers", Some("rw-register")),
    ("txn/snapshot", Some("list-append")),
];

/// Scenarios with a planted bug that a checker of histories finds.
const FAILING: [(&str, &str); 4] = [
    ("cache/write-back-contention", "cache.released-before-flushed"),
    ("kv/scans", "kv.scan-in-pages"),
    ("primary_backup/deposed-primary", "pb.stale-read"),
    ("txn/snapshot", "txn.last-committer-wins"),
];

/// The last line of a command's output, if that is JSON.
fn dst(line: &str, stdin: impl Into<Stdio>) -> Value {
    let mut command = Command::new(env!("CARGO_BIN_EXE_dst"));
    let output = command.current_dir(root()).args(line.split_whitespace()).stdin(stdin).output().unwrap();
    assert!(matches!(output.status.code(), Some(0 | 1)), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_str(String::from_utf8(output.stdout).unwrap().lines().last().unwrap()).unwrap_or_default()
}

/// The judgement of the history of a run: that of its EDN on standard input, and of its JSON lines.
fn read_back(run: &str) -> Value {
    let folder = tempfile::tempdir().unwrap();
    let (lines, edn) = (folder.path().join("run.jsonl"), folder.path().join("run.edn"));
    dst(&format!("export {run} --history {}", lines.display()), Stdio::null());
    dst(&format!("export {} --history {}", lines.display(), edn.display()), Stdio::null());
    let judged = dst("check-history - --json", File::open(edn).unwrap());
    let other = dst(&format!("check-history {} --json", lines.display()), Stdio::null());
    assert_eq!((&judged["verdict"], &judged["ok"]), (&other["verdict"], &other["ok"]), "{run}");
    judged
}

#[test]
fn a_run_that_passes_is_read_back_as_a_pass_if_it_has_a_model() {
    let listing = dst("list --json", Stdio::null());
    let system = |scenario: &str| {
        let mut all = listing["scenarios"].as_array().unwrap().iter();
        all.find(|one| one["path"] == format!("scenarios/{scenario}.toml")).unwrap()["system"].as_str()
    };
    let covered: BTreeSet<_> = PASSING.iter().map(|(scenario, _)| system(scenario)).collect();
    assert_eq!(covered, listing["systems"].as_array().unwrap().iter().map(|one| one["name"].as_str()).collect());
    for (scenario, model) in PASSING {
        let judged = read_back(&format!("scenarios/{scenario}.toml 1"));
        let expected = (Some(if model.is_some() { "pass" } else { "unknown" }), model);
        assert_eq!((judged["verdict"].as_str(), judged["model"].as_str()), expected, "{scenario}: {judged}");
        assert!(judged["ok"].as_u64() > Some(0) && judged["skipped"] == 0, "{scenario}: {judged}");
    }
}

#[test]
fn a_run_that_a_checker_of_histories_rejects_is_read_back_as_a_failure() {
    for (scenario, bug) in FAILING {
        let run = |seed| format!("scenarios/{scenario}.toml {seed} --planted {bug}");
        let is_rejected = |run: &String| {
            let signature = dst(&format!("replay {run} --json"), Stdio::null())["signature"].to_string();
            signature.contains("linearizable") || signature.contains("isolation")
        };
        let run = (0..30).map(run).find(is_rejected).expect(bug);
        assert_eq!(read_back(&run)["verdict"], "fail", "{run}");
    }
}
