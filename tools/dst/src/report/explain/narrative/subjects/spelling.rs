//! Finds the subjects in the text of a sentence, so that they can be emphasized.

use std::ops::Range;

use seedbed::check::Subject;
use serde_json::Value;

use super::matching::has_name;

/// The byte ranges in which a text names a subject.
pub(super) fn find(subject: &Subject, text: &str) -> Vec<Range<usize>> {
    if let Value::Object(fields) = &subject.value.0 {
        let fields = Vec::from_iter(fields.iter().map(|(name, value)| format!("{name}: {value}")));
        return structs_with(&fields, text);
    }

    let word = subject.value.text();
    let is_number = word.parse::<i128>().is_ok();
    let mut ranges = Vec::from_iter(text.match_indices(&word).map(|(start, _)| start..start + word.len()));
    ranges.retain(|range| {
        let before = &text[..range.start];
        let is_whole = !before.ends_with(is_in_word) && !text[range.end..].starts_with(is_in_word);
        is_whole && (!is_number || has_name(last_name(before), subject))
    });
    ranges
}

fn is_in_word(c: char) -> bool {
    c.is_alphanumeric() || matches!(c, '_' | '-')
}

/// The field to which a value after this text belongs, which is `shards` for `Move { shards: Some([1, `.
fn last_name(text: &str) -> &str {
    let mut words = text.rsplit(|c| !is_in_word(c));
    words.find(|word| word.starts_with(char::is_alphabetic) && *word != "Some").unwrap_or_default()
}

/// The pairs of braces that enclose exactly these fields, in any order.
fn structs_with(fields: &[String], text: &str) -> Vec<Range<usize>> {
    let mut ranges = Vec::new();
    for (start, _) in text.match_indices('{') {
        let Some(end) = text[start..].find('}').map(|length| start + length) else { continue };
        let found = Vec::from_iter(text[start + 1..end].split(',').map(str::trim));
        if found.len() == fields.len() && fields.iter().all(|field| found.contains(&field.as_str())) {
            ranges.push(start..end + 1);
        }
    }
    ranges
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_subject_itself_is_found() {
        let text = r#"node-3: Move { term: 3, shards: [13, 3], keys: ["k10", "k1"], by: Id { node: 1, age: 2 } }"#;
        let cases =
            [("shard", json!(3), "3]"), ("key", json!("k1"), "k1\""), ("txn", json!({ "age": 2, "node": 1 }), "{ n")];
        for (name, value, start) in cases {
            let ranges = find(&Subject::new(name, value), text);
            assert_eq!(Vec::from_iter(ranges.iter().map(|range| range.start)), [text.find(start).unwrap()], "{name}");
        }
    }
}
