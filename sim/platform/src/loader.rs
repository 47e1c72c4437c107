//! Loads executables into this process, and runs their threads up to the next system call.
//!
//! The loader knows nothing of the simulation. It handles no system call itself, but passes each one to its caller.
//!
//! # How a program returns control
//!
//! A thread runs on the stack and with the thread-locals that its own C library has made. Linux's Syscall User Dispatch
//! turns each of its system calls into a signal, and the handler switches back to the caller of [`Context::resume`].
//! Faults, breakpoints and `rdtsc` return control in the same way. The preloaded library, the vDSO, the counted atomics
//! and the stubs of a Go executable avoid the cost of a signal: they jump to the *gate*, a routine of the simulator
//! that saves the registers and switches back (see `guest/abi.rs`).
//!
//! # Safety
//!
//! A program shares the address space of the simulator. Its system calls cannot reach beyond its own range, but its
//! instructions can. So the interface is safe only for programs that are not hostile. The file API of std has a similar
//! limit: it counts as safe, although a write to `/proc/self/mem` can corrupt the process.

pub use crate::arch::{Counters, Fault, check_platform, trap_system_calls};
pub use crate::base::{Area, Backing, LoadError, OnFork, PAGE, is_denial, mutable_memory_file};
pub use crate::breakpoints::{Access, AccessFilter, Breakpoint, Functions, Selection, SiteFilter, has_prefix};
pub use crate::elf::go::{GOROOT, TestEvent, is_generated};
pub use crate::elf::{Frame, MappedFile, Sanitizer};
pub use crate::exec::{Exec, MAX_ARGUMENTS, STACK};
pub use crate::inspect::{Goroutine, GoroutineStatus};
pub use crate::space::{AddressSpace, BadAddress, MapRequest, Memory, Plain, SLOTS, Source, SpaceId};
pub use crate::thread::{Context, Delivery, MIN_SIGNAL_STACK, SignalStack, SignalState, Trap};

/// An object file with the functions that counted atomics call. Programs are linked with it.
pub const ATOMICS_OBJECT: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/atomics.o"));
