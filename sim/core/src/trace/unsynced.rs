//! What a loss of power has taken from a disk, and which sync would have saved it.

use std::fmt::{self, Display};

use crate::base::Stamp;

/// One loss of a crash. Paths are those that the node saw before the crash.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unsynced {
    /// Contents of a file.
    Data {
        /// The file.
        path: String,
        /// How many bytes differ from what the node saw.
        bytes: u64,
        /// The time of its last write or truncation, in nanoseconds.
        written_ns: u64,
        /// When its last effective sync began, if it had one.
        synced_ns: Option<u64>,
        /// Whether a sync was in progress at the crash.
        is_syncing: bool,
    },
    /// A directory operation.
    Name {
        /// `creation`, `link`, `removal`, `rename`, or `change` for several that were merged.
        operation: &'static str,
        /// The entries that it changed. Those of a rename are the old and the new name.
        paths: Vec<String>,
        /// The directory of the last entry, whose sync was missing.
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
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Unsynced::Data { path, bytes, written_ns, synced_ns, is_syncing } => {
                let plural = if *bytes == 1 { "" } else { "s" };
                write!(f, "{bytes} byte{plural} of {path}: ")?;
                let written = Stamp(*written_ns);
                match *synced_ns {
                    _ if *is_syncing => write!(f, "written at {written}, and its sync had not ended")?,
                    // A sync of a range, or one after a failed sync, leaves some data behind.
                    Some(at) if at >= *written_ns => write!(f, "written at {written}, and not covered by a sync")?,
                    _ => write!(f, "no sync followed the write at {written}")?,
                }
                match synced_ns {
                    Some(at) => write!(f, "; last synced at {}", Stamp(*at)),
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
