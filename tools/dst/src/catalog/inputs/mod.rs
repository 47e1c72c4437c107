//! The *inputs* of a run are the files, listings and times of the host that its programs have seen.
//!
//! The store, a bundle and the shards of a cluster all keep them as one table, and a directory with the contents:
//!
//! ```text
//! inputs.json                   the table; the store has one for each run instead
//! files/HASH-ID/redis-server    each file that was read, under the hashes of its contents and of its path
//! ```
//!
//! A bundle is meant to be shared, so it has only the hashes of the [`private`] files, and its copies have names that
//! the artifacts of a CI system accept.

pub(crate) mod changes;
pub(crate) mod pinned;
pub mod private;
pub(crate) mod turn;

use std::collections::{BTreeMap, BTreeSet};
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
use crate::base::format::{self, Versioned};
use crate::catalog::hash::hash_of;

/// The name of the file with the table.
pub(crate) const MANIFEST: &str = "inputs.json";
/// The name of the directory with the contents.
pub(crate) const FILES: &str = "files";

/// The version of that file. Version 2 has added `omitted`, and version 3 `renamed`.
const FORMAT: u32 = 3;

/// The characters that Windows forbids in a name, beside control characters. GitHub refuses a whole artifact for one of
/// them, except for the backslash, which separates directories in some archives.
const NOT_PORTABLE: [char; 8] = ['"', ':', '<', '>', '|', '*', '?', '\\'];

