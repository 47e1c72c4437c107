//! The labels beside the arrows that stand for TCP segments in the timeline of the HTML page.

use std::collections::BTreeMap;

use seedbed::trace::Message;

use super::exchange;
use crate::base::text;
use crate::exec::recording::Recording;

/// The length limit of a label.
const MAX_LENGTH: usize = 48;

/// The labels of the segments that have data, by the numbers of their messages. Other messages show their names.
pub(super) fn of(run: &Recording) -> BTreeMap<u64, String> {
    let mut labels = BTreeMap::new();
    for message in run.records.iter().filter_map(|record| record.message()) {
        if exchange::excerpt(message).is_some() {
            labels.entry(message.number).or_insert_with(|| of_segment(message));
        }
    }
    if labels.is_empty() {
        return labels;
    }
    // Prefer the client's note of a request or reply to the segment's first bytes, which may be only headers.
    for said in run.report.history.iter().flatten().flat_map(|line| exchange::of(run, line)) {
        if said.is_note()
            && let Some(segment) = said.segment
            && let Some(message) = run.records[segment].message()
        {
            labels.insert(message.number, of_note(&said.text));
        }
    }
    labels
}

/// The beginning of a segment's data, or its length if that is not readable.
pub(super) fn of_segment(message: &Message) -> String {
    let length = || text::count(message.segment.map_or(0, |segment| segment.len.into()), "byte");
    exchange::excerpt(message).and_then(readable).unwrap_or_else(length)
}

/// Shortens a note in the middle, because its beginning has the command, and its end usually has the value.
fn of_note(note: &str) -> String {
    let chars: Vec<char> = note.replace("\\r", "").replace("\\n", " ").chars().collect();
    match chars.len().saturating_sub(MAX_LENGTH) {
        0 => String::from_iter(chars),
        more => chars[..MAX_LENGTH / 3].iter().chain(&['…']).chain(&chars[MAX_LENGTH / 3 + more..]).collect(),
    }
}

/// Removes the quotes and line ends from an excerpt, and leaves one dot for each run of unprintable bytes. Returns
/// `None` for binary data that contains no word.
fn readable(excerpt: &str) -> Option<String> {
    let plain = excerpt.replace("\\r", " ").replace("\\n", " ").replace("\\\"", "\"").replace("\"…", "…");
    let plain = plain.strip_prefix('"')?;
    let mut chars: Vec<char> = plain.strip_suffix('"').unwrap_or(plain).chars().collect();
    // The trace shows each unprintable byte as a dot.
    let is_binary = chars.windows(2).filter(|two| two == &['.', '.']).count() * 8 > chars.len();
    let has_word = chars.windows(4).any(|four| four.iter().all(char::is_ascii_alphabetic));
    chars.dedup_by(|next, last| next == last && matches!(last, ' ' | '.'));
    (has_word || !is_binary).then(|| text::clipped(MAX_LENGTH, String::from_iter(chars).trim()))
}

#[cfg(test)]
mod tests {
    use super::readable;

    #[test]
    fn text_stays_and_binary_data_keeps_only_its_words() {
        assert_eq!(readable(r#""+OK\r\n""#).as_deref(), Some("+OK"));
        assert_eq!(readable(r#""PUB a 2\r\n{\"k\""…"#).as_deref(), Some(r#"PUB a 2 {"k"…"#));
        assert_eq!(readable(r#""Q....%COMMIT.""#).as_deref(), Some("Q.%COMMIT."));
        assert_eq!(readable(r#""...x..7;...""#), None);
    }
}
