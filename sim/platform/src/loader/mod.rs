//! Loads executables into this process, and runs their threads up to the next system call.
//!
//! The loader knows no simulation and answers no system call: that is left to its caller.
//!
//! | file | contents |
//! |---|---|
//! | `file` | a [`MappedFile`] of the host, and its ELF headers |
//! | `address_space` | an [`AddressSpace`]: a range of addresses with its mappings |
//! | `banks` | the switch between processes that need the same addresses |
//! | `exec` | what execve(2) does to a new address space |
//! | `memory` | reads and writes through a program's pointers, which may be bad |
//! | `context` | a [`Context`]: the registers of a thread, which run until a [`Trap`] |
//! | `sigframe` | the frame of a signal, with which a thread enters and leaves a handler |
//! | `arch` | the switch between simulator and program, the handlers of signals, and the vDSO |
//! | `functions` | the functions of a file, and their instructions |
//! | `breakpoints` | the instructions at which a thread stops, so that it can be preempted there |
//! | `code_coverage` | the blocks of an executable, and the breakpoints that show which of them are reached |
//! | `spin` | stops a thread that spins on plain loads |
//! | `go` | the changes to the code of a Go executable, its frames and its goroutines |
//! | `backtrace` | the stack of a suspended thread |
//! | `../../guest` | code inside of programs: the preloaded library, and the counted atomics |
//!
//! # How a program returns control
//!
//! A thread runs on the stack and with the thread-locals that its own C library has made. Linux's Syscall User Dispatch
//! turns each of its system calls into a signal, and the handler switches back to the caller of [`Context::resume`].
//! Faults, breakpoints and `rdtsc` come the same way. The preloaded library, the vDSO, the counted atomics and the
//! stubs of a Go executable jump back without a signal.
//!
//! # Safety
//!
//! A program shares the address space of the simulator. Its system calls cannot reach beyond its own range, but its
//! instructions can. So the interface is safe for programs that are not hostile, as `/proc/self/mem` is for files.

mod address_space;
#[cfg_attr(target_arch = "x86_64", path = "arch/x86_64/mod.rs")]
#[cfg_attr(not(target_arch = "x86_64"), path = "arch/other.rs")]
mod arch;
mod backtrace;
mod banks;
mod breakpoints;
mod code_coverage;
mod context;
mod exec;
mod file;
mod functions;
mod go;
mod memory;
mod sigframe;
mod spin;

use std::ops::Range;

pub use address_space::{AddressSpace, Area, Backing, MapRequest, OnFork, SLOTS, Source, SpaceId};
pub use arch::{check_platform, trap_system_calls};
pub use backtrace::Frame;
pub use breakpoints::{Breakpoint, Functions, Selection, SiteFilter, has_prefix};
pub(crate) use code_coverage::OneShots;
pub use context::{Context, Counters, Fault, Trap};
pub use exec::{Exec, MAX_ARGUMENTS, STACK};
pub use file::{MappedFile, memory_file};
pub use go::{GOROOT, Goroutine, GoroutineStatus};
pub use memory::{BadAddress, Memory, Plain};
pub use sigframe::{Delivery, MIN_SIGNAL_STACK, SignalStack, SignalState};

include!("../../guest/abi.rs");

/// The size of a page in bytes.
pub const PAGE: usize = 4096;

/// The addresses of all address spaces. Linux puts nothing there, under any layout.
const ADDRESSES: Range<usize> = PAGE_OF_SIMULATOR..0x5000_0000_0000;

/// The addresses of executables that are not position-independent. The simulator itself is, so they are free.
const FIXED: Range<usize> = 0x1_0000..1 << 31;

/// The page of the vDSO, which all address spaces share.
const VDSO: usize = PAGE_OF_SIMULATOR + PAGE;

/// The upper half of these addresses, for mappings that are too large for a slot.
const POOL: Range<usize> = 0x4000_0000_0000..ADDRESSES.end;

/// An object file with the functions that counted atomics call. Programs are linked with it.
pub const ATOMICS_OBJECT: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/atomics.o"));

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
            _ => "use another host",
        };
        LoadError::Host(format!("programs need {call}, but the host returned \"{error}\": {help}"))
    }
}

/// Whether an error of an [`AddressSpace`] is due to the host. No argument of a program causes one of these.
pub fn is_denial(errno: i32) -> bool {
    matches!(
        errno,
        libc::EPERM | libc::EACCES | libc::ENOSYS | libc::EAGAIN | libc::ENFILE | libc::EMFILE | libc::ESTALE
    )
}
