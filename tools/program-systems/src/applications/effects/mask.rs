//! Hides the parts of rows in which two correct executions of a request may differ.
//!
//! There are two strengths. What is *ignored* is removed before the rows that a table gains are set off against those
//! that it loses, so an update of nothing else is no change at all. What is *masked* is replaced by `*` after that. An
//! update of a masked column is thus still an update, and a masked value still differs from null.
//!
//! | | by its looks | by experiment | only by its name |
//! |---|---|---|---|
//! | ignored | a time with a date | a column that changes without a request | a count of tries, an error, a version |
//! | masked | a long token, a number from a sequence | a column that differs between baselines | another identifier |
//!
//! A name is only a guess, so it can keep a difference from being a bug, but cannot make it a pass. So is a time without
//! a date, or a distant Unix time. Each comparison is therefore made twice, with both values of [`Names`].

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use regex_lite::{Captures, Regex};

use super::dump::{Delta, Dump, Kind, Table};
use super::effect::{Change, Effect};
use super::references::{References, names_executor};
use super::rows::{self, Row, Rows};
use crate::servers::config::events::Pattern;

/// A column with one of these words in its name records how the work has gone, which a fault rightly changes.
const BOOKKEEPING: &[&str] = &[
    "attempt",
    "attempts",
    "deliveries",
    "error",
    "errors",
    "exception",
    "failed",
    "failures",
    "modified",
    "redelivered",
    "retried",
    "retries",
    "retry",
    "revision",
    "traceback",
    "tries",
    "updated",
    "version",
];

/// A column whose name ends in one of these words gets a new value with each try. Not even a second baseline shows
/// that, if the value comes from a sequence, or from a generator that was seeded before the request.
const IDENTIFIERS: &[&str] = &[
    "code", "digest", "guid", "hash", "host", "hostname", "id", "ids", "key", "nonce", "number", "otp", "password",
    "pid", "pk", "ref", "salt", "secret", "seq", "sequence", "slug", "token", "uuid", "worker",
];

/// These words of [`IDENTIFIERS`] also name statuses and quantities, whose digits say something.
const AMBIGUOUS: [&str; 2] = ["code", "number"];

/// In a race, these words of [`BOOKKEEPING`] name identifiers, since two requests may give two rows the same one.
const VERSIONS: [&str; 2] = ["revision", "version"];

/// The values that a program stores when it has no identifier. They are never masked by the name of their column.
const BLANKS: [&str; 3] = ["", "0", "false"];

/// The least length of a random token. A UUID has 36 characters, and a key of 64 bits has 16 hexadecimal digits.
const TOKEN_LENGTH: usize = 16;

/// A time of day, or a Unix time between 2017 and 2049 in seconds or smaller units. The group `date` has the end of a
/// date before the first, and the group `seconds` has the seconds of the second.
const TIME: &str = concat!(
    r"(?<date>\d(?:,? |[T_]))?\d\d:\d\d:\d\d(?:[.,]\d+)?",
    r"|\b(?<seconds>(?:1[5-9]|2[0-4])\d{8})(?:\d{3}){0,3}(?:\.\d+)?\b"
);

const SECONDS_PER_DAY: u64 = 86_400;

/// A number that is no Unix time from yesterday to this many days ahead may as well be a quantity, such as 1.7 GB.
const DAYS_AHEAD: u64 = 400;

/// The column in which the dump of Redis names the key of an element.
const KEY: &str = "_key";

const MASKED: &str = "*";

type Column = (Table, String);

/// Whether the name of a column suffices to excuse a difference in it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Names {
    Trusted,
    Doubted,
}

#[derive(Clone)]
pub(super) struct Mask {
    names: Names,
    /// The scenario's patterns for `TABLE.COLUMN`.
    exempt: Vec<Pattern>,
    time: Regex,
    /// The day of the run, counted from 1970.
    today: u64,
    ignored: BTreeSet<Column>,
    masked: BTreeSet<Column>,
    /// The tables that change without a request. A request shifts the identifiers of their later rows, so these are set
    /// off against each other even after they were masked.
    drifting: BTreeSet<Table>,
    /// Set for a pair of requests, whose identifiers are masked only if they are new.
    references: Option<Rc<References>>,
}

impl Mask {
    /// A mask for the changes since the dump `before`, which has learned nothing yet.
    pub(super) fn new(exempt: &[Pattern], names: Names, before: &Dump) -> Mask {
        Mask {
            names,
            exempt: exempt.to_vec(),
            time: Regex::new(TIME).expect("the pattern is valid"),
            today: before.taken_at / SECONDS_PER_DAY,
            ignored: BTreeSet::new(),
            masked: BTreeSet::new(),
            drifting: BTreeSet::new(),
            references: None,
        }
    }

