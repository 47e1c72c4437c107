//! The workflows of a new crate, of a project with programs, and of this repository. Their shell steps run as they are,
//! with the real programs. GitHub, the build and the package manager are emulated.

#![cfg(target_os = "linux")]

mod actions;
mod emulator;
mod programs;
mod workflow;

use std::fs;
use std::path::Path;
use std::process::Command;

use e2e::{Exit, Project, assert_has, example, run};
use serde_json::Value;

use self::emulator::{Fault, GitHub};
use crate::{DST_PROGRAMS, in_repository, root};

const NIGHTLY: &str = ".github/workflows/nightly.yml";
const PULL_REQUEST: &str = ".github/workflows/pull-request.yml";

/// A scenario in which the store has a bug: the servers do not notice that their disks were restored from a backup.
const RESTORES: &str = r#"
[system]
name = "first_store"
[run]
max_down = "all"
protect_data = false
[[workload]]
name = "mixed"
args.reads = 0.0
[[fault]]
at = "100ms"
do = { snapshot_disk = "server" }
[[fault]]
every = "2s"
for = "100ms"
do = { restore_disk = "server" }
"#;

/// A script that fails if it has a variable that is not from the runner, a shell, the emulator, or for Cargo.
const NO_VARIABLE_OF_OURS: &str = "! env | grep -Ev '^((GITHUB|RUNNER|CARGO)_.*|PATH|PROGRAM|PWD|OLDPWD|SHLVL|_)='\n";

fn git(directory: &Path, args: &[&str]) -> String {
    let mut git = Command::new("git");
    git.env("GIT_CONFIG_GLOBAL", "/dev/null").args(["-c", "user.name=test", "-c", "user.email=test@example.com"]);
    run(git.args(args).current_dir(directory)).expect_success().out.trim_end().to_owned()
}

/// A repository that is what `dst new system` writes, with a sweep of few seeds in two shards.
fn new_crate(flags: &[&str]) -> GitHub {
    let repository = tempfile::tempdir().unwrap();
    fs::remove_dir(&repository).unwrap();
    let mut new = Command::new(DST_PROGRAMS);
    new.args(["new", "system", "first_store", "--into"]).arg(repository.path()).args(flags);
    run(&mut new).expect(Exit::Passed);
    let github = GitHub::new(repository, example("first_store"));
    github.edit(NIGHTLY, "shards: 4", "shards: 2");
    github.edit(NIGHTLY, "--for 10m", "--seeds 10");
    github
}

fn new_crate_from_git() -> GitHub {
    let github = new_crate(&["--git", "https://example.com/seedbed.git"]);
    github.commit("Cargo.lock", "# The first build writes this file.\n");
    github
}

/// The version of Rust that builds `dst` unless a caller names another.
fn default_rust() -> String {
    let workflow: Value = serde_norway::from_str(&in_repository().read(".github/workflows/sweep.yml")).unwrap();
    workflow["on"]["workflow_call"]["inputs"]["rust"]["default"].as_str().unwrap().to_owned()
}

impl GitHub {
    fn commit(&self, file: &str, text: &str) {
        let repository = self.repository.path();
        let file = self.repository.path().join(file);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, text).unwrap();
        for args in [&["init"][..], &["add", "--all"], &["commit", "--message=a change"]] {
            git(repository, args);
        }
    }

    #[track_caller]
    fn edit(&self, file: &str, old: &str, new: &str) {
        let text = fs::read_to_string(self.repository.path().join(file)).unwrap();
        assert!(text.contains(old), "{text}");
        self.commit(file, &text.replace(old, new));
    }

    /// The number of sweeps in the latest cache of records.
    fn remembered(&self) -> usize {
        let latest = self.storage.caches.iter().rfind(|(key, ..)| key.contains("-records-"));
        latest.map_or(0, |(_, _, files)| files.len())
    }

    /// The toolchain of the latest build in the cache.
    fn toolchain(&self) -> &str {
        let (_, _, files) = self.storage.caches.iter().rfind(|(key, ..)| key.starts_with("seedbed-build-")).unwrap();
        str::from_utf8(&files[Path::new("toolchain")]).unwrap().trim_end()
    }

    /// Whether the latest attempt has compiled Seedbed, and whether it has saved a build in the cache.
    fn built_and_saved(&self) -> (bool, bool) {
        (self.log.contains("compiling Seedbed"), self.log.contains("== build:  actions/cache/save"))
    }
}

