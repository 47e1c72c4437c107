//! The process of one isolated run.

use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::os::fd::{BorrowedFd, OwnedFd};
use std::os::unix::process::ExitStatusExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitStatus;

use crate::fatal;

/// The exit code of a child whose work has returned. It is not 0, with which the code under test may well exit.
const RETURNED: i32 = 113;

/// The exit code of a Rust program that panics.
const PANICKED: i32 = 101;

/// How the child of a [`fork`] has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// Its work has returned.
    Returned,
    /// It has exited or was killed before that.
    Died(ExitStatus),
}

/// Calls `work` in a child process, and waits for that process. On Linux, the child is killed if the caller dies.
///
/// The child has only the calling thread, so no other thread may hold a lock that `work` needs.
///
/// # Errors
///
/// If the host refuses another process.
pub fn fork(work: impl FnOnce()) -> io::Result<End> {
    // Buffered output would be written by both processes.
    _ = io::stdout().flush();
    // SAFETY: the child gets a copy of all memory, and exits without returning to code that expects other threads.
    let pid = match unsafe { libc::fork() } {
        -1 => return Err(io::Error::last_os_error()),
        0 => in_child(work),
        pid => pid,
    };

    let mut status = 0;
    // SAFETY: `status` is valid for writing.
    while unsafe { libc::waitpid(pid, &raw mut status, 0) } == -1 {
        let error = io::Error::last_os_error();
        if error.kind() != ErrorKind::Interrupted {
            return Err(error);
        }
    }
    let status = ExitStatus::from_raw(status);
    Ok(if status.code() == Some(RETURNED) { End::Returned } else { End::Died(status) })
}

/// Lets Linux kill this process when the thread that has started it exits. On other hosts this has no effect.
pub fn die_with_parent() {
    // SAFETY: the arguments are integers, so the call accesses no memory.
    #[cfg(target_os = "linux")]
    unsafe {
        libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL)
    };
}

fn in_child(work: impl FnOnce()) -> ! {
    die_with_parent();
    let has_returned = catch_unwind(AssertUnwindSafe(work)).is_ok();
    _ = io::stdout().flush();
    fatal::exit(if has_returned { RETURNED } else { PANICKED })
}

/// Ends this process in the way in which its child has died, so that its own parent learns the cause.
pub fn exit_as(status: ExitStatus) -> ! {
    if let Some(signal) = status.signal() {
        // std's handler of `SIGSEGV` returns from a signal that is no fault, but first restores the default action.
        for _ in 0..2 {
            // SAFETY: the argument is an integer, so the call accesses no memory.
            unsafe { libc::raise(signal) };
        }
    }
    fatal::exit(status.code().unwrap_or(1))
}

/// An empty temporary file without a name, for the output of child processes.
///
/// # Errors
///
/// If the file cannot be created.
pub fn anonymous_file() -> io::Result<File> {
    // SAFETY: the function has no preconditions.
    let stream = unsafe { libc::tmpfile() };
    if stream.is_null() {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: the stream is open, and is closed only after its descriptor has been duplicated.
    let descriptor: io::Result<OwnedFd> = unsafe {
        let descriptor = BorrowedFd::borrow_raw(libc::fileno(stream)).try_clone_to_owned();
        libc::fclose(stream);
        descriptor
    };
    descriptor.map(File::from)
}
