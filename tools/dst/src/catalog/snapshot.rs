//! The snapshot of a sweep: copies of the host files that its programs need, so that shards on other machines run the
//! same programs. It is unrelated to the snapshots that a worker makes by forking.
//!
//! The layout is that of a [bundle's programs](super::bundled). A bundle serves one known run, but a snapshot serves
//! runs that have not been made yet. So besides the files that it *copies*, it *lists* files that those runs are likely
//! to look for, with their metadata only. A run stops with an error if it reads a file that is only listed, or looks
//! into a directory whose entries were not listed. The sweep then adds that file, and resubmits the shard.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::Result;
use seedbed::Report;
use seedbed::host::Executables;

use super::bundled::{MANIFEST, Manifest, copy_in, is_runnable, stays_below};
use super::executables::{Built, DIRECTORY, hash_of};
use crate::base::exit::BadInput;
use crate::base::files;

/// A mount of at most this many bytes is copied completely. Most files of a larger one, such as `/usr/lib`, are never
/// read.
const MAX_COPIED_MOUNT: u64 = 256 << 20;

/// The directories of the standard `PATH` and their parents, whose entries are always listed.
const SYSTEM_DIRECTORIES: [&str; 6] =
    ["/usr", "/usr/local", "/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin"];

/// The top-level directories of commands and libraries. On most distributions they are symbolic links into `/usr`.
const SYSTEM_LINKS: [&str; 4] = ["/bin", "/sbin", "/lib", "/lib64"];

/// The snapshot in the directory of a sweep.
pub(crate) struct Snapshot {
    directory: PathBuf,
    manifest: Manifest,
}

impl Snapshot {
    /// Whether the directory has a snapshot.
    pub(crate) fn exists(directory: &Path) -> bool {
        directory.join(MANIFEST).exists()
    }

    /// The snapshot of a directory, which is empty if there is none yet.
    ///
    /// # Errors
    ///
    /// If its manifest cannot be read.
    pub(crate) fn open(directory: &Path) -> Result<Snapshot> {
        let manifest = if Snapshot::exists(directory) {
            Manifest::read(directory).map_err(|error| damaged(&directory.join(MANIFEST), &error.to_string()))?
        } else {
            Manifest::default()
        };
        Ok(Snapshot { directory: directory.to_owned(), manifest })
    }

    /// Checks that this host still has the files that were copied.
    ///
    /// # Errors
    ///
    /// If one has changed, so that the results of the sweep are about other programs.
    pub(crate) fn check_originals(&self) -> Result<()> {
        let Some((path, how)) = self.first_mismatch(Path::to_owned) else { return Ok(()) };
        let sweep = self.directory.display();
        let title = format!("`{}` has changed since the sweep `{sweep}` began: {how}", path.display());
        Err(BadInput::error(title, "restore the file, or remove the sweep's directory to start over"))
    }

    /// Checks that the copies have the hashes in the manifest.
    ///
    /// # Errors
    ///
    /// If one is missing, or has other contents.
    pub(crate) fn check_copies(&self) -> Result<()> {
        match self.first_mismatch(|path| copy_in(&self.directory, path)) {
            Some((copy, how)) => Err(damaged(&copy, &how)),
            None => Ok(()),
        }
    }

    /// Returns the first file whose hash is not the one in the manifest, with a description of the difference.
    /// `locate` maps a path in the manifest to the file to check.
    fn first_mismatch(&self, locate: impl Fn(&Path) -> PathBuf) -> Option<(PathBuf, String)> {
        for (path, expected) in self.manifest.files.iter().filter(|(_, hash)| *hash != DIRECTORY) {
            let file = locate(path);
            let found = hash_of(&file).unwrap_or_else(|error| format!("none: {error}"));
            if found != *expected {
                return Some((file, format!("expected the hash {expected}, found {found}")));
            }
        }
        None
    }

