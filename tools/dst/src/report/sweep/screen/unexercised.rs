//! The operations, settings and kinds of fault that no run has exercised.

use owo_colors::OwoColorize;

use crate::base::text::{self, count};
use crate::sweep::unexercised::{Features, Unexercised};

/// A sweep of one system names up to this many features of each kind even without `--verbose`.
const MAX_NAMED: usize = 2;

/// With `is_verbose`, lists the unexercised features of each system. Otherwise it only counts them, and only if the
/// sweep has one system. A sum over several systems would count each kind of fault many times, and would not show what
/// to change.
pub(super) fn text(Unexercised(systems): &Unexercised, width: usize, is_verbose: bool) -> String {
    if !is_verbose {
        return match systems.values().next() {
            Some(features) if systems.len() == 1 => numbers(features),
            _ => String::new(),
        };
    }
    if systems.values().flat_map(Features::lists).all(|(_, names)| names.is_empty()) {
        return String::new();
    }
    let mut text = format!("{}\n", "never exercised".bold());
    for (system, features) in systems {
        for (noun, names) in features.lists().into_iter().filter(|(_, names)| !names.is_empty()) {
            let title = format!("{system} {noun}");
            text += &text::list(width, &title, title.len() + 4, names.iter().cloned(), ", ");
        }
    }
    text
}

/// The line for one system; nothing if it has exercised everything.
fn numbers(features: &Features) -> String {
    let mut totals = Vec::new();
    let mut hint = "";
    for (noun, (_, names)) in ["operation", "setting", "fault kind"].into_iter().zip(features.lists()) {
        let total = count(names.len() as u64, noun);
        match names.len() {
            0 => {}
            1..=MAX_NAMED => totals.push(format!("{total} ({})", Vec::from_iter(names.iter().cloned()).join(", "))),
            _ => {
                totals.push(total);
                hint = " (see --verbose)";
            }
        }
    }
    if totals.is_empty() {
        return String::new();
    }
    format!("{}\n", format!("never exercised: {}{hint}", totals.join(", ")).dimmed())
}
