//! The labels beside the arrows that stand for TCP segments in the timeline of the HTML page.

use std::collections::BTreeMap;

use seedbed::trace::Message;

use super::exchange;
use crate::base::text;
use crate::exec::recording::Recording;

/// The length limit of a label.
const MAX_LENGTH: usize = 48;
/// This many consecutive letters count as a word.
const WORD_LENGTH: usize = 4;
/// Data counts as binary if more than one in this many pairs of adjacent bytes is unprintable.
const BINARY_ONE_IN: usize = 8;

/// The labels of the segments that have data, by the numbers of their messages. Other messages show their names.
pub(super) fn by_message(run: &Recording) -> BTreeMap<u64, String> {
    let mut labels = BTreeMap::new();
    for message in run.records.iter().filter_map(|record| record.message()) {
        if exchange::excerpt(message).is_some() {
            labels.entry(message.number).or_insert_with(|| segment_label(message));
        }
    }
    if labels.is_empty() {
        return labels;
    }

    // Prefer the client's note of a request or reply to the segment's first bytes, which may be only headers.
    for exchanged in run.report.history.iter().flatten().flat_map(|line| exchange::requests_and_replies(run, line)) {
        if exchanged.is_note()
            && let Some(segment) = exchanged.segment
            && let Some(message) = run.records[segment].message()
        {
            labels.insert(message.number, note_label(&exchanged.text));
        }
    }
    labels
}

/// The beginning of a segment's data, or its length if that is not readable.
pub(super) fn segment_label(message: &Message) -> String {
    if let Some(label) = exchange::excerpt(message).and_then(readable) {
        return label;
    }
    let length = message.segment.map_or(0, |segment| segment.len);
    text::count(length.into(), "byte")
}

/// Shortens a note in the middle, because its beginning has the command, and its end usually has the value.
fn note_label(note: &str) -> String {
    let one_line = note.replace("\\r", "").replace("\\n", " ");
    clip_middle(&one_line, MAX_LENGTH, MAX_LENGTH / 3)
}

/// Keeps at most `max_chars` characters of a text, of which `head_chars` come from its beginning and the rest from its
/// end. An ellipsis marks the gap.
pub(super) fn clip_middle(text: &str, max_chars: usize, head_chars: usize) -> String {
    let excess = text.chars().count().saturating_sub(max_chars);
    if excess == 0 {
        return text.to_owned();
    }
    let head: String = text.chars().take(head_chars).collect();
    let tail: String = text.chars().skip(head_chars + excess).collect();
    format!("{head}…{tail}")
}

/// Removes the quotes and line ends from an excerpt, and leaves one dot for each run of unprintable bytes. Returns
/// `None` for binary data that contains no word.
fn readable(excerpt: &str) -> Option<String> {
    // An excerpt looks like `"+OK\r\n"`, with an ellipsis after the closing quote if it was truncated.
    let plain = excerpt.replace("\\r", " ").replace("\\n", " ").replace("\\\"", "\"").replace("\"…", "…");
    let plain = plain.strip_prefix('"')?;
    let mut chars: Vec<char> = plain.strip_suffix('"').unwrap_or(plain).chars().collect();

    // The trace shows each unprintable byte as a dot.
    let unprintable_pairs = chars.windows(2).filter(|pair| pair == &['.', '.']).count();
    let is_binary = unprintable_pairs * BINARY_ONE_IN > chars.len();
    let has_word = chars.windows(WORD_LENGTH).any(|window| window.iter().all(char::is_ascii_alphabetic));
    if is_binary && !has_word {
        return None;
    }

    chars.dedup_by(|next, last| next == last && matches!(last, ' ' | '.'));
    Some(text::clipped(MAX_LENGTH, String::from_iter(chars).trim()))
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
