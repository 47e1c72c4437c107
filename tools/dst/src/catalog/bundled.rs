//! Stores copies of the host files that a run has read in its bundle, and uses them when the bundle is replayed. The
//! run can thus be repeated after a rebuild, or on another host. The layout within the bundle is:
//!
//! ```text
//! programs.json                      the path of each executable, the hash of each file, the names and lengths of the
//!                                    files that the run has found but not read, and the times of mounted files
//! root/usr/bin/redis-server          each file, below its path
//! root/lib/x86_64-linux-gnu/libc.so.6
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};
use std::{fs, io};

use anyhow::{Context, Result, ensure};
use seedbed::host::Executables;
use seedbed::host::image::image_digests;
use seedbed::{DynSystem, Report};
use serde::{Deserialize, Serialize};

use crate::base::exit::BadInput;
use crate::base::files;
use crate::base::observer::{Observer, Silent};
use crate::catalog::executables::{self, DIRECTORY, hash_of};

/// The name of the file that lists the copies.
pub(crate) const MANIFEST: &str = "programs.json";

/// The directory that stands for `/`.
pub(crate) const ROOT: &str = "root";

/// The content of [`MANIFEST`].
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Manifest {
    /// The original path of each executable, by name.
    pub executables: BTreeMap<String, PathBuf>,
    /// The digest of each container image. It is only for the reader.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    images: BTreeMap<String, String>,
    /// The hash of each file or directory that has a copy, by its original path.
    pub files: BTreeMap<PathBuf, String>,
    /// The length of each file that is known to exist, but has no copy.
    #[serde(default)]
    pub unread: BTreeMap<PathBuf, u64>,
    /// The modification times of the originals, in nanoseconds since 1970.
    #[serde(default)]
    pub modified: BTreeMap<PathBuf, i64>,
    /// The target of each symbolic link. Links and execute permissions are recorded here, because the archives of CI
    /// systems lose both.
    #[serde(default)]
    pub links: BTreeMap<PathBuf, PathBuf>,
    /// The files that their owner may execute.
    #[serde(default)]
    pub runnable: BTreeSet<PathBuf>,
    /// The directories whose entries are unknown. Only a snapshot has any.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub unlisted: BTreeSet<PathBuf>,
}

impl Manifest {
    /// Reads the manifest in a directory.
    pub(super) fn read(directory: &Path) -> io::Result<Manifest> {
        Ok(serde_json::from_slice(&fs::read(directory.join(MANIFEST))?)?)
    }

    /// Converts the manifest into the settings that make runs use the copies in `directory`.
    pub(super) fn into_executables(self, directory: &Path) -> io::Result<Executables> {
        Ok(Executables {
            paths: self.executables,
            // The path must be absolute, because the second process of a comparison has another working directory.
            root: Some(std::path::absolute(directory.join(ROOT))?),
            unread: self.unread.into(),
            modified: self.modified.into(),
            links: self.links.into(),
            runnable: self.runnable.into(),
            unlisted: self.unlisted.into(),
            ..Default::default()
        })
    }
}

/// Copies the host files that a run has read into its bundle. If one of the `others` bundles already has the same file,
/// the copy is a hard link to that one. A copy is never a link to its original, which might be modified in place later.
///
/// # Errors
///
/// If a file has changed since the run, or cannot be copied.
pub(crate) fn write(bundle: &Path, system: &dyn DynSystem, report: &Report, others: &[PathBuf]) -> Result<()> {
    if !report.has_programs() {
        return Ok(());
    }
    for (path, expected) in &report.programs.files.read {
        let shown = path.display();
        ensure!(stays_below(path), "`{shown}` is outside the working directory; mount it by its absolute path");
        let copy = copy_in(bundle, path);
        fs::create_dir_all(if expected == DIRECTORY { &copy } else { files::directory(&copy) })?;
        let is_same = |copy: &Path| hash_of(copy).is_ok_and(|found| found == *expected);
        // The copy already exists if it is a directory, or if an earlier path with `..` has led to the same file.
        if is_same(&copy) {
            continue;
        }

        let mut twins = others.iter().map(|other| copy_in(other, path)).filter(|twin| is_same(twin));
        let is_linked = twins.any(|twin| fs::hard_link(twin, &copy).is_ok());
        if !is_linked {
            fs::copy(path, &copy).with_context(|| format!("cannot copy `{shown}`"))?;
            ensure!(is_same(&copy), "`{shown}` changed during the sweep");
        }
    }

    let executables = executables::prepare([system], &Silent)?;
    let manifest = Manifest {
        images: image_digests(executables.iter()),
        executables,
        files: report.programs.files.read.clone(),
        unread: report.programs.files.unread.clone(),
        modified: report.programs.files.modified.clone(),
        links: report.programs.files.links.clone(),
        unlisted: BTreeSet::new(),
        runnable: report.programs.files.modified.keys().filter(|path| is_runnable(path)).cloned().collect(),
    };
    Ok(fs::write(bundle.join(MANIFEST), serde_json::to_string_pretty(&manifest)? + "\n")?)
}

