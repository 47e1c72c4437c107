//! *Pins* the files of the project: all runs of a command see each of them as the command first found it, so that the
//! user can edit and rebuild meanwhile.
//!
//! The method is optimistic. Workers read the originals, and the command compares what each run has seen with its
//! record. If they differ, it discards the run, and makes a new [`Overlay`]: the record, with copies of the files that
//! have changed. Workers that have an older overlay are replaced. While nothing changes, nothing is written to disk.
//!
//! | module | contents |
//! |---|---|
//! | `scope` | which paths are pinned |
//! | `backup` | keeps the contents of one version of a file |
//! | `directory` | the temporary directory with the copies |
//! | `tree` | the record of the files, directories and links |
//! | `project` | compares runs with the record, and makes the overlays |

mod backup;
mod directory;
mod project;
pub(crate) mod scope;
#[cfg(test)]
mod tests;
mod tree;

use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use seedbed::host::{Executables, HostFiles};
use seedbed::{DynSystem, Scenario};

use super::changes::Change;
use project::Project;
pub(crate) use project::{Comparison, Overlay};

/// The pinned files of this process, which executes one command.
static PROJECT: Mutex<Option<Project>> = Mutex::new(None);

/// The directory of the store, if there is one.
static STORE: OnceLock<PathBuf> = OnceLock::new();

fn lock() -> MutexGuard<'static, Option<Project>> {
    PROJECT.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Names the store, which takes the copies, and whose saved inputs serve as further backups.
pub(crate) fn use_store(directory: &Path) {
    STORE.get_or_init(|| directory.to_owned());
}

/// Pins the executables, and the mounts of the scenarios. Other files are pinned when a run first uses them.
pub(crate) fn pin<'a>(executables: &Executables, scenarios: impl Iterator<Item = (&'a Scenario, &'a dyn DynSystem)>) {
    let mut project = lock();
    let project = project.get_or_insert_with(|| Project::new(executables));
    project.pin_executables(executables);
    for (scenario, system) in scenarios {
        project.pin_scenario(scenario, system);
    }
}

/// Backs up the files that were pinned since the last call. Without that, a change can only be detected.
pub(crate) fn back_up() {
    if let Some(project) = &mut *lock() {
        project.back_up();
    }
}

/// The overlay that workers must have now.
pub(crate) fn overlay() -> Overlay {
    lock().as_ref().map(Project::overlay).unwrap_or_default()
}

/// Compares the files of a run, whose worker had the overlay of this generation, with the pinned ones.
pub(crate) fn compare_run(files: &HostFiles, generation: u64, has_passed: bool) -> Comparison {
    lock().as_mut().map_or(Comparison::Same, |project| project.compare_run(files, generation, has_passed))
}

/// As [`compare_run`], for a run whose files are unknown. It compares all pinned files with the host.
pub(crate) fn compare_host(generation: u64) -> Comparison {
    lock().as_mut().map_or(Comparison::Same, |project| project.compare_host(generation))
}

/// Whether runs find something at a path, even if it has been removed from the host.
pub(crate) fn exists(path: &Path) -> bool {
    lock().as_ref().is_some_and(|project| project.exists(path))
}

/// The copy of a pinned file, if the original has changed.
pub(super) fn copy_of(path: &Path) -> Option<PathBuf> {
    lock().as_mut()?.copy_if_changed(path)
}

/// What has changed on the host, among the scenarios and the files that the runs of this command have used.
pub(crate) fn changes() -> Vec<Change> {
    lock().as_ref().map(Project::changes).unwrap_or_default()
}

/// Forgets all pinned files, and removes their copies.
pub(crate) fn release() {
    *lock() = None;
}
