//! Copies of the host files that the programs of a sweep need, so that shards on other machines run the same programs.
//!
//! The copies have the layout of all [inputs](super::inputs). Unlike those of a bundle, they must serve runs that have
//! not been made yet. So the files that a few trial runs have read are copied, and for their neighbours only the
//! metadata is recorded, which suffices to look them up. A run stops with an error if it reads a file that has only
//! metadata, or looks into a directory whose entries were not recorded. The sweep then adds that file, and resubmits
//! the shard.
//!
//! The submitting host adds the files, and then calls [`ShardInputs::write`]. A shard calls [`ShardInputs::provide`].

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::Result;
use seedbed::Report;
use seedbed::host::{Fallback, HostLink, Places};

use super::executables::Built;
use super::hash::{DIRECTORY, hash_of};
use super::inputs::changes::{is_runnable, modified_ns};
use super::inputs::{Inputs, MANIFEST};
use crate::base::command_line::DST;
use crate::base::exit::BadInput;

/// A mount of at most this many bytes is copied completely. Most files of a larger one, such as `/usr/lib`, are never
/// read.
const MAX_COPIED_MOUNT: u64 = 256 << 20;

/// The directories of the standard `PATH` and their parents, whose entries are always listed.
const SYSTEM_DIRECTORIES: [&str; 6] =
    ["/usr", "/usr/local", "/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin"];

/// The top-level directories of commands and libraries. On most distributions they are symbolic links into `/usr`.
const SYSTEM_LINKS: [&str; 4] = ["/bin", "/sbin", "/lib", "/lib64"];

/// The inputs of all shards, in the directory of a sweep.
pub(crate) struct ShardInputs {
    directory: PathBuf,
    inputs: Inputs,
    /// The directories that the added runs have used. [`ShardInputs::list_neighbours`] lists their entries.
    directories: BTreeSet<PathBuf>,
}

impl ShardInputs {
    /// Whether inputs have been written to the directory of a sweep.
    pub(crate) fn exists(directory: &Path) -> bool {
        directory.join(MANIFEST).exists()
    }

    /// Reads the inputs in the directory of a sweep. They are empty if none have been written yet.
    ///
    /// # Errors
    ///
    /// If its manifest cannot be read.
    pub(crate) fn open(directory: &Path) -> Result<ShardInputs> {
        let inputs = if ShardInputs::exists(directory) {
            Inputs::read(directory).map_err(damaged)?
        } else {
            Inputs { places: Places::current(), ..Inputs::default() }
        };
        Ok(ShardInputs { directory: directory.to_owned(), inputs, directories: BTreeSet::new() })
    }

    /// Checks that this host still has the files that were copied.
    ///
    /// # Errors
    ///
    /// If one has changed, so that the results of the sweep are about other programs.
    pub(crate) fn check_originals(&self) -> Result<()> {
        for (path, expected) in self.inputs.files.contents() {
            let found = hash_of(path).unwrap_or_else(|error| format!("none: {error}"));
            if found != *expected {
                let sweep = self.directory.display();
                let how = format!("expected the hash {expected}, found {found}");
                let title = format!("`{}` has changed since the sweep `{sweep}` began: {how}", path.display());
                return Err(BadInput::error(title, "restore the file, or remove the sweep's directory to start over"));
            }
        }
        Ok(())
    }

    /// Checks that the copies have the hashes in the manifest.
    ///
    /// # Errors
    ///
    /// If one is missing, or has other contents.
    pub(crate) fn check_copies(&self) -> Result<()> {
        self.inputs.verify(&self.directory).map_err(damaged)
    }

    /// Makes the runs of this process use its copies, and no file of their host.
    pub(crate) fn provide(&self) {
        self.inputs.provide(&self.directory, Fallback::None);
    }

    /// Adds an executable.
    pub(crate) fn add_executable(&mut self, name: &str, Built { path, hash }: &Built) {
        self.inputs.executables.insert(name.to_owned(), path.clone());
        self.inputs.files.note_read(path, hash);
    }

    /// Marks a file to be copied by [`ShardInputs::write`], unless it cannot be read. For a directory, records the
    /// metadata of its entries.
    pub(crate) fn add_file(&mut self, path: &Path) {
        if self.has_copy(path) {
            return;
        }
        if path.is_dir() {
            self.inputs.files.note_directory(path);
            self.inputs.files.note_listed(path);
            entries(path).for_each(|entry| self.add_metadata(entry));
        } else if let Ok(hash) = hash_of(path) {
            self.inputs.files.note_read(path, &hash);
        }
    }

    /// Whether it has the contents of a file or the entries of a directory, as opposed to only their metadata.
    pub(crate) fn has_copy(&self, path: &Path) -> bool {
        let files = &self.inputs.files;
        files.listed.contains(path) || files.read.get(path).is_some_and(|hash| hash != DIRECTORY)
    }

