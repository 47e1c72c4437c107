//! The last actions of a process that cannot continue. They take no lock, so a signal handler may use them.

/// Writes to standard error without taking the lock of std. An error ends the attempt silently.
pub fn write_to_stderr(mut bytes: &[u8]) {
    while !bytes.is_empty() {
        // SAFETY: the pointer and the length come from a slice, which the call only reads.
        let written = unsafe { libc::write(libc::STDERR_FILENO, bytes.as_ptr().cast(), bytes.len()) };
        if written <= 0 {
            return;
        }
        bytes = &bytes[written as usize..];
    }
}

/// Ends the process as _exit(2) does, without destructors and exit handlers.
pub fn exit(code: i32) -> ! {
    // SAFETY: the function has no preconditions.
    unsafe { libc::_exit(code) }
}
