//! Errors of logs and snapshots.

use std::io;
use std::sync::Arc;

/// Why an operation on a log or a snapshot failed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum StorageError {
    /// The file system returned an error.
    #[error("cannot {what} {path}: {error}")]
    Io {
        /// The operation: `read`, `write`, `sync` and so on.
        what: &'static str,
        /// The file or directory.
        path: String,
        /// The error of the file system.
        error: Arc<io::Error>,
    },
    /// An earlier write or sync failed, so the contents of the disk are unknown.
    #[error("an earlier write or sync failed, so the contents of the disk are unknown: open the storage again")]
    Poisoned,
    /// The log is open already. Two writers would destroy it.
    #[error("the log in {dir} is open already: drop it first")]
    InUse {
        /// The directory of the log.
        dir: String,
    },
    /// A record is longer than the log allows.
    #[error("a record of {len} bytes is longer than the {max} that the log allows")]
    TooLarge {
        /// The length of the record.
        len: usize,
        /// The greatest length that the log allows.
        max: usize,
    },
    /// The log has no such record.
    #[error("there is no record {index}: the log has {first} to {last}")]
    OutOfRange {
        /// The requested record.
        index: u64,
        /// The first record of the log.
        first: u64,
        /// The last record of the log.
        last: u64,
    },
    /// The bytes on the disk are not those that were written.
    #[error("{path} is damaged at byte {offset}: {why}")]
    Corrupt {
        /// The file.
        path: String,
        /// The offset in the file.
        offset: u64,
        /// What is wrong.
        why: &'static str,
    },
}

impl StorageError {
    /// Whether the disk is full. An attempt can succeed only after space was freed.
    pub fn is_full(&self) -> bool {
        matches!(self, StorageError::Io { error, .. } if error.kind() == io::ErrorKind::StorageFull)
    }
}

/// Adds the operation and the file to an error of the file system.
pub trait Context<T> {
    /// `what` names the operation, such as `sync`.
    fn context(self, what: &'static str, path: &str) -> Result<T, StorageError>;
}

impl<T> Context<T> for io::Result<T> {
    fn context(self, what: &'static str, path: &str) -> Result<T, StorageError> {
        self.map_err(|error| StorageError::Io { what, path: path.to_owned(), error: Arc::new(error) })
    }
}
