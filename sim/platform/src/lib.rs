//! What the simulator needs from the processor and the operating system, behind safe interfaces.
//!
//! All unsafe code and all signal handlers of Seedbed are in this crate, except for the interposed C functions of
//! `seedbed::boundary`, which extend those of madsim.
//!
//! | module | contents |
//! |---|---|
//! | [`loader`] | loads executables into this process, and runs their threads up to the next system call |
//! | [`code`] | the code coverage of these executables |
//! | [`processor`] | describes the processor, on which the runs of programs can depend |
//! | [`waker`] | wakers that consist of a number, and so need no allocation |
//! | [`fatal`] | reports an error and ends the process, also from a signal handler |

#![allow(unsafe_code)]

pub mod code;
pub mod fatal;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
pub mod loader;
pub mod processor;
pub mod waker;
