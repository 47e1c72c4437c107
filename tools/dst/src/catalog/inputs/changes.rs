//! Finds the files of the host that have changed since a run used them.
//!
//! A run records the files that it has read, listed or failed to find in [`HostFiles`]. Comparing that record with the
//! host explains why a replay differs, and shows whether the saved results of a sweep are still valid.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fmt::{self, Display};
use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use check::sort;
use nix::libc::ENOENT;
use seedbed::host::HostFiles;

use crate::catalog::hash::hash_of;

/// A path that is no longer as the runs have found it.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Change {
    pub path: PathBuf,
    pub kind: ChangeKind,
}

/// How a path has changed. The kinds that are most likely to explain a different run come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ChangeKind {
    Contents,
    Missing,
    New,
    /// The file has changed during the command, but before any run used it.
    BeforeFirstUse,
    /// A symbolic link points elsewhere, or is no longer a link.
    Target,
    /// The file has gained or lost the permission to execute it.
    Mode,
    Length,
    Time,
    /// The time of a directory, which any temporary file in it changes.
    TimeOfDirectory,
}

impl Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let how = match self.kind {
            ChangeKind::Contents => "has other contents",
            ChangeKind::Missing => "is missing",
            ChangeKind::New => "is new",
            ChangeKind::BeforeFirstUse => "changed before its first use, so the runs had the new version",
            ChangeKind::Target => "is not the same link",
            ChangeKind::Mode => "has another mode",
            ChangeKind::Length => "has another length",
            ChangeKind::Time | ChangeKind::TimeOfDirectory => "has another modification time",
        };
        write!(f, "`{}` {how}", self.path.display())
    }
}

/// The first changes, each on an indented line. A new checkout has changed the time of every file.
pub(crate) fn list(changes: &[impl Display]) -> String {
    const MAX_LISTED: usize = 5;

    let mut text = String::from_iter(changes.iter().take(MAX_LISTED).map(|change| format!("  {change}\n")));
    if changes.len() > MAX_LISTED {
        text += &format!("  and {} more\n", changes.len() - MAX_LISTED);
    }
    text
}

/// The error with which a command stops if a file has changed, and its earlier version is lost.
pub(crate) fn stop_message(path: &Path) -> String {
    let help = "run the command again when no build, upgrade or editor is writing to the file";
    format!("`{}` changed while runs were using it; {help}", path.display())
}

/// The fields of stat(2) that reveal a change of a file without reading it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Version {
    pub inode: u64,
    pub len: u64,
    /// The mtime, in nanoseconds since 1970.
    pub modified: i64,
    /// The ctime, in nanoseconds since 1970.
    pub changed: i64,
}

impl Version {
    pub(crate) fn of(file: &Metadata) -> Version {
        let changed = file.ctime().saturating_mul(1_000_000_000).saturating_add(file.ctime_nsec());
        Version { inode: file.ino(), len: file.len(), modified: modified_ns(file), changed }
    }

    /// `None` if the file is gone.
    pub(crate) fn at(path: &Path) -> Option<Version> {
        fs::metadata(path).ok().as_ref().map(Version::of)
    }

    /// Whether at most the ctime differs, as it does after a link to the file was added or removed.
    pub(crate) fn has_contents_of(self, other: Version) -> bool {
        Version { changed: other.changed, ..self } == other
    }
}

/// Returns the changes since `files` was recorded, sorted by kind and then by first use. Relative paths begin at
/// `project`.
pub(crate) fn since(files: &HostFiles, project: &Path) -> Vec<Change> {
    let mut kinds = BTreeMap::new();

    // Paths that existed may have changed or vanished.
    for path in files.read.keys().chain(files.unread.keys()) {
        if let Some(kind) = compare_file(files, path, &project.join(path)) {
            kinds.insert(path.clone(), kind);
        }
    }
    for (path, link) in &files.links {
        if !fs::read_link(project.join(path)).is_ok_and(|target| target == link.target) {
            kinds.entry(path.clone()).or_insert(ChangeKind::Target);
        }
    }

    // A new file matters only if a run has looked for it, or has listed its directory.
    for (path, errno) in &files.absent {
        if *errno == ENOENT && project.join(path).exists() {
            kinds.insert(path.clone(), ChangeKind::New);
        }
    }
    kinds.extend(new_entries(files, project).into_iter().map(|path| (path, ChangeKind::New)));

    // A path that was not used itself, such as a new file, takes the position of its directory.
    let positions: BTreeMap<&Path, usize> = files.order.iter().map(PathBuf::as_path).zip(0..).collect();
    let first_use = |path: &Path| path.ancestors().find_map(|ancestor| positions.get(ancestor).copied());
    let mut changes = Vec::from_iter(kinds.into_iter().map(|(path, kind)| Change { path, kind }));
    sort::by_key(&mut changes, |change| (change.kind, first_use(&change.path)));
    changes
}

