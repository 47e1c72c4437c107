//! The parts of a message that a story mentions.

use seedbed::trace::{Data, Message};

/// The length limit of a message in a sentence.
const MAX_CHARS: usize = 100;
/// What [`clipped`] keeps of the end of a text, besides.
const TAIL_CHARS: usize = 50;

/// A field that holds a number, such as a term or the identifier of a session.
pub(super) type Number<'a> = (&'a str, u64);

/// A value and all values inside it, in the order in which they are printed. Named fields come with their names.
pub(super) fn walk(data: &Data) -> Vec<(Option<&str>, &Data)> {
    let mut visited = Vec::new();
    let mut pending = vec![(None, data)];
    while let Some((name, value)) = pending.pop() {
        visited.push((name, value));
        pending.extend(value.parts().into_iter().rev());
    }
    visited
}

/// A message without its envelope: the value that the message is named after.
pub(super) fn body(message: &Message) -> Option<&Data> {
    let values = walk(message.data.as_ref()?);
    values.into_iter().map(|(_, value)| value).find(|value| value.name() == Some(&message.name))
}

/// The [body] as text, or all of a message that has none.
pub(super) fn body_text(message: &Message) -> String {
    body(message).map_or_else(|| message.content.clone(), Data::to_string)
}

fn number<'a>((name, value): (Option<&'a str>, &Data)) -> Option<Number<'a>> {
    match value {
        Data::Unsigned(number) => Some((name?, *number)),
        Data::Node(node) => Some((name?, node.index() as u64)),
        _ => None,
    }
}

/// The numeric fields of a value, at any depth.
pub(super) fn numbers(data: &Data) -> Vec<Number<'_>> {
    walk(data).into_iter().filter_map(number).collect()
}

/// The numeric fields that come before the [body] of a message.
pub(super) fn envelope_numbers(message: &Message) -> Vec<Number<'_>> {
    let (Some(data), Some(body)) = (&message.data, body(message)) else { return Vec::new() };
    walk(data).into_iter().take_while(|(_, value)| !std::ptr::eq(*value, body)).filter_map(number).collect()
}

/// `term 3, index 7`, with the given separator.
pub(super) fn list(numbers: &[Number<'_>], separator: &str) -> String {
    numbers.iter().map(|(name, value)| format!("{name} {value}")).collect::<Vec<_>>().join(separator)
}

/// The innermost list element of `data` that contains `command`, with its numbers: `Entry of term 3, index 7`.
pub(super) fn carrier(data: &Data, command: &Data) -> Option<String> {
    let mut element = None;
    let mut value = data;
    while value != command {
        let contains_command = |part: &&Data| walk(part).into_iter().any(|(_, inner)| inner == command);
        let next = value.parts().into_iter().map(|(_, part)| part).find(contains_command)?;
        if matches!(value, Data::List(_)) {
            element = Some(next);
        }
        value = next;
    }
    let element = element.filter(|element| *element != command)?;
    let numbers: Vec<Number<'_>> = element.parts().into_iter().filter_map(number).collect();
    let name = element.name().filter(|_| !numbers.is_empty())?;
    Some(format!("{name} of {}", list(&numbers, ", ")))
}

/// Shortens a long request, reply or line of output in the middle, since it may differ from others only at its end.
pub(super) fn clipped(text: &str) -> String {
    let chars: Vec<char> = text.chars().map(|c| if c.is_control() { ' ' } else { c }).collect();
    if chars.len() <= MAX_CHARS + TAIL_CHARS {
        return String::from_iter(chars);
    }
    chars[..MAX_CHARS].iter().chain(&['…']).chain(&chars[chars.len() - TAIL_CHARS..]).collect()
}

/// Truncates a text to one line.
pub(super) fn truncated(text: &str) -> String {
    let text = text.replace('\n', " ");
    if text.chars().count() <= MAX_CHARS {
        return text;
    }
    text.chars().take(MAX_CHARS - 1).collect::<String>() + "…"
}
