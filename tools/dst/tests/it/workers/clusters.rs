//! `dst sweep --on`, with scripts in place of the engines' clients. `tools/dev` has the tests with real engines.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::PathBuf;
use std::process::Command;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tempfile::TempDir;

use super::{
    BAD_INPUT, BUG_FOUND, Ended, HARNESS_FAILED, PASSED, Running, children, dst, launch, program, scenarios,
    start_stoppable,
};

const SLURM: &str = "sweep a.toml --seeds 12 --on slurm --tasks 3 --results results";
const KUBERNETES: &str = "sweep a.toml --seeds 12 --on kubernetes --image dst:1 --tasks 3 --results results";

/// An `sbatch` that runs the tasks of `$TASKS`, or else all, before it returns.
pub(super) const SBATCH: &str = r#"cat >job; echo "$2 $4" >>submitted
for index in ${TASKS-$(seq 0 "${2#*=0-}")}; do SLURM_ARRAY_JOB_ID=7 SLURM_ARRAY_TASK_ID=$index sh job "$4"; done
echo 7"#;

fn directory() -> TempDir {
    scenarios(&[("a", "seeds = { panic = [4] }")])
}

/// Starts `dst` with these clients, each a name and a script.
pub(super) fn with(directory: &TempDir, line: &str, clients: &[(&str, &str)]) -> Running {
    let bin = tempfile::tempdir_in(directory).unwrap().keep();
    for (name, script) in clients {
        // Another thread's child could inherit a file that this process writes, which then could not be executed.
        let script = format!("#!/bin/sh\nPATH={}\n{script}\n", std::env::var("PATH").unwrap());
        let mut write = Command::new("sh");
        assert!(write.args(["-c", r#"printf %s "$0" >"$1""#, &script]).arg(bin.join(name)).status().unwrap().success());
        fs::set_permissions(bin.join(name), fs::Permissions::from_mode(0o755)).unwrap();
    }
    let mut command = Command::new(program());
    command.env("PATH", bin);
    launch(command, directory, line, "")
}

pub(super) fn sweep_directory(directory: &TempDir) -> PathBuf {
    fs::read_dir(directory.path().join("results/sweeps")).unwrap().next().unwrap().unwrap().path()
}

fn read(directory: &TempDir, file: &str) -> String {
    fs::read_to_string(directory.path().join(file)).unwrap()
}

#[track_caller]
pub(super) fn says_once(ended: &Ended, text: &str) {
    let said = ended.err.join("\n");
    assert_eq!(said.matches(text).count(), 1, "`{text}` in:\n{said}");
}

#[test]
fn the_printed_job_files_match_their_snapshots() {
    for (name, flags) in [
        ("slurm", r"--on slurm --tasks 2500 --for 1h --jobs 4 -- --partition batch --comment=it's\"),
        ("kubernetes", "--on kubernetes --image dst:1 --tasks 200 --for 1h --jobs 4 --volume dst/nightly"),
        ("kubernetes_with_a_path", "--on kubernetes --image dst:1 --tasks 2 --seeds 2"),
    ] {
        let directory = directory();
        let ended = dst(&directory, &format!("sweep a.toml --results results --print {flags}")).end().expect(PASSED);
        let sweep = sweep_directory(&directory);
        let place = directory.path().canonicalize().unwrap();
        let file = ended.out.replace(sweep.file_name().unwrap().to_str().unwrap(), "NAME");
        let metadata = fs::metadata(&sweep).unwrap();
        let ids = format!("{}, runAsGroup: {}", metadata.uid(), metadata.gid());
        let file = file.replace(place.to_str().unwrap(), "/project").replace(&ids, "USER, runAsGroup: GROUP");
        insta::assert_snapshot!(name, file);
    }
}

#[test]
fn bad_flags_write_nothing() {
    let directory = directory();
    for (flags, error) in [
        ("--on slurm --tasks 13", "found 13 shards for 12"),
        ("--on slurm --tasks 2 --image dst:1", "--image applies only to Kubernetes"),
        ("--on kubernetes --tasks 2", "required arguments were not provided"),
        ("--on slurm --tasks 2 --print --json", "cannot be used with"),
        ("--tasks 2", "required arguments were not provided"),
    ] {
        says_once(
            &dst(&directory, &format!("sweep . --seeds 12 --results results {flags}")).end().expect(BAD_INPUT),
            error,
        );
        assert!(!directory.path().join("results").exists());
    }
}

#[test]
fn a_missing_client_and_a_refused_job_are_one_error() {
    for (line, client) in [(SLURM, "sbatch"), (KUBERNETES, "kubectl")] {
        let directory = directory();
        let missing = with(&directory, line, &[]).end().expect(BAD_INPUT);
        assert_eq!(missing.err[0], format!("error: expected the program `{client}` in PATH, found none"));
        let refused = with(&directory, line, &[(client, "echo over quota >&2; exit 1")]).end().expect(BAD_INPUT);
        says_once(&refused, "over quota");
        assert_eq!((missing.err.len(), refused.err.len()), (2, 2));
    }
}

#[test]
fn a_refused_array_cancels_the_earlier_ones() {
    let directory = directory();
    let sbatch = r#"echo "$2 $4" >>submitted; [ "$4" != 2000 ] && echo "1$4;far""#;
    let line = "sweep a.toml --on slurm --tasks 2500 --results results";
    with(&directory, line, &[("sbatch", sbatch), ("scancel", r#"echo "$@" >cancelled"#)]).end().expect(BAD_INPUT);
    assert_eq!(read(&directory, "submitted"), "--array=0-999 0\n--array=0-999 1000\n--array=0-499 2000\n");
    assert_eq!(read(&directory, "cancelled"), "--clusters=far 10 11000\n");
}

#[test]
fn the_same_command_submits_the_shards_that_have_not_ended() {
    let directory = directory();
    let first = [("sbatch", &*format!("TASKS=1\n{SBATCH}")), ("squeue", "echo '7|0|TIMEOUT|n1|None'")];
    let partial = with(&directory, &format!("{SLURM} --json"), &first).end().expect(BUG_FOUND);
    assert_eq!(partial.summary()["unfinished_shards"], serde_json::json!([1, 3]));
    says_once(&partial, "its task ended as TIMEOUT");
    says_once(&partial, "found panic");
    let whole = with(&directory, &format!("{SLURM} --json --bundles bugs"), &[("sbatch", SBATCH), ("squeue", "")]);
    let whole = whole.end().expect(BUG_FOUND).summary();
    assert_eq!((&whole["runs"], &whole["complete"]), (&12.into(), &true.into()));
    assert!(directory.path().join(whole["failures"][0]["bundle"].as_str().unwrap()).is_dir());
    assert_eq!(read(&directory, "submitted"), "--array=0-2 0\n--array=0-1 0\n");
    says_once(&with(&directory, SLURM, &[]).end().expect(BUG_FOUND), "all shards have already finished");
    // The copy of the program is gone.
    let mut files: Vec<_> =
        fs::read_dir(sweep_directory(&directory)).unwrap().map(|it| it.unwrap().file_name()).collect();
    files.sort();
    assert_eq!(files, ["1.done", "2.done", "3.done", "logs", "sweep.json"]);
}

#[test]
fn transient_client_errors_and_late_files_are_tolerated() {
    let directory = directory();
    let sbatch = format!("{SBATCH}; mv results/sweeps/*/3.done .");
    let squeue = "[ -e failed ] || { touch failed; exit 1; }; (sleep 1; mv 3.done results/sweeps/*/) &";
    let ended = with(&directory, &format!("{SLURM} --json"), &[("sbatch", &sbatch), ("squeue", squeue)])
        .end()
        .expect(BUG_FOUND);
    assert_eq!(ended.summary()["complete"], true);
}

#[test]
fn no_job_is_waited_for_forever() {
    for (squeue, error, is_cancelled) in [
        ("echo '7|0|PENDING||PartitionTimeLimit'", "pending (PartitionTimeLimit)", true),
        ("echo no controller >&2; exit 1", "no controller", true),
        ("echo Invalid job id specified >&2; exit 1", "the job has ended, but shard 1 has not finished", false),
    ] {
        let directory = directory();
        let scancel = "echo '#!/bin/sh' >\"${0%/*}/squeue\"; echo \"$@\" >cancelled";
        let clients = [("sbatch", "echo 7"), ("squeue", squeue), ("scancel", scancel)];
        let ended = with(&directory, &format!("{SLURM} --scheduler-timeout 100ms"), &clients).end().expect(BAD_INPUT);
        assert!(ended.err.iter().any(|line| line.starts_with("error:") && line.contains(error)), "{:?}", ended.err);
        assert_eq!(directory.path().join("cancelled").exists(), is_cancelled);
    }
}

#[test]
fn a_task_is_retried_only_if_its_shard_has_not_ended() {
    let directory = scenarios(&[("a", "seeds = { panic = [0], differ = [1], stop = [6] }")]);
    dst(
        &directory,
        "sweep a.toml --seeds 8 --verify --on kubernetes --image dst:1 --tasks 8 --results results --print",
    )
    .end()
    .expect(PASSED);
    let resume = format!("resume {}", sweep_directory(&directory).display());
    for (task, verdict) in [(0, 1), (1, 3)] {
        let ended = dst(&directory, &format!("{resume} 1-2,7 --json --index {task}")).end().expect(PASSED);
        assert_eq!(ended.summary()["exit_code"], verdict);
    }
    says_once(&dst(&directory, "resume nowhere 1 --index 0").end().expect(PASSED), "error:");
    let mut cut = dst(&directory, &format!("{resume} 1-2,7 --index 2"));
    cut.wait_for("about to misbehave");
    cut.signal(Signal::SIGTERM);
    cut.end().expect(HARNESS_FAILED);
    says_once(&dst(&directory, &format!("{resume} 1-2")).end().expect(BAD_INPUT), "do not select exactly one shard");
}

/// Slurm signals each process of a task, and a machine that shuts down does so again.
#[test]
fn signals_to_the_workers_of_a_cut_shard_are_no_bug() {
    let directory = scenarios(&[("a", "seeds = { panic = [0], hang = [1] }")]);
    dst(&directory, "sweep a.toml --seeds 3 --on kubernetes --image dst:1 --tasks 1 --results results --print").end();
    let mut task = dst(&directory, &format!("resume {} 1 --jobs 1 --index 0", sweep_directory(&directory).display()));
    task.wait_for("found panic");
    task.signal(Signal::SIGTERM);
    while task.child.try_wait().unwrap().is_none() {
        for worker in children(task.pid().as_raw()) {
            let _ = kill(Pid::from_raw(worker), Signal::SIGTERM);
        }
    }
    task.end().expect(HARNESS_FAILED);
    let summary = dst(&directory, "merge results --json").end().expect(BUG_FOUND).summary();
    assert_eq!((&summary["runs"], &summary["harness_examples"]), (&1.into(), &serde_json::json!([])));
}

/// Slurm may suspend a task for as long as another job needs the node.
#[test]
#[ignore = "slow: .ci/run slow"]
fn a_suspended_run_does_not_hang() {
    // The run computes for about a second, so even a crowded host leaves most of the timeout.
    let directory = scenarios(&[("a", "seeds = { stop-midway = [0] }")]);
    let mut sweep = start_stoppable(&directory, "sweep a.toml --seeds 1 --timeout 20s", "");
    let worker = sweep.wait_for_stop();
    sweep.signal(Signal::SIGSTOP);
    std::thread::sleep(std::time::Duration::from_secs(21));
    kill(worker, Signal::SIGCONT).unwrap();
    sweep.signal(Signal::SIGCONT);
    sweep.end().expect(PASSED);
}
