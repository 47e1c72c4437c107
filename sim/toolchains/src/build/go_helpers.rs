//! The executables and plugins that the tests of a Go package start, and that a Makefile would build before them.
//!
//! The labs of MIT 6.5840 keep all their commands in one directory, as files that are built one by one. `go test` knows
//! nothing of these, so a test would start whatever was built last, or nothing.

use std::fs;
use std::path::{Path, PathBuf};

/// The files that a test needs besides its own executable, as the paths at which it expects them. The source of each is
/// the Go file with the same stem.
///
/// The candidates are the files of `package main` in the directories just below `root`. If a directory has several
/// functions `main`, it cannot be an ordinary package, and each file with one is a command. If it has none, each file
/// is a plugin `NAME.so`. A candidate is a helper if a string literal in one of the directories `packages` ends in its
/// name.
pub(super) fn find(root: &Path, packages: &[PathBuf]) -> Vec<PathBuf> {
    let mut candidates = Vec::new();
    for directory in entries(root) {
        let mut mains = sources(&directory);
        mains.retain(|(_, text)| has_line(text, "package main") && !has_line(text, "//go:build "));
        let (commands, plugins): (Vec<_>, Vec<_>) = mains.iter().partition(|(_, text)| has_line(text, "func main()"));
        if commands.len() > 1 {
            candidates.extend(commands.iter().map(|(path, _)| path.with_extension("")));
        } else if commands.is_empty() {
            candidates.extend(plugins.iter().map(|(path, _)| path.with_extension("so")));
        }
    }
    if candidates.is_empty() {
        return candidates;
    }

    let texts = Vec::from_iter(packages.iter().flat_map(|package| sources(package)).map(|(_, text)| text));
    candidates.retain(|helper| {
        let name = helper.file_name().unwrap_or_default().display();
        let endings = [format!("\"{name}\""), format!("/{name}\"")];
        texts.iter().any(|text| endings.iter().any(|ending| text.contains(ending)))
    });
    candidates
}

/// The entries of a directory in the order of their names; none if it cannot be read.
fn entries(directory: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(directory) else { return Vec::new() };
    let mut paths = Vec::from_iter(entries.filter_map(Result::ok).map(|entry| entry.path()));
    paths.sort();
    paths
}

/// The Go files of a directory, with their texts.
fn sources(directory: &Path) -> Vec<(PathBuf, String)> {
    let files = entries(directory).into_iter().filter(|path| path.extension().is_some_and(|it| it == "go"));
    files.filter_map(|path| fs::read_to_string(&path).ok().map(|text| (path, text))).collect()
}

fn has_line(text: &str, start: &str) -> bool {
    text.lines().any(|line| line.starts_with(start))
}
