//! Recognizes Git's own files, which it neither tracks nor ignores.
//!
//! Its configuration has URLs and headers with tokens, and its logs repeat the URLs. Its objects have the whole
//! history, with stashes and with secrets that were removed later. See gitrepository-layout(5), and the sections FILES
//! of git-config(1) and git-credential-store(1).

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use super::{git, is_among};

/// The entries of Git's directory that have only names and IDs. They differ between clones, so a replay could not use
/// its own.
const PUBLIC_ENTRIES: [&str; 6] = ["HEAD", "commondir", "gitdir", "packed-refs", "refs", "shallow"];

/// The usual ends of the paths of a user's configuration and credentials.
const USER_FILES: [&str; 5] = [".gitconfig", ".git-credentials", ".netrc", ".config/git/config", "git/credentials"];

/// The sections that installers and CI images put into the system's configuration.
const PLAIN_SECTIONS: [&str; 5] = ["[advice]", "[core]", "[filter \"lfs\"]", "[init]", "[safe]"];

/// Whether a file is one of Git's that may have secrets. `configuration` has the files that Git says it reads.
pub(super) fn is_sensitive(file: &Path, configuration: &BTreeSet<PathBuf>) -> bool {
    // Each call of Git reads this file, and only an administrator could supply it for a replay.
    if file.ends_with("etc/gitconfig") {
        return !fs::read_to_string(file).is_ok_and(|text| has_only_plain_sections(&text));
    }
    if configuration.contains(file) || USER_FILES.iter().any(|end| file.ends_with(end)) {
        return true;
    }
    path_in_git_directory(file).is_some_and(|path| !is_among(path.iter().next(), &PUBLIC_ENTRIES))
}

fn has_only_plain_sections(configuration: &str) -> bool {
    configuration.lines().map(str::trim).all(|line| !line.contains('[') || PLAIN_SECTIONS.contains(&line))
}

/// The path of a file within the directory of a repository, a submodule or a linked working tree, if it is in one.
fn path_in_git_directory(file: &Path) -> Option<&Path> {
    // A linked working tree may itself lie in a bare repository.
    let innermost = file.ancestors().skip(1).find(|it| is_git_directory(it) || git::is_root(it))?;
    file.strip_prefix(innermost).ok().filter(|_| is_git_directory(innermost))
}

/// Such a directory can have any name, so this looks for the entries that Git looks for.
fn is_git_directory(directory: &Path) -> bool {
    let has = |name: &str| directory.join(name).exists();
    directory.ends_with(".git") || (has("HEAD") && (has("commondir") || (has("objects") && has("refs"))))
}