    /// Stops masking references to earlier data, and lets the mask of any other identifier show how many rows share it.
    /// That reveals a number which two requests have both computed as `max(number) + 1`.
    pub(super) fn narrow(&mut self, references: Rc<References>) {
        self.references = Some(references);
    }

    /// The mask without the effect of [`Mask::narrow`].
    pub(super) fn widened(&self) -> Mask {
        Mask { references: None, ..self.clone() }
    }

    pub(super) fn apply(&self, delta: &Delta<'_>) -> Effect {
        let mut effect = Effect::default();
        for (&table, lines) in delta {
            let change = Change { gained: self.read(table, &lines.gained), lost: self.read(table, &lines.lost) }.net();
            let change = Change { gained: self.mask(table, &change.gained), lost: self.mask(table, &change.lost) };
            effect.insert(table.clone(), if self.drifting.contains(table) { change.net() } else { change });
        }
        effect
    }

    /// Learns from the changes that occur without a request after the dump `start`. Returns the ignored columns.
    pub(super) fn learn_drift(&mut self, start: &Dump, drift: &Delta<'_>) -> Vec<Column> {
        let mut ignored = Vec::new();
        for (table, change) in self.apply(drift).iter() {
            self.drifting.insert(table.clone());
            if !change.lost.is_empty() && !change.gained.is_empty() {
                ignored.extend(columns_of(table, change.gained.differing_columns(&change.lost)));
                continue;
            }
            // A column in which the new rows have unseen values, such as a serial number, will have others next time.
            let earlier = self.mask(table, &self.read(table, &Vec::from_iter(start.lines(table))));
            for column in change.gained.columns() {
                let seen = earlier.values(column);
                if change.gained.values(column).iter().any(|value| seen.binary_search(value).is_err()) {
                    self.masked.insert((table.clone(), column.clone()));
                }
            }
        }
        self.ignored.extend(ignored.iter().cloned());
        ignored
    }

    /// Learns from two executions without a fault, which differ only in their random draws.
    pub(super) fn learn_chance(&mut self, first: &Delta<'_>, second: &Delta<'_>) {
        let varying = self.differing_columns(first, second);
        self.masked.extend(varying);
        // What still differs is null in only one of the two.
        let sometimes_null = self.differing_columns(first, second);
        self.ignored.extend(sometimes_null);
    }