#[test]
#[ignore = "emulates GitHub Actions: .ci/run github"]
fn a_bug_is_new_in_one_night_and_ongoing_in_the_next() {
    let mut github = new_crate_from_git();
    github.run(NIGHTLY, &[], &[]);
    assert_has(&github.summary, &["# Passed", "20 runs", "first_store.no-write-back"]);

    github.commit("scenarios/first_store/restores.toml", RESTORES);
    github.run(NIGHTLY, &[], &["merge"]);
    assert_has(&github.summary, &["30 runs", "`versions-ascend` in `first_store`: new"]);
    assert_eq!(github.remembered(), 2);
    // A bundle has hidden files, such as its own marker, or programs below `.venv`.
    assert!(github.storage.artifacts["sweep-report-1"].keys().any(|path| path.ends_with(".dst-bundle")));
    // As the guide says: unpack the artifact into `target/sweep`, and replay.
    let directory = github.repository.path().join("target/sweep");
    actions::write(&directory, &github.storage.artifacts["sweep-report-1"]);
    let replays: Vec<&str> = github.summary.lines().filter_map(|line| line.strip_prefix("cargo dst replay ")).collect();
    assert!(replays.iter().any(|line| line.starts_with("target/sweep/bugs/")), "{}", github.summary);
    let checkout = Project::at(github.repository.path(), example("first_store"));
    for line in replays {
        checkout.dst(&format!("replay {line}")).expect(Exit::BugFound);
    }
    assert_has(&fs::read_to_string(directory.join("junit.xml")).unwrap(), &["<failure", "restores.toml"]);
    assert_has(&fs::read_to_string(directory.join("report.html")).unwrap(), &["<html"]);

    github.commit("NOTES.md", "The bug is not fixed yet.\n");
    github.run(NIGHTLY, &[], &["merge"]);
    assert_has(&github.summary, &["`versions-ascend` in `first_store`: ongoing"]);
    assert_eq!(github.remembered(), 3);
}

#[test]
#[ignore = "emulates GitHub Actions: .ci/run github"]
fn a_sweep_without_all_shards_is_red_until_a_rerun_has_finished_them() {
    let mut github = new_crate_from_git();
    // A shard must still have work left when its signal arrives.
    github.edit(NIGHTLY, "--seeds 10 ", "--seeds 150 ");
    github.run(NIGHTLY, &[("shard 1", Fault::Lost), ("shard 2", Fault::Lost)], &["merge", "shard 1", "shard 2"]);
    assert_has(&github.summary, &["found none"]);

    github.attempt(&[("shard 1", Fault::Lost), ("shard 2", Fault::TimedOut("json"))], &["merge", "shard 1", "shard 2"]);
    assert_has(&github.summary, &["shard 1 of 2 is missing", "shard 2 of 2 is still running, or was interrupted"]);

    github.attempt(&[("shard 1", Fault::Lost)], &["merge", "shard 1"]);
    assert_has(&github.summary, &["shard 1 of 2 is missing", "150 runs"]);
    assert_has(&github.log, &["resuming after"]);
    assert!(github.storage.artifacts["sweep-report-3"].contains_key(Path::new("report.html")));

    github.attempt(&[], &[]);
    assert_has(&github.summary, &["# Passed", "300 runs"]);
    assert_eq!(github.remembered(), 1);
}

