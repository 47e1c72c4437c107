//! What the simulator needs from the processor and the operating system, behind safe interfaces.
//!
//! This crate is a part of `seedbed`. It also has what the simulator and the loader of programs share, so that
//! neither depends on the other.

#![allow(unsafe_code)]

pub mod clock;
pub mod code;
#[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
pub mod counter;
#[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
pub mod dispatch;
pub mod errno;
pub mod fatal;
pub mod isolation;
pub mod rust;
pub mod snapshot;
pub mod waker;
