//! Formats messages and events, and shortens them so that a sentence fits on a line.

use seedbed::trace::{Data, Fields, Message, Record};

use super::facts::Facts;
use crate::base::text;
use crate::report::explain::labels::clip_middle;

/// The length limit of a value in a sentence.
const MAX_CHARS: usize = 170;
/// A longer message is abridged.
const ABRIDGED_CHARS: usize = 120;
/// The length limit of a string within an abridged message.
const ABRIDGED_STRING_BYTES: usize = 40;

/// A value and all values inside it, in the order in which they are printed. Named fields come with their names.
/// An encoded value, such as the command in a log entry, is opaque, because its message only relays it.
fn walk(data: &Data) -> Vec<(Option<&str>, &Data)> {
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
    match record.message() {
        Some(message) => format_message(facts, message),
        None => record.text.clone(),
    }
}

/// Formats the value that a message is named after, followed by the numeric fields of the values that enclose it:
/// `Envelope { from: 1, term: 3, body: AppendEntries { .. } }` becomes `AppendEntries { .. } (term 3)`.
fn format_message(facts: &Facts<'_>, message: &Message) -> String {
    let values = message.data.as_deref().map(walk).unwrap_or_default();
    let Some(body_index) = values.iter().position(|(_, value)| value.name() == Some(&message.name)) else {
        return message.content.clone();
    };

    let (_, body) = values[body_index];
    let body = facts.run.with_node_names(body);
    let mut text = body.to_string();
    if text.len() > ABRIDGED_CHARS {
        text = with_abridged_fields(facts, body).to_string();
    }

    for part in &values[..body_index] {
        // The sentence names the sender and the receiver anyway.
        if let (Some(name), Data::Unsigned(number)) = part
            && !["from", "to"].contains(name)
        {
            text += &format!(" ({name} {number})");
        }
    }
    text
}

/// Abridges the values within the body of a message. The body's own fields keep their names.
fn with_abridged_fields(facts: &Facts<'_>, mut body: Data) -> Data {
    if let Data::Named(named) = &mut body {
        let fields: Vec<&mut Data> = match &mut named.fields {
            Fields::Struct(fields) => fields.iter_mut().map(|(_, field)| field).collect(),
            Fields::Tuple(fields) => fields.iter_mut().collect(),
            Fields::Unit => Vec::new(),
        };
        for field in fields {
            field.rewrite(&mut |value| abridge(facts, value));
        }
    }
    body
}

/// Shortens one value. A duration is rounded, a struct loses the names of its fields, a long string is truncated,
/// wrappers are removed, and a list of compound values loses elements.
fn abridge(facts: &Facts<'_>, value: &mut Data) {
    if let (Some(Data::Unsigned(secs)), Some(Data::Unsigned(nanos))) = (value.field("secs"), value.field("nanos")) {
        let duration_ns = secs.saturating_mul(1_000_000_000).saturating_add(*nanos);
        *value = Data::Verbatim(text::short(duration_ns));
    }
    match value {
        Data::Named(named) => {
            if let Fields::Struct(fields) = &mut named.fields {
                named.fields = Fields::Tuple(fields.drain(..).map(|(_, value)| value).collect());
            }
        }
        Data::Str(string) => *string = text::clipped(ABRIDGED_STRING_BYTES, string),
        Data::Encoded(description) => *value = Data::clone(&description.data),
        Data::Option(Some(inner)) => *value = Data::clone(inner),
        Data::List(items) if items.len() > 1 && !items[0].parts().is_empty() => abridge_list(facts, items),
        _ => {}
    }
}

/// Keeps the elements that mention a subject of the failure, or else the first element, and counts the others.
fn abridge_list(facts: &Facts<'_>, items: &mut Vec<Data>) {
    let original_length = items.len();
    if items.iter().any(|item| facts.subjects.occur_in(item)) {
        items.retain(|item| facts.subjects.occur_in(item));
    } else {
        items.truncate(1);
    }

    let omitted = original_length - items.len();
    if omitted > 0 {
        items.push(Data::Verbatim(format!("{omitted} more")));
    }
}

/// Shortens a long text in the middle, since it may differ from others only at its end.
pub(super) fn clip_value(text: &str) -> String {
    let one_line = text.replace(char::is_control, " ");
    clip_middle(&one_line, MAX_CHARS, MAX_CHARS * 2 / 3)
}
