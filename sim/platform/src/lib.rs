//! What the simulator needs from the processor and the operating system, behind safe interfaces.
//!
//! All unsafe code and all signal handlers of Seedbed are in this crate, except for the interposed C functions of
//! `seedbed::boundary`, which extend those of madsim.
//!
//! # Layers
//!
//! The modules of this crate are layers. A module imports only from lower layers, and a test enforces that. Layers 4
//! to 6 add their methods to the address space of layer 3.
//!
//! | layer | modules | contents |
//! |---|---|---|
//! | 7 | `loader`, `snapshot` | the interface: [loads executables](loader), and runs their threads up to the next system call; [forks a run](snapshot) |
//! | 6 | `exec`, `inspect` | what execve(2) does to a new address space; backtraces and goroutines |
//! | 5 | `thread` | the registers of a thread, its traps, and its signal frames |
//! | 4 | `patch` | sets and removes breakpoints, and makes the other changes to loaded code |
//! | 3 | `space` | the address space of a process, and access to its memory |
//! | 2 | `banks`, `breakpoints`, `code` | the switch between processes that need the same addresses; the choice of breakpoints; [code coverage](code) |
//! | 1 | `arch`, `elf` | the switch between simulator and program; executables and libraries as files |
//! | 0 | `base`, `fatal`, `processor`, `waker` | addresses and errors; [fatal errors](fatal); [the processor](processor); [wakers](waker) without allocation |
//!
//! The directory `guest` has the code that runs inside of programs: the preloaded library, and the counted atomics.

#![allow(unsafe_code)]

#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod arch;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod banks;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod base;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod breakpoints;
pub mod code;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod elf;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod exec;
pub mod fatal;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod inspect;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
pub mod loader;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod patch;
pub mod processor;
pub mod snapshot;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod space;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod thread;
pub mod waker;
