//! No test of this repository is left out by mistake.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::{files, root};

fn read(file: impl AsRef<Path>) -> String {
    fs::read_to_string(root().join(file)).unwrap()
}

fn output_of(command: &mut Command) -> String {
    let output = command.current_dir(root()).output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

/// The steps for which `.ci/run` has a function.
fn steps() -> BTreeSet<String> {
    let name = |line: &str| Some(line.strip_prefix("step_")?.split_once("()")?.0.to_owned());
    let steps: BTreeSet<String> = read(".ci/run").lines().filter_map(name).collect();
    assert!(steps.contains("test"), "{steps:?}");
    steps
}

#[test]
fn every_step_of_ci_is_listed() {
    let list = output_of(Command::new("bash").args([".ci/run", "--list"]));
    let name = |line: &str| Some(line.strip_prefix("  ")?.split(' ').next()?.to_owned());
    assert_eq!(list.lines().filter_map(name).collect::<BTreeSet<_>>(), steps());
}

#[test]
fn every_step_of_ci_runs_each_night() {
    let workflow: Value = serde_norway::from_str(&read(".github/workflows/steps.yml")).unwrap();
    let matrix = workflow["jobs"]["step"]["strategy"]["matrix"]["step"].clone();
    assert_eq!(serde_json::from_value::<BTreeSet<String>>(matrix).unwrap(), steps());
    assert!(workflow["on"]["schedule"][0]["cron"].is_string());
}

/// The targets of all packages of the workspace, as `cargo metadata` describes them.
fn targets() -> Vec<Value> {
    let metadata = output_of(Command::new(env!("CARGO")).args(["metadata", "--no-deps", "--format-version=1"]));
    let metadata: Value = serde_json::from_str(&metadata).unwrap();
    let packages = metadata["packages"].as_array().unwrap();
    packages.iter().flat_map(|package| package["targets"].as_array().unwrap().clone()).collect()
}

fn crate_root(target: &Value) -> PathBuf {
    Path::new(target["src_path"].as_str().unwrap()).canonicalize().unwrap()
}

/// Each library among the targets, with the text of all its source files.
fn libraries(targets: &[Value]) -> Vec<(&Value, String)> {
    let text = |target| files(crate_root(target).parent().unwrap(), "rs").iter().map(read).collect();
    let libraries =
        targets.iter().filter(|target| crate_root(target).ends_with("src/lib.rs") && target["kind"][0] != "test");
    let libraries: Vec<_> = libraries.map(|target| (target, text(target))).collect();
    assert!(libraries.len() > 12);
    libraries
}

/// Most libraries have `test = false`, and an unoptimised package names their `lib.rs` as a test program.
#[test]
fn the_unit_tests_of_every_library_are_run() {
    let targets = targets();
    let tested: BTreeSet<PathBuf> = targets.iter().filter(|target| target["test"] == true).map(crate_root).collect();
    for (library, text) in libraries(&targets) {
        let has_tests = text.lines().any(|line| line.trim() == "#[cfg(test)]");
        let file = crate_root(library);
        assert!(!has_tests || tested.contains(&file), "no package has {} as a test program", file.display());
    }
}

/// A library without doctests has `doctest = false`, which saves a run of rustdoc.
#[test]
fn the_doctests_of_every_library_are_run() {
    for (library, text) in libraries(&targets()) {
        let docs = text.lines().map(str::trim).filter_map(|line| line.strip_prefix("///").or(line.strip_prefix("//!")));
        // Every other fence opens a block.
        let mut languages = docs.filter_map(|line| line.trim().strip_prefix("```")).step_by(2);
        let has_doctests = languages.any(|language| !["text", "toml", "sh", "console", "json"].contains(&language));
        assert!(!has_doctests || library["doctest"] == true, "{} has doctests and `doctest = false`", library["name"]);
    }
}