/// Whether a path leads to a regular file that its owner may execute (`S_IXUSR`).
pub(super) fn is_runnable(path: &Path) -> bool {
    path.metadata().is_ok_and(|file| file.is_file() && file.mode() & 0o100 != 0)
}

/// The path of the copy of a host file within a bundle or a snapshot.
pub(super) fn copy_in(bundle: &Path, path: &Path) -> PathBuf {
    bundle.join(ROOT).join(path.strip_prefix("/").unwrap_or(path))
}

/// Whether no `..` leads above the beginning of the path.
pub(super) fn stays_below(path: &Path) -> bool {
    let step = |depth: usize, component| match component {
        Component::ParentDir => depth.checked_sub(1),
        Component::Normal(_) => Some(depth + 1),
        _ => Some(depth),
    };
    path.components().try_fold(0, step).is_some()
}

/// Chooses the programs with which a scenario file runs. A file in a bundle uses the bundle's copies, unless
/// `is_current` (`--current-build`) is set. Any other file uses the system's current executables. If the chosen files
/// differ from those that the bundle's run has read, a note lists them.
///
/// # Errors
///
/// If the bundle is damaged, or as [`executables::prepare`].
pub(crate) fn choose(scenario: &Path, system: &dyn DynSystem, is_current: bool, observer: &dyn Observer) -> Result<()> {
    forget();
    let bundle = files::directory(scenario);
    if system.description().executables.is_empty() || !bundle.join(MANIFEST).exists() {
        return executables::prepare([system], observer).map(drop);
    }
    executables::check_host(&system.description())?;
    let damaged = |file: &Path, why: &dyn std::fmt::Display| {
        let title = format!("the bundle `{}` is damaged: `{}`: {why}", bundle.display(), file.display());
        BadInput::error(title, "copy the whole bundle directory, or run with --current-build")
    };
    let manifest = Manifest::read(bundle).map_err(|error| damaged(&bundle.join(MANIFEST), &error))?;
    let current = if is_current { Some(executables::prepare([system], observer)?) } else { None };

    let mut changed = String::new();
    for (path, expected) in &manifest.files {
        let name = manifest.executables.iter().find(|(_, of)| *of == path).map(|(name, _)| name);
        let file = match &current {
            Some(current) => name.and_then(|name| current.get(name)).unwrap_or(path).clone(),
            None => copy_in(bundle, path),
        };
        match hash_of(&file) {
            Ok(found) if found == *expected => {}
            Err(error) if !is_current => return Err(damaged(&file, &error)),
            _ => changed += &format!("\n  {}", file.display()),
        }
    }

    if !is_current {
        observer
            .say(&format!("using the programs stored in `{}`; add --current-build to test a fix\n", bundle.display()));
        manifest.into_executables(bundle)?.provide();
    }
    if !changed.is_empty() {
        observer.say(&format!(
            "note: these files differ from the ones in the bundle, so this is a different run:{changed}\n"
        ));
    }
    Ok(())
}

/// Makes later runs use the files of the host again, if a bundle's copies were in use.
pub(crate) fn forget() {
    if Executables::provided().root.is_some() {
        Executables::default().provide();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_copy_lies_outside_of_its_bundle() {
        assert!(["/opt/bin/../lib/a.so", "conf/a", "./conf/../a"].iter().all(|path| stays_below(Path::new(path))));
        assert!(!["../a", "/opt/../../a", "./conf/../../a"].iter().any(|path| stays_below(Path::new(path))));
    }
}
