//! The selectors, invariants and metrics that a scenario declares. Each is a *fold*: it subscribes to some of the
//! scenario's events, and updates a state of its own whenever one occurs.

mod invariant;
mod metrics;
mod selector;

use seedbed::check::Violation;
use toml::{Table, Value};

pub(crate) use invariant::Invariant;
pub(crate) use metrics::Metrics;
pub(crate) use selector::{Candidates, Selector};

/// A reference to an event, or to one of its fields. Validation checks that these exist.
pub(crate) struct Reference<'a> {
    /// The key whose value is the reference.
    pub key: &'static str,
    pub event: &'a str,
    pub field: Option<&'a str>,
}

/// Returns a field of an event. A missing field fails the run.
fn field_value<'t>(fields: &'t Table, field: &str) -> Result<&'t Value, Violation> {
    fields.get(field).ok_or_else(|| Violation::about("bad-field", format!("expected the field `{field}`, found none")))
}

/// As [`field_value`], for a field that must be an integer.
fn integer_field(fields: &Table, field: &str) -> Result<i64, Violation> {
    let value = field_value(fields, field)?;
    let not_an_integer =
        || Violation::about("bad-field", format!("expected an integer in the field `{field}`, found {value}"));
    value.as_integer().ok_or_else(not_an_integer)
}
