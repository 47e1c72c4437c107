//! The constants and structures that Linux shares with programs on x86-64.
//!
//! | file | contents |
//! |---|---|
//! | `errno` | error numbers |
//! | `iovec` | the buffers of a read or a write |
//! | `signal` | sets of signals, and `struct sigaction` |
//! | `stat` | `struct stat` and `struct statx` |
//! | `time` | `struct timespec` and `struct timeval` |

pub(crate) mod errno;
pub(crate) mod iovec;
pub(crate) mod signal;
pub(crate) mod stat;
pub(crate) mod time;

pub(crate) use ::syscalls::x86_64::Sysno;
use seedbed_core::base::Errno;

/// The result of a system call.
pub(crate) type Result<T = usize> = std::result::Result<T, Errno>;

/// The user and the group of a program. Some servers refuse to run as root.
pub(crate) const USER: u32 = 1000;

/// Fails with `error` unless the condition holds.
pub(crate) fn require(condition: bool, error: Errno) -> Result<()> {
    if condition { Ok(()) } else { Err(error) }
}
