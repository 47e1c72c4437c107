//! On the two nodes of `.ci/slurm`.

use std::fs;

use e2e::Exit;

use super::{FAILING, PASSING, PROGRAMS, RESULTS, Submitter, cluster, on_host, until};

fn submitter() -> Submitter {
    Submitter::new("--on slurm")
}

/// A field of each task of a job.
fn field(job: &str, name: &str) -> Vec<String> {
    on_host(&format!("squeue -h -r -t all -j {job} -O {name}")).split_whitespace().map(str::to_owned).collect()
}

/// Spares the requeued tasks their two minutes of waiting. Slurm fails a task that starts again in the second in which
/// it was requeued: see `tools/findings/slurm-requeued-job-fails-if-released-at-once.sh`.
fn hurry(job: &str) {
    until("the task is requeued", || field(&format!("{job}_0"), "State") == ["PENDING"]);
    on_host(&format!(
        "for task in $(squeue -h -r -t PD -j {job} -o %i); do scontrol update job=$task StartTime=now+2; done"
    ));
}

fn assert_resumed(submitter: &Submitter, job: &str) {
    let log = fs::read_to_string(submitter.sweep().join(format!("logs/{job}_0.log"))).unwrap();
    assert!(log.contains("resuming after"), "{log}");
}

#[test]
#[ignore = "needs a cluster"]
fn eight_shards_add_up_and_none_is_retried() {
    for (flags, exit) in [(PASSING, Exit::Passed), (FAILING, Exit::BugFound)] {
        let job = submitter().adds_up(flags, exit);
        assert_eq!(field(&job, "RestartCnt"), ["0"; 8]);
    }
}

#[test]
#[ignore = "needs a cluster"]
fn programs_reach_nodes_that_have_other_files() {
    let submitter = submitter().with_programs();
    // Each task sees another server and an empty mount.
    let tasks = "exec unshare --mount sh -ec 'mount --bind /bin/false server; mount -t tmpfs none app; exec \"$@\"' -";
    let mut print = submitter.submit(&format!("{PROGRAMS} --tasks 2 --print"));
    print.end().expect(Exit::Passed);
    let file = print.output.path().join("job");
    let job = print.read("out");
    let (start, arguments) = job.split_once("\n\"$sweep/").unwrap();
    fs::write(&file, format!("{start}\n{tasks} \"$sweep/{arguments}")).unwrap();
    on_host(&format!("sbatch --wait {}", file.display()));
    let runs = submitter.start(["merge", RESULTS, "--json"]).summary(Exit::HarnessFailed)["passed"].as_u64().unwrap();
    assert!(runs > 0, "the shards have run until they needed `tac`");
    submitter.assert_as_alone(&submitter.submit(&format!("{PROGRAMS} --tasks 2")).summary(Exit::Passed), PROGRAMS);
}

#[test]
#[ignore = "needs a cluster"]
fn a_lost_node_loses_no_seed() {
    let submitter = submitter();
    let job = submitter.survives(|job, task| {
        let node = field(&format!("{job}_0"), "NodeList").remove(0);
        let parent = |pid: &str| on_host(&format!("sed -n 's/^PPid:\\s*//p' /proc/{pid}/status"));
        let script = parent(task);
        let daemon = fs::read_to_string(cluster().join(format!("{node}.pid"))).unwrap();
        on_host(&format!("kill -KILL {} {} {script} {task}", daemon.trim(), parent(&script)));
        // Slurm would notice after five minutes. If the second shard is on this node, two attempts of it now run.
        on_host(&format!("scontrol update NodeName={node} State=DOWN Reason=lost"));
        hurry(job);
    });
    assert_resumed(&submitter, &job);
}

#[test]
#[ignore = "needs a cluster"]
fn a_shard_that_is_cut_after_a_bug_is_retried() {
    let submitter = submitter();
    let job = submitter.survives(|job, task| {
        on_host(&format!("kill -TERM {task}"));
        hurry(job);
    });
    assert_resumed(&submitter, &job);
}

#[test]
#[ignore = "needs a cluster"]
fn ctrl_c_cancels() {
    let job = submitter().is_cancelled_by_ctrl_c();
    assert_eq!(field(&job, "State"), ["CANCELLED"]);
}

#[test]
#[ignore = "needs a cluster"]
fn a_job_that_cannot_run_is_one_error() {
    submitter().fails("-- --partition=none", "invalid partition specified");
    submitter().fails("--for 1h --scheduler-timeout 2s -- --partition=short", "PartitionTimeLimit");
    // Three arrays.
    let held = submitter();
    let mut sweep = held.submit("scenarios/lock --tasks 2500 --scheduler-timeout 2s -- --hold");
    sweep.end().expect(Exit::BadInput);
    assert_eq!(sweep.job().split(',').count(), 3);
    assert_eq!(on_host("squeue -h"), "");
}

#[test]
#[ignore = "needs a cluster"]
fn a_task_that_is_requeued_and_held_is_not_waited_for() {
    let submitter = submitter();
    let mut sweep = submitter.submit("scenarios/lock --for 1h --tasks 1 --scheduler-timeout 5s");
    let job = sweep.job();
    until("the task runs", || field(&job, "State") == ["RUNNING"]);
    on_host(&format!("scontrol requeuehold State=SpecialExit {job}_0"));
    sweep.end();
    assert!(sweep.read("err").contains("cancelling the job"));
    assert_eq!(on_host("squeue -h"), "");
}

#[test]
#[ignore = "needs a cluster"]
fn a_shard_that_fails_shows_its_error() {
    for (change, error) in
        [("rm -r scenarios/lock", "expected the scenario"), ("rm -r ./*/sweeps/*/logs", "without a log")]
    {
        let submitter = submitter();
        let mut sweep = submitter.submit(&format!("{PASSING} --tasks 2 -- --hold"));
        let job = sweep.job();
        submitter.project.shell(&format!("{change}; scontrol release {job}"));
        sweep.end().expect(Exit::BadInput);
        assert_eq!(sweep.read("err").matches(error).count(), 1);
        assert_eq!(field(&job, "RestartCnt"), ["0"; 2]);
    }
}

#[test]
#[ignore = "needs a cluster"]
fn a_printed_job_has_shards_beyond_the_highest_index() {
    let submitter = submitter();
    let mut print =
        submitter.submit(r"scenarios/lock/expiry.toml --seeds 1002 --tasks 1002 --print -- --comment=#it's\");
    print.end().expect(Exit::Passed);
    let further = print.read("out").lines().find_map(|line| line.strip_prefix("# Also submit: ").map(str::to_owned));
    let file = print.output.path().join("out");
    let answer = on_host(&further.unwrap().replace("FILE", file.to_str().unwrap()));
    let job = answer.rsplit(' ').next().unwrap();
    until("the job ends", || field(job, "State") == ["COMPLETED"; 2]);
    assert_eq!(field(job, "Comment")[0], r"#it's\");
    let summary = submitter.start(["merge", RESULTS, "--json"]).summary(Exit::HarnessFailed);
    assert_eq!(summary["unfinished_shards"], (1..=1000).collect::<serde_json::Value>());
}
