//! Stamps the program with its commit, so that `dst merge` can check that all shards come from one build.
//!
//! Without git, or outside of a repository, the commit is `unknown`. `-dirty` is appended if a source differs from the
//! commit. Of the scenario files, only the embedded presets count: the others have their hashes in every summary.

use std::path::Path;
use std::process::Command;

/// The sources of the program, as pathspecs of git.
const SOURCES: [&str; 11] = [
    ":/Cargo.*",
    ":/.cargo",
    ":/scenarios/presets",
    ":/sim",
    ":/systems",
    ":/tools",
    ":/!systems/adapters",
    ":/!systems/apps",
    ":/!tools/bench",
    ":/!tools/book",
    ":/!*/tests/*",
];

fn main() {
    let of_sources = |args: &[&str]| git(&[args, &["--"], &SOURCES].concat());
    let commit = match (git(&["rev-parse", "HEAD"]), of_sources(&["status", "--porcelain"])) {
        (Some(commit), Some(changed)) if changed.is_empty() => commit,
        (Some(commit), _) => format!("{commit}-dirty"),
        (None, _) => "unknown".to_owned(),
    };
    println!("cargo::rustc-env=DST_COMMIT={commit}");
    println!("cargo::rustc-env=DST_TRIPLE={}", std::env::var("TARGET").expect("Cargo sets it"));
    // Everything that moves HEAD writes to the reflog. A repository without a reflog still has HEAD.
    let head = ["logs/HEAD", "HEAD"].map(|file| git(&["rev-parse", "--git-path", file]));
    for paths in head.into_iter().chain([of_sources(&["ls-files"])]).flatten() {
        for path in paths.lines().filter(|path| Path::new(path).exists()) {
            println!("cargo::rerun-if-changed={path}");
        }
    }
}

/// The output of git, if it is installed and succeeds.
fn git(args: &[&str]) -> Option<String> {
    let output = Command::new("git").args(args).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}
