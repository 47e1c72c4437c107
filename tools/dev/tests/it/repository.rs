//! No test of this repository is left out by mistake, and its packages are laid out so that little is compiled.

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
    let definition = regex_lite::Regex::new(r"(?m)^step_(\w+)\(\)").unwrap();
    let scripts = read(".ci/default-steps") + &read(".ci/further-steps");
    let steps: BTreeSet<String> = definition.captures_iter(&scripts).map(|found| found[1].to_owned()).collect();
    assert!(steps.contains("test"), "{steps:?}");
    steps
}

#[test]
fn every_step_of_ci_is_listed() {
    let list = output_of(Command::new("bash").args([".ci/run", "--list"]));
    // Each indented line begins with the name of a step.
    let name = |line: &str| Some(line.strip_prefix("  ")?.split(' ').next()?.to_owned());
    assert_eq!(list.lines().filter_map(name).collect::<BTreeSet<_>>(), steps());
}

#[test]
fn the_nightly_workflow_lists_every_step() {
    let workflow: Value = serde_norway::from_str(&read(".github/workflows/steps.yml")).unwrap();
    let matrix = workflow["jobs"]["step"]["strategy"]["matrix"]["step"].clone();
    assert_eq!(serde_json::from_value::<BTreeSet<String>>(matrix).unwrap(), steps());
    assert!(workflow["on"]["schedule"][0]["cron"].is_string());
}

/// An ignored test names the step that runs it, so this also notices a test that has lost its step.
#[test]
fn every_step_that_a_text_names_exists() {
    let steps = steps();
    let mention = regex_lite::Regex::new(r"\.ci/run ([a-z0-9_]+)").unwrap();
    for file in [files(root(), "md"), files(root(), "rs")].concat() {
        for line in read(&file).lines().filter(|line| line.contains(".ci/")) {
            for found in mention.captures_iter(line) {
                // `record` is a command of the script, and not a step.
                assert!(steps.contains(&found[1]) || &found[1] == "record", "{}: {line}", file.display());
            }
        }
    }
}

#[test]
fn no_directory_is_both_a_crate_and_a_directory_of_crates() {
    let mut manifests = files(root(), "toml");
    manifests.retain(|file| file.ends_with("Cargo.toml") && read(file).contains("[package]"));
    let crates: Vec<&Path> = manifests.iter().filter_map(|manifest| manifest.parent()).collect();
    assert!(crates.len() > 30);
    for inner in &crates {
        // A crate below `tests` is the input of a test.
        let outer = inner.ancestors().skip(1).find(|outer| crates.contains(outer));
        assert!(outer.is_none_or(|outer| inner.starts_with(outer.join("tests"))), "{}", inner.display());
    }
}

/// The libraries that Cargo compiles with these flags, each with its version and its features.
fn compiled(flags: &[&str]) -> BTreeSet<String> {
    let mut cargo = Command::new(env!("CARGO"));
    let tree = output_of(cargo.args(["tree", "--offline", "--prefix=none", "--format={p} {f}"]).args(flags));
    let libraries = tree.lines().filter(|line| !line.starts_with("seedbed-dst "));
    // Cargo appends `(*)` to a library that it has listed before.
    libraries.map(|line| line.trim_end_matches("(*)").trim().to_owned()).collect()
}

/// The flags of `cargo tree` for the build of `dst` that can run programs.
const WITH_PROGRAMS: [&str; 2] = ["--package=seedbed-dst", "--edges=no-dev"];
/// The same for `cargo dst`, the first command that a user runs in a clone. It has only the native systems.
const FIRST_COMMAND: [&str; 3] = ["--package=seedbed-dst", "--edges=no-dev", "--no-default-features"];

#[test]
fn the_first_command_compiles_no_crate_for_programs() {
    assert!(read(".cargo/config.toml").contains("dst = \"run --package seedbed-dst --no-default-features --\""));
    let later = &compiled(&WITH_PROGRAMS) - &compiled(&FIRST_COMMAND);
    for name in ["seedbed-loader ", "seedbed-linux ", "seedbed-programs ", "iced-x86 ", "loona-hpack ", "prost "] {
        assert!(later.iter().any(|library| library.starts_with(name)), "{name}");
    }
}

/// Cargo compiles a library again if its features change, together with all its dependents. So each larger build must
/// contain the libraries of the smaller one unchanged.
#[test]
fn later_commands_compile_no_library_again() {
    let with_programs = compiled(&WITH_PROGRAMS);
    assert_eq!(&compiled(&FIRST_COMMAND) - &with_programs, BTreeSet::new());

    let with_tests = compiled(&[]);
    assert_eq!(&with_programs - &with_tests, BTreeSet::new());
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
    let mut libraries = Vec::new();
    for target in targets {
        let file = crate_root(target);
        if file.ends_with("src/lib.rs") && target["kind"][0] != "test" {
            let text: String = files(file.parent().unwrap(), "rs").iter().map(read).collect();
            libraries.push((target, text));
        }
    }
    assert!(libraries.len() > 12);
    libraries
}

/// Most libraries have `test = false`. Another package, which is built without optimisation, lists their `lib.rs` as
/// one of its test programs. If that entry were forgotten, the library's unit tests would silently not run.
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

/// In a tuple of bindings, the reader must match each name to its value by counting.
#[test]
fn each_let_binds_one_value() {
    // This matches a tuple of names on the left, and on the right parentheses with a comma that is not nested further.
    let tuple_of_bindings = regex_lite::Regex::new(r"^let \([\w, ]+\) = \([^()]*(\([^()]*\)[^()]*)*,.*\);$").unwrap();
    let mut found = Vec::new();
    for file in files(root(), "rs") {
        for line in read(&file).lines().map(str::trim) {
            if line.starts_with("let (") && tuple_of_bindings.is_match(line) {
                found.push(format!("{}: {line}", file.display()));
            }
        }
    }
    assert!(found.is_empty(), "write one `let` for each value:\n{}", found.join("\n"));
}