    /// Converts the snapshot into the settings that make runs use its copies instead of the files of their host.
    ///
    /// # Errors
    ///
    /// If the working directory is gone.
    pub(crate) fn into_executables(self) -> Result<Executables> {
        Ok(self.manifest.into_executables(&self.directory)?)
    }

    /// Adds an executable.
    pub(crate) fn add_executable(&mut self, name: &str, Built { path, hash }: &Built) {
        self.manifest.executables.insert(name.to_owned(), path.clone());
        self.manifest.files.insert(path.clone(), hash.clone());
    }

    /// Marks a file or directory to be copied by [`Snapshot::write`], unless it cannot be read.
    pub(crate) fn add_file(&mut self, path: &Path) {
        if !self.has_copy(path)
            && let Ok(hash) = hash_of(path)
        {
            self.manifest.files.insert(path.to_owned(), hash);
        }
    }

    /// Whether a file is copied, as opposed to only listed.
    pub(crate) fn has_copy(&self, path: &Path) -> bool {
        self.manifest.files.contains_key(path)
    }

    /// Adds the files that a run has read, and lists those that it has only looked up.
    pub(crate) fn add_run(&mut self, report: &Report) {
        self.manifest.files.extend(report.programs.files.read.clone());
        self.manifest.unread.extend(report.programs.files.unread.clone());
        self.manifest.modified.extend(report.programs.files.modified.clone());
        self.manifest.links.extend(report.programs.files.links.clone());
    }

    /// Lists the files that other runs are likely to look for: the entries of [`SYSTEM_DIRECTORIES`], of each directory
    /// added so far, and of each directory that contains an added file. The last group covers the shared libraries that
    /// lie next to those that the trial runs have loaded.
    pub(crate) fn list_neighbours(&mut self) {
        let directory_of = |(path, hash): (&PathBuf, &String)| match hash.as_str() {
            DIRECTORY => Some(path.clone()),
            _ => path.parent().filter(|_| path.is_absolute()).map(Path::to_owned),
        };
        let directories =
            self.manifest.files.iter().filter_map(directory_of).chain(SYSTEM_DIRECTORIES.map(PathBuf::from));
        for directory in BTreeSet::from_iter(directories) {
            self.add_file(&directory);
            for path in entries(&directory) {
                self.list(path);
            }
        }
        for path in SYSTEM_LINKS {
            self.list(path.into());
        }
    }

    /// Records the metadata of a path, without copying its contents. A symbolic link to a file is recorded both as a
    /// link and as a file, because the dynamic linker follows the links of the host.
    fn list(&mut self, path: PathBuf) {
        let target = fs::read_link(&path).ok().filter(|target| target.to_str().is_some());
        if let Ok(file) = fs::metadata(&path) {
            if file.is_file() {
                self.manifest.unread.insert(path.clone(), file.len());
            } else if file.is_dir() && target.is_none() {
                self.manifest.unlisted.insert(path.clone());
            }
        }
        if let Ok(own) = fs::symlink_metadata(&path) {
            let modified = own.mtime().saturating_mul(1_000_000_000).saturating_add(own.mtime_nsec());
            self.manifest.modified.entry(path.clone()).or_insert(modified);
        }
        if let Some(target) = target {
            self.manifest.links.insert(path, target);
        }
    }

    /// Lists everything in a mount, and also copies its files unless they exceed [`MAX_COPIED_MOUNT`].
    pub(crate) fn add_mount(&mut self, mount: &Path) {
        // A mount may contain the snapshot, which must not be copied into itself.
        let excluded = Vec::from_iter(fs::metadata(&self.directory).map(|own| (own.dev(), own.ino())));
        let mut found = Vec::new();
        walk(mount.iter().collect(), &excluded, &mut found);
        let is_small = found.iter().map(|(_, file)| file.len()).sum::<u64>() <= MAX_COPIED_MOUNT;
        for (path, file) in found {
            // `file` describes a symbolic link itself, whereas `path.is_file()` follows it. A link to a file in the
            // same mount is copied like a file, because the dynamic linker reads a library through its link.
            let is_file_of_mount = || path.is_file() && (file.is_file() || is_within(&path, mount));
            if file.is_dir() || (is_small && is_file_of_mount()) {
                self.add_file(&path);
            }
            self.list(path);
        }
    }

