//! The switch between the simulator and a thread of a program, and the signal handlers that bring a thread back.
//!
//! | file | contents |
//! |---|---|
//! | `registers` | what the two sides exchange |
//! | `x86_64` | the switch, the handlers, the timer and the vDSO |
//! | `other` | the same interface for the architectures that run no programs |

#[cfg_attr(target_arch = "x86_64", path = "x86_64/mod.rs")]
#[cfg_attr(not(target_arch = "x86_64"), path = "other.rs")]
mod native;
pub(crate) mod registers;

pub(crate) use native::*;
pub use native::{check_platform, trap_system_calls};
pub use registers::{Counters, Fault};
