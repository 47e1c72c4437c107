//! On the two nodes of `.ci/slurm`.

use std::fs;

use super::{FAILING, PASSING, PROGRAMS, Project, RESULTS, cluster, shell, until};

fn project() -> Project {
    Project::new("--on slurm")
}

/// A field of each task of a job.
fn field(job: &str, name: &str) -> Vec<String> {
    shell(&format!("squeue -h -r -t all -j {job} -O {name}")).split_whitespace().map(str::to_owned).collect()
}

/// Spares the requeued tasks their two minutes of waiting. Slurm fails a task that starts again in the second in which
/// it was requeued: see `findings/slurm-requeued-job-fails-if-released-at-once.sh`.
fn hurry(job: &str) {
    until("the task is requeued", || field(&format!("{job}_0"), "State") == ["PENDING"]);
    shell(&format!(
        "for task in $(squeue -h -r -t PD -j {job} -o %i); do scontrol update job=$task StartTime=now+2; done"
    ));
}

fn assert_resumed(project: &Project, job: &str) {
    let log = fs::read_to_string(project.sweep().join(format!("logs/{job}_0.log"))).unwrap();
    assert!(log.contains("resuming after"), "{log}");
}

#[test]
#[ignore = "needs a cluster"]
fn eight_shards_add_up_and_none_is_retried() {
    for (flags, code) in [(PASSING, 0), (FAILING, 1)] {
        let job = project().adds_up(flags, code);
        assert_eq!(field(&job, "RestartCnt"), ["0"; 8]);
    }
}

#[test]
#[ignore = "needs a cluster"]
fn programs_reach_nodes_that_have_other_files() {
    let project = project().with_programs();
    // Each task sees another server and an empty mount.
    let tasks = "exec unshare --mount sh -ec 'mount --bind /bin/false server; mount -t tmpfs none app; exec \"$@\"' -";
    let mut print = project.submit(&format!("{PROGRAMS} --tasks 2 --print"));
    print.end(0);
    let file = print.output.path().join("job");
    let job = print.read("out");
    let (start, arguments) = job.split_once("\n\"$sweep/").unwrap();
    fs::write(&file, format!("{start}\n{tasks} \"$sweep/{arguments}")).unwrap();
    shell(&format!("sbatch --wait {}", file.display()));
    let runs = project.start(["merge", RESULTS, "--json"]).summary(3)["passed"].as_u64().unwrap();
    assert!(runs > 0, "the shards have run until they needed `tac`");
    project.assert_as_alone(&project.submit(&format!("{PROGRAMS} --tasks 2")).summary(0), PROGRAMS);
}

#[test]
#[ignore = "needs a cluster"]
fn a_lost_node_loses_no_seed() {
    let project = project();
    let job = project.survives(|job, task| {
        let node = field(&format!("{job}_0"), "NodeList").remove(0);
        let parent = |pid: &str| shell(&format!("sed -n 's/^PPid:\\s*//p' /proc/{pid}/status"));
        let script = parent(task);
        let daemon = fs::read_to_string(cluster().join(format!("{node}.pid"))).unwrap();
        shell(&format!("kill -KILL {} {} {script} {task}", daemon.trim(), parent(&script)));
        // Slurm would notice after five minutes. If the second shard is on this node, two attempts of it now run.
        shell(&format!("scontrol update NodeName={node} State=DOWN Reason=lost"));
        hurry(job);
    });
    assert_resumed(&project, &job);
}

#[test]
#[ignore = "needs a cluster"]
fn a_shard_that_is_cut_after_a_bug_is_retried() {
    let project = project();
    let job = project.survives(|job, task| {
        shell(&format!("kill -TERM {task}"));
        hurry(job);
    });
    assert_resumed(&project, &job);
}

#[test]
#[ignore = "needs a cluster"]
fn ctrl_c_cancels() {
    let job = project().is_cancelled_by_ctrl_c();
    assert_eq!(field(&job, "State"), ["CANCELLED"]);
}

#[test]
#[ignore = "needs a cluster"]
fn a_job_that_cannot_run_is_one_error() {
    project().fails("-- --partition=none", "invalid partition specified");
    project().fails("--for 1h --scheduler-timeout 2s -- --partition=short", "PartitionTimeLimit");
    // Three arrays.
    let held = project();
    let mut sweep = held.submit("scenarios/lock --tasks 2500 --scheduler-timeout 2s -- --hold");
    sweep.end(2);
    assert_eq!(sweep.job().split(',').count(), 3);
    assert_eq!(shell("squeue -h"), "");
}

#[test]
#[ignore = "needs a cluster"]
fn a_shard_that_fails_shows_its_error() {
    for (change, error) in
        [("rm -r scenarios/lock", "expected the scenario"), ("rm -r ./*/sweeps/*/logs", "without a log")]
    {
        let project = project();
        let mut sweep = project.submit(&format!("{PASSING} --tasks 2 -- --hold"));
        let job = sweep.job();
        shell(&format!("cd {}; {change}; scontrol release {job}", project.directory.path().display()));
        sweep.end(2);
        assert_eq!(sweep.read("err").matches(error).count(), 1);
        assert_eq!(field(&job, "RestartCnt"), ["0"; 2]);
    }
}

#[test]
#[ignore = "needs a cluster"]
fn a_printed_job_has_shards_beyond_the_highest_index() {
    let project = project();
    let mut print = project.submit(r"scenarios/lock/expiry.toml --seeds 1002 --tasks 1002 --print -- --comment=#it's\");
    print.end(0);
    let further = print.read("out").lines().find_map(|line| line.strip_prefix("# Also submit: ").map(str::to_owned));
    let file = print.output.path().join("out");
    let answer = shell(&further.unwrap().replace("FILE", file.to_str().unwrap()));
    let job = answer.rsplit(' ').next().unwrap();
    until("the job ends", || field(job, "State") == ["COMPLETED"; 2]);
    assert_eq!(field(job, "Comment")[0], r"#it's\");
    let summary = project.start(["merge", RESULTS, "--json"]).summary(3);
    assert_eq!(summary["unfinished_shards"], (1..=1000).collect::<serde_json::Value>());
}
