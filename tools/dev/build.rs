//! Stamps the program with its commit, so that `dst merge` can check that all shards come from one build, and with
//! Cargo's settings, so that it can build the larger executables in the same way.
//!
//! The commit is the last that changed a source, so a commit of documentation or scenarios needs no new link. Without
//! git, or outside of a repository, it is `unknown`. `-dirty` is appended if a source differs from the commit. Of the
//! scenario files, only the embedded presets count: the others have their hashes in every summary.

use std::path::Path;
use std::process::Command;

/// The sources of the program, as pathspecs of git.
const SOURCES: [&str; 13] = [
    ":/Cargo.*",
    ":/.cargo",
    ":/scenarios/presets",
    ":/sim",
    ":/systems",
    ":/tools",
    ":/!systems/adapters",
    ":/!systems/apps",
    ":/!systems/mine",
    ":/!tools/bench",
    ":/!tools/book",
    ":/!*/tests/*",
    ":/!*.md",
];

fn main() {
    let commit = commit();
    println!("cargo::rustc-env=DST_COMMIT={commit}");
    stamp_settings();

    for path in git_on_sources(&["ls-files"]).unwrap_or_default().lines() {
        rerun_if_changed(path);
    }
    // No tracked file refers to a new preset.
    rerun_if_changed("../../scenarios/presets");

    // Cargo links again whenever this script has run, so HEAD is watched only while a commit could change the stamp
    // without an edit. Everything that moves HEAD writes to the reflog. A repository without a reflog still has HEAD.
    if commit.ends_with("-dirty") {
        for file in ["logs/HEAD", "HEAD"] {
            if let Some(path) = git(&["rev-parse", "--git-path", file]) {
                rerun_if_changed(&path);
            }
        }
    }
}

fn stamp_settings() {
    let variable = |name: &str| std::env::var(name).expect("Cargo sets it");
    // Cargo names only the built-in profile from which a profile inherits.
    let profile = match (variable("PROFILE").as_str(), variable("OPT_LEVEL").as_str()) {
        ("release", "0") => "quick",
        ("release", _) => "release",
        _ => "dev",
    };
    println!("cargo::rustc-env=DST_BUILD_PROFILE={profile}");
    println!("cargo::rustc-env=DST_BUILD_FEATURES={}", variable("CARGO_CFG_FEATURE"));
    if variable("TARGET") != variable("HOST") {
        println!("cargo::rustc-env=DST_BUILD_TARGET={}", variable("TARGET"));
    }
}

fn commit() -> String {
    let last = git_on_sources(&["log", "-1", "--format=%H"]).filter(|commit| !commit.is_empty());
    let Some(commit) = last else { return "unknown".to_owned() };
    let is_clean = git_on_sources(&["status", "--porcelain"]).is_some_and(|changes| changes.is_empty());
    if is_clean { commit } else { format!("{commit}-dirty") }
}

/// Watches a file if it exists. For a missing file, Cargo would run this script in every build.
fn rerun_if_changed(path: &str) {
    if Path::new(path).exists() {
        println!("cargo::rerun-if-changed={path}");
    }
}

/// The output of a git command that is limited to the [`SOURCES`].
fn git_on_sources(args: &[&str]) -> Option<String> {
    git(&[args, &["--"], &SOURCES].concat())
}

/// The output of git, if it is installed and succeeds.
fn git(args: &[&str]) -> Option<String> {
    let output = Command::new("git").args(args).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}
