//! Detects damage to an unpacked image, which would otherwise be blamed on the server that runs in it.
//!
//! Hashing a large image takes seconds, so each image has two checksums:
//!
//! - The checksum of the *contents* is written once, when the image is unpacked.
//! - The checksum of the *inodes* is cheap. It is written whenever the contents have been verified.
//!
//! While the second checksum matches, the contents are not read again, because any write changes the ctime of an inode.
//! A power loss can damage a file without changing its ctime, so that checksum also covers the boot ID.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::{fs, io};

use seedbed::host::HostFiles;
use seedbed::host::image::ROOT;
use twox_hash::XxHash3_128;
use walkdir::{DirEntry, WalkDir};

const CONTENTS_FILE: &str = "contents.xxh3";
const INODES_FILE: &str = "inodes.xxh3";

/// Writes the checksums of a new entry of the cache.
pub(super) fn write(directory: &Path) -> io::Result<()> {
    fs::write(directory.join(CONTENTS_FILE), hash_contents(directory)?)?;
    fs::write(directory.join(INODES_FILE), hash_inodes(directory)?)
}

/// Whether an entry of the cache exists, and has the files with which it was unpacked.
pub(super) fn is_intact(directory: &Path) -> bool {
    let Ok(inodes) = hash_inodes(directory) else { return false };
    if is_recorded(&directory.join(INODES_FILE), &inodes) {
        return true;
    }

    let Ok(contents) = hash_contents(directory) else { return false };
    let is_intact = is_recorded(&directory.join(CONTENTS_FILE), &contents);
    if is_intact {
        // If the cache is read-only, the next command verifies the contents again.
        _ = fs::write(directory.join(INODES_FILE), inodes);
    }
    is_intact
}

fn is_recorded(file: &Path, checksum: &str) -> bool {
    fs::read_to_string(file).is_ok_and(|recorded| recorded == checksum)
}

fn hash_contents(directory: &Path) -> io::Result<String> {
    hash_tree(directory, |entry| {
        let kind = entry.file_type();
        if kind.is_symlink() {
            return Ok(format!("link {:?}", fs::read_link(entry.path())?));
        }
        if !kind.is_file() {
            return Ok(String::new());
        }
        let is_executable = entry.metadata()?.mode() & 0o100 != 0;
        let hash = HostFiles::hash(&fs::read(entry.path())?);
        Ok(format!("file {is_executable} {hash:x}"))
    })
}

fn hash_inodes(directory: &Path) -> io::Result<String> {
    let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    let inodes = hash_tree(directory, |entry| {
        let inode = entry.metadata()?;
        Ok(format!("{} {} {}.{}", inode.ino(), inode.len(), inode.ctime(), inode.ctime_nsec()))
    })?;
    Ok(boot + &inodes)
}

/// Hashes the names and the descriptions of all files of an entry.
fn hash_tree(directory: &Path, describe: fn(&DirEntry) -> io::Result<String>) -> io::Result<String> {
    let mut hasher = XxHash3_128::new();
    for entry in WalkDir::new(directory.join(ROOT)).sort_by_file_name() {
        let entry = entry?;
        let description = describe(&entry)?;
        let line = format!("{} {:?} {description}\n", entry.depth(), entry.file_name());
        hasher.write(line.as_bytes());
    }
    Ok(format!("{:032x}\n", hasher.finish_128()))
}
