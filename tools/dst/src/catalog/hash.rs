//! The hashes that identify the contents of files.

use std::path::Path;
use std::{fs, io};

use seedbed::host::HostFiles;

/// The placeholder that a directory has instead of a hash.
pub(crate) const DIRECTORY: &str = HostFiles::DIRECTORY;

/// The XXH3-128 of a file in hexadecimal, as in [`HostFiles::read`].
pub(crate) fn hash_of(path: &Path) -> io::Result<String> {
    Ok(if path.is_dir() { DIRECTORY.to_owned() } else { hash_of_bytes(&fs::read(path)?) })
}

/// As [`hash_of`], for the contents of a file.
pub(crate) fn hash_of_bytes(contents: &[u8]) -> String {
    format!("{:032x}", HostFiles::hash(contents))
}
