//! The published packages. The steps `package` and `installations` of CI build them.

use std::collections::BTreeSet;

use e2e::{Project, run};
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

/// Such flags, as for another linker, would replace those of a `[build]` table.
#[test]
fn the_flag_of_a_clone_and_of_a_new_crate_is_joined_once_with_the_target_flags_of_the_user() {
    let project = Project::new(env!("CARGO")).without_env("RUSTFLAGS").without_env("CARGO_ENCODED_RUSTFLAGS");
    project.write("home/config.toml", "[target.'cfg(all())']\nrustflags = ['-Cdebuginfo=0']");
    let clone = in_repository().read(".cargo/config.toml");
    let template = in_repository().read("tools/dst/template/config.toml.in");
    for (directory, configuration) in [("clone", &clone), ("clone/member", &template), ("outside", &template)] {
        project.write(format!("{directory}/.cargo/config.toml"), configuration);
        project.write(format!("{directory}/Cargo.toml"), "[package]\nname = 'flags'\nedition = '2024'\n[workspace]");
        project.write(format!("{directory}/build.rs"), SAVES_FLAGS);
        project.write(format!("{directory}/src/lib.rs"), "");

        let mut build = project.command("build --offline --target-dir=target");
        run(build.current_dir(project.path(directory)).env("CARGO_HOME", project.path("home"))).expect_success();
        let flags = project.read(format!("{directory}/flags"));
        assert_eq!(Vec::from_iter(flags.split('\x1f')), ["-Cdebuginfo=0", "--cfg", "madsim"], "{directory}");
    }
}

/// A build script that writes the flags of the compiler to a file.
const SAVES_FLAGS: &str =
    r#"fn main() { std::fs::write("flags", std::env::var("CARGO_ENCODED_RUSTFLAGS").unwrap()).unwrap() }"#;
