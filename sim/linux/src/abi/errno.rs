//! The numbers of errors, as [`Errno`].

use seedbed_core::base::Errno;

macro_rules! errors {
    ($($name:ident)*) => { $(pub(crate) const $name: Errno = Errno(libc::$name);)* };
}

errors! {
    EACCES EAFNOSUPPORT EAGAIN EALREADY EBADF ECHILD ECONNRESET EEXIST EFAULT EFBIG EINPROGRESS EINTR EINVAL
    EISDIR ELOOP EMFILE ENAMETOOLONG ENODEV ENOENT ENOPROTOOPT ENOSYS ENOTDIR ENOTSOCK ENOTTY ENXIO
    EOPNOTSUPP EPERM EPIPE EPROTONOSUPPORT ERANGE EROFS ESPIPE ESRCH ETIMEDOUT EXDEV
}

/// A signal has interrupted the call, which `SA_RESTART` makes again. No program sees this number, as on Linux.
pub(crate) const ERESTARTSYS: Errno = Errno(512);

/// The call is not simulated, which fails the run: see `Thread::refuse`.
pub(crate) const REFUSED: Errno = Errno(4096);
