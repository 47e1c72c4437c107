//! The `dst` binary as a process: its exit codes and its colours.

use e2e::{Exit, Project, assert_has};

use crate::{DST, in_repository};

/// A directory without scenarios.
fn package() -> Project {
    Project::at(env!("CARGO_MANIFEST_DIR"), DST)
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn list_shows_the_systems_of_this_workspace() {
    let listed = package().dst("list --json").expect(Exit::Passed);
    let listing: serde_json::Value = serde_json::from_str(&listed.out).unwrap();
    assert!(!listing["systems"].as_array().unwrap().is_empty());
}

#[test]
fn the_overview_of_all_systems_fits_one_screen() {
    let overview = in_repository().dst("list").expect(Exit::Passed).out;
    assert!(overview.contains("primary_backup") && overview.lines().count() <= 32, "{overview}");
}

#[test]
fn directories_without_files_are_no_reason_to_fail_or_to_wait() {
    let project = Project::new(DST);
    project.shell("mkdir scenarios");
    project.dst("list").expect(Exit::Passed);
    // Nobody ever writes into the pipe.
    project.shell("mkdir seeds; mkfifo seeds/a.toml");
    project.dst("sweep seeds").expect(Exit::BadInput);
}

#[test]
fn bad_input_exits_with_2_and_has_no_colours_in_a_pipe() {
    let ended = package().dst("replay nowhere.toml 1").says("nowhere.toml");
    assert_eq!(ended.status.code(), Some(2), "{ended}");
    assert!(!ended.err.contains('\x1b'), "{ended}");
}

#[test]
fn a_worker_that_no_sweep_started_is_bad_input() {
    package().dst("worker").expect(Exit::BadInput).says("is started by `dst sweep`");
    assert!(!package().dst("--help").out.contains("worker"));
}

#[test]
fn the_manual_has_a_page_for_each_listed_command() {
    let project = Project::new(DST);
    project.dst(&format!("man {}", project.directory().display())).expect(Exit::Passed);
    assert_has(&project.read("dst.1"), &[r"dst\-sweep(1)"]);
    assert!(project.path("dst-new-system.1").is_file());
    let sweep = project.read("dst-sweep.1");
    assert!(sweep.contains(r"\-\-seeds") && !sweep.contains("cargo dst"), "{sweep}");
    assert!(!project.path("dst-worker.1").exists());
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_sweep_of_several_systems_is_an_overview_that_ends_with_a_next_step() {
    let project = in_repository();
    let overview = project.dst("sweep scenarios/lock scenarios/sequencer --seeds 2").expect(Exit::Passed).out;
    assert!(!overview.contains("not enforced") && !overview.contains("never exercised"), "{overview}");
    let next = overview.lines().find_map(|line| line.split_once("dst ")).expect(&overview).1;
    assert!(next.contains("--planted"), "{overview}");
    project.dst(next).expect(Exit::BugFound).prints("FAIL");
}
