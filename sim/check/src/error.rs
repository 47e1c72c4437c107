//! The error type of all history parsers.

use std::fmt::{self, Display};

/// An error in the text of a history. It is displayed as `line:column: message`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ParseError {
    /// The line number, counting from 1.
    pub line: usize,
    /// The column number, counting from 1.
    pub column: usize,
    /// A description of the error, usually what was expected at this position.
    pub message: String,
}

impl ParseError {
    /// An error at a line and a column, which count from 1.
    pub fn new(line: usize, column: usize, message: impl Into<String>) -> ParseError {
        ParseError { line, column, message: message.into() }
    }
}

impl Display for ParseError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}: {}", self.line, self.column, self.message)
    }
}

impl std::error::Error for ParseError {}
