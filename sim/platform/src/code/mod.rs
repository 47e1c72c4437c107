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
//!
//! The loader of programs finds the blocks, and gives each a breakpoint.

mod map;
mod meter;
mod reached;

pub use map::{BlockLine, CodeMap, MappedFunction, SourceFile};
pub use meter::{CodeMeter, Measured};
pub use reached::{ReachedBlocks, ReachedCode};
