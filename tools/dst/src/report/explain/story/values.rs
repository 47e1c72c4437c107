//! Messages and events as text that fits on a line.

use std::sync::LazyLock;

use regex_lite::Regex;
use seedbed::trace::{Data, Fields, Message, Record};

use super::facts::Facts;
use crate::base::text;

/// The length limit of a value in a sentence.
const MAX_CHARS: usize = 170;
/// A longer message is abridged.
const ABRIDGED_CHARS: usize = 120;

/// A value and all values inside it, in the order in which they are printed. Named fields come with their names.
/// An encoded value, such as the command in a log entry, is opaque, because its message only relays it.
pub(super) fn walk(data: &Data) -> Vec<(Option<&str>, &Data)> {
    let mut visited = Vec::new();
    let mut pending = vec![(None, data)];
    while let Some((name, value)) = pending.pop() {
        visited.push((name, value));
        if !matches!(value, Data::Encoded(_)) {
            pending.extend(value.parts().into_iter().rev());
        }
    }
    visited
}

/// The content of a message, or the text of another record.
pub(super) fn content(facts: &Facts<'_>, record: &Record) -> String {
    record.message().map_or_else(|| record.text.clone(), |message| of_message(facts, message))
}

/// Formats the value that a message is named after, followed by the numeric fields of the values that enclose it:
/// `AppendEntries { .. } (term 3)`.
fn of_message(facts: &Facts<'_>, message: &Message) -> String {
    let values = message.data.as_deref().map(walk).unwrap_or_default();
    let Some(place) = values.iter().position(|(_, value)| value.name() == Some(&message.name)) else {
        return message.content.clone();
    };
    let mut body = values[place].1.clone();
    // Only the values within the body are abridged, so that its own fields keep their names.
    if body.to_string().len() > ABRIDGED_CHARS
        && let Data::Named(named) = &mut body
    {
        let abridged = |part: &mut Data| part.rewrite(&mut |value| abridge(facts, value));
        match &mut named.fields {
            Fields::Struct(fields) => fields.iter_mut().for_each(|(_, part)| abridged(part)),
            Fields::Tuple(parts) => parts.iter_mut().for_each(abridged),
            Fields::Unit => {}
        }
    }
    let envelope = values[..place].iter().filter_map(|part| match part {
        (Some(name), Data::Unsigned(number)) if !["from", "to"].contains(name) => Some(format!(" ({name} {number})")),
        _ => None,
    });
    format!("{body}{}", String::from_iter(envelope))
}

/// Shortens one value. A duration is rounded, a struct loses the names of its fields, a long string is truncated, and
/// wrappers are removed. A list of compound values keeps the elements that mention a subject, or else its first
/// element.
fn abridge(facts: &Facts<'_>, value: &mut Data) {
    if let (Some(Data::Unsigned(secs)), Some(Data::Unsigned(nanos))) = (value.field("secs"), value.field("nanos")) {
        *value = Data::Verbatim(text::short(secs.saturating_mul(1_000_000_000).saturating_add(*nanos)));
    }
    match value {
        Data::Named(named) => {
            if let Fields::Struct(fields) = &mut named.fields {
                named.fields = Fields::Tuple(fields.drain(..).map(|(_, value)| value).collect());
            }
        }
        Data::Str(long) => *long = text::clipped(40, long),
        Data::Encoded(description) => *value = Data::clone(&description.data),
        Data::Option(Some(inner)) => *value = Data::clone(inner),
        Data::List(items) if items.len() > 1 && !items[0].parts().is_empty() => {
            let count = items.len();
            let first = items[0].clone();
            items.retain(|item| facts.subjects.are_within(item));
            if items.is_empty() {
                items.push(first);
            }
            let omitted = count - items.len();
            if omitted > 0 {
                items.push(Data::Verbatim(format!("{omitted} more")));
            }
        }
        _ => {}
    }
}

/// A text in which hashes and random identifiers have only their last digits, which suffice to compare them.
pub(super) fn with_short_hashes(text: &str) -> String {
    static HASH: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"\b[0-9a-f]{9,}([0-9a-f]{5})\b").expect("it is valid"));
    HASH.replace_all(text, "…$1").into_owned()
}

/// Shortens a long text in the middle, since it may differ from others only at its end.
pub(super) fn clipped(text: &str) -> String {
    let chars: Vec<char> = text.chars().map(|c| if c.is_control() { ' ' } else { c }).collect();
    match chars.len().saturating_sub(MAX_CHARS) {
        0 => String::from_iter(chars),
        more => chars[..MAX_CHARS * 2 / 3].iter().chain(&['…']).chain(&chars[MAX_CHARS * 2 / 3 + more..]).collect(),
    }
}
