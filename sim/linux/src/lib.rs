//! Linux's system calls on the clocks, the network and the disk of a simulated node, for unmodified programs.
//!
//! This crate is a part of `seedbed-programs`, which re-exports [`program`]. It has no unsafe code: `seedbed-loader`
//! loads the programs and switches to their threads. It is empty on hosts other than x86-64 Linux with glibc.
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

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
#![forbid(unsafe_code)]

mod abi;
mod binfmt;
mod exec;
mod fd;
mod host;
mod monitor;
mod paths;
mod process;
pub mod program;
mod syscalls;
mod time;
