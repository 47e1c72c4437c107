//! Keeps the contents of one version of a file, in ways that leave nothing behind if the process is killed.

use std::borrow::Cow;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;

use crate::catalog::inputs::changes::Version;

/// The contents of a file.
pub(super) enum Backup {
    /// There is only the original.
    None,
    /// A descriptor of the original. It survives removal and replacement, as by a linker, but not a write.
    Open(File),
    InMemory(Vec<u8>),
}

impl Backup {
    /// The contents that the file at `original` had in this version, unless they are lost.
    pub(super) fn contents(&self, original: &Path, version: Version) -> Option<Cow<'_, [u8]>> {
        match self {
            Backup::None => read(&open(original, version)?, version).map(Cow::Owned),
            Backup::Open(file) => read(file, version).map(Cow::Owned),
            Backup::InMemory(bytes) => Some(Cow::Borrowed(bytes)),
        }
    }
}

fn open(path: &Path, version: Version) -> Option<File> {
    // Opening a FIFO that has taken its place might never end.
    if Version::at(path)?.has_contents_of(version) { File::open(path).ok() } else { None }
}

fn read(file: &File, version: Version) -> Option<Vec<u8>> {
    let mut bytes = vec![0; usize::try_from(version.len).ok()?];
    file.read_exact_at(&mut bytes, 0).ok()?;
    let afterwards = Version::of(&file.metadata().ok()?);
    afterwards.has_contents_of(version).then_some(bytes)
}

/// What further backups may use.
pub(super) struct Budget {
    bytes: u64,
    /// The size of the largest file that is kept in memory.
    max_len: u64,
    descriptors: usize,
}

impl Budget {
    /// For executables, and for files that runs have read.
    pub(super) const USED: Budget = Budget { bytes: 256 << 20, max_len: 64 << 20, descriptors: 256 };
    /// For files that only a later run might read. Most of that work is in vain, so it must be negligible.
    pub(super) const UNUSED: Budget = Budget { bytes: 8 << 20, max_len: 1 << 20, descriptors: 16 };
    /// The least that a file is charged, which bounds the number of files.
    const MIN_BYTES: u64 = 4 << 10;

    /// Makes the best backup that the budget allows.
    pub(super) fn back_up(&mut self, path: &Path, version: Version) -> Backup {
        let cost = version.len.max(Budget::MIN_BYTES);
        // A file gets at most half of the rest, so that large files leave room for small ones.
        let fits_in_memory = cost <= self.max_len.min(self.bytes / 2);
        if !fits_in_memory && self.descriptors == 0 {
            return Backup::None;
        }
        let Some(file) = open(path, version) else { return Backup::None };
        if fits_in_memory {
            self.bytes -= cost;
            read(&file, version).map_or(Backup::None, Backup::InMemory)
        } else {
            self.descriptors -= 1;
            Backup::Open(file)
        }
    }
}
