//! Replaces the directories of bundles atomically, also while other sweeps write to the same place.
//!
//! A bundle has a manifest with the checksums of the files that the sweep wrote. Any file that the user has added or
//! edited is never deleted, but is carried over to the next version of the bundle.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use tempfile::TempDir;

use crate::base::files;
use crate::catalog::hash::hash_of;

/// The number of attempts to rename a bundle into place, while other sweeps keep renaming theirs to the same path.
const ATTEMPTS: u32 = 100;

/// The file that distinguishes a bundle from other directories, and lists what the sweep has written.
pub(super) const MANIFEST: &str = ".dst-bundle";

/// The name of a bundle that was moved aside.
const OLD: &str = "old";

/// The checksum of each file and subdirectory, by its relative path.
type Manifest = BTreeMap<String, String>;

/// Distinguishes successive bundles at the same path: the inode number and the mtime (seconds, nanoseconds) of the
/// manifest.
pub(super) type Version = (u64, i64, i64);

/// The bundles in a directory.
pub(super) fn bundles_in(directory: &Path) -> Vec<PathBuf> {
    let places = fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
    places.filter(|place| version_of(place).is_some()).collect()
}

/// The version of a bundle; `None` if there is no bundle at this place.
pub(super) fn version_of(place: &Path) -> Option<Version> {
    let file = fs::metadata(place.join(MANIFEST)).ok()?;
    Some((file.ino(), file.mtime(), file.mtime_nsec()))
}

/// Creates a temporary directory in `out`, from which a rename can move it into place. It is deleted when dropped.
pub(super) fn beside(out: &Path) -> io::Result<TempDir> {
    files::temporary(0o777).tempdir_in(out)
}

/// Makes `new` the bundle at `place`, with the user's files of the bundle that was there.
pub(super) fn replace(new: TempDir, place: &Path, out: &Path) -> io::Result<()> {
    write_manifest(new.path())?;
    // The earlier bundles are deleted with these directories, once the user's files are in their new place.
    let mut replaced = Vec::new();
    if let Err(error) = swap(new.path(), place, out, &mut replaced) {
        for aside in replaced {
            put_back(aside, place);
        }
        return Err(error);
    }
    // The directory has moved, so nothing is left to clean up.
    let _ = new.keep();
    Ok(())
}

/// Renames `new` to `place`. rename(2) cannot replace a directory that has entries, so the old bundle is moved aside
/// first, and added to `replaced`. If another sweep takes the path in between, the steps are repeated.
fn swap(new: &Path, place: &Path, out: &Path, replaced: &mut Vec<TempDir>) -> io::Result<()> {
    for attempt in 1.. {
        if let Some(aside) = move_aside(place, out)? {
            let old = aside.path().join(OLD);
            replaced.push(aside);
            if version_of(&old).is_none() {
                let why = format!("`{}` already exists, and is not a bundle", place.display());
                return Err(io::Error::new(ErrorKind::AlreadyExists, why));
            }
            carry_over(&old, new)?;
        }
        match fs::rename(new, place) {
            Err(error) if is_taken(&error) && attempt < ATTEMPTS => {}
            renamed => return renamed,
        }
    }
    unreachable!("the last attempt returns")
}

/// Removes a bundle atomically, unless it has files of the user.
pub(super) fn remove(place: &Path, out: &Path) -> io::Result<()> {
    if let Some(aside) = move_aside(place, out)?
        && !users_files(&aside.path().join(OLD)).is_ok_and(|files| files.is_empty())
    {
        put_back(aside, place);
    }
    Ok(())
}

