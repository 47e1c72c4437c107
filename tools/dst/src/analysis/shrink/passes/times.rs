//! The passes that make the remaining values easier to read: they round times and numbers, and shorten faults.
//!
//! A *case* is a scenario with a seed. A pass returns simpler *candidates* for a failing case, in the order in which
//! they are tried, and the first that still fails replaces the case.

use seedbed::Time;
use seedbed::scenario::{Every, FaultEntry, When};
use toml::Value;

use super::{Context, faults};
use crate::analysis::shrink::candidate::Candidate;
use crate::analysis::shrink::case::{Case, Section};
use crate::analysis::shrink::values::edited;

/// The units of rounding, in nanoseconds, the coarsest first.
const UNITS: [u64; 8] = [1_000_000_000, 500_000_000, 100_000_000, 10_000_000, 1_000_000, 100_000, 10_000, 1_000];

/// A key of a fault that is a time.
#[derive(Clone, Copy, PartialEq)]
enum Key {
    At,
    Delay,
    For,
}

impl Key {
    const ALL: [Key; 3] = [Key::At, Key::Delay, Key::For];

    /// Its value in nanoseconds, if the fault has it and it is a fixed time.
    fn get(self, fault: &FaultEntry) -> Option<u64> {
        let time = match (self, fault.lasts) {
            (Key::At, _) => fault.at,
            (Key::Delay, _) => fault.delay,
            (Key::For, Some(Every::Fixed(time))) => Some(time),
            (Key::For, _) => None,
        };
        time.map(Time::nanos)
    }

    /// Sets its value. A delay of zero is omitted.
    fn set(self, fault: &mut FaultEntry, ns: u64) {
        let time = Time::from_nanos(ns);
        match self {
            Key::At => fault.at = Some(time),
            Key::Delay => fault.delay = (ns > 0).then_some(time),
            Key::For => fault.lasts = Some(Every::Fixed(time)),
        }
    }

    /// Its value rounded to a multiple of the unit, if that has fewer digits.
    fn rounded(self, fault: &FaultEntry, unit: u64) -> Option<u64> {
        let before = self.get(fault)?;
        let after = (before + unit / 2) / unit * unit;
        // A fault cannot last for no time.
        let is_possible = after > 0 || self != Key::For;
        (is_possible && digits(after) < digits(before)).then_some(after)
    }
}

/// Rounds the times of the faults, first all at once and then each alone. It also tries each fault without `for`, so
/// that the fault lasts until the heal.
pub(super) fn round(case: &Case, _: &Context<'_>) -> Vec<Candidate> {
    let mut all = round_together(case);
    all.extend(round_separately(case));
    all
}

/// Returns a candidate for each unit, in which all times are rounded to that unit.
pub(super) fn round_together(case: &Case) -> Vec<Candidate> {
    let mut all = Vec::new();
    for unit in UNITS {
        let can_be_rounded = |fault: &FaultEntry| Key::ALL.iter().any(|key| key.rounded(fault, unit).is_some());
        if case.file.faults.iter().any(can_be_rounded) {
            all.push(Candidate::of_file(move |file| round_to(&mut file.faults, unit)));
        }
    }
    all
}

fn round_to(faults: &mut [FaultEntry], unit: u64) {
    for fault in faults {
        for key in Key::ALL {
            if let Some(ns) = key.rounded(fault, unit) {
                key.set(fault, ns);
            }
        }
    }
}

/// Returns candidates that each change one time of one fault.
fn round_separately(case: &Case) -> Vec<Candidate> {
    let mut all = Vec::new();
    for (index, fault) in case.file.faults.iter().enumerate() {
        if fault.lasts.is_some() {
            all.push(Candidate::of_file(move |file| file.faults[index].lasts = None));
        }
        for key in Key::ALL {
            for ns in UNITS.into_iter().filter_map(|unit| key.rounded(fault, unit)) {
                all.push(Candidate::of_file(move |file| key.set(&mut file.faults[index], ns)));
            }
        }
    }
    all
}

/// The durations to try, in nanoseconds.
const DURATIONS: [u64; 4] = [1_000_000, 10_000_000, 100_000_000, 1_000_000_000];

/// Shortens the faults whose end the failure needs.
pub(super) fn durations(case: &Case, _: &Context<'_>) -> Vec<Candidate> {
    let mut all = Vec::new();
    for (index, fault) in case.file.faults.iter().enumerate() {
        let Some(current) = Key::For.get(fault) else { continue };
        for shorter in DURATIONS.into_iter().filter(|ns| *ns < current) {
            all.push(Candidate::of_file(move |file| Key::For.set(&mut file.faults[index], shorter)));
        }
    }
    all
}

/// How many digits a time has without the zeros at its end.
fn digits(ns: u64) -> usize {
    ns.to_string().trim_end_matches('0').len()
}

/// The values to try for the `nth` of a trigger.
const OCCURRENCES: [u64; 6] = [1, 2, 3, 5, 10, 20];

/// Rounds numbers such as probabilities to one digit, or to two, and lets faults follow the first event instead of a
/// later one.
pub(super) fn numbers(case: &Case, _: &Context<'_>) -> Vec<Candidate> {
    let mut all = faults::edit_each(case, &rounded_floats);
    for (index, fault) in case.file.faults.iter().enumerate() {
        let Some(when) = &fault.when else { continue };
        let Some(nth) = when.nth else { continue };
        for earlier in OCCURRENCES.into_iter().filter(|earlier| *earlier < nth) {
            let when = When { nth: (earlier > 1).then_some(earlier), ..when.clone() };
            all.push(Candidate::of_file(move |file| file.faults[index].when = Some(when.clone())));
        }
    }
    for section in Section::ALL {
        let settings = Value::Table(case.section(section).clone());
        for table in edited(&settings, &rounded_floats) {
            all.push(Candidate::of_section(section, table.try_into().expect("it was a table")));
        }
    }
    all
}

/// A float rounded to one and to two significant digits, as far as that makes it shorter.
fn rounded_floats(value: &Value) -> Vec<Value> {
    let Value::Float(number) = value else { return Vec::new() };
    let length = |number: f64| number.to_string().len();
    // Scientific notation rounds to significant digits: 0.0347 becomes `3e-2` and `3.5e-2`.
    let rounded = [format!("{number:.0e}"), format!("{number:.1e}")];
    let rounded = rounded.iter().filter_map(|text| text.parse::<f64>().ok());
    rounded.filter(|rounded| length(*rounded) < length(*number)).map(Value::Float).collect()
}
