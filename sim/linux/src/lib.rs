//! Linux's system calls on the clocks, the network and the disk of a simulated node, for unmodified programs.
//!
//! This crate is a part of `seedbed`, which re-exports [`program`]. It has no unsafe code: `seedbed-platform` loads the
//! programs and switches to their threads.
//!
//! # Layers
//!
//! The directories of this crate are layers. A directory imports only from lower layers, and a test enforces that.
//!
//! | layer | directories | contents |
//! |---|---|---|
//! | 9 | `program` | the interface: executables, command lines and running programs |
//! | 8 | `exec` | starts a program, and runs each of its threads as a task |
//! | 7 | `syscalls` | the table of system calls, their handlers, and their lines in the trace |
//! | 6 | `binfmt` | loads executables and the interpreters of scripts |
//! | 5 | `paths` | what a path names: the disk, mounts, the host's software, `/dev`, `/etc`, `/proc` and `/sys` |
//! | 4 | `monitor` | notices and explains the failures of programs |
//! | 3 | `process` | processes and threads, with their memory, signals and futexes |
//! | 2 | `fd` | open files of all kinds, and the table of descriptors |
//! | 1 | `host`, `time` | the files of the host and the calls that were declined; clocks and timers |
//! | 0 | `abi` | Linux's constants and structures |

#![forbid(unsafe_code)]

#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod abi;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod binfmt;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod exec;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod fd;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod host;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod monitor;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod paths;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod process;
pub mod program;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod syscalls;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod time;
