//! Histories that are read, checked and written.

mod bank;
mod broker;
mod consumers;
mod export;
mod fields;
mod hidden;
mod maelstrom;
mod models;
mod mutated;
mod reading;
mod verbatim;

use super::Validity::{Fail, Pass, Unknown};
use super::*;

/// A history in short: events with `;` between them, each a row such as `0 ok read 1`. Without a type, as in
/// `0 write 1` or `0 read nil -> 1`, the row is an invocation and its `:ok`. Further fields may follow a value.
fn edn(rows: &str) -> String {
    let row = |row: &str| {
        let (process, rest) = row.trim().split_once(' ').unwrap();
        let event = |kind: &str, f: &str, value: &str| {
            format!("{{:process {process}, :type :{kind}, :f :{f}, :value {value}}}\n")
        };
        match rest.split_once(' ').unwrap() {
            (kind @ ("invoke" | "ok" | "fail" | "info"), rest) => {
                let (f, value) = rest.split_once(' ').unwrap();
                event(kind, f, value)
            }
            (f, values) => {
                let (input, output) = values.split_once(" -> ").unwrap_or((values, values));
                event("invoke", f, input) + &event("ok", f, output)
            }
        }
    };
    rows.split(';').map(row).collect()
}

fn judged(text: &str, options: impl Into<Options>) -> Result<Judgement, Error> {
    History::parse(text)?.check(&options.into())
}

#[track_caller]
fn verdict(rows: &str, options: impl Into<Options>) -> Validity {
    judged(&edn(rows), options).unwrap().verdict
}

#[track_caller]
fn error(rows: &str, options: impl Into<Options>) -> String {
    judged(&edn(rows), options).unwrap_err().to_string()
}

/// Asserts that the history passes if it ends with `right`, and fails with `wrong`.
#[track_caller]
fn assert_pass_and_fail(options: impl Into<Options>, before: &str, right: &str, wrong: &str) {
    let options = options.into();
    let of = |last| verdict(&format!("{before}; {last}"), options.clone());
    assert_eq!((of(right), of(wrong)), (Pass, Fail));
}

fn at_level(model: Model, level: &str) -> Options {
    Options { level: Some(level.to_owned()), ..model.into() }
}

fn with_initial(model: Model, initial: &str) -> Options {
    Options { initial: Some(initial.parse().unwrap()), ..model.into() }
}