    /// A transaction that is repeated draws new numbers from its sequences. This masks the columns that quote such a
    /// number under another name, such as the element of a queue or the subject of a mail.
    pub(super) fn learn_renumbering(&mut self, usual: &Delta<'_>, found: &Delta<'_>) {
        let usual_numbers = self.identifiers(usual);
        let found_numbers = self.identifiers(found);
        let mut replaced = BTreeSet::new();
        let mut replacements = BTreeSet::new();
        for (column, number) in usual_numbers.difference(&found_numbers) {
            for (_, other) in found_numbers.difference(&usual_numbers).filter(|(other, _)| other == column) {
                replaced.insert(number.as_str());
                replacements.insert(other.as_str());
            }
        }

        let quotes = |delta: &Delta<'_>, (table, column): &Column, numbers: &BTreeSet<&str>| {
            let rows = self.read(table, delta.get(table).map_or(&[], |lines| &lines.gained));
            let values = rows.values(column).into_iter().filter(|value| !self.is_reference(column, value));
            values.flat_map(|value| numbers_in(value)).any(|number| numbers.contains(number))
        };
        let mut columns = self.differing_columns(usual, found);
        columns.retain(|column| quotes(usual, column, &replaced) && quotes(found, column, &replacements));
        self.masked.extend(columns);
    }

    /// Masks the identifiers in which the new rows have the numbers that follow the usual ones. A transaction that is
    /// repeated draws those from a sequence.
    pub(super) fn learn_sequences(&mut self, usual: &Delta<'_>, found: &Delta<'_>) {
        // Trusted names mask all identifiers anyway, and a race must show which rows share one.
        if self.names == Names::Trusted || self.references.is_some() {
            return;
        }
        let numbers = |delta: &Delta<'_>, (table, column): &Column| {
            let rows = self.read(table, delta.get(table).map_or(&[], |lines| &lines.gained));
            let last_number = |value: &String| numbers_in(value).filter_map(|it| it.parse::<u64>().ok()).last();
            BTreeSet::from_iter(rows.values(column).into_iter().filter_map(last_number))
        };
        let mut columns = self.differing_columns(usual, found);
        columns.retain(|column| {
            let usual = numbers(usual, column);
            let following = usual.iter().map(|number| number.saturating_add(usual.len() as u64));
            is_identifier(&column.1) && !usual.is_empty() && following.eq(numbers(found, column))
        });
        self.masked.extend(columns);
    }

    /// The numbers that the new rows have in the columns for identifiers.
    fn identifiers(&self, delta: &Delta<'_>) -> BTreeSet<(Column, String)> {
        let mut numbers = BTreeSet::new();
        for (&table, lines) in delta {
            for (row, _) in self.read(table, &lines.gained).iter() {
                for (column, value) in row {
                    let is_new = self.may_come_from_sequence(table, column) && !self.is_reference(column, value);
                    if is_new && value.parse::<u64>().is_ok_and(|number| number > 0) {
                        numbers.insert(((table.clone(), column.clone()), value.clone()));
                    }
                }
            }
        }
        numbers
    }

    fn may_come_from_sequence(&self, table: &Table, column: &str) -> bool {
        let needs_evidence = self.names == Names::Doubted && !self.is_narrowed(table) && ends_in(column, &AMBIGUOUS);
        is_identifier(column) && (!needs_evidence || self.masked.contains(&(table.clone(), column.to_owned())))
    }

    /// The columns that differ, in those tables that gain and lose as many rows in both.
    fn differing_columns(&self, one: &Delta<'_>, other: &Delta<'_>) -> Vec<Column> {
        let other = self.apply(other);
        let mut columns = Vec::new();
        for (table, change) in self.apply(one).iter() {
            let other = other.change(table);
            if change.counts() == other.counts() {
                columns.extend(columns_of(table, change.gained.differing_columns(&other.gained)));
                columns.extend(columns_of(table, change.lost.differing_columns(&other.lost)));
            }
        }
        columns
    }

    /// Splits lines into columns, and removes what is ignored.
    fn read(&self, table: &Table, lines: &[&str]) -> Rows {
        let read_line = |line: &str| {
            let columns = rows::parse(line);
            let count = columns.len();
            let kept = columns.into_iter().filter(|(column, _)| !self.is_ignored(table, column));
            let row = Row::from_iter(kept.map(|(column, value)| (mask_name(column), self.keep_days(&value))));
            // A field of a Redis hash is a row of its own. If the field is ignored, nothing but the key remains.
            let is_void = row.len() < count && row.keys().all(|column| column == KEY);
            (!is_void).then_some(row)
        };
        lines.iter().filter_map(|line| Some((read_line(line)?, *line))).collect()
    }

    fn is_narrowed(&self, table: &Table) -> bool {
        self.references.is_some() && !self.drifting.contains(table)
    }

    fn is_version(&self, table: &Table, column: &str) -> bool {
        self.is_narrowed(table) && ends_in(column, &VERSIONS)
    }

    fn is_reference(&self, column: &str, value: &str) -> bool {
        self.references.as_ref().is_some_and(|references| references.contains(column, value))
    }

    fn is_ignored(&self, table: &Table, column: &str) -> bool {
        let full_name = format!("{}.{column}", table.name);
        let is_sequence = column == "value" && ends_in(&table.name, &["id", "seq"]);
        is_sequence
            || (self.names == Names::Trusted && is_bookkeeping(table, column) && !self.is_version(table, column))
            || self.ignored.contains(&(table.clone(), column.to_owned()))
            || self.exempt.iter().any(|pattern| pattern.0.is_match(&full_name))
    }

    /// Reduces each time to its day. A run begins at midnight and no fault delays a request by a day, so this keeps
    /// only what the application has computed, such as the end of a subscription.
    fn keep_days(&self, value: &str) -> String {
        let near = self.today.saturating_sub(1)..=self.today + DAYS_AHEAD;
        let to_day = |time: &Captures<'_>| {
            let date = time.name("date").map_or("", |date| date.as_str());
            let seconds = time.name("seconds").and_then(|seconds| seconds.as_str().parse::<u64>().ok());
            let day = seconds.map(|seconds| seconds / SECONDS_PER_DAY);
            // Without a date, `00:30:00` may as well be a duration.
            let is_certain = day.map_or(!date.is_empty(), |day| near.contains(&day));
            match day {
                _ if !is_certain && self.names == Names::Doubted => time[0].to_owned(),
                Some(day) => format!("day {day}"),
                None => format!("{date}{MASKED}"),
            }
        };
        self.time.replace_all(value, to_day).into_owned()
    }

    fn mask(&self, table: &Table, rows: &Rows) -> Rows {
        let is_narrowed = self.is_narrowed(table);
        let mut copies: BTreeMap<_, usize> = BTreeMap::new();
        if is_narrowed && table.kind == Kind::Stored {
            for cell in rows.iter().flat_map(|(row, _)| row).filter(|(column, _)| !names_executor(column)) {
                *copies.entry(cell).or_default() += 1;
            }
        }
        let mask_value = |column: &String, value: &String| {
            if self.masked.contains(&(table.clone(), column.clone())) {
                MASKED.to_owned()
            } else if is_narrowed && self.is_reference(column, value) {
                value.clone()
            } else if !(is_identifier(column) || self.is_version(table, column)) || BLANKS.contains(&value.as_str()) {
                mask_tokens(value)
            } else if let Some(copies) = copies.get(&(column, value)) {
                format!("{MASKED} in {copies} rows")
            } else if self.names == Names::Trusted || is_narrowed {
                MASKED.to_owned()
            } else if ends_in(column, &AMBIGUOUS) {
                mask_tokens(value)
            } else {
                mask_numbers(&mask_tokens(value))
            }
        };
        let mask_row =
            |row: &Row| row.iter().map(|(column, value)| (column.clone(), mask_value(column, value))).collect();
        rows.iter().map(|(row, line)| (mask_row(row), line)).collect()
    }
}