    /// Copies the added files, and then replaces the manifest atomically, so that shards which use the earlier manifest
    /// are not disturbed.
    ///
    /// # Errors
    ///
    /// If a file cannot be copied, or has changed meanwhile.
    pub(crate) fn write(&mut self) -> Result<()> {
        let Manifest { files, unread, modified, unlisted, runnable, .. } = &mut self.manifest;
        for (path, hash) in &*files {
            copy(path, hash, &self.directory)?;
        }
        unread.retain(|path, _| !files.contains_key(path));
        unlisted.retain(|path| !files.contains_key(path));
        *runnable = modified.keys().filter(|path| is_runnable(path)).cloned().collect();
        Ok(files::replace(&self.directory.join(MANIFEST), serde_json::to_string(&self.manifest)? + "\n")?)
    }
}

fn damaged(file: &Path, how: &str) -> anyhow::Error {
    let title = format!("the sweep's copy of its programs is damaged: `{}`: {how}", file.display());
    BadInput::error(title, "remove that file, and rerun the `cargo dst sweep` command that wrote it")
}

/// Copies a file into the snapshot in `directory` unless it is there already, and checks the hash of the copy.
fn copy(path: &Path, hash: &str, directory: &Path) -> Result<()> {
    let copy = copy_in(directory, path);
    let shown = path.display();
    if !stays_below(path) {
        let title = format!("expected a mount within the working directory, found `{shown}`");
        return Err(BadInput::error(title, "mount it by its absolute path, so that it can be copied for the shards"));
    }
    let is_copied = || hash_of(&copy).is_ok_and(|found| found == hash);
    if is_copied() {
        return Ok(());
    }
    let written = match hash {
        DIRECTORY => fs::create_dir_all(&copy),
        _ => fs::create_dir_all(files::directory(&copy)).and_then(|()| files::replace(&copy, fs::read(path)?)),
    };
    if let Err(error) = written {
        let title = format!("cannot copy `{shown}` to `{}`: {error}", copy.display());
        return Err(BadInput::error(
            title,
            "the shards need this file; free up space in --results, or mount fewer files",
        ));
    }
    if !is_copied() {
        let help = "run the command again when no build, upgrade or editor is writing to the file";
        return Err(BadInput::error(format!("`{shown}` changed while it was being copied for the shards"), help));
    }
    Ok(())
}

/// Whether a path leads to something inside of a directory.
fn is_within(path: &Path, directory: &Path) -> bool {
    path.canonicalize().is_ok_and(|path| directory.canonicalize().is_ok_and(|directory| path.starts_with(directory)))
}

/// The paths in a directory, except for names that are not UTF-8, which the manifest's JSON cannot hold.
fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.map(|entry| entry.path()).filter(|path| path.to_str().is_some())
}

/// Finds the files, directories and symbolic links at and below a path. It follows a link only at the path itself, and
/// enters no directory whose device and inode are `excluded`.
fn walk(path: PathBuf, excluded: &[(u64, u64)], found: &mut Vec<(PathBuf, fs::Metadata)>) {
    let Some(file) = fs::metadata(&path).ok().filter(|file| file.is_file() || file.is_dir()) else { return };
    if file.is_dir() && !excluded.contains(&(file.dev(), file.ino())) {
        for entry in entries(&path) {
            match fs::symlink_metadata(&entry) {
                Ok(link) if link.is_symlink() => found.push((entry, link)),
                _ => walk(entry, excluded, found),
            }
        }
    }
    found.push((path, file));
}
