//! The errors of the loader.

/// Why a program cannot be loaded, and what to do.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LoadError {
    /// The program is not one that can run.
    #[error("{0}")]
    Program(String),
    /// The host lacks or denies something that any program would need.
    #[error("{0}")]
    Host(String),
}

impl LoadError {
    /// The host has failed a call of the simulator with this error.
    pub fn denied(call: &str, error: &std::io::Error) -> LoadError {
        let help = match error.raw_os_error() {
            Some(libc::EMFILE) => "raise `ulimit -n`",
            Some(libc::EPERM | libc::EACCES | libc::ENOSYS) => "allow it in the seccomp filter or the security policy",
            Some(libc::EADDRINUSE) => {
                "the simulator itself has that address; set `sysctl vm.mmap_rnd_bits=28` and `ulimit -s 8192`"
            }
            _ => "use another host",
        };
        LoadError::Host(format!("programs need {call}, but the host returned \"{error}\": {help}"))
    }
}

/// Whether an error of an [`AddressSpace`](crate::loader::AddressSpace) is due to the host. No argument of a program
/// causes one of these.
pub fn is_denial(errno: i32) -> bool {
    use libc::{EACCES, EADDRINUSE, EAGAIN, EMFILE, ENFILE, ENOSYS, EPERM, ESTALE};
    [EPERM, EACCES, ENOSYS, EAGAIN, ENFILE, EMFILE, ESTALE, EADDRINUSE].contains(&errno)
}
