//! The constants and structures that Linux shares with programs on x86-64.
//!
//! | file | contents |
//! |---|---|
//! | `capability` | capabilities |
//! | `errno` | error numbers |
//! | `names` | the names of flags and other constants |
//! | `pointer` | typed pointers into the memory of a program |
//! | `iovec` | the buffers of a read or a write |
//! | `signal` | sets of signals, `struct sigaction` and `siginfo_t` |
//! | `socket` | socket addresses, `struct msghdr` and control messages |
//! | `stat` | `struct stat`, `struct statx` and `struct statfs` |
//! | `time` | `struct timespec`, `struct timeval` and the settings of timers |
//! | `types` | the structures of locks, polls, limits and shared memory |

pub(crate) mod capability;
pub(crate) mod errno;
pub(crate) mod iovec;
pub(crate) mod names;
mod pointer;
pub(crate) mod signal;
pub(crate) mod socket;
pub(crate) mod stat;
pub(crate) mod time;
pub(crate) mod types;

pub(crate) use ::syscalls::x86_64::Sysno;
pub(crate) use pointer::Ptr;
use seedbed_core::base::Errno;

/// The result of a system call.
pub(crate) type Result<T = usize> = std::result::Result<T, Errno>;

/// The user id and the group id of a program that was given no user. Some servers would refuse to run as root.
pub(crate) const USER: u32 = 1000;

/// The id of the init process, which appears as the parent of all programs and as the sender of the signals that faults
/// cause.
pub(crate) const INIT: i32 = 1;

/// The release of Linux that uname(2) reports. System calls of later releases are declined, unless the table has a row
/// for them.
pub(crate) const RELEASE: &str = "6.1.0";

/// The memory of a node in bytes, and how much of it is always free.
pub(crate) const MEMORY: u64 = 4 << 30;
pub(crate) const FREE_MEMORY: u64 = MEMORY / 8 * 7;

/// The number of a file descriptor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Fd(pub i32);

impl Fd {
    /// `AT_FDCWD`, which stands for the working directory.
    pub(crate) const CWD: Fd = Fd(libc::AT_FDCWD);
}

/// Fails with `error` unless the condition holds.
#[inline]
pub(crate) fn require(condition: bool, error: Errno) -> Result<()> {
    if condition { Ok(()) } else { Err(error) }
}

/// Text as a `char[N]` of C. It is truncated so that at least one NUL follows it.
pub(crate) fn text_field<const N: usize>(text: &str) -> [u8; N] {
    let len = text.len().min(N - 1);
    let mut field = [0; N];
    field[..len].copy_from_slice(&text.as_bytes()[..len]);
    field
}

/// Declares structures that are copied to and from programs. They must not have implicit padding.
macro_rules! structures {
    ($($(#[$meta:meta])* struct $name:ident { $($fields:tt)* })*) => {$(
        $(#[$meta])*
        #[derive(Clone, Copy, zerocopy_derive::FromBytes, zerocopy_derive::IntoBytes, zerocopy_derive::Immutable)]
        #[repr(C)]
        pub(crate) struct $name { $($fields)* }
    )*};
}
pub(crate) use structures;