fn columns_of(table: &Table, names: Vec<String>) -> impl Iterator<Item = Column> {
    names.into_iter().map(|name| (table.clone(), name))
}

/// The words of a name such as `retry_count` or `payload.orderId`, in lower case.
pub(super) fn words(name: &str) -> Vec<String> {
    let mut spaced = String::new();
    let mut follows_lower_case = false;
    for character in name.chars() {
        if character.is_uppercase() && follows_lower_case {
            spaced.push(' ');
        }
        spaced.push(if character.is_alphabetic() { character.to_ascii_lowercase() } else { ' ' });
        follows_lower_case = character.is_lowercase();
    }
    spaced.split_whitespace().map(str::to_owned).collect()
}

pub(super) fn is_bookkeeping(table: &Table, column: &str) -> bool {
    // In a key-value store the name of the key tells what its value is, as in `orders:retries`.
    let name = if column == "value" { &table.name } else { column };
    words(name).iter().any(|word| BOOKKEEPING.contains(&word.as_str()))
}

fn is_identifier(column: &str) -> bool {
    ends_in(column, IDENTIFIERS)
}

fn ends_in(name: &str, last_words: &[&str]) -> bool {
    words(name).last().is_some_and(|word| last_words.contains(&word.as_str()))
}

fn numbers_in(text: &str) -> impl Iterator<Item = &str> {
    text.split(|character: char| !character.is_ascii_digit())
}

/// Replaces each run of digits, as in `ORDER-17`.
fn mask_numbers(text: &str) -> String {
    let mut masked = String::new();
    for character in text.chars() {
        if !character.is_ascii_digit() {
            masked.push(character);
        } else if !masked.ends_with(MASKED) {
            masked += MASKED;
        }
    }
    masked
}

/// The fields of a document may be named by identifiers. A name such as `shipping_address_line1` has few digits.
fn mask_name(column: String) -> String {
    if column.bytes().filter(u8::is_ascii_digit).count() > 4 { mask_tokens(&column) } else { column }
}

fn ends_token(character: char) -> bool {
    !character.is_ascii_alphanumeric() && !"-_".contains(character)
}

/// Whether a token is a long run of digits mixed with letters or dashes.
fn is_random(token: &str) -> bool {
    let digits = token.bytes().filter(u8::is_ascii_digit).count();
    token.len() >= TOKEN_LENGTH && digits > 0 && digits < token.len()
}

pub(super) fn random_tokens(text: &str) -> impl Iterator<Item = &str> {
    text.split(ends_token).filter(|token| is_random(token))
}

fn mask_tokens(text: &str) -> String {
    let mut masked = String::new();
    for piece in text.split_inclusive(ends_token) {
        let token = piece.trim_end_matches(ends_token);
        masked += if is_random(token) { MASKED } else { token };
        masked += &piece[token.len()..];
    }
    masked
}
