//! Linux's error numbers as [`Errno`] constants, including the kernel-internal ones that ask for a call to be
//! restarted.

use seedbed_core::base::Errno;

macro_rules! errors {
    ($($name:ident)*) => { $(pub(crate) const $name: Errno = Errno(libc::$name);)* };
}

errors! {
    EACCES EADDRINUSE EADDRNOTAVAIL EAFNOSUPPORT EAGAIN EALREADY EBADF EBUSY ECANCELED ECHILD ECONNREFUSED ECONNRESET
    EDEADLK EDOM EEXIST EFAULT EFBIG EINPROGRESS EINTR EINVAL EIO EISCONN EISDIR ELOOP EMFILE EMSGSIZE ENAMETOOLONG
    ENETUNREACH ENOBUFS ENODEV ENOENT ENOMEM ENOPROTOOPT ENOSPC ENOSYS ENOTCONN ENOTDIR ENOTSOCK ENOTTY ENXIO EOPNOTSUPP
    EOVERFLOW EPERM EPIPE EPROTONOSUPPORT EPROTOTYPE ERANGE EROFS ESOCKTNOSUPPORT ESPIPE ESRCH ETIMEDOUT EXDEV
    E2BIG ENOEXEC ENOTEMPTY
}

/// A signal has interrupted the call. It is restarted if the handler has `SA_RESTART`, and otherwise fails with
/// `EINTR`. As on Linux, no program ever sees this number.
pub(crate) const ERESTARTSYS: Errno = Errno(512);

/// Like [`ERESTARTSYS`], but the call is restarted even if the handler lacks `SA_RESTART`.
pub(crate) const ERESTARTNOINTR: Errno = Errno(513);

/// Turns an interruption into `EINTR`, for the calls that Linux never restarts after a handler.
pub(crate) fn without_restart(error: Errno) -> Errno {
    if error == ERESTARTSYS { EINTR } else { error }
}

/// The name and the description of an error, such as `ENOENT (No such file or directory)`.
pub(crate) fn describe(Errno(number): Errno) -> String {
    match ::syscalls::Errno::new(number).name_and_description() {
        Some((name, description)) => format!("{name} ({description})"),
        None => format!("error {number}"),
    }
}

/// The error with a name such as `ENOENT`.
pub(crate) fn named(name: &str) -> Option<Errno> {
    (1..=libc::EHWPOISON).find(|&number| ::syscalls::Errno::new(number).name() == Some(name)).map(Errno)
}
