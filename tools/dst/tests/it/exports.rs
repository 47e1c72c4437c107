//! The exported history of each system is read back with the verdict of the run.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::process::{Command, Output, Stdio};

use serde_json::Value;

use crate::root;

/// Scenarios that pass, each with the model of its export, and the checks of its system that judge it.
const PASSING: [(&str, &str); 18] = [
    ("cache/contention", "valid-reads"),
    ("cache/gutter", "valid-reads"),
    ("cache/write-back-crashes", "store"),
    ("dfs/names", "linearizable"),
    ("dfs/snapshots", "regular-reads records-stay linearizable"),
    ("journal/crash", "ordered"),
    ("kv/scans", "store"),
    ("lock/expiry", "tokens-ascend"),
    ("mapreduce/no-failure", "same-as-sequential"),
    ("primary_backup/crash-primary", "kv"),
    ("raft/crash", "log"),
    ("ring/partition", "nothing-lost no-resurrection session-guarantees fresh-reads"),
    ("sequencer/bursts", "counter"),
    ("shardkv/join-leave", "store"),
    ("txn/bank", "list-append conserved"),
    ("txn/phantoms", "list-append"),
    ("txn/registers", "rw-register"),
    ("txn/snapshot", "list-append"),
];

/// A scenario, a planted bug, the check of histories that finds it, and the seed that a search tries first.
const FAILING: [(&str, &str, &str, u64); 15] = [
    ("cache/evictions", "cache.stale-write-back-accepted", "valid-reads", 7),
    ("cache/look-aside-swarm", "cache.hits-renew-values", "valid-reads", 5),
    ("cache/write-back-contention", "cache.released-before-flushed", "linearizable", 0),
    ("dfs/snapshots", "dfs.snapshot-without-revoking", "regular-reads", 0),
    ("journal/power-loss", "wal.ack-before-sync", "ordered", 0),
    ("kv/scans", "kv.scan-in-pages", "linearizable", 0),
    ("lock/expiry", "lock.tokens-reused", "tokens-ascend", 0),
    ("mapreduce/crashes", "mapreduce.records-cut", "same-as-sequential", 0),
    ("primary_backup/deposed-primary", "pb.stale-read", "linearizable", 0),
    ("raft/isolated-leader", "raft.read-without-quorum", "ordered", 1),
    ("ring/partition", "ring.own-writes-forgotten", "session-guarantees", 0),
    ("sequencer/swarm", "rsm.any-replica-answers", "linearizable", 0),
    ("shardkv/lost-replies", "shardkv.sessions-not-moved", "linearizable", 3),
    ("txn/bank", "txn.last-committer-wins", "conserved", 0),
    ("txn/snapshot", "txn.last-committer-wins", "isolation", 0),
];

fn output(line: &str, stdin: impl Into<Stdio>) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_dst"));
    command.current_dir(root()).args(line.split_whitespace()).stdin(stdin).output().unwrap()
}

