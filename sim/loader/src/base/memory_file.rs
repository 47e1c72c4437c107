//! Files in the memory of the host: see memfd_create(2).

use std::ffi::CStr;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::{AsRawFd, FromRawFd};

/// The name by which a [snapshot](platform::snapshot) finds the files that it must copy.
pub(crate) const MUTABLE_NAME: &CStr = c"seedbed-mutable";

/// Creates an empty file in the memory of the host, for contents that programs may change. The host frees it once it
/// has no descriptor and no mapping.
pub fn mutable_memory_file() -> io::Result<File> {
    create(MUTABLE_NAME)
}

/// Like [`mutable_memory_file`], for contents that no program changes, such as code. A snapshot does not copy it.
pub(crate) fn memory_file() -> io::Result<File> {
    create(c"seedbed")
}

/// Replaces a range of such a file by zeros, and frees its memory. The length stays the same: see fallocate(2).
pub fn punch_hole(file: &File, range: Range<u64>) -> io::Result<()> {
    let mode = libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_KEEP_SIZE;
    let len = range.end - range.start;
    // SAFETY: the arguments are integers, and the descriptor is open.
    match unsafe { libc::fallocate(file.as_raw_fd(), mode, range.start as i64, len as i64) } {
        -1 => Err(io::Error::last_os_error()),
        _ => Ok(()),
    }
}

fn create(name: &CStr) -> io::Result<File> {
    // SAFETY: the name is a C string.
    match unsafe { libc::memfd_create(name.as_ptr(), libc::MFD_CLOEXEC) } {
        -1 => Err(io::Error::last_os_error()),
        // SAFETY: nothing else owns the new descriptor.
        descriptor => Ok(unsafe { File::from_raw_fd(descriptor) }),
    }
}
