//! The constants and plain types that all layers of the loader share.
//!
//! | file | contents |
//! |---|---|
//! | `layout` | which addresses belong to programs, and the page that they share with the simulator |
//! | `area` | the properties of mapped pages |
//! | `memory_file` | files in the memory of the host |
//! | `error` | why a program cannot be loaded |

mod area;
mod error;
mod layout;
mod memory_file;

pub use area::{Area, Backing, OnFork};
pub use error::{LoadError, is_denial};
pub use layout::PAGE;
pub(crate) use layout::*;
pub(crate) use memory_file::{MUTABLE_NAME, memory_file};
pub use memory_file::{mutable_memory_file, punch_hole};

/// The instruction with which a breakpoint replaces the first byte of another. It faults in user mode.
pub(crate) const HLT: u8 = 0xF4;