#[test]
#[ignore = "emulates GitHub Actions: .ci/run github"]
fn a_pull_request_is_red_for_a_warning_for_the_corpus_and_for_a_bug() {
    let mut github = new_crate_from_git();
    github.edit(PULL_REQUEST, "--seeds 200", "--seeds 10");
    let seeds = |github: &GitHub| github.log.lines().find(|line| line.contains("seeds from")).unwrap().to_owned();
    github.run(PULL_REQUEST, &[], &[]);
    assert_has(&github.log, &["2 scenarios: all right", "20 runs, 20 passed"]);
    let first = seeds(&github);

    github.commit("seeds/restores.toml", &format!("[replay]\nseed = 1\ndigest = \"{:032}\"\n{RESTORES}", 0));
    github.run(PULL_REQUEST, &[], &["check"]);
    assert_has(&github.log, &["replay seeds/restores.toml"]);
    assert_eq!(seeds(&github), first);

    git(github.repository.path(), &["rm", "seeds/restores.toml"]);
    let without_effect = "[expect.sweep]\npause = { max = 0 }\n";
    github.commit("scenarios/first_store/restores.toml", &format!("{RESTORES}{without_effect}"));
    github.run(PULL_REQUEST, &[], &["check", "merge"]);
    assert_has(&github.log, &["warnings are treated as errors"]);
    assert_has(&github.summary, &["`versions-ascend` in `first_store`"]);
}

#[test]
#[ignore = "emulates GitHub Actions: .ci/run github"]
fn the_build_is_cached_and_saved_again_when_the_dependencies_change() {
    let mut github = new_crate_from_git();
    github.edit(PULL_REQUEST, "--seeds 200", "--seeds 1");
    github.run(NIGHTLY, &[], &[]);
    assert_eq!(github.built_and_saved(), (true, true));
    github.run(PULL_REQUEST, &[], &[]);
    assert_eq!(github.built_and_saved(), (false, false));
    github.commit("Cargo.lock", "# One dependency is newer.\n");
    github.run(PULL_REQUEST, &[], &[]);
    assert_eq!(github.built_and_saved(), (false, true));
}

#[test]
fn the_rust_that_builds_dst_is_a_tested_version() {
    let page = in_repository().read("tools/book/installation.md");
    let section = page.split("\n## ").find(|section| section.starts_with("Rust versions\n")).unwrap();
    let versions = Vec::from_iter(section.lines().filter_map(|row| row.strip_prefix("| ")?.split(" |").next()));
    assert!(versions.contains(&default_rust().as_str()), "{versions:?}");
}

#[test]
#[ignore = "emulates GitHub Actions: .ci/run github"]
fn a_crate_is_built_with_the_named_rust_unless_it_pins_its_own() {
    let mut github = new_crate_from_git();
    github.edit(PULL_REQUEST, "--seeds 200", "--seeds 1");
    github.run(PULL_REQUEST, &[], &[]);
    assert_eq!(github.toolchain(), default_rust());

    github.edit(PULL_REQUEST, "shards: 1", "shards: 1\n      rust: beta");
    github.run(PULL_REQUEST, &[], &[]);
    assert_eq!(github.toolchain(), "beta");

    github.commit("rust-toolchain", "1.94");
    github.run(PULL_REQUEST, &[], &[]);
    assert_eq!(github.toolchain(), "1.94");
}

#[test]
#[ignore = "emulates GitHub Actions: .ci/run github"]
fn a_crate_without_workflows_gets_ones_that_pass() {
    let mut github = new_crate_from_git();
    git(github.repository.path(), &["rm", "-r", ".github"]);
    Project::at(github.repository.path(), example("installed")).dst("new workflows").expect(Exit::Passed);
    github.edit(NIGHTLY, "shards: 4", "shards: 1");
    github.edit(NIGHTLY, "--for 10m", "--seeds 1");
    github.run(NIGHTLY, &[], &[]);
}

