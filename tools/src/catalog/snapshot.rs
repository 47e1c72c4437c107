//! The snapshot of a sweep: copies of the files of the host that its programs need on other machines.
//!
//! It has the layout of a [bundle's programs](super::bundled). A bundle serves one known run, but a snapshot serves
//! runs that nobody has made yet. So it also lists the files that these are likely to look for. A run that reads one of
//! those is void, and so is one that looks into a subdirectory whose entries were not listed.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::Result;
use seedbed::Report;
use seedbed::program::Executables;

use super::bundled::{MANIFEST, Manifest, copy_in, stays_below};
use super::executables::{Built, DIRECTORY, hash_of};
use crate::base::exit::BadInput;
use crate::base::files;

/// A mount of up to so many bytes is copied whole. Larger ones, such as `/usr/lib`, are mostly never read.
const WHOLE_MOUNT: u64 = 256 << 20;

/// The directories in which most programs look for something.
const SYSTEM: [&str; 6] = ["/usr", "/usr/local", "/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin"];

/// The names in the root that lead to those, on most distributions as symbolic links.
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
    /// If its list cannot be read.
    pub(crate) fn open(directory: &Path) -> Result<Snapshot> {
        let manifest = match Snapshot::exists(directory) {
            true => {
                Manifest::read(directory).map_err(|error| damaged(&directory.join(MANIFEST), &error.to_string()))?
            }
            false => Manifest::default(),
        };
        Ok(Snapshot { directory: directory.to_owned(), manifest })
    }

    /// Checks that this host still has the files that were copied.
    ///
    /// # Errors
    ///
    /// If one has changed, so that the results of the sweep are about other programs.
    pub(crate) fn check_originals(&self) -> Result<()> {
        let Some((path, how)) = self.first_difference(Path::to_owned) else { return Ok(()) };
        let sweep = self.directory.display();
        let title = format!("`{}` has changed since the sweep `{sweep}` began: {how}", path.display());
        Err(BadInput::error(title, "restore the file, or remove the sweep's directory to start over"))
    }

    /// Checks the copies.
    ///
    /// # Errors
    ///
    /// If one is missing, or has other contents.
    pub(crate) fn check_copies(&self) -> Result<()> {
        self.first_difference(|path| copy_in(&self.directory, path))
            .map_or(Ok(()), |(copy, how)| Err(damaged(&copy, &how)))
    }

    fn first_difference(&self, place: impl Fn(&Path) -> PathBuf) -> Option<(PathBuf, String)> {
        self.manifest.files.iter().filter(|(_, hash)| *hash != DIRECTORY).find_map(|(path, expected)| {
            let file = place(path);
            let found = hash_of(&file).unwrap_or_else(|error| format!("none: {error}"));
            (found != *expected).then(|| (file, format!("expected the hash {expected}, found {found}")))
        })
    }

    /// What makes runs use the copies, and no file of their host.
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

    /// Adds the contents of a file, unless it cannot be read.
    pub(crate) fn add_file(&mut self, path: &Path) {
        if !self.manifest.files.contains_key(path) {
            self.manifest.files.extend(hash_of(path).map(|hash| (path.to_owned(), hash)));
        }
    }

    /// Whether the contents of a file were added.
    pub(crate) fn has(&self, path: &Path) -> bool {
        self.manifest.files.contains_key(path)
    }

    /// Adds what a run has read and found.
    pub(crate) fn add_run(&mut self, report: &Report) {
        self.manifest.files.extend(report.host_files.clone());
        self.manifest.unread.extend(report.unread_files.clone());
        self.manifest.modified.extend(report.file_times.clone());
        self.manifest.links.extend(report.host_links.clone());
    }

    /// Lists the commands, the directories that runs have found, and the neighbours of their files, among which are the
    /// other libraries.
    pub(crate) fn list_neighbours(&mut self) {
        let directory_of = |(path, hash): (&PathBuf, &String)| match hash.as_str() {
            DIRECTORY => Some(path.clone()),
            _ => path.parent().filter(|_| path.is_absolute()).map(Path::to_owned),
        };
        let directories = self.manifest.files.iter().filter_map(directory_of).chain(SYSTEM.map(PathBuf::from));
        for directory in BTreeSet::from_iter(directories) {
            self.add_file(&directory);
            entries(&directory).for_each(|path| self.list(path));
        }
        SYSTEM_LINKS.into_iter().for_each(|path| self.list(path.into()));
    }

    /// Notes what a path is, without its contents. The dynamic linker follows the links of the host, so a link to a
    /// file is listed as both.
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
        self.manifest.links.extend(target.map(|target| (path, target)));
    }

    /// Lists all that is in a mount, and adds the contents unless it is large.
    pub(crate) fn add_mount(&mut self, mount: &Path) {
        // A mount may contain the snapshot, which must not be copied into itself.
        let excluded = Vec::from_iter(fs::metadata(&self.directory).map(|own| (own.dev(), own.ino())));
        let mut found = Vec::new();
        walk(mount.iter().collect(), &excluded, &mut found);
        let is_whole = found.iter().map(|(_, file)| file.len()).sum::<u64>() <= WHOLE_MOUNT;
        for (path, file) in found {
            // The dynamic linker reads a library through its link.
            if file.is_dir() || is_whole && path.is_file() && (file.is_file() || is_within(&path, mount)) {
                self.add_file(&path);
            }
            self.list(path);
        }
    }

    /// Copies what was added, and then replaces the list. Shards that use the earlier list are not disturbed.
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
        let is_runnable =
            |path: &&PathBuf| path.metadata().is_ok_and(|file| file.is_file() && file.mode() & 0o100 != 0);
        *runnable = modified.keys().filter(is_runnable).cloned().collect();
        Ok(files::replace(&self.directory.join(MANIFEST), serde_json::to_string(&self.manifest)? + "\n")?)
    }
}

fn damaged(file: &Path, how: &str) -> anyhow::Error {
    let title = format!("the sweep's copy of its programs is damaged: `{}`: {how}", file.display());
    BadInput::error(title, "remove that file, and rerun the `cargo dst sweep` command that wrote it")
}

fn copy(path: &Path, hash: &str, directory: &Path) -> Result<()> {
    let (copy, shown) = (copy_in(directory, path), path.display());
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

/// The paths in a directory. JSON cannot hold a name that is not UTF-8.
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
