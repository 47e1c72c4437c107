//! Programs on a cluster: the shards run copies of the files of the host that submits.

use std::fs;

use e2e::{Ended, Exit, Project};

use super::clusters::{SBATCH, says_once, sweep_directory, with};
use super::{copy_in, misbehaving};

const SLURM: &str = "sweep . --seeds 12 --on slurm --tasks 2 --results results --json";

/// A server that exits unless `grep` finds a word in its mount.
const GREPS: &str = "grep -q good /app/word && exec sleep 99";

/// A project with a copy of the shell as the server, a mount, and a scenario in which the server runs a script. Its
/// variable `N` is drawn from 0 to 3.
fn shell_server(script: &str, mount: &str) -> Project {
    let project = misbehaving();
    let scenario = format!(
        r#"
        [system]
        name = "programs"
        [system.roles.server]
        command = "./server"
        args = ["-c", "{script}"]
        env.N = {{ draw = [0, 3] }}
        files."/app".host = "{mount}"
        [system.roles.client]
        command = "/bin/sh"
        args = ["-c", "for n in 1 2 3; do sleep 0.4; echo done; done"]
        history.model = "none"
        [run]
        main = "1s"
        [[workload]]
        name = "program"
        "#
    );
    project.write("a.toml", scenario);
    let server = project.path("server");
    fs::copy("/bin/sh", &server).unwrap();
    // Equal executables share one entry in the code coverage, which may have either name.
    fs::write(&server, [fs::read(&server).unwrap(), vec![0]].concat()).unwrap();
    project.write("app/word", "good");
    project
}

/// Sweeps on a Slurm whose node differs from this host by what `before` does, and `after` undoes.
fn on_slurm(project: &Project, line: &str, before: &str, after: &str) -> Ended {
    with(project, line, &[("sbatch", &format!("{before}\n{SBATCH}\n{after}")), ("squeue", "")])
}

fn submissions(project: &Project) -> usize {
    fs::read_to_string(project.path("submitted")).unwrap_or_default().lines().count()
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_shard_uses_neither_the_executable_nor_the_mount_of_its_node() {
    for node in ["rm -r server app", "cp /bin/false server; echo bad >app/word"] {
        let project = shell_server(GREPS, "app");
        let summary = on_slurm(&project, SLURM, node, "").expect(Exit::Passed).summary();
        assert_eq!((&summary["passed"], submissions(&project)), (&12.into(), 1));
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_code_coverage_of_copies_is_that_of_their_originals() {
    let project = shell_server(GREPS, "app");
    let here = project.dst("sweep . --seeds 12 --coverage --json").expect(Exit::Passed).summary();
    let there =
        on_slurm(&project, &format!("{SLURM} --coverage"), "rm -r server app", "").expect(Exit::Passed).summary();
    assert!(here["code_coverage"][0]["blocks"]["reached"].as_u64() > Some(0));
    assert_eq!(here["code_coverage"], there["code_coverage"]);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_printed_job_has_the_libraries_and_a_shard_refuses_a_changed_one() {
    let project = shell_server(GREPS, "app");
    let print = "sweep a.toml --seeds 2 --on kubernetes --image dst:1 --tasks 2 --results results --print";
    project.dst(print).expect(Exit::Passed);
    let sweep = sweep_directory(&project);
    let resume = |shard| project.dst(&format!("resume {} {shard}", sweep.display()));
    resume(1).expect(Exit::Passed);
    fs::write(copy_in(&sweep, "libc.so.6").unwrap(), "another").unwrap();
    says_once(&resume(2).expect(Exit::BadInput), "libc.so.6`: expected the hash");
    project.dst(print).expect(Exit::Passed);
    resume(2).expect(Exit::Passed);
}

/// With the seeds 0 to 3, which are the trial runs, `N` is never 3.
#[test]
#[ignore = "slow: .ci/run slow"]
fn a_command_that_no_trial_run_has_used_is_copied_when_a_shard_needs_it() {
    let project = shell_server("[ $N != 3 ] || tac /app/word && exec sleep 99", "app");
    // The second submission must not take the copy of this file for a scenario.
    fs::rename(project.path("a.toml"), project.path("app/a.toml")).unwrap();
    let ended = on_slurm(&project, SLURM, "", "").expect(Exit::Passed);
    says_once(&ended, "bin/tac`");
    assert_eq!((&ended.summary()["passed"], submissions(&project)), (&12.into(), 2));
}

/// The paths take as much room as those of a real `/usr/lib`.
#[test]
#[ignore = "slow: .ci/run slow"]
fn of_a_large_mount_only_the_files_that_are_read_are_copied() {
    let project = shell_server("ls /app | grep -q large && grep -q good /app/word && exec sleep 99", "app");
    fs::File::create(project.path("app/large")).unwrap().set_len(1 << 30).unwrap();
    let deep = project.path("app").join(format!("{}/", "d".repeat(250)).repeat(14));
    fs::create_dir_all(&deep).unwrap();
    (0..3000).for_each(|name| fs::write(deep.join(name.to_string()), "").unwrap());
    assert_eq!(on_slurm(&project, SLURM, "rm -r app", "").expect(Exit::Passed).summary()["passed"], 12);
    let copies = sweep_directory(&project);
    assert_eq!(["word", "large"].map(|name| copy_in(&copies, name).is_some()), [true, false]);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_bug_of_a_shard_must_repeat_on_this_host() {
    let project = shell_server("grep -q good /app/word && sleep 0.5 && exit 3; exec sleep 99", "app");
    let summary = on_slurm(&project, &format!("{SLURM} --bundles bugs"), "", "").expect(Exit::BugFound).summary();
    assert_eq!(summary["failures"][0]["repeats"], true);
    let bundle = project.path(summary["failures"][0]["bundle"].as_str().unwrap());
    assert!(copy_in(&bundle, "word").is_some());

    let project = shell_server("sleep 0.5; [ -e /app/late ] || exit 3; exec sleep 99", "app");
    // The command that has submitted the shards has pinned its files, so only a later one sees the new file.
    on_slurm(&project, SLURM, "", "touch app/late").expect(Exit::BugFound);
    let summary = on_slurm(&project, SLURM, "", "").expect(Exit::HarnessFailed).summary();
    assert_eq!(summary["failures"][0]["repeats"], false);
    assert!(summary["errors"][0].as_str().unwrap().contains("runs differently on this host"), "{summary}");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_sweep_does_not_go_on_with_other_files() {
    let project = shell_server(GREPS, "app");
    on_slurm(&project, SLURM, "TASKS=0; echo \"echo '7|1|TIMEOUT|n1|None'\" >>\"${0%/*}/squeue\"", "")
        .expect(Exit::HarnessFailed);
    project.write("app/word", "good, too");
    says_once(&on_slurm(&project, SLURM, "", "").expect(Exit::BadInput), "`app/word` has changed since the sweep");
    assert_eq!(submissions(&project), 1);
}

#[test]
fn nothing_is_submitted_if_the_programs_cannot_reach_the_shards() {
    let project = shell_server(GREPS, "none");
    says_once(&on_slurm(&project, SLURM, "", "").expect(Exit::BadInput), "cannot mount `none`");
    assert_eq!(submissions(&project), 0);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_relative_mount_is_kept_apart_from_the_directory_of_the_host_with_its_name() {
    let project = shell_server("ls /app; exec sleep 99", "lib");
    fs::create_dir(project.path("lib")).unwrap();
    on_slurm(&project, SLURM, "", "").expect(Exit::Passed);
}