/// The table of the inputs of one run, or of several.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Inputs {
    /// The original path of each executable, by name.
    pub executables: BTreeMap<String, PathBuf>,
    /// The project directory and the home directory that the runs had.
    pub places: Places,
    /// The paths that the runs have used, with their hashes and metadata.
    pub files: HostFiles,
    /// The files that were read, but whose contents are not kept.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub omitted: BTreeSet<PathBuf>,
    /// The name of each copy that does not have the name of its original.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub renamed: BTreeMap<PathBuf, String>,
    /// The errors of Git for which some files are omitted although they may be public.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub git_errors: BTreeSet<String>,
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
        Some(Inputs { executables, places, files: report.measured.host_files.clone(), ..Inputs::default() })
    }

    /// Reads the table in a directory.
    ///
    /// # Errors
    ///
    /// If it is missing or damaged, or has an unknown format.
    pub(crate) fn read(directory: &Path) -> Result<Inputs> {
        Inputs::check_format(directory)?;
        let file = directory.join(MANIFEST);
        let name = || format!("`{}`", file.display());
        serde_json::from_slice(&fs::read(&file).with_context(name)?).with_context(name)
    }

    /// Checks the version of the table in a directory, if there is one.
    ///
    /// # Errors
    ///
    /// If it is unknown.
    pub(crate) fn check_format(directory: &Path) -> Result<()> {
        let file = directory.join(MANIFEST);
        format::check_json(&fs::read(&file).unwrap_or_default(), FORMAT, &file)
    }

    /// The files whose contents are kept, with their hashes.
    fn kept(&self) -> impl Iterator<Item = (&PathBuf, &String)> {
        self.files.contents().filter(|(path, _)| !self.omitted.contains(*path))
    }

    /// Chooses other names for the copies that an artifact could not hold. Each copy has a directory of its own, so no
    /// two names collide.
    pub(crate) fn make_portable(&mut self) {
        let is_refused = |c: char| c.is_ascii_control() || NOT_PORTABLE.contains(&c);
        let rename = |(path, _): (&PathBuf, &String)| {
            let name = path.file_name()?.to_str().filter(|name| name.contains(is_refused))?;
            Some((path.clone(), name.replace(is_refused, "_")))
        };
        self.renamed = self.kept().filter_map(rename).collect();
    }

    /// The path of the copy of a file with this hash, in the directory of this table.
    fn copy_in(&self, directory: &Path, path: &Path, hash: &str) -> PathBuf {
        let mut copy = copy_in(directory, path, hash);
        if let Some(name) = self.renamed.get(path) {
            copy.set_file_name(name);
        }
        copy
    }

    /// The place on this host that corresponds to a path of the runs: the same place within the project, or else within
    /// the home directory, or else that very path. If no such file exists, it is the first of these.
    pub(crate) fn on_this_host(&self, path: &Path) -> PathBuf {
        let now = Places::current();
        let original = self.places.project.join(path);
        // A file beside the project, such as in its workspace, moves with it.
        let mut parents = self.places.project.ancestors().zip(now.project.ancestors());
        let moved = parents.find_map(|(then, now)| Some(now.join(original.strip_prefix(then).ok()?)));

        let mut candidates = Vec::from_iter(moved);
        candidates.extend(original.strip_prefix(&self.places.home).map(|within| now.home.join(within)));
        candidates.push(original);
        let existing = candidates.iter().position(|candidate| candidate.is_file());
        candidates.swap_remove(existing.unwrap_or(0))
    }

    /// Replaces the table in a directory atomically.
    ///
    /// # Errors
    ///
    /// If it cannot be written.
    pub(crate) fn write(&self, directory: &Path) -> Result<()> {
        let json = serde_json::to_string_pretty(&Versioned { format: FORMAT, contents: self })?;
        Ok(files::replace(&directory.join(MANIFEST), json + "\n")?)
    }

    /// Copies the contents that a directory lacks, or has damaged. If one of the `others` has a file, the copy is a
    /// hard link to that one. It is never a link to its original, which might be modified in place later.
    ///
    /// # Errors
    ///
    /// If a file has changed since the run, or cannot be copied.
    pub(crate) fn copy_to(&self, directory: &Path, others: &[PathBuf]) -> Result<()> {
        self.copy_closing(&BTreeSet::new(), directory, others)
    }

    /// As [`Inputs::copy_to`], for a directory that other users can enter. They cannot read the private files there.
    ///
    /// # Errors
    ///
    /// As [`Inputs::copy_to`].
    pub(crate) fn copy_to_shared(&self, directory: &Path) -> Result<()> {
        self.copy_closing(&private::find(self).files, directory, &[])
    }

    /// Makes the copies. Only the owner can read those of the `closed` files.
    fn copy_closing(&self, closed: &BTreeSet<PathBuf>, directory: &Path, others: &[PathBuf]) -> Result<()> {
        for (path, hash) in self.kept() {
            let copy = self.copy_in(directory, path, hash);
            if is_intact(&copy, hash) {
                continue;
            }
            let context = || format!("cannot copy `{}` to `{}`", path.display(), copy.display());
            fs::create_dir_all(files::directory(&copy)).with_context(context)?;

            let is_linked = link_from_any(others.iter().map(|other| self.copy_in(other, path, hash)), hash, &copy);
            if is_linked {
                continue;
            }

            // Another command may be reading the copy, so it appears by a rename. It need not be durable, since each
            // reader verifies it.
            let stage = || -> Result<NamedTempFile> {
                let staged = stage_copy(&real_path(path), files::directory(&copy), closed.contains(path))
                    .with_context(context)?;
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
        for (path, expected) in self.kept() {
            let copy = self.copy_in(directory, path, expected);
            let found = hash_of(&copy).unwrap_or_else(|error| format!("none: {error}"));
            ensure!(found == *expected, "`{}`: expected the hash {expected}, found {found}", copy.display());
        }
        Ok(())
    }

    /// Makes the later runs of this process use the copies in a directory, and this host's versions of the omitted
    /// files.
    pub(crate) fn provide(&self, directory: &Path, fallback: Fallback) {
        turn::make_exclusive();
        let places = Places::current();
        // The path must be absolute, because the second process of a comparison has another working directory.
        let directory = places.project.join(directory);
        let mut substitutes =
            BTreeMap::from_iter(self.omitted.iter().map(|path| (path.clone(), self.on_this_host(path))));
        for (path, hash) in self.kept().filter(|(path, _)| self.renamed.contains_key(*path)) {
            substitutes.insert(path.clone(), self.copy_in(&directory, path, hash));
        }
        let directory = directory.join(FILES);
        let copies =
            Copies { files: self.files.clone(), places: self.places.clone(), directory, substitutes, fallback };
        Executables { paths: self.executables.clone(), places, copies: Some(Arc::new(copies)) }.provide();
    }
}

/// Whether a file exists, and has this hash.
pub(crate) fn is_intact(file: &Path, hash: &str) -> bool {
    hash_of(file).is_ok_and(|found| found == hash)
}

/// Makes `link` a hard link to one of the copies that is intact. Returns whether that was possible.
fn link_from_any(copies: impl Iterator<Item = PathBuf>, hash: &str, link: &Path) -> bool {
    for existing in copies {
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
fn stage_copy(original: &Path, directory: &Path, is_closed: bool) -> io::Result<NamedTempFile> {
    let mode = mode_of_copy(if is_closed { 0 } else { original.metadata()?.mode() });
    let mut staged = files::temporary(mode).tempfile_in(directory)?;
    staged.write_all(&fs::read(original)?)?;
    Ok(staged)
}

/// The path of the copy of a file with this hash, if it has kept its name, as all in the store do.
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
