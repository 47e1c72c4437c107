//! The operations, settings and kinds of fault that no run has exercised.

use owo_colors::OwoColorize;

use crate::base::text::{self, count};
use crate::sweep::unexercised::Unexercised;

/// A sweep of one system names up to this many features of each kind even without `--verbose`.
const MAX_NAMED: usize = 2;

/// One line with their numbers, or with `is_verbose` their names for each system.
pub(super) fn text(Unexercised(systems): &Unexercised, width: usize, is_verbose: bool) -> String {
    let (mut totals, mut hint) = (Vec::new(), "");
    for (nth, noun) in ["operation", "setting", "fault kind"].into_iter().enumerate() {
        let names: Vec<&str> = systems.values().flat_map(|it| it.lists()[nth].1).map(String::as_str).collect();
        let total = count(names.len() as u64, noun);
        match names.len() {
            0 => {}
            1..=MAX_NAMED if systems.len() == 1 => totals.push(format!("{total} ({})", names.join(", "))),
            _ => {
                totals.push(total);
                hint = " (see --verbose)";
            }
        }
    }
    if totals.is_empty() {
        return String::new();
    } else if !is_verbose {
        return format!("{}\n", format!("never exercised: {}{hint}", totals.join(", ")).dimmed());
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