    /// Adds the files that a run has read, and the metadata of those that it has only looked up.
    pub(crate) fn add_run(&mut self, report: &Report) {
        let files = &report.measured.host_files;
        self.inputs.files.include(files);
        // Among the paths that were read, a directory has the placeholder `DIRECTORY` instead of a hash.
        let directories = files.read.iter().filter(|(_, hash)| *hash == DIRECTORY);
        self.directories.extend(directories.map(|(path, _)| path.clone()));
    }

    /// Records the metadata of the files that other runs are likely to look for: the entries of [`SYSTEM_DIRECTORIES`],
    /// of each directory added so far, and of each directory that contains an added file. The last group covers the
    /// shared libraries that lie next to those that the trial runs have loaded.
    pub(crate) fn list_neighbours(&mut self) {
        let mut directories = std::mem::take(&mut self.directories);
        for (path, _) in self.inputs.files.contents() {
            if path.is_absolute()
                && let Some(parent) = path.parent()
            {
                directories.insert(parent.to_owned());
            }
        }
        directories.extend(SYSTEM_DIRECTORIES.map(PathBuf::from));
        for directory in directories {
            self.add_file(&directory);
        }

        // The trial runs may have seen a symbolic link without following it, so add the metadata of its target.
        for link in Vec::from_iter(self.inputs.files.links.keys().cloned()) {
            self.add_metadata(link);
        }
        for path in SYSTEM_LINKS {
            self.add_metadata(path.into());
        }
    }

    /// Records the metadata of a path, without copying its contents. A symbolic link to a file is recorded both as a
    /// link and as a file, because the dynamic linker follows the links of the host.
    fn add_metadata(&mut self, path: PathBuf) {
        let target = fs::read_link(&path).ok().filter(|target| target.to_str().is_some());
        let files = &mut self.inputs.files;
        if let Ok(file) = fs::metadata(&path) {
            if file.is_file() {
                files.note_found(&path, file.len());
            } else if file.is_dir() && target.is_none() {
                files.note_directory(&path);
            }
            files.modified.entry(path.clone()).or_insert(modified_ns(&file));
            if is_runnable(&file) {
                files.runnable.insert(path.clone());
            }
        }
        if let Some(target) = target
            && let Ok(link) = fs::symlink_metadata(&path)
        {
            files.links.insert(path, HostLink { target, modified: modified_ns(&link) });
        }
    }

    /// Records the metadata of everything in a mount, and also copies its files unless they exceed
    /// [`MAX_COPIED_MOUNT`].
    pub(crate) fn add_mount(&mut self, mount: &Path) {
        // A mount may contain the directory of the sweep, which must not be copied into itself.
        let excluded = fs::metadata(&self.directory).ok();
        let normalized: PathBuf = mount.iter().collect();
        let mut found = Vec::new();
        walk(normalized, excluded.as_ref(), &mut found);

        let is_small = found.iter().map(|(_, file)| file.len()).sum::<u64>() <= MAX_COPIED_MOUNT;
        for (path, file) in found {
            // `file` describes a symbolic link itself, whereas `path.is_file()` follows it. A link to a file in the
            // same mount is copied like a file, because the dynamic linker reads a library through its link.
            let is_file_of_mount = || path.is_file() && (file.is_file() || is_within(&path, mount));
            if file.is_dir() || (is_small && is_file_of_mount()) {
                self.add_file(&path);
            }
            self.add_metadata(path);
        }
    }

    /// Copies the added files, and then replaces the manifest atomically, so that shards which use the earlier manifest
    /// are not disturbed.
    ///
    /// # Errors
    ///
    /// If a file cannot be copied, or has changed meanwhile.
    pub(crate) fn write(&self) -> Result<()> {
        let help =
            "the shards need this file; free up space in --results, and let no build or editor write to the file";
        self.inputs.copy_to_shared(&self.directory).map_err(|error| BadInput::error(format!("{error:#}"), help))?;
        self.inputs.write(&self.directory)
    }
}

fn damaged(error: anyhow::Error) -> anyhow::Error {
    let title = format!("the sweep's copy of its programs is damaged: {error:#}");
    BadInput::error(title, format!("remove that file, and rerun the `{DST} sweep` command that wrote it"))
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
/// does not enter the directory `excluded`.
fn walk(path: PathBuf, excluded: Option<&fs::Metadata>, found: &mut Vec<(PathBuf, fs::Metadata)>) {
    let Ok(file) = fs::metadata(&path) else { return };
    if !file.is_file() && !file.is_dir() {
        return;
    }

    let is_excluded = excluded.is_some_and(|excluded| excluded.dev() == file.dev() && excluded.ino() == file.ino());
    if file.is_dir() && !is_excluded {
        for entry in entries(&path) {
            match fs::symlink_metadata(&entry) {
                Ok(link) if link.is_symlink() => found.push((entry, link)),
                _ => walk(entry, excluded, found),
            }
        }
    }
    found.push((path, file));
}
