//! The errors of commands, and their exit codes.

use std::fmt::Display;
use std::io::{self, Write};

/// The reason why a command has not succeeded.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The command was valid, but did not succeed. The exit code is 1.
    #[error("{0}")]
    Failed(String),
    /// The command line, the cluster file or a data directory is wrong. The exit code is 2.
    #[error("{problem}\nhelp: {help}")]
    BadInput {
        /// What was expected and found, and where.
        problem: String,
        /// What to do about it.
        help: String,
    },
}

impl Error {
    /// Creates an [`Error::Failed`].
    pub fn failed(reason: impl Display) -> Error {
        Error::Failed(reason.to_string())
    }

    /// Creates an [`Error::BadInput`].
    pub fn bad_input(problem: impl Display, help: impl Display) -> Error {
        Error::BadInput { problem: problem.to_string(), help: help.to_string() }
    }

    /// Prints the error, and returns its exit code.
    pub(super) fn report(self) -> u8 {
        _ = writeln!(io::stderr(), "error: {self}");
        match self {
            Error::Failed(_) => FAILED,
            Error::BadInput { .. } => BAD_INPUT,
        }
    }
}

/// The exit code of [`Error::Failed`].
pub(super) const FAILED: u8 = 1;
/// The exit code of [`Error::BadInput`].
pub(super) const BAD_INPUT: u8 = 2;

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Error {
        Error::failed(error)
    }
}
