//! What stands out in a narrative, both in a terminal and on the HTML page: the failure, the faults, the losses, and
//! the subjects of the failure.

use std::ops::Range;

use seedbed::trace::{Kind, Payload};
use serde::Serialize;

use super::facts::Facts;

/// The emphasis of a whole sentence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Tone {
    Plain,
    /// A fault, or its immediate effect on a node or a disk.
    Fault,
    /// A message, a write or unsynced data was lost.
    Loss,
    Failure,
}

impl Tone {
    /// The tone of the sentence for an event.
    pub(super) fn of(facts: &Facts<'_>, event: usize, is_loss: bool) -> Tone {
        let record = &facts.run.records[event];
        match record.payload {
            _ if event == facts.failure_event => Tone::Failure,
            _ if is_loss => Tone::Loss,
            Payload::Down(_) | Payload::DiskFault { .. } | Payload::Preemption(_) => Tone::Fault,
            _ if record.kind == Kind::Fault => Tone::Fault,
            _ => Tone::Plain,
        }
    }
}

/// A part of the text of a sentence.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Part<'a> {
    pub text: &'a str,
    pub is_subject: bool,
}

/// Splits a text where its subjects begin and end. The ranges may overlap, and may be in any order.
pub(super) fn split<'a>(text: &'a str, subjects: &[Range<usize>]) -> Vec<Part<'a>> {
    let is_subject = |at: usize| subjects.iter().any(|range| range.contains(&at));
    let mut parts = Vec::new();
    let mut start = 0;
    for (at, c) in text.char_indices() {
        let end = at + c.len_utf8();
        if end == text.len() || is_subject(end) != is_subject(start) {
            parts.push(Part { text: &text[start..end], is_subject: is_subject(start) });
            start = end;
        }
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::split;

    #[test]
    fn subjects_may_overlap_and_be_in_any_order() {
        let parts = split("é key 7 of k", &[12..13, 3..8, 7..8, 0..0]);
        let parts = Vec::from_iter(parts.iter().map(|part| (part.text, part.is_subject)));
        assert_eq!(parts, [("é ", false), ("key 7", true), (" of ", false), ("k", true)]);
    }
}
