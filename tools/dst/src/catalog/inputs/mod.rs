//! The *inputs* of a run are the files, listings and times of the host that its programs have seen.
//!
//! The store, a bundle and the shards of a cluster all keep them as one table, and a directory with the contents:
//!
//! ```text
//! inputs.json                   the table; the store has one for each run instead
//! files/HASH-ID/redis-server    each file that was read, under the hashes of its contents and of its path
//! ```

pub(crate) mod changes;
pub(crate) mod pinned;
pub(crate) mod turn;

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use seedbed::host::{Copies, Executables, Fallback, HostFiles, Places};
use seedbed::{DynSystem, Report};
use serde::{Deserialize, Serialize};
use tempfile::NamedTempFile;

use crate::base::files;
use crate::catalog::hash::hash_of;

/// The name of the file with the table.
pub(crate) const MANIFEST: &str = "inputs.json";
/// The name of the directory with the contents.
pub(crate) const FILES: &str = "files";

/// The table of the inputs of one run, or of several.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Inputs {
    /// The original path of each executable, by name.
    pub executables: BTreeMap<String, PathBuf>,
    /// The project directory and the home directory that the runs had.
    pub places: Places,
    /// The paths that the runs have used, with their hashes and metadata.
    pub files: HostFiles,
}

impl Inputs {
    /// The inputs of a run that was made with the executables of this process. A native run has none.
    pub(crate) fn of_run(system: &dyn DynSystem, report: &Report) -> Option<Inputs> {
        if !report.has_programs() {
            return None;
        }
        let provided = Executables::provided();
        let places = provided.places_of_programs().clone();
        let declared = system.description().executables;
        let mut executables = provided.paths;
        executables.retain(|name, _| declared.iter().any(|executable| executable.name() == name));
        Some(Inputs { executables, places, files: report.measured.host_files.clone() })
    }

    /// Reads the table in a directory.
    ///
    /// # Errors
    ///
    /// If it is missing or damaged.
    pub(crate) fn read(directory: &Path) -> Result<Inputs> {
        let file = directory.join(MANIFEST);
        let name = || format!("`{}`", file.display());
        serde_json::from_slice(&fs::read(&file).with_context(name)?).with_context(name)
    }

    /// Replaces the table in a directory atomically.
    ///
    /// # Errors
    ///
    /// If it cannot be written.
    pub(crate) fn write(&self, directory: &Path) -> Result<()> {
        Ok(files::replace(&directory.join(MANIFEST), serde_json::to_string_pretty(self)? + "\n")?)
    }

    /// Copies the contents that a directory lacks, or has damaged. If one of the `others` has a file, the copy is a
    /// hard link to that one. It is never a link to its original, which might be modified in place later.
    ///
    /// # Errors
    ///
    /// If a file has changed since the run, or cannot be copied.
    pub(crate) fn copy_to(&self, directory: &Path, others: &[PathBuf]) -> Result<()> {
        for (path, hash) in self.files.contents() {
            let copy = copy_in(directory, path, hash);
            if is_intact(&copy, hash) {
                continue;
            }
            let context = || format!("cannot copy `{}` to `{}`", path.display(), copy.display());
            fs::create_dir_all(files::directory(&copy)).with_context(context)?;

            let is_linked = link_from_any(others, path, hash, &copy);
            if is_linked {
                continue;
            }

            // Another command may be reading the copy, so it appears by a rename. It need not be durable, since each
            // reader verifies it.
            let stage = || -> Result<NamedTempFile> {
                let staged = stage_copy(&real_path(path), files::directory(&copy)).with_context(context)?;
                ensure!(is_intact(staged.path(), hash), "`{}` has changed since it was read", path.display());
                Ok(staged)
            };
            // If a pinned file changes during the first attempt, the second one finds its earlier version.
            let staged = stage().or_else(|_| stage())?;
            staged.persist(&copy).with_context(context)?;
        }
        Ok(())
    }

    /// Checks the copies in a directory against their hashes.
    ///
    /// # Errors
    ///
    /// Names the first that is missing, or has other contents.
    pub(crate) fn verify(&self, directory: &Path) -> Result<()> {
        for (path, expected) in self.files.contents() {
            let copy = copy_in(directory, path, expected);
            let found = hash_of(&copy).unwrap_or_else(|error| format!("none: {error}"));
            ensure!(found == *expected, "`{}`: expected the hash {expected}, found {found}", copy.display());
        }
        Ok(())
    }

    /// Makes the later runs of this process use the copies in a directory.
    pub(crate) fn provide(&self, directory: &Path, fallback: Fallback) {
        turn::make_exclusive();
        let places = Places::current();
        // The path must be absolute, because the second process of a comparison has another working directory.
        let directory = places.project.join(directory).join(FILES);
        let copies = Copies { files: self.files.clone(), places: self.places.clone(), directory, fallback };
        Executables { paths: self.executables.clone(), places, copies: Some(Arc::new(copies)) }.provide();
    }
}

/// Whether a file exists, and has this hash.
fn is_intact(file: &Path, hash: &str) -> bool {
    hash_of(file).is_ok_and(|found| found == hash)
}

/// Makes `link` a hard link to an intact copy of `path` in one of the directories. Returns whether that was possible.
fn link_from_any(directories: &[PathBuf], path: &Path, hash: &str, link: &Path) -> bool {
    for directory in directories {
        let existing = copy_in(directory, path, hash);
        if !is_intact(&existing, hash) {
            continue;
        }
        if fs::hard_link(existing, link).is_ok() {
            return true;
        }
    }
    false
}

/// The file with the contents that the runs of this process read for a path: a copy, or else the original.
pub(crate) fn real_path(path: &Path) -> PathBuf {
    let provided = Executables::provided();
    let pinned = if provided.copies.is_none() { pinned::copy_of(path) } else { None };
    pinned.unwrap_or_else(|| provided.real_path(path))
}

/// The permissions of a copy. Other users can read it only if they can read the original.
fn mode_of_copy(original: u32) -> u32 {
    const OWNER_READS_AND_WRITES: u32 = 0o600;
    const GROUP_AND_OTHERS_READ: u32 = 0o044;

    OWNER_READS_AND_WRITES | (original & GROUP_AND_OTHERS_READ)
}

/// Copies a file to a temporary name in a directory.
fn stage_copy(original: &Path, directory: &Path) -> io::Result<NamedTempFile> {
    let mode = mode_of_copy(original.metadata()?.mode());
    let mut staged = files::temporary(mode).tempfile_in(directory)?;
    staged.write_all(&fs::read(original)?)?;
    Ok(staged)
}

/// The path of the copy of a file with this hash, in the store, a bundle or a sweep's directory.
pub(crate) fn copy_in(directory: &Path, path: &Path, hash: &str) -> PathBuf {
    directory.join(FILES).join(Copies::location(path, hash))
}

/// Whether runs use copies in place of the files of the host.
pub(crate) fn are_copies() -> bool {
    Executables::provided().copies.is_some()
}

/// Makes later runs use the files of the host again, if copies were in use.
pub(crate) fn forget() {
    if are_copies() {
        Executables::default().provide();
    }
}