#[test]
#[ignore = "emulates GitHub Actions: .ci/run github"]
fn the_crate_may_be_in_a_directory_of_the_repository() {
    let mut github = new_crate_from_git();
    fs::create_dir(github.repository.path().join("simulation")).unwrap();
    git(github.repository.path(), &["mv", "Cargo.toml", "Cargo.lock", ".cargo", "scenarios", "simulation"]);
    github.edit(NIGHTLY, "shards: 2", "shards: 1\n      directory: simulation\n      name: lock");
    github.run(NIGHTLY, &[], &[]);
    assert!(github.storage.artifacts["lock-report-1"].contains_key(Path::new("report.html")));
    assert_eq!(github.remembered(), 1);
    assert_has(&github.summary, &["    cd simulation\n    gh run download 1 --name lock-report-1 "]);
}

#[test]
#[ignore = "emulates GitHub Actions: .ci/run github"]
fn the_summary_of_a_pull_request_checks_out_its_merge_commit() {
    let mut github = new_crate_from_git();
    github.edit(PULL_REQUEST, "--seeds 200", "--seeds 1");
    let clone = Project::new(DST_PROGRAMS);
    git(clone.directory(), &["clone", &format!("file://{}", github.repository.path().display()), "."]);

    // The tested commit is on no branch, and a later push has taken its ref.
    git(github.repository.path(), &["checkout", "--detach"]);
    github.commit("build.sh", NO_VARIABLE_OF_OURS);
    github.run(PULL_REQUEST, &[], &[]);
    let tested = github.head();
    git(github.repository.path(), &["commit", "--amend", "--message=a later merge"]);
    git(github.repository.path(), &["update-ref", "refs/pull/1/merge", "HEAD"]);

    for line in github.summary.lines().filter(|line| line.starts_with("    git ")) {
        clone.shell(line);
    }
    assert_eq!(git(clone.directory(), &["rev-parse", "HEAD"]), tested);
}

#[test]
#[ignore = "emulates GitHub Actions: .ci/run github"]
fn bad_input_is_red_and_says_why() {
    let mut github = new_crate(&[]);
    github.run(NIGHTLY, &[], &["build"]);
    assert_has(&github.log, &["::error::cargo cannot get the dependencies", "git = \"URL\""]);

    let mut github = new_crate(&["--git", "https://example.com/seedbed.git"]);
    github.run(NIGHTLY, &[], &["build"]);
    assert_has(&github.log, &["Commit a current Cargo.lock"]);

    let mut github = new_crate_from_git();
    github.edit(NIGHTLY, "shards: 2", "shards: 0");
    github.run(NIGHTLY, &[], &["build"]);
    assert_has(&github.log, &["::error::expected from 1 to 256 shards, found 0"]);

    github.edit(NIGHTLY, "shards: 0", "shards: 1\n      name: store/night");
    github.run(NIGHTLY, &[], &["build"]);
    assert_has(&github.log, &["change the input 'name'"]);

    github.edit(NIGHTLY, "store/night", "the store");
    github.edit(NIGHTLY, "no-write-back", "no-such-bug");
    github.run(NIGHTLY, &[], &["merge", "shard 1"]);
    assert_has(&github.log, &["first_store.no-such-bug"]);
}

#[test]
#[ignore = "emulates GitHub Actions: .ci/run github"]
fn the_nightly_sweep_of_this_repository_finds_its_canary() {
    let mut github = GitHub::new(tempfile::tempdir().unwrap(), DST_PROGRAMS.into());
    let files = [NIGHTLY, ".github/workflows/sweep.yml", ".cargo/config.toml", "Cargo.toml", "Cargo.lock"];
    for file in files.into_iter().chain(["scenarios/primary_backup/swarm.toml"]) {
        github.commit(file, &fs::read_to_string(root().join(file)).unwrap());
    }
    github.edit(NIGHTLY, "shards: 8", "shards: 2");
    github.edit(NIGHTLY, "--for 30m", "--seeds 100");
    github.run(NIGHTLY, &[], &[]);
    assert_has(&github.summary, &["# Passed", "100 runs", "pb.stale-read"]);
}
