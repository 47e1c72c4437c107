//! Files in the memory of the host: see memfd_create(2).

use std::fs::File;
use std::io;
use std::os::fd::FromRawFd;

/// An empty file in the memory of the host, which ends with its last descriptor and mapping.
pub fn memory_file() -> io::Result<File> {
    // SAFETY: the name is a C string.
    match unsafe { libc::memfd_create(c"seedbed".as_ptr(), libc::MFD_CLOEXEC) } {
        -1 => Err(io::Error::last_os_error()),
        // SAFETY: nothing else owns the new descriptor.
        descriptor => Ok(unsafe { File::from_raw_fd(descriptor) }),
    }
}