/// The paths that have appeared in the listed directories.
pub(super) fn new_entries(files: &HostFiles, project: &Path) -> Vec<PathBuf> {
    let mut paths = Vec::new();
    for directory in &files.listed {
        let known = files.names_in(directory);
        let names = names_in(&project.join(directory));
        paths.extend(names.iter().filter(|name| !known.contains(name.as_os_str())).map(|name| directory.join(name)));
    }
    paths
}

/// The names in a directory. One that cannot be read counts as empty.
fn names_in(directory: &Path) -> BTreeSet<OsString> {
    fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.file_name()).collect()
}

/// Compares what a run has recorded under `path` with the file or directory that is at `real` now. The record has the
/// hash of a file that was read, and only the length of one that was merely looked up.
fn compare_file(files: &HostFiles, path: &Path, real: &Path) -> Option<ChangeKind> {
    let Ok(now) = fs::metadata(real) else { return Some(ChangeKind::Missing) };
    // Reading a FIFO that has taken its place might never end.
    let has_hash = |hash: &String| (now.is_file() || now.is_dir()) && hash_of(real).is_ok_and(|found| found == *hash);
    let modified = files.modified.get(path);
    let was_runnable = files.runnable.contains(path);
    // A file that is absent from `runnable` may simply not have been examined. Its mode is known only if its time is,
    // since a run records both together.
    let is_mode_known = modified.is_some() || was_runnable;

    if files.read.get(path).is_some_and(|hash| !has_hash(hash)) {
        Some(ChangeKind::Contents)
    } else if is_mode_known && was_runnable != is_runnable(&now) {
        Some(ChangeKind::Mode)
    } else if files.unread.get(path).is_some_and(|len| *len != now.len()) {
        Some(ChangeKind::Length)
    } else if modified.is_some_and(|time| *time != modified_ns(&now)) {
        Some(if now.is_dir() { ChangeKind::TimeOfDirectory } else { ChangeKind::Time })
    } else {
        None
    }
}

/// Whether it is a regular file that its owner may execute (`S_IXUSR`).
pub(crate) fn is_runnable(file: &Metadata) -> bool {
    file.is_file() && file.mode() & 0o100 != 0
}

/// The modification time, in nanoseconds since 1970.
pub(crate) fn modified_ns(file: &Metadata) -> i64 {
    file.mtime().saturating_mul(1_000_000_000).saturating_add(file.mtime_nsec())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_change_is_named() {
        let project = tempfile::tempdir().unwrap();
        let at = |name: &str| project.path().join(name);
        let mut files = HostFiles::default();
        for name in ["./edited", "./removed", "./touched", "./grown"] {
            fs::write(at(name), "1").unwrap();
            files.note_found(name.as_ref(), 1);
        }
        files.note_read("./edited".as_ref(), &hash_of(&at("edited")).unwrap());
        files.note_listed(".".as_ref());
        assert_eq!(since(&files, project.path()), []);

        fs::write(at("edited"), "2").unwrap();
        fs::write(at("grown"), "12").unwrap();
        fs::rename(at("removed"), at("added")).unwrap();
        // Recording another time has the same effect as touching the file.
        files.modified.insert("./touched".into(), 7);
        let changes = Vec::from_iter(since(&files, project.path()).iter().map(Change::to_string));
        assert_eq!(
            changes,
            [
                "`./edited` has other contents",
                "`./removed` is missing",
                "`./added` is new",
                "`./grown` has another length",
                "`./touched` has another modification time"
            ]
        );
    }
}
