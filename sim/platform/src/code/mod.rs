//! Code coverage: which machine code of unmodified executables the runs have reached.
//!
//! The unit is the *block*, a sequence of instructions that ends with a branch, a call or a system call, or before the
//! target of a branch. The blocks of an executable are numbered in the order of their addresses.
//!
//! | file | contents |
//! |---|---|
//! | `meter` | a [`CodeMeter`], which notes the blocks that runs reach |
//! | `reached` | the sets of these blocks, which add up in any order |
//! | `map` | a [`CodeMap`], which relates the blocks to functions and source lines |
//! | `measure` | finds the blocks of an executable, and gives each a breakpoint |
//!
//! The public types exist on every platform.

mod map;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod measure;
mod meter;
mod reached;

pub use map::{BlockLine, CodeMap, MappedFunction, SourceFile};
#[cfg(all(target_os = "linux", target_env = "gnu"))]
pub(crate) use measure::{OneShot, OneShots};
pub use meter::CodeMeter;
pub use reached::{ReachedBlocks, ReachedCode};
