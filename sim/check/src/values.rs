//! How explanations show the integers on which the checkers work.
//!
//! An integer is normally the value itself. In a history from a file it is a code for any value, so each place that
//! shows a key or a value asks [`Values`] for its text. Counts and offsets never pass through it.

/// Shows the values for which integers stand.
#[derive(Clone, Copy)]
pub(crate) struct Values<'a>(pub &'a dyn ShowValue);

/// Knows the value for which an integer stands.
pub(crate) trait ShowValue {
    fn show(&self, integer: i128) -> String;
}

struct Decimal;

impl ShowValue for Decimal {
    fn show(&self, integer: i128) -> String {
        integer.to_string()
    }
}

impl Values<'_> {
    /// Each integer stands for itself.
    pub(crate) const DECIMAL: Values<'static> = Values(&Decimal);

    pub(crate) fn one(self, integer: impl Into<i128>) -> String {
        self.0.show(integer.into())
    }

    /// A value, or `nil`.
    pub(crate) fn optional(self, integer: Option<i64>) -> String {
        integer.map_or_else(|| "nil".to_owned(), |integer| self.one(integer))
    }

    /// For example `[1, 2]`.
    pub(crate) fn list<'i, I: Into<i128> + Copy + 'i>(self, integers: impl IntoIterator<Item = &'i I>) -> String {
        format!("[{}]", self.joined(integers))
    }

    /// For example `{1, 2}`.
    pub(crate) fn set<'i>(self, integers: impl IntoIterator<Item = &'i i64>) -> String {
        format!("{{{}}}", self.joined(integers))
    }

    fn joined<'i, I: Into<i128> + Copy + 'i>(self, integers: impl IntoIterator<Item = &'i I>) -> String {
        integers.into_iter().map(|integer| self.one(*integer)).collect::<Vec<_>>().join(", ")
    }
}
