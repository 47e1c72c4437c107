//! The errors of a real file system, by `errno`.

use std::io;

pub(crate) fn not_found() -> io::Error {
    io::Error::from_raw_os_error(libc::ENOENT)
}

pub(crate) fn is_a_directory() -> io::Error {
    io::Error::from_raw_os_error(libc::EISDIR)
}

pub(crate) fn not_a_directory() -> io::Error {
    io::Error::from_raw_os_error(libc::ENOTDIR)
}

pub(crate) fn already_exists() -> io::Error {
    io::Error::from_raw_os_error(libc::EEXIST)
}

/// The handle is not open for this operation (EBADF).
pub(crate) fn bad_handle() -> io::Error {
    io::Error::from_raw_os_error(libc::EBADF)
}

pub(crate) fn invalid() -> io::Error {
    io::Error::from_raw_os_error(libc::EINVAL)
}

/// The device failed (EIO).
pub(crate) fn io() -> io::Error {
    io::Error::from_raw_os_error(libc::EIO)
}

/// There is no space left (ENOSPC).
pub(crate) fn no_space() -> io::Error {
    io::Error::from_raw_os_error(libc::ENOSPC)
}

pub(crate) fn not_empty() -> io::Error {
    io::Error::from_raw_os_error(libc::ENOTEMPTY)
}

/// The root cannot be renamed or removed (EBUSY).
pub(crate) fn busy() -> io::Error {
    io::Error::from_raw_os_error(libc::EBUSY)
}

/// The file would exceed the maximum size (EFBIG).
pub(crate) fn too_large() -> io::Error {
    io::Error::from_raw_os_error(libc::EFBIG)
}

pub(crate) fn name_too_long() -> io::Error {
    io::Error::from_raw_os_error(libc::ENAMETOOLONG)
}

/// The mode of a file forbids it (EACCES).
pub(crate) fn denied() -> io::Error {
    io::Error::from_raw_os_error(libc::EACCES)
}

/// A directory has no hard links (EPERM).
pub(crate) fn not_permitted() -> io::Error {
    io::Error::from_raw_os_error(libc::EPERM)
}

/// A path has too many symbolic links, or ends in one that may not be followed (ELOOP).
pub(crate) fn too_many_links() -> io::Error {
    io::Error::from_raw_os_error(libc::ELOOP)
}
