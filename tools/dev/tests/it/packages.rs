//! The published packages. The steps `package` and `installations` of CI build them.

use std::collections::BTreeSet;

use e2e::run;
use serde_json::Value;

use crate::in_repository;

/// A release publishes them in the order of `.ci/packages`, and the registry refuses one that lacks a dependency.
#[test]
fn the_list_has_each_published_package_after_its_dependencies() {
    let metadata = run(&mut in_repository().command_of(env!("CARGO"), "metadata --no-deps --format-version=1")).last();
    let mut published = metadata["packages"].as_array().unwrap().clone();
    published.retain(|package| package["publish"].is_null());

    let mut earlier = BTreeSet::new();
    let list = in_repository().read(".ci/packages");
    for name in list.lines() {
        let package = published.iter().find(|package| package["name"] == name).expect(name);
        // A package omits a dependency for tests that has no version.
        let is_omitted = |dependency: &Value| dependency["kind"] == "dev" && dependency["req"] == "*";
        for dependency in package["dependencies"].as_array().unwrap() {
            let needed = dependency["name"].as_str().unwrap();
            let is_ours = dependency["path"].is_string();
            assert!(!is_ours || is_omitted(dependency) || earlier.contains(needed), "{name} needs {needed}");
        }
        earlier.insert(name);
    }
    assert_eq!(earlier, published.iter().map(|package| package["name"].as_str().unwrap()).collect());
}

/// The command depends on each package that needs the flag and that users name.
#[test]
fn a_build_without_the_flag_stops_before_it_compiles_a_library() {
    let target = tempfile::tempdir().unwrap();
    let repository = in_repository()
        .without_env("CARGO_ENCODED_RUSTFLAGS")
        .with_env("RUSTFLAGS", "-Cdebuginfo=0")
        .with_env("CARGO_TARGET_DIR", target.path());
    let cargo = |line: &str| run(&mut repository.command_of(env!("CARGO"), line));

    let tree = cargo("tree --offline --package=seedbed-cli --edges=no-dev --prefix=none").expect_success().out;
    let packages = BTreeSet::from_iter(tree.lines().filter_map(|line| line.split(' ').next()));
    assert_eq!(packages, ["seedbed", "seedbed-cli", "seedbed-core", "seedbed-programs", "seedbed-tools"].into());

    let built = cargo("build --offline --package=seedbed-cli");
    assert!(!built.status.success());
    assert_eq!(built.times_said("must be compiled with `--cfg madsim`"), 1, "{built}");
}