/// Moves what is at `place` to [`OLD`] in a temporary directory, where no other sweep touches it.
fn move_aside(place: &Path, out: &Path) -> io::Result<Option<TempDir>> {
    let aside = beside(out)?;
    match fs::rename(place, aside.path().join(OLD)) {
        Ok(()) => Ok(Some(aside)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Undoes [`move_aside`]. If that fails, the temporary directory stays.
fn put_back(aside: TempDir, place: &Path) {
    if fs::rename(aside.path().join(OLD), place).is_err() {
        let _ = aside.keep();
    }
}

/// The relative paths of everything in a bundle but its manifest. A directory precedes its entries.
fn entries(bundle: &Path) -> io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    let mut unvisited = vec![PathBuf::new()];
    while let Some(directory) = unvisited.pop() {
        for entry in fs::read_dir(bundle.join(&directory))? {
            let entry = entry?;
            let path = directory.join(entry.file_name());
            if entry.file_type()?.is_dir() {
                unvisited.push(path.clone());
            }
            found.push(path);
        }
    }
    found.retain(|path| path != Path::new(MANIFEST));
    Ok(found)
}

fn write_manifest(bundle: &Path) -> io::Result<()> {
    let mut manifest = Manifest::new();
    for path in entries(bundle)? {
        manifest.insert(path.display().to_string(), hash_of(&bundle.join(&path))?);
    }
    fs::write(bundle.join(MANIFEST), serde_json::to_string_pretty(&manifest)? + "\n")
}

/// The [`entries`] that were added or edited after the bundle was written; all of them if its manifest is damaged.
fn users_files(bundle: &Path) -> io::Result<Vec<PathBuf>> {
    let manifest: Manifest = serde_json::from_slice(&fs::read(bundle.join(MANIFEST))?).unwrap_or_default();
    let is_original = |path: &PathBuf| {
        let Some(expected) = manifest.get(&path.display().to_string()) else { return false };
        let file = bundle.join(path);
        // A sweep writes neither links nor FIFOs, and reading one might never end.
        let is_plain = file.symlink_metadata().is_ok_and(|file| file.is_file() || file.is_dir());
        is_plain && hash_of(&file).is_ok_and(|found| found == *expected)
    };
    Ok(entries(bundle)?.into_iter().filter(|path| !is_original(path)).collect())
}

/// Adds the user's files of one bundle to another, and leaves the first as it is. If a name is taken, as that of an
/// edited file is, it gets the prefix `edited-`.
fn carry_over(old: &Path, new: &Path) -> io::Result<()> {
    for path in users_files(old)? {
        let from = old.join(&path);
        let mut to = new.join(&path);
        if from.symlink_metadata()?.is_dir() {
            fs::create_dir_all(to)?;
            continue;
        }
        while to.symlink_metadata().is_ok() {
            let mut name = OsString::from("edited-");
            name.extend(to.file_name());
            to.set_file_name(name);
        }
        fs::create_dir_all(files::directory(&to))?;
        // Not all file systems have hard links.
        if fs::hard_link(&from, &to).is_err() {
            fs::copy(&from, &to)?;
        }
    }
    Ok(())
}

fn is_taken(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::DirectoryNotEmpty | ErrorKind::AlreadyExists)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sweeps_that_write_the_same_bundle_do_not_disturb_each_other() {
        let out = tempfile::tempdir().unwrap();
        let place = out.path().join("bug");
        std::thread::scope(|scope| {
            for writer in 0..4 {
                let out = out.path();
                let place = &place;
                scope.spawn(move || {
                    for _ in 0..100 {
                        let new = beside(out).unwrap();
                        fs::write(new.path().join("file"), [writer]).unwrap();
                        replace(new, place, out).unwrap();
                    }
                });
            }
        });
        assert_eq!(fs::read(place.join("file")).unwrap().len(), 1);
        assert_eq!(fs::read_dir(out.path()).unwrap().count(), 1, "nothing is left beside it");
    }

    #[test]
    fn a_bundle_with_a_file_of_the_user_is_not_removed() {
        let out = tempfile::tempdir().unwrap();
        let place = out.path().join("bug");
        replace(beside(out.path()).unwrap(), &place, out.path()).unwrap();
        fs::write(place.join("notes"), "").unwrap();
        remove(&place, out.path()).unwrap();
        fs::remove_file(place.join("notes")).unwrap();
        remove(&place, out.path()).unwrap();
        assert_eq!(fs::read_dir(out.path()).unwrap().count(), 0);
    }

    #[test]
    fn an_older_directory_is_replaced_as_a_whole() {
        let out = tempfile::tempdir().unwrap();
        let place = out.path().join("bug");
        for file in ["first", "second"] {
            let new = beside(out.path()).unwrap();
            fs::write(new.path().join(file), file).unwrap();
            replace(new, &place, out.path()).unwrap();
            let mut files: Vec<_> = fs::read_dir(&place).unwrap().map(|entry| entry.unwrap().file_name()).collect();
            files.sort();
            assert_eq!(files, [MANIFEST, file]);
        }
        assert_eq!(fs::read_dir(out.path()).unwrap().count(), 1, "nothing is left beside it");
    }
}
