//! Tests the build script of `dst`, with a small package in a repository of its own.

use std::fs;
use std::path::Path;
use std::process::Command;

use super::root;

const MANIFEST: &str = "[package]\nname = 'stamped'\nedition = '2024'\n";
const MAIN: &str = r#"fn main() { print!("{}", env!("DST_COMMIT")) }"#;

fn git(package: &Path, args: &str) -> String {
    let identity = ["-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgSign=false"];
    let output = Command::new("git").args(identity).args(args.split(' ')).current_dir(package).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

fn commit(package: &Path) -> String {
    git(package, "add .");
    git(package, "commit --message=change");
    git(package, "rev-parse HEAD")
}

/// Builds the package, and returns its stamp, and whether Cargo compiled it again.
fn build(package: &Path) -> (String, bool) {
    let mut cargo = Command::new(env!("CARGO"));
    let output = cargo.args(["run", "--offline", "--target-dir=target"]).current_dir(package).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let was_compiled = String::from_utf8_lossy(&output.stderr).contains("Compiling");
    (String::from_utf8(output.stdout).unwrap(), was_compiled)
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn only_a_commit_of_code_changes_the_stamp_and_links_again() {
    let repository = tempfile::tempdir().unwrap();
    let package = repository.path().join("tools/dev");
    let write = |file: &str, text: &str| fs::write(package.join(file), text).unwrap();
    fs::create_dir_all(package.join("src")).unwrap();
    fs::copy(root().join("tools/dev/build.rs"), package.join("build.rs")).unwrap();
    write("Cargo.toml", MANIFEST);
    write("src/main.rs", MAIN);
    write(".gitignore", "target\nCargo.lock\n");
    git(repository.path(), "init");
    let first = commit(&package);
    assert_eq!(build(&package), (first.clone(), true));

    write("README.md", "This is no code.\n");
    commit(&package);
    assert_eq!(build(&package), (first.clone(), false));

    write("src/main.rs", &format!("{MAIN} // This is."));
    assert_eq!(build(&package), (format!("{first}-dirty"), true));
    let second = commit(&package);
    assert_eq!(build(&package), (second, true));
}
