//! The simulator is compiled once: the installation and a new crate reuse what the README's commands have built.
//!
//! These tests change a clone, so they work in a copy of this one that shares its target directory.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use e2e::{Ended, Exit, Project, example, run};
use serde_json::Value;

use crate::{DST, root};

/// A copy of this clone, with the installed `dst`. It has the same file times, so Cargo finds it built.
pub(crate) fn built_clone() -> Project {
    let clone = with_shared_target(Project::new(example("installed")));
    let copy = r#"cd "$0"; cp -a .cargo .github Cargo.* LICENSE scenarios seeds "$1"
                  tar -c --format posix --exclude target --exclude 'systems/mine/*/*' sim systems tools | tar -x -C "$1"
                  find "$1/systems/mine" -mindepth 1 -type d -delete"#;
    run(clone.command_of("sh", "-ec").arg(copy).arg(root()).arg(clone.directory())).expect_success();
    clone
}

pub(crate) fn target_directory() -> &'static Path {
    Path::new(DST).ancestors().nth(2).unwrap()
}

fn with_shared_target(project: Project) -> Project {
    project.with_env("CARGO_TARGET_DIR", target_directory()).with_env("CARGO_NET_OFFLINE", "true")
}

fn cargo(project: &Project, line: &str) -> Ended {
    run(&mut project.command_of(env!("CARGO"), line))
}

/// Runs Cargo, and returns the names of the targets that it had to compile.
#[track_caller]
fn compiled_by(project: &Project, line: &str) -> BTreeSet<String> {
    let messages = cargo(project, &format!("{line} --message-format json")).expect_success().json();
    assert!(messages.iter().any(|message| message["target"]["name"] == "seedbed_core"), "{messages:?}");
    let compiled = messages.iter().filter(|message| message["fresh"] == false);
    compiled.map(|message| message["target"]["name"].as_str().unwrap().to_owned()).collect()
}

/// The arguments of the README's `cargo install`.
fn install_line() -> String {
    let readme = fs::read_to_string(root().join("README.md")).unwrap();
    let line = readme.lines().find(|line| line.starts_with("cargo install ")).unwrap();
    line.trim_start_matches("cargo ").split('#').next().unwrap().to_owned()
}

fn system_names(listing: Value) -> Vec<String> {
    let systems = listing["systems"].as_array().unwrap();
    systems.iter().map(|system| system["name"].as_str().unwrap().to_owned()).collect()
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_installation_compiles_only_its_executable_and_breaks_no_other_dst() {
    let clone = built_clone();
    let install = format!("{} --root installed", install_line());
    let installed = Project::at(clone.directory(), clone.path("installed/bin/dst"));
    let compiled = compiled_by(&clone, &install);
    assert!(compiled.iter().all(|name| name == "dst"), "{compiled:?}");
    assert_eq!(system_names(installed.dst("list --json").expect(Exit::Passed).last())[..2], ["kv", "programs"]);

    // The executable of the clone still has all example systems.
    let listing = Project::at(clone.directory(), DST).dst("list --json").expect(Exit::Passed).last();
    assert!(system_names(listing).contains(&"raft".to_owned()));

    // A copy of the installation outside the clone finds the clone by Cargo's record.
    let elsewhere = Project::new("sh");
    elsewhere.shell(&format!("cp -a '{}' .", clone.path("installed").display()));
    elsewhere.shell("env -u CARGO_MANIFEST_DIR installed/bin/dst new system mine");
    assert!(elsewhere.read("mine/Cargo.toml").contains(clone.path("sim/seedbed").to_str().unwrap()));

    // If a later installation fails, the earlier one still works.
    clone.write("tools/cli/src/main.rs", "compile_error!(\"broken\");");
    assert!(!cargo(&clone, &install).says("broken").status.success());
    installed.dst("list").expect(Exit::Passed);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_new_crate_in_a_clone_compiles_only_itself_and_can_be_moved_out() {
    let clone = built_clone();
    clone.dst("new system newcomer").expect(Exit::Passed);
    let member = with_shared_target(Project::at(clone.path("systems/mine/newcomer"), "cargo"));
    // The profile of the clone has no debug assertions, but users expect them in their own code.
    let test = "#[test] #[should_panic] fn has_debug_assertions() { debug_assert!(false) }";
    member.write("src/main.rs", member.read("src/main.rs") + test);
    assert_eq!(compiled_by(&member, "test --no-run"), BTreeSet::from(["newcomer".to_owned()]));
    cargo(&member, "test has_debug_assertions").expect_success().prints(" 1 passed");

    let elsewhere = move_out(&clone, "newcomer");
    let libraries = cargo(&elsewhere, "tree --prefix none").expect_success().out;
    assert!(libraries.contains("seedbed-core "), "{libraries}");
    // A native system does not depend on the crates for programs.
    assert!(["seedbed-loader", "seedbed-linux", "seedbed-programs"].iter().all(|name| !libraries.contains(name)));
}

/// Moves a member of the clone to a directory of its own.
fn move_out(clone: &Project, name: &str) -> Project {
    let elsewhere = Project::new("cargo").with_env("CARGO_NET_OFFLINE", "true");
    fs::rename(clone.path("systems/mine").join(name), elsewhere.directory()).unwrap();
    elsewhere
}

/// Each crate has the lock file of this workspace, so it needs no network.
#[test]
#[ignore = "builds the simulator again: .ci/run template"]
fn a_new_crate_outside_of_a_clone_builds_without_a_warning_and_passes() {
    let clone = built_clone();
    clone.dst("new system moved").expect(Exit::Passed);
    let moved = move_out(&clone, "moved");
    let created = Project::new(example("installed")).with_env("CARGO_NET_OFFLINE", "true");
    created.dst(&format!("new system created --source {}", clone.directory().display())).expect(Exit::Passed);

    let target = moved.path("target");
    for directory in [moved.directory(), &created.path("created")] {
        let project =
            Project::at(directory, "cargo").with_env("CARGO_TARGET_DIR", &target).with_env("CARGO_NET_OFFLINE", "true");
        assert_eq!(cargo(&project, "build --all-targets --quiet").expect_success().err, "");
        cargo(&project, "dst sweep --seeds 20").expect(Exit::Passed);
    }
}
