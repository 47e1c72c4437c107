//! The `dst` binary as a process: its exit codes and its colours.

use std::process::{Command, Output, Stdio};

fn dst(args: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_dst")).args(args).stdin(Stdio::null()).output().unwrap()
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn list_shows_the_systems_of_this_workspace() {
    let output = dst(&["list", "--json"]);
    assert_eq!(output.status.code(), Some(0));
    let listing: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert!(!listing["systems"].as_array().unwrap().is_empty());
}

#[path = "../../../cli/src/examples.rs"]
mod installed;

/// An installed `dst` knows only their names.
#[test]
fn the_names_of_the_systems_are_complete() {
    let names: Vec<String> = crate::systems::all().iter().map(|system| system.description().name).collect();
    assert_eq!(names, installed::SYSTEMS);
}

#[test]
fn the_overview_of_all_systems_fits_one_screen() {
    let output = Command::new(env!("CARGO_BIN_EXE_dst")).current_dir(crate::root()).arg("list").output().unwrap();
    assert_eq!(output.status.code(), Some(0));
    let overview = String::from_utf8(output.stdout).unwrap();
    assert!(overview.contains("primary_backup") && overview.lines().count() <= 32, "{overview}");
}

#[test]
fn directories_without_files_are_no_reason_to_fail_or_to_wait() {
    let directory = tempfile::tempdir().unwrap();
    let in_directory = |args: &[&str]| {
        Command::new(env!("CARGO_BIN_EXE_dst"))
            .current_dir(&directory)
            .args(args)
            .stdin(Stdio::null())
            .output()
            .unwrap()
    };
    std::fs::create_dir(directory.path().join("scenarios")).unwrap();
    assert_eq!(in_directory(&["list"]).status.code(), Some(0));
    // Nobody ever writes into the pipe.
    std::fs::create_dir(directory.path().join("seeds")).unwrap();
    assert!(Command::new("mkfifo").arg(directory.path().join("seeds/a.toml")).status().unwrap().success());
    assert_eq!(in_directory(&["sweep", "seeds"]).status.code(), Some(2));
}

#[test]
fn bad_input_exits_with_2_and_has_no_colours_in_a_pipe() {
    let output = dst(&["replay", "nowhere.toml", "1"]);
    assert_eq!(output.status.code(), Some(2));
    let error = String::from_utf8(output.stderr).unwrap();
    assert!(error.contains("nowhere.toml"), "{error}");
    assert!(!error.contains('\x1b'), "{error}");
}

#[test]
fn a_worker_that_no_sweep_started_is_bad_input() {
    let output = dst(&["worker"]);
    assert_eq!(output.status.code(), Some(2));
    let error = String::from_utf8(output.stderr).unwrap();
    assert!(error.contains("is started by `dst sweep`"), "{error}");
    assert!(!String::from_utf8(dst(&["--help"]).stdout).unwrap().contains("worker"));
}

#[test]
fn the_manual_has_a_page_for_each_listed_command() {
    let directory = tempfile::tempdir().unwrap();
    assert!(Command::new(env!("CARGO_BIN_EXE_dst")).arg("man").arg(directory.path()).status().unwrap().success());
    let page = |name: &str| std::fs::read_to_string(directory.path().join(name));
    assert!(page("dst.1").unwrap().contains(r"dst\-sweep(1)") && page("dst-new-system.1").is_ok());
    let sweep = page("dst-sweep.1").unwrap();
    assert!(sweep.contains(r"\-\-seeds") && !sweep.contains("cargo dst"), "{sweep}");
    assert!(page("dst-worker.1").is_err());
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_sweep_of_several_systems_is_an_overview_that_ends_with_a_next_step() {
    let run = |line: &str, code| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_dst"));
        let output = command.current_dir(crate::root()).args(line.split(' ')).output().unwrap();
        assert_eq!(output.status.code(), Some(code), "{line}");
        String::from_utf8(output.stdout).unwrap()
    };
    let overview = run("sweep scenarios/lock scenarios/sequencer --seeds 2", 0);
    assert!(!overview.contains("not enforced") && !overview.contains("never exercised"), "{overview}");
    let next = overview.lines().find_map(|line| line.split_once("dst ")).expect(&overview).1;
    assert!(next.contains("--planted") && run(next, 1).contains("FAIL"), "{overview}");
}
