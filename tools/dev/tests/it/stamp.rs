//! Tests the build script of `dst`, with a small package in a repository of its own.

use e2e::{Ended, Project, run};

use crate::{DST, in_repository};

const PACKAGE: &str = "tools/dev";
const MANIFEST: &str = "[package]\nname = 'stamped'\nedition = '2024'\n";
const MAIN: &str = r#"fn main() { print!("{}", env!("DST_COMMIT")) }"#;

/// Runs a program in the directory of the package, which must succeed.
#[track_caller]
fn in_package(repository: &Project, program: &str, line: &str) -> Ended {
    run(repository.command_of(program, line).current_dir(repository.path(PACKAGE))).expect_success()
}

fn commit(repository: &Project) -> String {
    let identity = "-c user.name=test -c user.email=test@example.com -c commit.gpgSign=false";
    let git = |line: &str| in_package(repository, "git", &format!("{identity} {line}"));
    git("add .");
    git("commit --message=change");
    git("rev-parse HEAD").out.trim().to_owned()
}

/// Builds the package, and returns its stamp, and whether Cargo compiled it again.
fn build(repository: &Project) -> (String, bool) {
    let ended = in_package(repository, env!("CARGO"), "run --offline --target-dir=target");
    let was_compiled = ended.err.contains("Compiling");
    (ended.out, was_compiled)
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn only_a_commit_of_code_changes_the_stamp_and_links_again() {
    let repository = Project::new(DST);
    let write = |file: &str, text: &str| repository.write(format!("{PACKAGE}/{file}"), text);
    write("build.rs", &in_repository().read("tools/dev/build.rs"));
    write("Cargo.toml", MANIFEST);
    write("src/main.rs", MAIN);
    write(".gitignore", "target\nCargo.lock\n");
    repository.shell("git init");
    let first = commit(&repository);
    assert_eq!(build(&repository), (first.clone(), true));

    write("README.md", "This is no code.\n");
    commit(&repository);
    assert_eq!(build(&repository), (first.clone(), false));

    write("src/main.rs", &format!("{MAIN} // This is."));
    assert_eq!(build(&repository), (format!("{first}-dirty"), true));
    let second = commit(&repository);
    assert_eq!(build(&repository), (second, true));
}
