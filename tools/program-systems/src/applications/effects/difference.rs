//! A table whose change is not the usual one, in the words of a report.

use check::text::{count, shortened};
use serde::{Deserialize, Serialize};

use super::dump::{Kind, Table};
use super::effect::Change;
use super::mask::is_bookkeeping;
use super::rows::{self, Row, Rows};

/// A report shows at most this many characters of a row and of a value, and this many of the columns that differ.
const ROW_WIDTH: usize = 240;
const VALUE_WIDTH: usize = 60;
const SHOWN_COLUMNS: usize = 3;

#[derive(Clone, Serialize, Deserialize)]
pub(in super::super) struct Difference {
    pub table: Table,
    detail: Detail,
    /// A row that shows the difference, as the dump has printed it.
    line: String,
    /// Whether that row is a usual one, which the table now lacks.
    is_missing: bool,
}

#[derive(Clone, Serialize, Deserialize)]
enum Detail {
    /// The numbers of the rows that are gained and lost.
    Counts { found: [usize; 2], usual: [usize; 2] },
    /// The table ends with as many rows as usual, but one has other values.
    Values(Vec<WrongValue>),
}

#[derive(Clone, Serialize, Deserialize)]
struct WrongValue {
    column: String,
    found: String,
    usual: String,
}

impl Difference {
    /// Returns `None` if the two changes are the same.
    pub(super) fn of(table: &Table, found: &Change, usual: &Change) -> Option<Difference> {
        let surplus = found.surplus_over(usual);
        let missing = usual.surplus_over(found);
        let (row, line) = surplus.iter().chain(missing.iter()).next()?;

        let values = if surplus.len() == missing.len() { wrong_values(row, line, &missing) } else { Vec::new() };
        let detail = if values.is_empty() {
            Detail::Counts { found: found.counts(), usual: usual.counts() }
        } else {
            Detail::Values(values)
        };
        Some(Difference {
            table: table.clone(),
            detail,
            line: shortened(line, ROW_WIDTH, "…"),
            is_missing: surplus.is_empty(),
        })
    }

    /// Returns a clause such as "`orders` gains 2 rows instead of 1" or "`balance` is 80 instead of 90 in `accounts`".
    pub(in super::super) fn describe(&self) -> String {
        let Table { server, name, kind } = &self.table;
        match (&self.detail, kind) {
            (Detail::Values(values), _) => {
                let describe =
                    |WrongValue { column, found, usual }: &_| format!("`{column}` is {found} instead of {usual}");
                let clauses = Vec::from_iter(values.iter().take(SHOWN_COLUMNS).map(describe));
                let receiver = if self.table.has_calls() { format!(" to {server}") } else { String::new() };
                format!("{} in `{name}`{receiver}", clauses.join(" and "))
            }
            (Detail::Counts { .. }, Kind::Stored | Kind::Expiring) => {
                let describe =
                    |(verb, found, usual)| format!("{verb} {} instead of {usual}", count(found as u64, "row"));
                format!("`{name}` {}", Vec::from_iter(self.unusual_counts().map(describe)).join(" and "))
            }
            (Detail::Counts { found: [found, _], usual: [usual, _] }, _) => {
                format!("{server} accepts `{name}` {} instead of {usual}", count(*found as u64, "time"))
            }
        }
    }

    /// A clause with the row that shows the difference.
    pub(in super::super) fn row(&self) -> String {
        format!("`{}` {} {}", self.table.name, if self.is_missing { "lacks" } else { "has" }, self.line)
    }

    /// Returns a text such as "orders gains more". It has no values, so it is equal for differences with one cause.
    pub(in super::super) fn kind(&self) -> String {
        let mut kind = self.names().join(" ");
        for (verb, found, usual) in self.unusual_counts() {
            let direction = if found > usual { "more" } else { "fewer" };
            kind += &format!(" {verb} {direction}");
        }
        kind
    }

    /// The names under which the scenario can exempt what differs: each `TABLE.COLUMN`, or else the table.
    pub(in super::super) fn names(&self) -> Vec<String> {
        match &self.detail {
            Detail::Counts { .. } => vec![self.table.name.clone()],
            Detail::Values(values) => {
                values.iter().map(|value| format!("{}.{}", self.table.name, value.column)).collect()
            }
        }
    }

    /// As [`Difference::names`], for a difference that only names excuse. A row that is there only because of a column
    /// for bookkeeping, as a field of a Redis hash may be, is exempted by that column.
    pub(super) fn excused_names(&self) -> Vec<String> {
        let columns = rows::parse(&self.line).into_keys().filter(|column| is_bookkeeping(&self.table, column));
        let names = Vec::from_iter(columns.map(|column| format!("{}.{column}", self.table.name)));
        if matches!(self.detail, Detail::Values(_)) || names.is_empty() { self.names() } else { names }
    }

    /// Whether the table gains more rows than usual.
    pub(in super::super) fn is_surplus(&self) -> bool {
        matches!(self.detail, Detail::Counts { found: [found, _], usual: [usual, _] } if found > usual)
    }

    /// Whether a service has accepted another number of calls than usual.
    pub(in super::super) fn is_count_of_calls(&self) -> bool {
        self.table.has_calls() && matches!(self.detail, Detail::Counts { .. })
    }

    /// Whether a service has accepted some of the usual calls, but not all, and no others.
    pub(in super::super) fn lacks_only_some_calls(&self) -> bool {
        let has_some = matches!(self.detail, Detail::Counts { found: [found, _], .. } if found > 0);
        self.table.has_calls() && self.is_missing && has_some
    }

    /// The verb, the found number and the usual number of each count that differs.
    fn unusual_counts(&self) -> impl Iterator<Item = (&'static str, usize, usize)> {
        let counts = match self.detail {
            Detail::Counts { found, usual } => vec![("gains", found[0], usual[0]), ("loses", found[1], usual[1])],
            Detail::Values(_) => Vec::new(),
        };
        counts.into_iter().filter(|(_, found, usual)| found != usual)
    }
}

/// Compares a row with the most similar of the usual rows that are missing.
fn wrong_values(row: &Row, line: &str, missing: &Rows) -> Vec<WrongValue> {
    let compare = |(other, other_line): (&Row, &str)| {
        let mut columns = Vec::from_iter(row.keys().chain(other.keys().filter(|column| !row.contains_key(*column))));
        columns.retain(|column| row.get(*column) != other.get(*column));
        let value = |column: &String| WrongValue {
            column: column.clone(),
            found: show(row, line, column),
            usual: show(other, other_line, column),
        };
        Vec::from_iter(columns.into_iter().map(value))
    };
    // An identifier that is in too many rows also differs from the one row that rightly has it.
    let looks_right = |values: &[WrongValue]| values.iter().all(|value| value.found == value.usual);
    missing.iter().map(compare).min_by_key(|values| (looks_right(values), values.len())).unwrap_or_default()
}

/// The value of a column without its mask, as in JSON.
fn show(row: &Row, line: &str, column: &str) -> String {
    let unmasked = rows::parse(line);
    match unmasked.get(column).or(row.get(column)) {
        None => "null".to_owned(),
        Some(text) if text.parse::<f64>().is_ok() || text.parse::<bool>().is_ok() => text.clone(),
        Some(text) => format!("{:?}", shortened(text, VALUE_WIDTH, "…")),
    }
}
