//! The SQL statements that change rows.

use crate::words::{begins_with, words};

/// The commands of SQL that change rows, with the number of words up to the name of the table.
pub(crate) const WRITES: [(&str, usize); 5] =
    [("INSERT", 3), ("UPDATE", 2), ("DELETE", 3), ("REPLACE", 3), ("MERGE", 3)];

/// The beginning of a statement that changes rows, such as `INSERT INTO orders`.
pub(crate) fn write_statement(request: &[u8]) -> Option<String> {
    // The protocols of SQL servers are binary, unlike a `DELETE` of HTTP.
    if !request.contains(&0) {
        return None;
    }
    let (_, length) = WRITES.iter().find(|(verb, _)| begins_with(request, &[verb]))?;
    Some(Vec::from_iter(words(request).take(*length)).join(" "))
}
