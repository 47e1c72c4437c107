//! Writes a tree as TOML. Unlike the serializer of the `toml` crate, it accepts seeds of 64 bits, and keeps each value
//! of a fault in one piece, which diagnostics rely on.

use std::fmt::{self, Display, Formatter};

use check::sort;

use super::{Table, Value};

/// The longest table in `[system]` that is written without a header.
const MAX_INLINE: usize = 80;

/// The text of a tree. Its keys are in the order of their spans.
pub(crate) fn write(root: &Table) -> String {
    let mut text = String::new();
    write_table(&mut text, "", root);
    text
}

/// Writes the keys of a table, and then its nested tables. `prefix` is its path, followed by a dot.
fn write_table(text: &mut String, prefix: &str, table: &Table) {
    let mut entries = Vec::from_iter(table);
    sort::by_key(&mut entries, |(key, _)| key.span().start);

    // TOML requires the plain keys of a table to precede the headers of its nested tables.
    let mut nested = String::new();
    for (key, value) in entries {
        let key = quoted_key(key.get_ref());
        let value = value.get_ref();
        let inline = value.to_string();
        let tables = tables_in(value);
        let wants_header = prefix.is_empty() || (prefix.starts_with("system.") && inline.len() > MAX_INLINE);
        if !wants_header || tables.is_empty() {
            *text += &format!("{key} = {inline}\n");
            continue;
        }

        let path = format!("{prefix}{key}");
        let header = if value.as_array().is_some() { format!("[[{path}]]") } else { format!("[{path}]") };
        for table in tables {
            nested += &format!("\n{header}\n");
            write_table(&mut nested, &format!("{path}."), table);
        }
    }
    *text += &nested;
}

/// Returns the value itself if it is a table, its elements if it is an array of tables, and otherwise nothing.
fn tables_in(value: &Value) -> Vec<&Table> {
    let Some(elements) = value.as_array() else { return Vec::from_iter(value.as_table()) };
    let tables: Option<Vec<&Table>> = elements.iter().map(|element| element.get_ref().as_table()).collect();
    tables.unwrap_or_default()
}

/// Writes the value without headers.
impl Display for Value {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Value::String(text) => toml::Value::from(text.as_str()).fmt(f),
            Value::Integer(number) => number.fmt(f),
            Value::Float(number) => toml::Value::from(*number).fmt(f),
            Value::Boolean(value) => value.fmt(f),
            Value::Array(array) => {
                let elements = Vec::from_iter(array.iter().map(|element| element.get_ref().to_string()));
                write!(f, "[{}]", elements.join(", "))
            }
            Value::Table(table) => {
                let entries =
                    table.iter().map(|(key, value)| format!(" {} = {}", quoted_key(key.get_ref()), value.get_ref()));
                write!(f, "{{{} }}", Vec::from_iter(entries).join(","))
            }
        }
    }
}

/// A key, quoted if necessary. Unlike a string, a key must stay on one line.
pub(crate) fn quoted_key(key: &str) -> String {
    // The `toml` crate formats keys only as a part of a table.
    let line = toml::Table::from_iter([(key.to_owned(), toml::Value::Integer(0))]).to_string();
    line.trim_end_matches(" = 0\n").to_owned()
}
