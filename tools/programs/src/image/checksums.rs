//! Notices that an unpacked image has been damaged, which would otherwise be blamed on its server.
//!
//! Hashing a large image takes seconds, so each has two checksums. That of its contents is written when it is unpacked.
//! That of its inodes is written whenever the contents have been verified, and spares the next command that work. Any
//! write changes the ctime of an inode. A power loss does not, so the second checksum also covers the boot ID.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::{fs, io};

use seedbed::host::image::ROOT;
use twox_hash::XxHash3_128;
use walkdir::{DirEntry, WalkDir};

const OF_CONTENTS: &str = "contents.xxh3";
const OF_INODES: &str = "inodes.xxh3";

/// Writes the checksums of a new entry of the cache.
pub(super) fn write(directory: &Path) -> io::Result<()> {
    fs::write(directory.join(OF_CONTENTS), of_contents(directory)?)?;
    fs::write(directory.join(OF_INODES), of_inodes(directory)?)
}

/// Whether an entry of the cache exists, and has the files with which it was unpacked.
pub(super) fn is_intact(directory: &Path) -> bool {
    let is_recorded =
        |name, checksum: &String| fs::read_to_string(directory.join(name)).is_ok_and(|it| it == *checksum);
    let Ok(inodes) = of_inodes(directory) else { return false };
    if is_recorded(OF_INODES, &inodes) {
        return true;
    }
    let is_intact = of_contents(directory).is_ok_and(|contents| is_recorded(OF_CONTENTS, &contents));
    if is_intact {
        // If the cache is read-only, the next command verifies the contents again.
        _ = fs::write(directory.join(OF_INODES), inodes);
    }
    is_intact
}

fn of_contents(directory: &Path) -> io::Result<String> {
    checksum(directory, |entry| {
        let kind = entry.file_type();
        if kind.is_symlink() {
            return Ok(format!("link {:?}", fs::read_link(entry.path())?));
        }
        if !kind.is_file() {
            return Ok(String::new());
        }
        let is_executable = entry.metadata()?.mode() & 0o100 != 0;
        Ok(format!("file {is_executable} {:x}", XxHash3_128::oneshot(&fs::read(entry.path())?)))
    })
}

fn of_inodes(directory: &Path) -> io::Result<String> {
    let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    let inodes = checksum(directory, |entry| {
        let inode = entry.metadata()?;
        Ok(format!("{} {} {}.{}", inode.ino(), inode.len(), inode.ctime(), inode.ctime_nsec()))
    })?;
    Ok(boot + &inodes)
}

/// Hashes the names and the descriptions of all files of an entry.
fn checksum(directory: &Path, describe: fn(&DirEntry) -> io::Result<String>) -> io::Result<String> {
    let mut hasher = XxHash3_128::new();
    for entry in WalkDir::new(directory.join(ROOT)).sort_by_file_name() {
        let entry = entry?;
        hasher.write(format!("{} {:?} {}\n", entry.depth(), entry.file_name(), describe(&entry)?).as_bytes());
    }
    Ok(format!("{:032x}\n", hasher.finish_128()))
}
