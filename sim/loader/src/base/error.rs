//! The errors of the loader.

/// Why a program cannot be loaded. The message also tells the user what to do.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LoadError {
    /// The problem is in the program, for example because it is damaged or was built for another architecture.
    #[error("{0}")]
    Program(String),
    /// The host lacks or denies something that any program would need.
    #[error("{0}")]
    Host(String),
}

impl LoadError {
    /// The error for a system call of the simulator that the host has refused. `call` completes "programs need ...".
    pub fn denied(call: &str, error: &std::io::Error) -> LoadError {
        let help = match error.raw_os_error() {
            Some(libc::EMFILE) => "raise `ulimit -n`",
            Some(libc::ENOMEM) => "raise `ulimit -v`, or free some memory",
            Some(libc::ENOENT) if call.starts_with("/proc/") => "mount /proc",
            Some(libc::EPERM | libc::EACCES | libc::ENOSYS) => "allow it in the seccomp filter or the security policy",
            Some(libc::EADDRINUSE) => {
                "the simulator itself has that address; set `sysctl vm.mmap_rnd_bits=28` and `ulimit -s 8192`"
            }
            _ => "use another host",
        };
        LoadError::Host(format!("programs need {call}, but the host returned \"{error}\": {help}"))
    }
}

/// Whether an error number from an [`AddressSpace`](crate::AddressSpace) means that the host has refused the
/// operation. A program cannot cause any of these errors by the arguments that it passes.
pub fn is_denial(errno: i32) -> bool {
    use libc::{EACCES, EADDRINUSE, EAGAIN, EMFILE, ENFILE, ENOSYS, EPERM, ESTALE};
    [EPERM, EACCES, ENOSYS, EAGAIN, ENFILE, EMFILE, ESTALE, EADDRINUSE].contains(&errno)
}
