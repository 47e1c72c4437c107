//! `dst optimize`. The step `optimized` of CI makes its two builds.

use e2e::{Exit, Project, example};

/// A crate that does not compile, with a scenario, and an `llvm-profdata` that prints this version.
fn project_with_llvm(version: &str) -> Project {
    let project = Project::new(example("installed"));
    project.write("Cargo.toml", "[package]\nname = 'store'\nedition = '2024'\n[workspace]\n");
    project.write("src/main.rs", "");
    project.write("scenarios/store.toml", "system.name = 'store'");
    project.write_executable("llvm-profdata", format!("#!/bin/sh\necho '  LLVM version {version}'"));
    let tool = project.path("llvm-profdata");
    project.with_env("LLVM_PROFDATA", tool).without_env("CARGO_PKG_NAME").without_env("CARGO_TARGET_DIR")
}

#[test]
fn a_tool_of_another_llvm_is_refused_before_anything_is_built() {
    let project = project_with_llvm("3.0.0");
    project.dst("optimize").expect(Exit::BadInput).mentions(&["LLVM 3", "rustup component add llvm-tools"]);
    assert!(!project.path("target").exists());
}

#[test]
fn a_matching_tool_lets_the_build_begin() {
    let compiler = e2e::run(std::process::Command::new("rustc").arg("-vV")).out;
    let (_, version) = compiler.split_once("LLVM version: ").unwrap();
    let project = project_with_llvm(version.trim());
    project.dst("optimize").expect(Exit::BadInput);
    assert!(project.path("target/optimized/counting").exists());
}
