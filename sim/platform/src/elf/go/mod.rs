//! What a Go executable says about itself.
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
pub(crate) use sites::{BRANCH_LEN, CALL, CHECKSUMMED, SYSCALL, Sites};
