//! Detects that a host file has changed while a command makes runs with it. The runs before and after the change would
//! test different things, and a run during the change may crash.
//!
//! The files of the project are [pinned], so such a run is repeated with their earlier versions. There are no copies
//! of installed files, such as `/etc/ld.so.cache`, so a change of one stops the command.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use seedbed::host::Executables;
use seedbed::{Outcome, Report};

use super::task::Task;
use super::{RunResult, death};
use crate::catalog::hash::hash_of;
use crate::catalog::inputs::changes::{Version, stop_message};
use crate::catalog::inputs::pinned::scope::Scope;
use crate::catalog::inputs::pinned::{self, Comparison, Overlay};

struct Seen {
    version: Option<Version>,
    /// The hash of the contents, once a run has reported it.
    hash: Option<String>,
}

/// The unpinned files of all runs of this process, which executes one command.
static SEEN: Mutex<BTreeMap<PathBuf, Seen>> = Mutex::new(BTreeMap::new());

fn seen<'a>(all: &'a mut BTreeMap<PathBuf, Seen>, path: &Path) -> &'a mut Seen {
    all.entry(path.to_owned()).or_insert_with(|| Seen { version: Version::at(path), hash: None })
}

/// The files that the workers of a command use.
pub(super) struct Watched {
    executables: Executables,
    /// The paths that are pinned, if any are.
    scope: Option<Scope>,
}

impl Watched {
    /// Records the versions of the executables before the first run, which may die before it can report its files.
    pub(super) fn new(executables: &Executables, tasks: &[Task<'_>]) -> Watched {
        let watched = Watched { executables: executables.clone(), scope: Scope::of_runs(executables) };
        if watched.scope.is_some() {
            pinned::pin(executables, tasks.iter().map(|task| (&task.scenario, task.system)));
        }
        let mut all = SEEN.lock().unwrap_or_else(PoisonError::into_inner);
        for path in executables.paths.values().filter(|path| !watched.is_pinned(path)) {
            seen(&mut all, &watched.real(path));
        }
        watched
    }

    fn is_pinned(&self, path: &Path) -> bool {
        self.scope.as_ref().is_some_and(|scope| scope.contains(path))
    }

    /// The copies with which a worker must start now.
    pub(super) fn overlay(&self) -> Overlay {
        match self.scope {
            Some(_) => pinned::overlay(),
            None => Overlay { generation: 0, copies: self.executables.copies.clone() },
        }
    }

    /// Whether a worker with the overlay of this generation would see a change.
    pub(super) fn is_outdated(&self, generation: u64) -> bool {
        self.scope.is_some() && !matches!(pinned::compare_host(generation), Comparison::Same)
    }

    /// Checks the files after a run, whose worker had the overlay of this generation.
    pub(super) fn check(&self, result: &RunResult, generation: u64) -> Comparison {
        let report = match result {
            RunResult::Ended(report) => Some(&**report),
            _ => None,
        };
        if report.is_some_and(|report| !report.has_programs() && report.outcome == Outcome::Pass) {
            return Comparison::Same;
        }
        if let Err(why) = self.check_unpinned(report) {
            return Comparison::Lost(why);
        }
        if self.scope.is_none() {
            return Comparison::Same;
        }

        if let Some(report) = report {
            let has_passed = report.outcome == Outcome::Pass;
            let comparison = pinned::compare_run(&report.measured.host_files, generation, has_passed);
            // A run that has ended its process may not have reported its files.
            if !matches!(comparison, Comparison::Same) || !death::is_death(report) {
                return comparison;
            }
        }
        match (pinned::compare_host(generation), result) {
            (Comparison::Same, RunResult::NotCopied { file, .. }) => Comparison::Lost(stop_message(file)),
            (comparison, _) => comparison,
        }
    }

    /// The file that runs actually read for `path`, which is its copy if there is one.
    fn real(&self, path: &Path) -> PathBuf {
        self.executables.copies.as_ref().and_then(|copies| copies.copy_of(path)).unwrap_or_else(|| path.to_owned())
    }

    /// Checks the files that are not pinned. That includes those of earlier runs, since a run does not report a file
    /// that it no longer finds. The error names a file that has changed.
    fn check_unpinned(&self, report: Option<&Report>) -> Result<(), String> {
        let mut all = SEEN.lock().unwrap_or_else(PoisonError::into_inner);
        let read = report.iter().flat_map(|report| report.programs.files.contents());
        for (path, hash) in read.filter(|(path, _)| !self.is_pinned(path)) {
            let path = self.real(path);
            let first_hash = seen(&mut all, &path).hash.get_or_insert_with(|| hash.clone());
            if first_hash != hash {
                return Err(stop_message(&path));
            }
        }

        let has_passed = report.is_some_and(|report| report.outcome == Outcome::Pass && !death::is_death(report));
        for (path, seen) in all.iter_mut() {
            let version = Version::at(path);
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
                return Err(stop_message(path));
            }
            seen.version = version;
        }
        Ok(())
    }
}