/// The last line of a command's output, if that is JSON.
fn dst(line: &str, stdin: impl Into<Stdio>) -> Value {
    let output = output(line, stdin);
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

fn names(list: &Value) -> impl Iterator<Item = &str> {
    list.as_array().into_iter().flatten().map(|name| name.as_str().unwrap())
}

/// The description of the system of each scenario. All systems must be among them.
fn systems<const N: usize>(scenarios: [&str; N]) -> [Value; N] {
    let listing = dst("list --json", Stdio::null());
    let all = |what: &str| listing[what].as_array().unwrap().iter();
    let systems = scenarios.map(|scenario| {
        let scenario = all("scenarios").find(|one| one["path"] == format!("scenarios/{scenario}.toml")).unwrap();
        all("systems").find(|one| one["name"] == scenario["system"]).unwrap().clone()
    });
    let covered: BTreeSet<_> = systems.iter().map(|one| one["name"].as_str()).collect();
    // The built-in systems come last, and have no scenario here.
    let native = all("systems").map(|one| one["name"].as_str()).take_while(|name| *name != Some("programs"));
    assert_eq!(covered, native.collect());
    systems
}

#[test]
fn a_run_that_passes_is_read_back_as_a_pass() {
    systems(PASSING.map(|(scenario, _)| scenario));
    for (scenario, expected) in PASSING {
        let judged = read_back(&format!("scenarios/{scenario}.toml 1"));
        let judges: Vec<&str> = judged["model"].as_str().into_iter().chain(names(&judged["checks"])).collect();
        assert_eq!((judged["verdict"].as_str(), &*judges.join(" ")), (Some("pass"), expected), "{scenario}: {judged}");
        assert!(judged["ok"].as_u64() > Some(0) && judged["skipped"] == 0, "{scenario}: {judged}");
    }
}

#[test]
fn a_run_that_a_check_of_histories_rejects_is_read_back_as_a_failure() {
    for ((scenario, bug, check, first), system) in FAILING.into_iter().zip(systems(FAILING.map(|row| row.0))) {
        // An invariant would end the run before the bug shows in its history.
        let others = names(&system["checks"]).chain(["always"]).filter(|other| *other != check);
        let known: String = others.map(|other| format!("[[expect.known]]\ncontinue_after = '{other}'\n")).collect();
        let file = tempfile::NamedTempFile::with_suffix(".toml").unwrap();
        let text = std::fs::read_to_string(crate::root().join(format!("scenarios/{scenario}.toml"))).unwrap();
        std::fs::write(&file, format!("{text}\n{known}")).unwrap();
        let rejected = |seed| {
            let run = format!("{} {seed} --planted {bug}", file.path().display());
            let signature = dst(&format!("replay {run} --json"), Stdio::null())["signature"].as_str()?.to_owned();
            signature.starts_with(check).then_some((run, signature))
        };
        let (run, signature) = (first..first + 30).find_map(rejected).expect(bug);
        let judged = read_back(&run);
        assert_eq!(judged["verdict"], "fail", "{run}");
        let is_same = judged["explanation"].as_str().unwrap().starts_with(&signature);
        assert!(is_same || judged["system"].is_null(), "{run}: {signature}, but {judged}");
    }
}

/// Two grants of a lock, as an export has them.
const GRANTS: &str = r#"{:time 1, :type :invoke, :process 0, :f :acquire, :value "a", :run {:system "lock", :end_ns 9}}
{:time 2, :type :ok, :process 0, :f :acquire, :value {:name "a", :token 5, :until 8}}
{:time 3, :type :invoke, :process 1, :f :acquire, :value "b", :run {:system "lock", :end_ns 9}}
{:time 4, :type :ok, :process 1, :f :acquire, :value {:name "b", :token 6, :until 8}}
"#;

/// Asserts the exit code and a part of the output for a history.
#[track_caller]
fn is_judged(history: &str, flags: &str, code: i32, part: &str) {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, history).unwrap();
    let Output { status, stdout, stderr } = output(&format!("check-history - {flags}"), file.reopen().unwrap());
    let said = String::from_utf8([stdout, stderr].concat()).unwrap();
    assert!(status.code() == Some(code) && said.contains(part), "{status}: {said}");
}

#[test]
fn the_values_and_times_of_an_export_decide_its_verdict() {
    is_judged(GRANTS, "", 0, "tokens-ascend");
    let descending = GRANTS.replace(":token 6", ":token 4");
    is_judged(&descending, "", 1, "tokens-ascend:order in line 4");
    // As in a run, operations that touch in time are concurrent.
    is_judged(&descending.replace(":time 3", ":time 2"), "", 0, "tokens-ascend");
    let refused = GRANTS.replace(":value {", ":value nil, :was {");
    is_judged(&refused, "", 1, "unknown: no operation has a result that a check judges");
}

#[test]
fn operations_with_a_model_are_judged_beside_the_others() {
    let read = |value| {
        format!(
            "{{:time 5, :type :invoke, :process 2, :f :read, :model :counter}}\n{{:time 6, :type :ok, :process 2, :value {value}}}"
        )
    };
    is_judged(&(GRANTS.to_owned() + &read(0)), "", 0, "3 operations: 3 ok");
    is_judged(&(GRANTS.to_owned() + &read(1)), "", 1, "the other operations: passes");
    is_judged(&(GRANTS.replace(":token 6", ":token 5") + &read(0)), "", 1, "tokens-ascend:index");
}

#[test]
fn a_malformed_export_is_an_error_at_its_line() {
    for (right, wrong, error) in [
        (":token 6", ":token -6", "input:4:1: `:value` is no result of `:acquire`"),
        (":value \"b\"", ":value 7", "input:3:1: `:value` is no argument of `:acquire`"),
        ("1, :f :acquire", "1, :f :steal", "input:3:1: expected `:f` to be an operation of `lock`"),
        (":time 3", ":time 1", "input:3:1: expected a `:time` of at least 2"),
        (":time 4, ", "", "input:4:1: expected a `:time`"),
        ("\"lock\"", "\"latch\"", "input:1:1: expected a system of this program"),
        (", :end_ns 9", "", "input:1:1: in `:run`: missing field `end_ns`"),
        ("\"b\", :run {", "\"b\", :run {:healed_ns 1, ", "input:3:1: expected the `:run` of line 1"),
        ("\"b\", :run", "\"b\", :ran", "input:3:1: expected `:run` or `:model`"),
    ] {
        is_judged(&GRANTS.replace(right, wrong), "", 2, error);
    }
    is_judged(GRANTS, "--level eventual", 2, "the checks of `lock` have no levels");
}
