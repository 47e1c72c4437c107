//! Gives a child its own copy of each file in the host's memory that programs can change.
//!
//! These files back shared memory and the mappings of simulated files, and fork(2) leaves them shared. They are found
//! in `/proc/self`, because the kernel's lists cannot be out of date, and include the mappings that are parked.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::mem::ManuallyDrop;
use std::os::fd::{AsRawFd, FromRawFd, RawFd};
use std::os::unix::fs::MetadataExt;

use libc::{MAP_FAILED, MAP_FIXED, MAP_NORESERVE, MAP_SHARED, PROT_EXEC, PROT_READ, PROT_WRITE};

use crate::base::{MUTABLE_NAME, mutable_memory_file};

/// Replaces the descriptors and the mappings of these files by those of copies.
#[allow(clippy::disallowed_methods, reason = "it concerns the host")]
pub(super) fn unshare() -> io::Result<()> {
    let name = format!("/memfd:{} (deleted)", MUTABLE_NAME.to_string_lossy());
    let mut descriptors = Vec::new();
    for entry in fs::read_dir("/proc/self/fd")? {
        let entry = entry?;
        if fs::read_link(entry.path()).is_ok_and(|target| target.as_os_str() == name.as_str()) {
            descriptors.push(entry.file_name().to_string_lossy().parse::<RawFd>().map_err(io::Error::other)?);
        }
    }

    // Several descriptors may refer to one file, which is copied only once. This maps the inode of each original to a
    // descriptor that now refers to its copy.
    let mut copies = BTreeMap::new();
    for descriptor in descriptors {
        // SAFETY: the descriptor is open, no other thread could close it, and this value does not close it.
        let original = ManuallyDrop::new(unsafe { File::from_raw_fd(descriptor) });
        let inode = original.metadata()?.ino();
        // A new copy must stay open until `dup3` has duplicated its descriptor.
        let new_copy;
        let source = match copies.get(&inode) {
            Some(known) => *known,
            None => {
                new_copy = sparse_copy(&original)?;
                new_copy.as_raw_fd()
            }
        };
        // SAFETY: the descriptor stays open for its owner, and refers to a file with the same contents afterwards.
        if unsafe { libc::dup3(source, descriptor, libc::O_CLOEXEC) } == -1 {
            return Err(io::Error::last_os_error());
        }
        copies.entry(inode).or_insert(descriptor);
    }

    let maps = fs::read_to_string("/proc/self/maps")?;
    for line in maps.lines().filter(|line| line.ends_with(&name)) {
        map_copy(line, &copies).ok_or_else(|| io::Error::other(line.to_owned()))?;
    }
    Ok(())
}

/// Copies a file without filling its holes, since programs reserve far more shared memory than they use.
fn sparse_copy(original: &File) -> io::Result<File> {
    let copy = mutable_memory_file()?;
    copy.set_len(original.metadata()?.len())?;
    let from = original.as_raw_fd();
    let to = copy.as_raw_fd();
    // SAFETY: the arguments are integers, so the call accesses no memory. It moves the file offset, which the parent
    // shares, but nothing reads or writes these files at that offset.
    let seek = |offset, whence| match unsafe { libc::lseek(from, offset, whence) } {
        -1 => Err(io::Error::last_os_error()),
        found => Ok(found),
    };

    let mut end = 0;
    loop {
        let start = match seek(end, libc::SEEK_DATA) {
            // There is no data after the last extent.
            Err(error) if error.raw_os_error() == Some(libc::ENXIO) => return Ok(copy),
            start => start?,
        };
        end = seek(start, libc::SEEK_HOLE)?;
        let mut read = start;
        let mut written = start;
        while read < end {
            // SAFETY: both pointers refer to local offsets, which the call advances.
            let copied =
                unsafe { libc::copy_file_range(from, &raw mut read, to, &raw mut written, (end - read) as usize, 0) };
            if copied < 1 {
                return Err(io::Error::last_os_error());
            }
        }
    }
}

/// Maps a copy in place of the mapping that a line of proc_pid_maps(5) describes.
///
/// Returns `None` for a private mapping, whose changed pages would be lost, and for a file that is no longer open.
fn map_copy(line: &str, copies: &BTreeMap<u64, RawFd>) -> Option<()> {
    let [addresses, permissions, offset, _device, inode, ..] = Vec::from_iter(line.split(' '))[..] else { return None };
    let hexadecimal = |digits| usize::from_str_radix(digits, 16).ok();
    let (start, end) = addresses.split_once('-')?;
    let start = hexadecimal(start)?;
    let end = hexadecimal(end)?;
    let offset = hexadecimal(offset)?;
    let descriptor = *copies.get(&inode.parse().ok()?)?;

    // The permissions look like `rw-s`, where `s` stands for a shared mapping and `p` for a private one.
    if !permissions.ends_with('s') {
        return None;
    }
    let mut protection = 0;
    for (letter, bit) in permissions.bytes().zip([PROT_READ, PROT_WRITE, PROT_EXEC]) {
        if letter != b'-' {
            protection |= bit;
        }
    }

    let flags = MAP_SHARED | MAP_FIXED | MAP_NORESERVE;
    // SAFETY: only programs map these files, so the range holds no Rust value. Its contents stay the same.
    let mapped = unsafe { libc::mmap(start as _, end - start, protection, flags, descriptor, offset as i64) };
    (mapped != MAP_FAILED).then_some(())
}
