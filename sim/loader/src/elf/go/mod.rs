//! Reads the tables that Go's linker puts into each executable, and finds the parts of the runtime that the loader
//! needs.
//!
//! | file | contents |
//! |---|---|
//! | `pclntab` | the table of functions |
//! | `frames` | the functions and source lines at an address |
//! | `sites` | the places that the loader changes or reads |

mod frames;
mod pclntab;
mod sites;

pub use frames::{GOROOT, is_generated};
pub(crate) use pclntab::{FunctionTable, Line};
pub use sites::TestEvent;
pub(crate) use sites::{BRANCH_LEN, CALL, CHECKSUMMED, SYSCALL, Sites, StatusFields};
