//! Rounds times and numbers.

use toml::{Table, Value};

use super::{Context, Pass};
use crate::analysis::shrink::case::{Case, edited, nanos, time};

/// The units of rounding, in nanoseconds, the coarsest first.
const UNITS: [u64; 8] = [1_000_000_000, 500_000_000, 100_000_000, 10_000_000, 1_000_000, 100_000, 10_000, 1_000];

/// The keys of a fault that are times.
const KEYS: [&str; 3] = ["at", "delay", "for"];

/// Rounds times: all at once, then each. Leaves out `for`, so that a fault lasts to the end.
pub(crate) struct Round;

impl Pass for Round {
    fn propose(&self, case: &Case, _: &Context<'_>) -> Vec<Case> {
        let mut all = Vec::new();
        for unit in UNITS {
            let mut whole = case.clone();
            for fault in &mut whole.faults {
                for key in KEYS {
                    if let Some(rounded) = fault.get(key).and_then(|value| rounded(key, value, unit)) {
                        set(fault, key, Some(rounded));
                    }
                }
            }
            if whole != *case {
                all.push(whole);
            }
        }
        for index in 0..case.faults.len() {
            let with = |key: &str, value: Option<Value>| {
                let mut case = case.clone();
                set(&mut case.faults[index], key, value);
                case
            };
            if case.faults[index].contains_key("for") {
                all.push(with("for", None));
            }
            for key in KEYS {
                let Some(value) = case.faults[index].get(key) else { continue };
                all.extend(UNITS.into_iter().filter_map(|unit| Some(with(key, Some(rounded(key, value, unit)?)))));
            }
        }
        all
    }
}

/// Shortens the faults whose end the failure needs.
pub(crate) struct Durations;

/// The durations to try, in nanoseconds.
const DURATIONS: [u64; 4] = [1_000_000, 10_000_000, 100_000_000, 1_000_000_000];

impl Pass for Durations {
    fn propose(&self, case: &Case, _: &Context<'_>) -> Vec<Case> {
        let mut all = Vec::new();
        for (index, fault) in case.faults.iter().enumerate() {
            let Some(current) = fault.get("for").and_then(nanos) else { continue };
            for shorter in DURATIONS.into_iter().filter(|ns| *ns < current) {
                let mut case = case.clone();
                set(&mut case.faults[index], "for", Some(time(shorter)));
                all.push(case);
            }
        }
        all
    }
}

/// Sets or removes a time. A delay of zero is omitted.
fn set(fault: &mut Table, key: &str, value: Option<Value>) {
    fault.remove(key);
    if let Some(value) = value.filter(|value| key != "delay" || nanos(value) != Some(0)) {
        fault.insert(key.to_owned(), value);
    }
}

/// The time rounded to a multiple of the unit, if that has fewer digits.
fn rounded(key: &str, value: &Value, unit: u64) -> Option<Value> {
    let before = nanos(value)?;
    let after = (before + unit / 2) / unit * unit;
    let is_possible = after > 0 || key != "for";
    (is_possible && digits(after) < digits(before)).then(|| time(after))
}

/// How many digits a time has without the zeros at its end.
fn digits(ns: u64) -> usize {
    ns.to_string().trim_end_matches('0').len()
}

/// Rounds numbers such as probabilities to one digit, or to two, and lets faults follow the first event instead of a
/// later one.
pub(crate) struct Numbers;

impl Pass for Numbers {
    fn propose(&self, case: &Case, _: &Context<'_>) -> Vec<Case> {
        let mut all = case.with_faults(&rounded_floats);
        for index in 0..case.faults.len() {
            let Some(nth) = case.faults[index].get("when").and_then(|when| when.get("nth")?.as_integer()) else {
                continue;
            };
            for earlier in [1, 2, 3, 5, 10, 20].into_iter().filter(|earlier| *earlier < nth) {
                let mut case = case.clone();
                let when = case.faults[index]["when"].as_table_mut().expect("it has `nth`");
                when.insert("nth".to_owned(), Value::Integer(earlier));
                if earlier == 1 {
                    when.remove("nth");
                }
                all.push(case);
            }
        }
        for (index, section) in case.sections.iter().enumerate() {
            for table in edited(&Value::Table(section.clone()), &rounded_floats) {
                let mut case = case.clone();
                case.sections[index] = table.try_into().expect("it was a table");
                all.push(case);
            }
        }
        all
    }
}

fn rounded_floats(value: &Value) -> Vec<Value> {
    let Value::Float(number) = value else { return Vec::new() };
    let length = |number: f64| number.to_string().len();
    let rounded = [format!("{number:.0e}"), format!("{number:.1e}")];
    let rounded = rounded.iter().filter_map(|text| text.parse::<f64>().ok());
    rounded.filter(|rounded| length(*rounded) < length(*number)).map(Value::Float).collect()
}
