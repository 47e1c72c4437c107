//! The host, as far as programs see it.
//!
//! | file | contents |
//! |---|---|
//! | `files` | the executables, libraries and mounted directories that programs read |
//! | `owners` | the table of the owners and the modes in a root directory |
//! | `processor` | the variables that hide the features of the processor from runtimes |
//! | `declined` | the requests that fail here but might succeed on real Linux, for the report of the run |

pub(crate) mod declined;
pub(crate) mod files;
pub(crate) mod owners;
pub(crate) mod processor;
