//! What the programs of a run have used of the host.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use platform::code::CodeMeter;

use super::{World, try_with};
use crate::base::{Failure, FailureKind};

/// What the programs of a run have used of the host.
#[derive(Default)]
pub struct HostUse {
    /// The files that they have found or read.
    pub files: HostFiles,
    /// The calls that were declined, although the host might have answered them: see `Report::declined`. Each is
    /// listed once, and the most recent comes last.
    pub declined: Vec<String>,
    /// See `Report::hints`.
    pub hints: BTreeSet<String>,
    /// See `Report::breakpoint_hits`.
    pub breakpoint_hits: u64,
    /// See `RunOptions::code_meter`.
    pub code_meter: Option<Arc<CodeMeter>>,
    /// The first trouble on the host. It voids the run: see [`fail_host`].
    pub error: Option<HostError>,
}

/// How the host has failed the simulator.
pub enum HostError {
    /// It denied a call or lacks a file. The text says how to fix that.
    Denied(String),
    /// The run has read a file of which the copy of its programs has only the name and the length.
    NotCopied(PathBuf),
}

/// Halts the run, if there is one, because the host has failed the simulator. Whatever the code under test does from
/// now on is not its fault, so the run ends with an error of the harness in place of a report.
#[cold]
pub fn fail_host(why: impl ToString) {
    let mut why = why.to_string();
    try_with(|world| {
        world.kernel.secrets.mask(&mut why);
        void(world, why.clone(), HostError::Denied(why));
    });
}

/// As [`fail_host`], because the run has read a file whose contents were not copied.
#[cold]
pub fn fail_not_copied(path: &Path) {
    let why = format!("the contents of {} were not copied", path.display());
    try_with(|world| void(world, why, HostError::NotCopied(path.to_owned())));
}

fn void(world: &mut World, why: String, error: HostError) {
    if world.host.error.is_none() {
        world.host.error = Some(error);
        world.fail(Failure::new(FailureKind::Host, world.kernel.now, why));
    }
}

/// What stands for the hash of a directory.
const DIRECTORY: u128 = 0;

/// The files that programs have found. A copy of the run needs the contents of those that were read, but only the names
/// and lengths of the others.
#[derive(Default)]
pub struct HostFiles {
    /// The hash of each file that was read.
    pub read: BTreeMap<PathBuf, u128>,
    /// The length of each other file that was found.
    pub unread: BTreeMap<PathBuf, u64>,
    /// The modification time of each mounted file and directory that was found, in nanoseconds since 1970.
    pub modified: BTreeMap<PathBuf, i64>,
    /// The target of each symbolic link that was found.
    pub links: BTreeMap<PathBuf, PathBuf>,
}

impl HostFiles {
    /// Notes the files of another run, on whose results this one builds.
    pub fn include(&mut self, other: &HostFiles) {
        other.read.iter().for_each(|(path, hash)| self.note_read(path, *hash));
        other.unread.iter().for_each(|(path, len)| self.note_found(path, *len));
        self.modified.extend(other.modified.clone());
        self.links.extend(other.links.clone());
    }

    /// Notes that a program has found a directory.
    pub fn note_directory(&mut self, path: &Path) {
        self.note_read(path, DIRECTORY);
    }

    /// Notes that a program has found a file, and so knows its length.
    pub fn note_found(&mut self, path: &Path, len: u64) {
        if !self.read.contains_key(path) {
            self.unread.insert(path.to_owned(), len);
        }
    }

    /// Notes that a program has read a file whose contents have this hash.
    pub fn note_read(&mut self, path: &Path, hash: u128) {
        if self.read.get(path) != Some(&hash) {
            self.read.insert(path.to_owned(), hash);
            self.unread.remove(path);
        }
    }
}
