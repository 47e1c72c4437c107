//! `dst sweep --on`, with scripts in place of the engines' clients. `tools/dev` has the tests with real engines.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use e2e::{Ended, Exit, Project, run};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::json;

use super::{children, scenarios, start, start_stoppable};

const SLURM: &str = "sweep a.toml --seeds 12 --on slurm --tasks 3 --results results";
const KUBERNETES: &str = "sweep a.toml --seeds 12 --on kubernetes --image dst:1 --tasks 3 --results results";

/// An `sbatch` that runs the tasks of `$TASKS`, or else all, before it returns.
pub(super) const SBATCH: &str = r#"cat >job; echo "$2 $4" >>submitted
for index in ${TASKS-$(seq 0 "${2#*=0-}")}; do SLURM_ARRAY_JOB_ID=7 SLURM_ARRAY_TASK_ID=$index sh job "$4"; done
echo 7"#;

fn project() -> Project {
    scenarios(&[("a", "seeds = { panic = [4] }")])
}

/// Runs `dst` with these clients, each a name and a script.
pub(super) fn with(project: &Project, line: &str, clients: &[(&str, &str)]) -> Ended {
    let bin = tempfile::tempdir_in(project.directory()).unwrap().keep();
    for (name, script) in clients {
        let script = format!("#!/bin/sh\nPATH={}\n{script}\n", std::env::var("PATH").unwrap());
        project.write_executable(bin.join(name), script);
    }
    run(project.command(line).env("PATH", bin))
}

pub(super) fn sweep_directory(project: &Project) -> PathBuf {
    fs::read_dir(project.path("results/sweeps")).unwrap().next().unwrap().unwrap().path()
}

#[track_caller]
pub(super) fn says_once(ended: &Ended, text: &str) {
    assert_eq!(ended.err.matches(text).count(), 1, "`{text}` in:\n{ended}");
}

