//! No test of this repository is left out by mistake, and its packages are laid out so that little is compiled.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::{files, in_repository, root};

fn read(file: impl AsRef<Path>) -> String {
    fs::read_to_string(root().join(file)).unwrap()
}

/// The standard output of Cargo.
fn cargo(args: &[&str]) -> String {
    e2e::run(in_repository().command_of(env!("CARGO"), "").args(args)).expect_success().out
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
    let tree = cargo(&[&["tree", "--offline", "--prefix=none", "--format={p} {f}"], flags].concat());
    let libraries = tree.lines().filter(|line| !line.starts_with("seedbed-dst "));
    // Cargo appends `(*)` to a library that it has listed before.
    libraries.map(|line| line.trim_end_matches("(*)").trim().to_owned()).collect()
}

/// The flags of `cargo tree` for the build of `dst` that can run programs.
const WITH_PROGRAMS: [&str; 2] = ["--package=seedbed-dst", "--edges=no-dev"];
/// The same for `cargo dst`, the first command that a user runs in a clone. It has only `kv`.
const FIRST_COMMAND: [&str; 3] = ["--package=seedbed-dst", "--edges=no-dev", "--no-default-features"];
/// The same for the build with all example systems.
const WITH_SYSTEMS: [&str; 4] =
    ["--package=seedbed-dst", "--edges=no-dev", "--no-default-features", "--features=systems"];

#[test]
fn the_first_command_compiles_no_system_but_kv() {
    assert!(read(".cargo/config.toml").contains("dst = \"run --package seedbed-dst --no-default-features --\""));
    let later = &compiled(&WITH_SYSTEMS) - &compiled(&FIRST_COMMAND);
    let systems = later.iter().filter(|library| library.contains("/systems/"));
    assert_eq!(systems.count(), crate::systems::all().len() - 1, "{later:?}");
}

#[test]
fn the_example_systems_need_no_crate_for_programs() {
    let later = &compiled(&WITH_PROGRAMS) - &compiled(&WITH_SYSTEMS);
    for name in [
        "seedbed-loader ",
        "seedbed-linux ",
        "seedbed-toolchains ",
        "seedbed-program",
        "iced-x86 ",
        "loona-hpack ",
        "prost ",
    ] {
        assert!(later.iter().any(|library| library.starts_with(name)), "{name}");
    }
}

/// Cargo compiles a library again if its features change, together with all its dependents. So each larger build must
/// contain the libraries of the smaller one unchanged.
#[test]
fn later_commands_compile_no_library_again() {
    let with_programs = compiled(&WITH_PROGRAMS);
    let with_systems = compiled(&WITH_SYSTEMS);
    assert_eq!(&compiled(&FIRST_COMMAND) - &with_systems, BTreeSet::new());
    assert_eq!(&with_systems - &with_programs, BTreeSet::new());

    let with_tests = compiled(&[]);
    assert_eq!(&with_programs - &with_tests, BTreeSet::new());

    let installation = compiled(&["--package=seedbed-cli", "--edges=no-dev"]);
    assert_eq!(&compiled(&FIRST_COMMAND) - &installation, BTreeSet::new());
    let only_installed = &installation - &with_tests;
    assert!(only_installed.iter().all(|package| package.starts_with("seedbed-cli ")), "{only_installed:?}");
}

/// The targets of all packages of the workspace, as `cargo metadata` describes them.
fn targets() -> Vec<Value> {
    let metadata = cargo(&["metadata", "--no-deps", "--format-version=1"]);
    let metadata: Value = serde_json::from_str(&metadata).unwrap();
    let packages = metadata["packages"].as_array().unwrap();
    let ours = packages.iter().filter(|package| !package["manifest_path"].as_str().unwrap().contains("/systems/mine/"));
    ours.flat_map(|package| package["targets"].as_array().unwrap().clone()).collect()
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
