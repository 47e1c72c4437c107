//! The data that a disk lost in a power loss, and the sync that would have saved it.

use std::fmt::{self, Display};

use check::text::count;
use serde::{Deserialize, Serialize};

use super::wire::{self, StaticName};
use crate::base::Stamp;

/// Unsynced data or an unsynced directory operation that was lost in a crash. Paths are given as the node saw them
/// before the crash.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Unsynced {
    /// The contents of a file.
    Data {
        /// The file.
        path: String,
        /// The number of bytes that differ from what the node saw before the crash.
        bytes: u64,
        /// The time of the file's last write or truncation, in nanoseconds.
        written_ns: u64,
        /// The time at which the file's last effective sync began, if there was one.
        synced_ns: Option<u64>,
        /// The time at which the file's last failed sync began, if there was one.
        failed_sync_ns: Option<u64>,
        /// Whether a sync was in progress at the crash.
        is_syncing: bool,
    },
    /// A directory operation.
    Name {
        /// `creation`, `link`, `removal` or `rename`, or `change` if several operations were merged.
        #[serde(deserialize_with = "wire::interned")]
        operation: StaticName,
        /// The entries that the operation changed. For a rename, these are the old and the new name.
        paths: Vec<String>,
        /// The directory that contains the last entry, and that was not synced.
        directory: String,
    },
}

impl Unsynced {
    pub(super) fn paths_mut(&mut self) -> Vec<&mut String> {
        match self {
            Unsynced::Data { path, .. } => vec![path],
            Unsynced::Name { paths, directory, .. } => paths.iter_mut().chain([directory]).collect(),
        }
    }
}

/// `12 bytes of /log: no sync followed the write at 1.200000000s; never synced`
impl Display for Unsynced {
    /// A precision, as in `{:.3}`, is the number of decimal places of the times.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let places = f.precision().unwrap_or(9);
        let stamp = |ns: u64| Stamp(ns).truncated(places);
        match self {
            Unsynced::Data { path, bytes, written_ns, synced_ns, failed_sync_ns, is_syncing } => {
                write!(f, "{} of {path}: ", count(*bytes, "byte"))?;
                let written = stamp(*written_ns);
                let is_synced = *synced_ns >= Some(*written_ns);
                match *failed_sync_ns {
                    _ if *is_syncing => write!(f, "written at {written}, and its sync had not completed")?,
                    // The file's last write need not be the one whose pages the failed sync has dropped.
                    Some(at) if is_synced || at >= *written_ns => {
                        write!(f, "the sync at {} failed, and no later sync covered them", stamp(at))?
                    }
                    // A sync of a range leaves some data behind.
                    _ if is_synced => write!(f, "written at {written}, and not covered by a sync")?,
                    _ => write!(f, "no sync followed the write at {written}")?,
                }
                match synced_ns {
                    Some(at) => write!(f, "; last synced at {}", stamp(*at)),
                    None => f.write_str("; never synced"),
                }
            }
            Unsynced::Name { operation, paths, directory } => {
                let paths = paths.join(if *operation == "rename" { " to " } else { ", " });
                write!(f, "the {operation} of {paths}: the directory {directory} was not synced after it")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_sync_is_named_unless_a_later_write_had_no_sync() {
        let names_failure = |written_ns, failed_sync_ns, synced_ns| {
            let path = "/log".to_owned();
            let loss = Unsynced::Data { path, bytes: 42, written_ns, synced_ns, failed_sync_ns, is_syncing: false };
            loss.to_string().contains(&Stamp(2000).to_string())
        };
        assert!(names_failure(1000, Some(2000), None));
        assert!(names_failure(3000, Some(2000), Some(3000)));
        assert!(!names_failure(4000, Some(2000), Some(3000)));
    }
}
