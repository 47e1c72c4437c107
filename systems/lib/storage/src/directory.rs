//! Durable directory entries, and atomic replacement of files.

use std::io::ErrorKind;

use seedbed::fs::{self, File};
use seedbed::planted;
use seedbed::task::boxed;

use crate::StorageError;
use crate::error::Context;

/// The suffix of a temporary file. Such files are removed at the start, since nothing refers to
/// them.
pub(super) const TEMP_SUFFIX: &str = ".tmp";

/// Creates a directory, and makes its name and those of its parents durable. This also applies to a directory that
/// exists: after a crash of the process alone, its name may be only in the page cache.
///
/// # Errors
///
/// Errors of the file system. Another attempt may succeed.
#[boxed(?Send)]
pub async fn create_dir(dir: &str) -> Result<(), StorageError> {
    fs::create_dir_all(dir).await.context("create", dir)?;
    let mut above = dir.trim_matches('/');
    while !above.is_empty() {
        above = above.rsplit_once('/').map_or("", |(above, _)| above);
        sync(above).await?;
    }
    Ok(())
}

/// Removes the files in a directory durably, if it exists.
///
/// # Errors
///
/// Errors of the file system. Another attempt may succeed.
#[boxed(?Send)]
pub async fn clear_dir(dir: &str) -> Result<(), StorageError> {
    let names = match fs::read_dir(dir).await {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        names => names.context("list", dir)?,
    };
    for name in names {
        remove(&join(dir, &name)).await?;
    }
    sync(dir).await
}

/// Makes the names in a directory durable.
pub(super) async fn sync(dir: &str) -> Result<(), StorageError> {
    fs::sync_dir(dir).await.context("sync the directory", dir)
}

/// The names in a directory. Removes the temporary files of a crashed process.
pub(super) async fn list_and_clean(dir: &str) -> Result<Vec<String>, StorageError> {
    let mut names = fs::read_dir(dir).await.context("list", dir)?;
    for name in names.extract_if(.., |name| name.ends_with(TEMP_SUFFIX)) {
        seedbed::reachable!("storage: a temporary file is removed");
        remove(&join(dir, &name)).await?;
    }
    Ok(names)
}

/// Removes a file.
pub(super) async fn remove(path: &str) -> Result<(), StorageError> {
    fs::remove_file(path).await.context("remove", path)
}

/// Replaces the file `path` by `file`, whose path is `temp`, durably and atomically: syncs the bytes, renames the
/// temporary file, syncs the directory. After a crash `path` is the whole old file or the whole new file.
///
/// ```
/// # use storage;
/// use seedbed::fs::File;
///
/// async fn save(bytes: &[u8]) -> Result<(), Box<dyn std::error::Error>> {
///     let file = File::create("settings.tmp").await?;
///     file.write_all_at(bytes, 0).await?;
///     Ok(storage::replace(&file, "settings.tmp", "settings").await?)
/// }
/// ```
///
/// # Errors
///
/// Errors of the file system. `path` may then be the old file or the new file, with or without a crash.
#[boxed(?Send)]
pub async fn replace(file: &File, temp: &str, path: &str) -> Result<(), StorageError> {
    file.sync_all().await.context("sync", temp)?;
    fs::rename(temp, path).await.context("rename", temp)?;
    if planted!("snapshot.no-dir-sync") {
        return Ok(());
    }
    sync(path.rsplit_once('/').map_or("", |(dir, _)| dir)).await
}

/// The path of a file in a directory.
pub(super) fn join(dir: &str, name: &str) -> String {
    if dir.is_empty() { name.to_owned() } else { [dir, "/", name].concat() }
}
