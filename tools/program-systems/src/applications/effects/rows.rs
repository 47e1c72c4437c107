//! Rows with their columns, and multisets of rows.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

/// The value of each column as a text. A column that is null is absent.
pub(super) type Row = BTreeMap<String, String>;

/// Splits a line of a dump into columns. Those of a JSON object are its fields, and a nested field has a name such as
/// `items.0.price`. Any other line is split at tabs, or else at spaces, and its columns are named `1`, `2` and so on.
pub(in super::super) fn parse(line: &str) -> Row {
    let mut row = Row::new();
    if let Ok(Value::Object(fields)) = serde_json::from_str(line) {
        for (name, value) in fields {
            add_value(&mut row, name, value);
        }
        return row;
    }
    let separator = if line.contains('\t') { '\t' } else { ' ' };
    for (number, text) in (1..).zip(line.split(separator)) {
        add_value(&mut row, format!("{number}"), Value::String(text.to_owned()));
    }
    row
}

fn add_value(row: &mut Row, column: String, value: Value) {
    match value {
        Value::Null => {}
        Value::Object(fields) if !fields.is_empty() => {
            for (name, field) in fields {
                add_value(row, format!("{column}.{name}"), field);
            }
        }
        Value::Array(items) if !items.is_empty() => {
            for (index, item) in items.into_iter().enumerate() {
                add_value(row, format!("{column}.{index}"), item);
            }
        }
        // Applications keep whole documents in texts, and each has identifiers and times of its own.
        Value::String(text) => match serde_json::from_str(&text) {
            Ok(document @ (Value::Object(_) | Value::Array(_))) => add_value(row, column, document),
            _ => _ = row.insert(column, text),
        },
        other => _ = row.insert(column, other.to_string()),
    }
}

/// A multiset of rows. Each copy keeps the line from which it was made, which a report shows without any mask.
#[derive(Clone, Debug, Default)]
pub(super) struct Rows(BTreeMap<Row, Vec<String>>);

impl Rows {
    pub(super) fn len(&self) -> usize {
        self.0.values().map(Vec::len).sum()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn count(&self, row: &Row) -> usize {
        self.0.get(row).map_or(0, Vec::len)
    }

    /// Each copy of each row, with its line.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&Row, &str)> {
        self.0.iter().flat_map(|(row, lines)| lines.iter().map(move |line| (row, line.as_str())))
    }

    /// Keeps at most `limit(row)` copies of each row. These are the last ones, since a surplus is usually the newest.
    pub(super) fn truncate(&mut self, limit: impl Fn(&Row) -> usize) {
        self.0.retain(|row, lines| {
            lines.drain(..lines.len().saturating_sub(limit(row)));
            !lines.is_empty()
        });
    }

    /// The copies for which another multiset has no counterpart.
    pub(super) fn minus(&self, other: &Rows) -> Rows {
        let mut rest = self.clone();
        rest.truncate(|row| self.count(row).saturating_sub(other.count(row)));
        rest
    }

    pub(super) fn plus(&self, other: &Rows) -> Rows {
        self.iter().chain(other.iter()).map(|(row, line)| (row.clone(), line)).collect()
    }

    pub(super) fn columns(&self) -> BTreeSet<&String> {
        self.0.keys().flat_map(Row::keys).collect()
    }

    /// The sorted values of a column.
    pub(super) fn values(&self, column: &str) -> Vec<&String> {
        let mut values = Vec::from_iter(self.iter().filter_map(|(row, _)| row.get(column)));
        values.sort();
        values
    }

    /// The columns whose values are not those of another multiset, in any order.
    pub(super) fn differing_columns(&self, other: &Rows) -> Vec<String> {
        let columns = &self.columns() | &other.columns();
        columns.into_iter().filter(|column| self.values(column) != other.values(column)).cloned().collect()
    }
}

impl<'a> FromIterator<(Row, &'a str)> for Rows {
    fn from_iter<I: IntoIterator<Item = (Row, &'a str)>>(copies: I) -> Rows {
        let mut rows = Rows::default();
        for (row, line) in copies {
            rows.0.entry(row).or_default().push(line.to_owned());
        }
        rows
    }
}
