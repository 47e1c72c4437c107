//! Linux's system calls on the devices of a node.
//!
//! | file | contents |
//! |---|---|
//! | `table` | each call by its number: answered, declined with Linux's errno, or refused |
//! | `declined` | the errors that may be due to the simulator, for the report of the run |
//! | `process` | a process and its threads: their start and end, futexes, signals, memory, clocks |
//! | `descriptors` | the table of open files of a process |
//! | `transfer` | read(2), write(2) and their relatives, on any descriptor |
//! | `files` | paths, regular files, directories and locks, on the node's disk and of the machine |
//! | `streams` | sockets, pipes, eventfd, timerfd, devices and output; epoll and poll over them |
//!
//! A handler is a method of the calling [`Thread`], and safe code: it reaches the caller's memory by checked copies. It
//! is `async` if it can block, so a crash ends it as it ends any future.

mod declined;
mod descriptors;
mod files;
mod process;
mod streams;
mod table;
mod transfer;

pub(crate) use files::machine::Root;
pub(crate) use process::{End, Process, Spawn, Thread, assertions};
pub(crate) use syscalls::x86_64::Sysno;

use crate::base::Errno;

type Result<T = usize> = std::result::Result<T, Errno>;

/// The numbers of errors, as [`Errno`].
pub(crate) mod errno {
    use crate::base::Errno;

    macro_rules! errors {
        ($($name:ident)*) => { $(pub(crate) const $name: Errno = Errno(libc::$name);)* };
    }

    errors! {
        EACCES EAFNOSUPPORT EAGAIN EALREADY EBADF EEXIST EFAULT EFBIG EINPROGRESS EINTR EINVAL EISDIR ELOOP EMFILE
        ENAMETOOLONG ENODEV ENOENT ENOPROTOOPT ENOSYS ENOTDIR ENOTSOCK ENOTTY ENXIO EOPNOTSUPP EPERM EPIPE ERANGE
        EROFS ESPIPE ESRCH ETIMEDOUT EXDEV
    }

    /// A signal has interrupted the call, which `SA_RESTART` makes again. No program sees this number, as on Linux.
    pub(crate) const ERESTARTSYS: Errno = Errno(512);

    /// The call is not simulated, which fails the run: see [`Thread::refuse`](super::Thread::refuse).
    pub(crate) const REFUSED: Errno = Errno(4096);
}

impl From<loader::BadAddress> for Errno {
    fn from(_: loader::BadAddress) -> Errno {
        errno::EFAULT
    }
}

/// Fails with `error` unless the condition holds.
fn require(condition: bool, error: Errno) -> Result<()> {
    if condition { Ok(()) } else { Err(error) }
}
