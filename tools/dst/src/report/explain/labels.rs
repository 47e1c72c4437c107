//! The labels beside the arrows that stand for TCP segments in the timeline of the HTML page.

use std::collections::BTreeMap;

use seedbed::trace::Message;

use super::exchange;
use crate::base::text;
use crate::exec::recording::Recording;

/// The length limit of a label.
const MAX_LENGTH: usize = 48;
/// The limit within a sentence, which has room for a short message in hexadecimal.
pub(super) const IN_SENTENCE: usize = 100;

/// The labels of the segments that have data, by the numbers of their messages. Other messages show their names.
pub(super) fn by_message(run: &Recording) -> BTreeMap<u64, String> {
    let mut labels = BTreeMap::new();
    for message in run.records.iter().filter_map(|record| record.message()) {
        if exchange::has_data(message) {
            labels.entry(message.number).or_insert_with(|| segment_label(run, message, MAX_LENGTH));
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

/// The beginning of a segment's content, or its length if that is not readable.
pub(super) fn segment_label(run: &Recording, message: &Message, max_length: usize) -> String {
    let summary = run.segments.summarize(run.segments.parts(message));
    if summary.is_empty() {
        let length = message.segment.map_or(0, |segment| segment.len);
        return format!("<{}>", text::count(length.into(), "byte"));
    }
    text::clipped(max_length, &summary)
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
