//! The operations, settings and kinds of fault that no run has exercised.

use owo_colors::OwoColorize;

use crate::base::text;
use crate::sweep::unexercised::{Features, Unexercised};

/// Lists the unexercised features of each system.
pub(super) fn text(Unexercised(systems): &Unexercised, width: usize) -> String {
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

/// Names the operations that no run has invoked, since a pass says nothing about them. A sweep of several systems is an
/// overview, and gets no such line.
pub(super) fn operations(Unexercised(systems): &Unexercised) -> Option<String> {
    let [features] = Vec::from_iter(systems.values())[..] else { return None };
    let names = Vec::from_iter(features.operations.iter().map(String::as_str));
    (!names.is_empty()).then(|| format!("never invoked: {}\n", names.join(", ")))
}
