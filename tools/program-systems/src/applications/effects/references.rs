//! Recognizes the references to data that has existed before a pair of requests. These look like any identifier, but
//! are not drawn anew by each execution, and a race often damages nothing else.

use std::collections::BTreeSet;

use super::dump::Dump;
use super::mask::{random_tokens, words};
use super::rows;

/// A column with one of these words in its name says who has done the work, which concurrency rightly changes.
const EXECUTORS: [&str; 10] =
    ["connection", "consumer", "host", "hostname", "instance", "node", "pid", "process", "thread", "worker"];

pub(super) struct References {
    /// The long tokens in the earlier data.
    tokens: BTreeSet<String>,
    /// The names of its tables, and those of the tables that get a row with a new `id`, in lower case.
    tables: BTreeSet<String>,
    growing_tables: BTreeSet<String>,
}

impl References {
    /// Learns from the data without the requests, and from that after each of their serial executions.
    pub(super) fn new<'d>(before: &Dump, after: impl Iterator<Item = &'d Dump>) -> References {
        let ids = |lines: &[&str]| BTreeSet::from_iter(lines.iter().map(|line| rows::parse(line).remove("id")));
        let mut growing_tables = BTreeSet::new();
        for dump in after {
            for (table, lines) in dump.since(before) {
                if lines.gained.len() > lines.lost.len() || !ids(&lines.gained).is_subset(&ids(&lines.lost)) {
                    growing_tables.insert(table.name.to_lowercase());
                }
            }
        }
        let lines = before.tables().flat_map(|table| before.lines(table));
        References {
            tokens: lines.flat_map(random_tokens).map(str::to_owned).collect(),
            tables: before.tables().map(|table| table.name.to_lowercase()).collect(),
            growing_tables,
        }
    }

    /// Whether a value is a token of the earlier data, or is in a column like `seat_id` while `seats` has no new row.
    pub(super) fn contains(&self, column: &str, value: &str) -> bool {
        if names_executor(column) {
            return false;
        }
        let has_table = |tables: &BTreeSet<String>, noun: &str| tables.iter().any(|table| is_named_after(table, noun));
        match &words(column)[..] {
            _ if self.tokens.contains(value) => true,
            [.., noun, id] if id == "id" && value.parse::<u64>().is_ok() => {
                has_table(&self.tables, noun) && !has_table(&self.growing_tables, noun)
            }
            _ => false,
        }
    }
}

pub(super) fn names_executor(column: &str) -> bool {
    words(column).iter().any(|word| EXECUTORS.contains(&word.as_str()))
}

/// Whether the name of a table ends with a noun or with its plural.
fn is_named_after(table: &str, noun: &str) -> bool {
    let forms =
        [noun.to_owned(), format!("{noun}s"), format!("{noun}es"), format!("{}ies", noun.trim_end_matches('y'))];
    words(table).last().is_some_and(|last| forms.iter().any(|form| last.ends_with(form)))
}
