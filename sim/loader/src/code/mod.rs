//! Measures the [code coverage](platform::code) of executables.
//!
//! | file | contents |
//! |---|---|
//! | `blocks` | divides the functions of a file into blocks |
//! | `one_shots` | the breakpoints of these blocks, which remove themselves at their first hit |
//! | `lines` | the source lines of instructions, from Go's table or from DWARF |
//! | `map` | relates the blocks to functions and lines |

mod blocks;
mod lines;
mod map;
mod one_shots;

pub(crate) use one_shots::{OneShot, OneShots};
use twox_hash::XxHash3_128;

use crate::elf::MappedFile;

/// Identifies an executable, and with it the numbers of its blocks.
fn hash_of(file: &MappedFile) -> String {
    format!("{:032x}", XxHash3_128::oneshot(file.bytes()))
}
