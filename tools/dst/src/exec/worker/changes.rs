//! Detects that a host file has changed while a command makes runs with it: an executable, a library,
//! `/etc/ld.so.cache` or a mounted file. The runs before and after the change test different things, and a run during
//! the change may crash. Their results would be misleading, so the command stops instead.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use seedbed::host::Executables;
use seedbed::{Outcome, Report};

use super::death;
use crate::catalog::executables::{DIRECTORY, hash_of};

/// The fields of stat(2) that reveal a change of a file without reading it.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Version {
    inode: u64,
    len: u64,
    /// The mtime, in seconds and nanoseconds.
    modified: (i64, i64),
    /// The ctime, in seconds and nanoseconds.
    changed: (i64, i64),
}

impl Version {
    /// `None` if the file is gone.
    fn of(path: &Path) -> Option<Version> {
        let file = fs::metadata(path).ok()?;
        let modified = (file.mtime(), file.mtime_nsec());
        let changed = (file.ctime(), file.ctime_nsec());
        Some(Version { inode: file.ino(), len: file.len(), modified, changed })
    }
}

struct Seen {
    version: Option<Version>,
    /// The hash of the contents, once a run has reported it.
    hash: Option<String>,
}

/// The files of all runs of this process, which executes one command.
static SEEN: Mutex<BTreeMap<PathBuf, Seen>> = Mutex::new(BTreeMap::new());

fn seen<'a>(all: &'a mut BTreeMap<PathBuf, Seen>, path: &Path) -> &'a mut Seen {
    all.entry(path.to_owned()).or_insert_with(|| Seen { version: Version::of(path), hash: None })
}

/// The files that the workers of a command use.
pub(super) struct Watched {
    executables: Executables,
}

impl Watched {
    /// Records the versions of the executables before the first run, which may die before it can report its files.
    pub(super) fn new(executables: &Executables) -> Watched {
        let watched = Watched { executables: executables.clone() };
        let mut all = SEEN.lock().unwrap_or_else(PoisonError::into_inner);
        for path in executables.paths.values() {
            seen(&mut all, &watched.real(path));
        }
        watched
    }

    /// The file that runs actually read for `path`, which is its copy if there is one.
    fn real(&self, path: &Path) -> PathBuf {
        self.executables.copies.as_ref().and_then(|copies| copies.copy_of(path)).unwrap_or_else(|| path.to_owned())
    }

    /// Checks the files after a run. That includes the files of earlier runs, since a run does not report a file that
    /// it no longer finds.
    ///
    /// # Errors
    ///
    /// Names a file that has changed.
    pub(super) fn check(&self, report: Option<&Report>) -> Result<(), String> {
        if report.is_some_and(|report| !report.has_programs() && report.outcome == Outcome::Pass) {
            return Ok(());
        }
        let changed = |path: &Path| {
            let help = "run the command again when no build, upgrade or editor is writing to the file";
            format!("`{}` changed while runs were using it; {help}", path.display())
        };
        let mut all = SEEN.lock().unwrap_or_else(PoisonError::into_inner);
        for (path, hash) in
            report.iter().flat_map(|report| &report.programs.files.read).filter(|(_, hash)| *hash != DIRECTORY)
        {
            let path = self.real(path);
            let first_hash = seen(&mut all, &path).hash.get_or_insert_with(|| hash.clone());
            if first_hash != hash {
                return Err(changed(&path));
            }
        }

        let has_passed = report.is_some_and(|report| report.outcome == Outcome::Pass && !death::is_death(report));
        for (path, seen) in all.iter_mut() {
            let version = Version::of(path);
            if version == seen.version {
                continue;
            }
            // Writing the same bytes in place truncates the file first, which breaks a program that has mapped it.
            // So a rewrite may have caused a failure even if the hash is unchanged.
            let is_rewritten = match (seen.version, version) {
                (Some(old), Some(new)) => old.inode == new.inode && old.modified != new.modified,
                _ => false,
            };
            let differs = |hash: &String| hash_of(path).ok().as_ref() != Some(hash);
            if version.is_none() || (is_rewritten && !has_passed) || seen.hash.as_ref().is_some_and(differs) {
                return Err(changed(path));
            }
            seen.version = version;
        }
        Ok(())
    }
}
