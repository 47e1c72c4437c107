//! The temporary directory with the copies of pinned files.
//!
//! A command holds a lock on its directory. A directory without a lock belongs to a command that was killed, and the
//! next command that needs a directory removes it.

use std::fs::{self, DirBuilder, File, Permissions};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{self, Path};
use std::{env, io};

use tempfile::{Builder, TempDir};

use super::STORE;

const PREFIX: &str = "seedbed-pinned-";
const LOCK: &str = "lock";

/// A private directory, which is removed on drop.
pub(super) struct CopyDirectory {
    // NFS cannot remove a directory with an open file, so the lock is dropped first.
    _lock: File,
    directory: TempDir,
}

impl CopyDirectory {
    /// Creates it in the store if possible, since `$TMPDIR` is often small or mounted with `noexec`.
    pub(super) fn create() -> io::Result<CopyDirectory> {
        match STORE.get().map(|parent| CopyDirectory::create_in(parent)) {
            Some(Ok(directory)) => Ok(directory),
            _ => CopyDirectory::create_in(&env::temp_dir()),
        }
    }

    fn create_in(parent: &Path) -> io::Result<CopyDirectory> {
        let parent = path::absolute(parent)?;
        DirBuilder::new().recursive(true).mode(0o700).create(&parent)?;
        remove_abandoned(&parent);
        let directory = Builder::new().prefix(PREFIX).permissions(Permissions::from_mode(0o700)).tempdir_in(parent)?;

        // The file is locked before it gets its name, or another command could take the directory for abandoned.
        let staged = Builder::new().tempfile_in(&directory)?;
        staged.as_file().lock()?;
        let lock = staged.persist(directory.path().join(LOCK))?;
        Ok(CopyDirectory { _lock: lock, directory })
    }

    /// Its absolute path.
    pub(super) fn path(&self) -> &Path {
        self.directory.path()
    }
}

fn remove_abandoned(parent: &Path) {
    for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
        if !entry.file_name().to_string_lossy().starts_with(PREFIX) {
            continue;
        }
        let lock = File::options().read(true).write(true).open(entry.path().join(LOCK));
        if lock.is_ok_and(|lock| lock.try_lock().is_ok()) {
            _ = fs::remove_dir_all(entry.path());
        }
    }
}
