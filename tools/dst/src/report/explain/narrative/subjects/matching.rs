//! Decides whether a value mentions a subject, by the rules of [`Violation::with`](seedbed::check::Violation::with).

use seedbed::check::Subject;
use seedbed::trace::Data;
use serde_json::Value;

/// The field in which the event of a program has its contents, as JSON.
const PROGRAM_CONTENTS: &str = "with";

/// How a value mentions a subject. A later variant is closer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Mention {
    None,
    /// Only within encoded bytes, as a log entry has its command.
    Encoded,
    Direct,
}

/// Searches a value for a subject.
pub(super) fn find(subject: &Subject, data: &Data) -> Mention {
    match (data, &subject.value.0) {
        // A gRPC message has no schema, so it is decoded only to text, in which strings have their quotes.
        (Data::Verbatim(text), Value::String(_)) if text.contains(&subject.value.to_string()) => Mention::Direct,
        _ => search(subject, data, false),
    }
}

/// Whether a value has a field with exactly the name of a subject, whatever that field holds.
pub(super) fn has_field(subject: &Subject, data: &Data) -> bool {
    data.parts().into_iter().any(|(field, part)| field == Some(&subject.name) || has_field(subject, part))
}

/// `is_named` says whether the nearest field or variant around `data` has the name of the subject.
fn search(subject: &Subject, data: &Data, is_named: bool) -> Mention {
    if is_equal(subject, data, is_named) {
        return Mention::Direct;
    }
    let search_part = |(field, part): (Option<&str>, &Data)| match (field, part) {
        (Some(PROGRAM_CONTENTS), Data::Str(text)) if text.starts_with(['{', '[', '"']) => {
            text.parse::<Value>().map_or(Mention::None, |value| find(subject, &Data::of(&value)))
        }
        (Some(field), _) => search(subject, part, has_name(field, subject)),
        (None, _) => search(subject, part, is_named || data.name().is_some_and(|variant| has_name(variant, subject))),
    };

    let closest = parts(data).into_iter().map(search_part).max().unwrap_or(Mention::None);
    if matches!(data, Data::Encoded(_)) { closest.min(Mention::Encoded) } else { closest }
}

/// As [`Data::parts`], but a value of a map is named after its key, since a JSON object stands for a struct.
fn parts(data: &Data) -> Vec<(Option<&str>, &Data)> {
    let Data::Map(entries) = data else { return data.parts() };
    let mut parts = Vec::new();
    for (key, value) in entries {
        let name = if let Data::Str(name) = key { name.as_str() } else { "" };
        parts.extend([(None, key), (Some(name), value)]);
    }
    parts
}

fn is_equal(subject: &Subject, data: &Data, is_named: bool) -> bool {
    let is_same_json = || serde_json::to_value(data).is_ok_and(|value| value == subject.value.0);
    match (&subject.value.0, data) {
        (Value::String(text), Data::Str(other)) => text == other && (is_named || !text.is_empty()),
        // A history has its keys as text, even if they are numbers.
        (Value::String(text), Data::Unsigned(_) | Data::Negative(_)) => is_named && *text == data.to_string(),
        // The names rule out nearly all values, and cost less than a conversion.
        (Value::Object(fields), Data::Named(named)) => {
            let first_name = if named.is_variant { Some(&named.name) } else { data.fields().first().map(|it| &it.0) };
            first_name.is_some_and(|name| fields.contains_key(&**name)) && is_same_json()
        }
        (Value::Object(fields), Data::Map(entries)) => fields.len() == entries.len() && is_same_json(),
        (_, Data::Encoded(_)) => false,
        _ => is_named && is_same_json(),
    }
}

/// Whether a field or a variant has the name of a subject, perhaps in the plural or beside other words.
pub(super) fn has_name(field: &str, subject: &Subject) -> bool {
    let is_name = |word: &str| {
        let forms = [Some(word), word.strip_suffix('s'), word.strip_suffix("es")];
        forms.into_iter().flatten().any(|form| form.eq_ignore_ascii_case(&subject.name))
    };
    is_name(field) || field.split('_').any(is_name)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde::Serialize;
    use serde_json::json;

    use super::*;

    #[derive(Serialize)]
    struct Id {
        client: u32,
        number: u32,
    }

    #[derive(Serialize)]
    enum Message {
        Append { last_index: Option<u64>, term: u64 },
        Move { shards: BTreeMap<u64, u64> },
        Chunk(u64),
        Vote(Vec<Id>, &'static str),
        Emitted { with: &'static str },
    }

    fn mentions(message: &Message, name: &str, value: Value) -> bool {
        find(&Subject::new(name, value), &Data::of(message)) == Mention::Direct
    }

    #[test]
    fn a_number_matches_only_under_its_name() {
        let cases = [
            (Message::Append { last_index: Some(7), term: 3 }, "index"),
            (Message::Move { shards: BTreeMap::from([(7, 3)]) }, "shard"),
            (Message::Chunk(7), "chunk"),
            (Message::Emitted { with: r#"{"order":7,"count":3}"# }, "order"),
        ];
        for (message, name) in cases {
            assert!(mentions(&message, name, json!(7)) && mentions(&message, name, json!("7")), "{name}");
            assert!(!mentions(&message, name, json!(3)) && !mentions(&message, "dex", json!(7)), "{name}");
        }
    }

    #[test]
    fn a_string_or_a_struct_matches_anywhere_but_only_as_a_whole() {
        let vote = Message::Vote(vec![Id { client: 1, number: 2 }], "k10");
        assert!(mentions(&vote, "key", json!("k10")) && !mentions(&vote, "key", json!("k1")));
        assert!(mentions(&vote, "txn", json!({ "client": 1, "number": 2 })));
        assert!(!mentions(&vote, "txn", json!({ "client": 1, "number": 3 })));
    }
}