#[test]
fn the_printed_job_files_match_their_snapshots() {
    for (name, flags) in [
        ("slurm", r"--on slurm --tasks 2500 --for 1h --jobs 4 -- --partition batch --comment=it's\"),
        ("kubernetes", "--on kubernetes --image dst:1 --tasks 200 --for 1h --jobs 4 --volume dst/nightly"),
        ("kubernetes_with_a_path", "--on kubernetes --image dst:1 --tasks 2 --seeds 2"),
    ] {
        let project = project();
        let ended = project.dst(&format!("sweep a.toml --results results --print {flags}")).expect(Exit::Passed);
        let sweep = sweep_directory(&project);
        let place = project.directory().canonicalize().unwrap();
        let file = ended.out.replace(sweep.file_name().unwrap().to_str().unwrap(), "NAME");
        let metadata = fs::metadata(&sweep).unwrap();
        let ids = format!("{}, runAsGroup: {}", metadata.uid(), metadata.gid());
        let file = file.replace(place.to_str().unwrap(), "/project").replace(&ids, "USER, runAsGroup: GROUP");
        insta::assert_snapshot!(name, file);
    }
}

#[test]
fn bad_flags_write_nothing() {
    let project = project();
    for (flags, error) in [
        ("--on slurm --tasks 13", "found 13 shards for 12"),
        ("--on slurm --tasks 2 --image dst:1", "--image applies only to Kubernetes"),
        ("--on kubernetes --tasks 2", "required arguments were not provided"),
        ("--on slurm --tasks 2 --print --json", "cannot be used with"),
        ("--tasks 2", "required arguments were not provided"),
    ] {
        says_once(&project.dst(&format!("sweep . --seeds 12 --results results {flags}")).expect(Exit::BadInput), error);
        assert!(!project.path("results").exists());
    }
}

#[test]
fn an_option_that_would_break_its_directive_is_refused() {
    let project = project();
    for option in ["--comment=nightly\ntouch ran", "--partition=batch\r", ""] {
        let mut print = project.command(&format!("{SLURM} --print --"));
        assert_eq!(run(print.args([option, "--hold"])).expect(Exit::BadInput).out, "");
        assert!(!project.path("results").exists());
    }
}

#[test]
fn the_memory_of_a_pod_follows_its_cpus_and_the_limit_of_a_run() {
    for (flags, resources) in [
        ("--jobs 3 --memory 1GB", "{requests: {cpu: 3, memory: 2862Mi}, limits: {cpu: 3, memory: 5724Mi}}"),
        ("--memory none", "{requests: {cpu: 1, memory: 512Mi}, limits: {cpu: 1}}"),
    ] {
        let file = project().dst(&format!("{KUBERNETES} --print {flags}")).expect(Exit::Passed).out;
        assert_eq!(file.lines().find_map(|line| line.trim().strip_prefix("resources: ")), Some(resources));
    }
}

#[test]
fn a_missing_client_and_a_refused_job_are_one_error() {
    for (line, client) in [(SLURM, "sbatch"), (KUBERNETES, "kubectl")] {
        let project = project();
        let missing = with(&project, line, &[]).expect(Exit::BadInput);
        let error = format!("error: expected the program `{client}` in PATH, found none");
        assert_eq!(missing.err.lines().next(), Some(&*error));
        let refused = with(&project, line, &[(client, "echo over quota >&2; exit 1")]).expect(Exit::BadInput);
        says_once(&refused, "over quota");
        assert_eq!((missing.err.lines().count(), refused.err.lines().count()), (2, 2));
    }
}

#[test]
fn a_refused_array_cancels_the_earlier_ones() {
    let project = project();
    let sbatch = r#"echo "$2 $4" >>submitted; [ "$4" != 2000 ] && echo "1$4;far""#;
    let line = "sweep a.toml --on slurm --tasks 2500 --results results";
    with(&project, line, &[("sbatch", sbatch), ("scancel", r#"echo "$@" >cancelled"#)]).expect(Exit::BadInput);
    assert_eq!(project.read("submitted"), "--array=0-999 0\n--array=0-999 1000\n--array=0-499 2000\n");
    assert_eq!(project.read("cancelled"), "--clusters=far 10 11000\n");
}

#[test]
fn the_same_command_submits_the_shards_that_have_not_ended() {
    let project = project();
    let first = [("sbatch", &*format!("TASKS=1\n{SBATCH}")), ("squeue", "echo '7|0|TIMEOUT|n1|None'")];
    let partial = with(&project, &format!("{SLURM} --json"), &first).expect(Exit::BugFound);
    let partial = partial.expect_json(json!({ "unfinished_shards": [1, 3] }));
    says_once(&partial, "its task ended as TIMEOUT");
    says_once(&partial, "found panic");
    let whole = with(&project, &format!("{SLURM} --json --bundles bugs"), &[("sbatch", SBATCH), ("squeue", "")]);
    let whole = whole.expect(Exit::BugFound).expect_json(json!({ "runs": 12, "complete": true })).summary();
    assert!(project.path(whole["failures"][0]["bundle"].as_str().unwrap()).is_dir());
    assert_eq!(project.read("submitted"), "--array=0-2 0\n--array=0-1 0\n");
    says_once(&with(&project, SLURM, &[]).expect(Exit::BugFound), "all shards have already finished");
    // The copy of the program is gone.
    let mut files: Vec<_> =
        fs::read_dir(sweep_directory(&project)).unwrap().map(|it| it.unwrap().file_name()).collect();
    files.sort();
    assert_eq!(files, ["1.done", "2.done", "3.done", "logs", "sweep.json"]);
}

#[test]
fn transient_client_errors_and_late_files_are_tolerated() {
    let project = project();
    let sbatch = format!("{SBATCH}; mv results/sweeps/*/3.done .");
    let squeue = "[ -e failed ] || { touch failed; exit 1; }; (sleep 1; mv 3.done results/sweeps/*/) &";
    let ended =
        with(&project, &format!("{SLURM} --json"), &[("sbatch", &sbatch), ("squeue", squeue)]).expect(Exit::BugFound);
    assert_eq!(ended.summary()["complete"], true);
}

#[test]
fn no_job_is_waited_for_forever() {
    for (squeue, error, is_cancelled) in [
        ("echo '7|0|PENDING||PartitionTimeLimit'", "pending (PartitionTimeLimit)", true),
        ("echo '7|0|REQUEUE_HOLD||JobHeldUser'; echo '7|1|FAILED|n1|None'", "requeue_hold (JobHeldUser)", true),
        ("echo no controller >&2; exit 1", "no controller", true),
        ("echo Invalid job id specified >&2; exit 1", "the job has ended, but shard 1 has not finished", false),
    ] {
        let project = project();
        let scancel = "echo '#!/bin/sh' >\"${0%/*}/squeue\"; echo \"$@\" >cancelled";
        let clients = [("sbatch", "echo 7"), ("squeue", squeue), ("scancel", scancel)];
        let ended = with(&project, &format!("{SLURM} --scheduler-timeout 100ms"), &clients).expect(Exit::BadInput);
        assert!(ended.err.lines().any(|line| line.starts_with("error:") && line.contains(error)), "{ended}");
        assert_eq!(project.path("cancelled").exists(), is_cancelled);
    }
}

#[test]
fn a_task_is_retried_only_if_its_shard_has_not_ended() {
    let project = scenarios(&[("a", "seeds = { panic = [0], differ = [1], stop = [6] }")]);
    project
        .dst("sweep a.toml --seeds 8 --verify --on kubernetes --image dst:1 --tasks 8 --results results --print")
        .expect(Exit::Passed);
    let resume = format!("resume {}", sweep_directory(&project).display());
    for (task, verdict) in [(0, Exit::BugFound), (1, Exit::HarnessFailed)] {
        let ended = project.dst(&format!("{resume} 1-2,7 --json --index {task}")).expect(Exit::Passed);
        assert_eq!(ended.summary()["exit_code"], verdict as i32);
    }
    says_once(&project.dst("resume nowhere 1 --index 0").expect(Exit::Passed), "error:");
    let mut cut = start(&project, &format!("{resume} 1-2,7 --index 2"));
    cut.wait_for("about to misbehave");
    cut.signal(Signal::SIGTERM);
    cut.end().expect(Exit::HarnessFailed);
    says_once(&project.dst(&format!("{resume} 1-2")).expect(Exit::BadInput), "do not select exactly one shard");
}

/// Slurm signals each process of a task, and a machine that shuts down does so again.
#[test]
fn signals_to_the_workers_of_a_cut_shard_are_no_bug() {
    let project = scenarios(&[("a", "seeds = { panic = [0], hang = [1] }")]);
    project.dst("sweep a.toml --seeds 3 --on kubernetes --image dst:1 --tasks 1 --results results --print");
    let mut task = start(&project, &format!("resume {} 1 --jobs 1 --index 0", sweep_directory(&project).display()));
    task.wait_for("found panic");
    task.signal(Signal::SIGTERM);
    while task.child.try_wait().unwrap().is_none() {
        for worker in children(task.pid().as_raw()) {
            let _ = kill(Pid::from_raw(worker), Signal::SIGTERM);
        }
    }
    task.end().expect(Exit::HarnessFailed);
    project
        .dst("merge results --json")
        .expect(Exit::BugFound)
        .expect_json(json!({ "runs": 1, "harness_examples": [] }));
}

/// Slurm may suspend a task for as long as another job needs the node.
#[test]
#[ignore = "slow: .ci/run slow"]
fn a_suspended_run_does_not_hang() {
    // The run computes for about a second, so even a crowded host leaves most of the timeout.
    let project = scenarios(&[("a", "seeds = { stop-midway = [0] }")]);
    let mut sweep = start_stoppable(&project, "sweep a.toml --seeds 1 --timeout 20s");
    let worker = sweep.wait_for_stop();
    sweep.signal(Signal::SIGSTOP);
    std::thread::sleep(std::time::Duration::from_secs(21));
    kill(worker, Signal::SIGCONT).unwrap();
    sweep.signal(Signal::SIGCONT);
    sweep.end().expect(Exit::Passed);
}
