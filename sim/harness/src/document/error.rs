//! Why a value of a document does not fit its type.

use std::fmt;
use std::ops::Range;

use seedbed_core::base::Diagnostic;
use serde::de::{self, Expected, Unexpected};

use super::Step;

/// The error for a value in a scenario that does not match its type. It includes the path to the value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadError {
    pub(crate) kind: Box<ErrorKind>,
    /// Leads to the wrong key or value, or to the table that lacks a key.
    pub(crate) path: Vec<Step>,
    pub(crate) span: Option<Range<usize>>,
    /// Whether the value is wrong only together with others, so that a missing one may be the cause.
    pub(crate) is_conflict: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ErrorKind {
    #[error("unknown key `{}`", name.escape_debug())]
    UnknownKey { name: String, known: &'static [&'static str] },
    #[error("unknown value `{}`", name.escape_debug())]
    UnknownVariant { name: String, known: &'static [&'static str] },
    #[error("missing key `{0}`")]
    MissingKey(&'static str),
    #[error("expected {expected}, found {found}")]
    Mismatch {
        expected: String,
        found: String,
        /// The keys, if a table with certain keys was expected.
        keys: &'static [&'static str],
    },
    /// Usually `[fault]` in place of `[[fault]]`.
    #[error("expected an array, found a table")]
    TableForArray,
    /// An enum is a string, or a table with the variant as its only key.
    #[error("expected a table with exactly one key")]
    NotOneKey,
    /// A variant with data is written as a string.
    #[error("expected a value for this name")]
    BareVariant,
    /// The error of a hand-written `Deserialize`, or of a system's own validation.
    #[error("{}", .0.title)]
    Custom(Diagnostic),
}

impl ReadError {
    /// Returns the name of the missing key, if the error is that a table lacks a required key.
    pub fn missing_key(&self) -> Option<&'static str> {
        if let ErrorKind::MissingKey(key) = *self.kind { Some(key) } else { None }
    }

    /// Whether the system's own code has rejected a value, although its type is right.
    pub(crate) fn is_objection(&self) -> bool {
        matches!(*self.kind, ErrorKind::Custom(_))
    }

    /// Adds the keys of the table that was expected.
    pub(super) fn with_keys(mut self, known: &'static [&'static str]) -> ReadError {
        if let ErrorKind::Mismatch { keys, .. } = &mut *self.kind {
            *keys = known;
        }
        self
    }

    /// Puts `step` in front of the path, as the error leaves a table or an array.
    pub(crate) fn under(mut self, step: Step) -> ReadError {
        self.path.insert(0, step);
        self
    }

    /// Sets the span, unless an inner value has set it.
    pub(super) fn or_at(mut self, span: Range<usize>) -> ReadError {
        self.span.get_or_insert(span);
        self
    }
}

impl From<ErrorKind> for ReadError {
    fn from(kind: ErrorKind) -> ReadError {
        ReadError { kind: Box::new(kind), path: Vec::new(), span: None, is_conflict: false }
    }
}

impl From<Diagnostic> for ReadError {
    fn from(mut diagnostic: Diagnostic) -> ReadError {
        let key = diagnostic.key.take();
        let step = |key: &str| key.parse().map_or_else(|_| Step::Key(key.into()), Step::Index);
        let path = key.iter().flat_map(|path| path.split('.')).map(step).collect();
        ReadError { path, is_conflict: key.is_some(), ..ErrorKind::Custom(diagnostic).into() }
    }
}

impl fmt::Display for ReadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let steps = self.path.iter().map(|step| match step {
            Step::Key(key) => format!(".{key}"),
            Step::Index(index) => format!("[{}]", index + 1),
        });
        match steps.collect::<String>().trim_start_matches('.') {
            "" => write!(f, "{}", self.kind),
            path => write!(f, "{} in `{path}`", self.kind),
        }
    }
}

impl std::error::Error for ReadError {}

impl de::Error for ReadError {
    fn custom<T: fmt::Display>(message: T) -> ReadError {
        Diagnostic::from_serde(&message.to_string()).into()
    }

    fn invalid_type(found: Unexpected<'_>, expected: &dyn Expected) -> ReadError {
        let found = match found {
            Unexpected::UnitVariant => return ErrorKind::BareVariant.into(),
            Unexpected::Map => "a table".to_owned(),
            Unexpected::Seq => "an array".to_owned(),
            Unexpected::Float(number) => format!("the number `{number:?}`"),
            other => format!("the {other}"),
        };
        ErrorKind::Mismatch { expected: expected.to_string(), found, keys: &[] }.into()
    }

    fn invalid_value(found: Unexpected<'_>, expected: &dyn Expected) -> ReadError {
        ReadError::invalid_type(found, expected)
    }

    fn invalid_length(found: usize, expected: &dyn Expected) -> ReadError {
        ErrorKind::Mismatch { expected: expected.to_string(), found: format!("an array of {found}"), keys: &[] }.into()
    }

    fn unknown_variant(name: &str, known: &'static [&'static str]) -> ReadError {
        ErrorKind::UnknownVariant { name: name.to_owned(), known }.into()
    }

    fn unknown_field(name: &str, known: &'static [&'static str]) -> ReadError {
        ErrorKind::UnknownKey { name: name.to_owned(), known }.into()
    }

    fn missing_field(name: &'static str) -> ReadError {
        ErrorKind::MissingKey(name).into()
    }
}
